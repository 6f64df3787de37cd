package alerts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
)

// marker stands for the secret part of a URL.
const marker = "s3cr3t"

func readSetting(urls string) (*Targets, error) {
	return ReadTargets(&config.Alerts{AlertURLs: config.URLs{config.Secret(urls)}})
}

func TestURLsSelectTheirService(t *testing.T) {
	for text, want := range map[string]string{
		"smtp://me%40example.net:pw@mail.example.net?to=a+b@example.net,c@example.net": kindMail,
		"smtps://me@example.net:pw@mail.example.net/?to=a@example.net":                 kindMail,
		"smtp://relay:25?from=a@example.net&to=b@example.net&starttls=off":             kindMail,

		"https://ntfy.sh/topic":                                    kindNtfy,
		"ntfy+http://:tk_token@10.0.0.1:8080/topic":                kindNtfy,
		"gotify+https://push.example.net/base/message?token=A":     kindGotify,
		"https://hooks.slack.com/services/T/B/X":                   kindSlack,
		"https://Discord.com/api/webhooks/1/x":                     kindDiscord,
		"https://api.telegram.org/bot1:x/sendMessage?chat_id=-100": kindTelegram,
		"http://user:pw@[::1]:8080/hook?a=b,c":                     kindWebhook,
		"webhook+https://ntfy.sh/topic":                            kindWebhook,
	} {
		if all, err := readSetting(text); err != nil || len(all.list) != 1 || all.list[0].kind != want {
			t.Errorf("%s: got %+v, %v; want a target of the kind %s", text, all, err, want)
		}
	}
}

func TestInvalidURLsAreExplainedWithoutQuoting(t *testing.T) {
	for text, want := range map[string]string{
		"SECRET":                                 "must start with https://",
		"ntfy.sh/SECRET":                         "must start with https://",
		"hooks.example.net:8080/SECRET":          "must start with https://",
		"https:/host/SECRET":                     "must start with https://",
		"SECRET@example.net":                     "address is not enough",
		"mailto:SECRET@example.net":              "address is not enough",
		"<https://host/SECRET>":                  "other characters before",
		"OSTRAKA_ALERT_URL=https://host/SECRET":  "other characters before",
		"https:///SECRET":                        "no host name",
		"https://host:port/SECRET":               "port after the host name",
		"https://host/SECRET%":                   "write it as %25",
		"https://{host}/SECRET":                  "invalid character",
		"https://u:p@host/SECRET#x":              "contains a #",
		"https://u:SECRET#1@host/":               "percent-encoded",
		"smtp://u:SECRET/1@h?to=a@b.c":           "percent-encoded",
		"smtp://h:25?from=a@b.c&to=SECRET@b.c#x": "contains a #",
		"smtp://me@gmail.com:SECRET":             "Gmail app password",
		"smtp://me@gmail.com:abcd SECRET ijkl mnop@smtp.gmail.com?to=a@b.c": "password contains spaces",
		"https://u:SECRET%zz@host/":                                         "percent-encoded",
		"https://host/SECRET#x":                                             "contains a #",
		"ftp://SECRET/":                                                     "must start with",
		"SECRET+https://host/":                                              "must start with",
		"heartbeat+https://SECRET/":                                         "must start with",
		"ntfy+https://SECRET/":                                              "needs a topic",
		"gotify+https://SECRET/message":                                     "token=TOKEN",
		"https://api.telegram.org/SECRET":                                   "chat_id=CHAT",
		"https://a/SECRET,https://b/":                                       "with spaces",

		"https://a/SECRET https://a/SECRET":            "URL 2 of --alert-url repeats",
		"smtp://SECRET":                                "valid recipients",
		"smtp://h?to=SECRET@b.c":                       "valid sender",
		"smtp://h?to=a@b.c%0d%0aBcc:SECRET&from=a@b.c": "valid recipients",
		"smtp://h?SECRET=1":                            "only the parameters",
		"smtp://u:SECRET@h?to=a@b.c&starttls=off":      "unencrypted",
		"smtp://h?to=a@b.c&starttls=SECRET":            "only the value off",
		"smtp://SECRET@h?to=a@b.c":                     "both a user and a password",
	} {
		_, err := readSetting(strings.ReplaceAll(text, "SECRET", marker))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), marker) {
			t.Errorf("%s: got %v, want %q without the secret", text, err, want)
		}
	}
	if _, err := ReadTargets(&config.Alerts{HeartbeatURLFile: "https://" + marker}); err == nil || strings.Contains(adminapi.Explain(err), marker) {
		t.Errorf("with a URL in place of a file: got %v", err)
	}
}

func TestSurroundingQuotesAreRemoved(t *testing.T) {
	want, _ := readSetting("https://a.test/it's https://b.test/'")
	for _, text := range []string{
		`"https://a.test/it's https://b.test/'"`,
		`"https://a.test/it's" "https://b.test/'"`,
		`'https://a.test/it's' https://b.test/'`,
		"\u201chttps://a.test/it's\u201d \" https://b.test/' \"",
	} {
		if got, err := readSetting(text); err != nil || got.key != want.key {
			t.Errorf("%s: got %+v, %v; want the same targets as without the quotes", text, got, err)
		}
	}
}

func TestFileAcceptsWhatEditorsSave(t *testing.T) {
	settings := &config.Alerts{AlertURLFile: filepath.Join(t.TempDir(), "urls")}
	read := func(text string) (*Targets, error) {
		if err := os.WriteFile(settings.AlertURLFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return ReadTargets(settings)
	}
	want, _ := readSetting(twoTargets)
	if got, err := read("\ufeff# The pager\r\nhttps://b.test/ # on call\r\n\r\n  https://a.test/"); err != nil || got.key != want.key {
		t.Errorf("got %+v, %v; want the same targets as from the setting", got, err)
	}
	if _, err := read("https://a.test/\nb.test\n"); err == nil || !strings.Contains(err.Error(), "line 2 of ") {
		t.Errorf("with an invalid line: got %v", err)
	}
	if _, err := read("# https://a.test/\n"); err == nil {
		t.Error("a file without a URL was accepted")
	}
}

func FuzzParseTarget(f *testing.F) {
	f.Add("smtp://u:p@h:25?to=a@b.c&from=a@b.c")
	f.Add("telegram+http://h/sendMessage?chat_id=1")
	f.Fuzz(func(_ *testing.T, text string) {
		if t, err := parseTarget(text); err == nil && t.kind != kindMail {
			formats[t.kind].encode(&adminapi.AlertMessage{}, t.url)
		}
	})
}
