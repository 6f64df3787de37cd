package alerts

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// These are the kinds of targets. The admin API shows them.
const (
	kindMail      = "email"
	kindNtfy      = "ntfy"
	kindGotify    = "gotify"
	kindSlack     = "slack"
	kindDiscord   = "discord"
	kindTelegram  = "telegram"
	kindWebhook   = "webhook"
	kindHeartbeat = "heartbeat"
)

const (
	heartbeatID = "heartbeat"
	maxTargets  = 10
)

// kindOfHost has the public services whose URLs need no prefix.
var kindOfHost = map[string]string{
	"ntfy.sh":            kindNtfy,
	"hooks.slack.com":    kindSlack,
	"discord.com":        kindDiscord,
	"ptb.discord.com":    kindDiscord,
	"canary.discord.com": kindDiscord,
	"discordapp.com":     kindDiscord,
	"api.telegram.org":   kindTelegram,
}

// target is a receiver of messages or heartbeats. Every part of its URL counts as a secret, so
// errors and logs use its name.
type target struct {
	id   string // derived from the URL
	name string // such as "target 2 (slack)"
	kind string
	url  *url.URL
	mail *mailbox // only for kindMail
	only []int    // If not empty, a mail goes only to the recipients with these indexes.
}

// Targets holds the parsed alert settings of a process.
type Targets struct {
	list []target // The heartbeat, if any, is last.
	// key authenticates the nodes that have the same targets to each other.
	key [sha256.Size]byte
}

// ReadTargets parses the URLs in the settings and in their files. Its errors quote no URL.
func ReadTargets(settings *config.Alerts) (*Targets, error) {
	alerts, err := readURLs("alert-url", settings.AlertURLs, settings.AlertURLFile)
	if err != nil {
		return nil, err
	}
	heartbeats, err := readURLs("heartbeat-url", settings.HeartbeatURL, settings.HeartbeatURLFile)
	switch {
	case err != nil:
		return nil, err
	case len(alerts) > maxTargets:
		return nil, invalid("there are %d alert URLs, but the limit is %d", len(alerts), maxTargets)
	case len(heartbeats) > 1:
		return nil, invalid("there are %d heartbeat URLs: specify only one", len(heartbeats))
	}

	all := &Targets{}
	var texts []string
	for i, u := range alerts {
		t, err := parseTarget(u.text)
		if err != nil && u.isCut {
			err = errSpaces
		}
		if err != nil {
			return nil, invalid("%s: %v", u.source, err)
		}
		if slices.Contains(texts, u.text) {
			return nil, invalid("%s repeats an earlier URL", u.source)
		}
		t.name = fmt.Sprintf("target %d (%s)", i+1, t.kind)
		all.list = append(all.list, t)
		texts = append(texts, u.text)
	}
	slices.Sort(texts)
	for _, u := range heartbeats {
		parsed, err := parseURL(u.text)
		if err == nil && !isHTTP(parsed.Scheme) {
			err = errors.New("the URL must start with https:// or http://")
		}
		if err != nil {
			return nil, invalid("%s: %v", u.source, err)
		}
		all.list = append(all.list, target{id: heartbeatID, name: kindHeartbeat, kind: kindHeartbeat, url: parsed})
		texts = append(texts, u.text)
	}
	all.key = sha256.Sum256([]byte("ostraka alert group\n" + strings.Join(texts, "\n")))
	return all, nil
}

func invalid(format string, args ...any) error {
	return errs.E("alerts.ReadTargets", errs.Invalid, fmt.Sprintf(format, args...))
}

// Count returns the number of alert targets, and whether there is a heartbeat URL.
func (all *Targets) Count() (targets int, hasHeartbeat bool) {
	if _, ok := all.find(heartbeatID); ok {
		return len(all.list) - 1, true
	}
	return len(all.list), false
}

// withoutHeartbeat returns the targets that receive messages.
func (all *Targets) withoutHeartbeat() []target {
	n, _ := all.Count()
	return all.list[:n]
}

// isEmpty reports whether there is neither an alert URL nor a heartbeat URL.
func (all *Targets) isEmpty() bool { return len(all.list) == 0 }

// find returns the target with the given ID.
func (all *Targets) find(id string) (target, bool) {
	i := slices.IndexFunc(all.list, func(t target) bool { return t.id == id })
	if i < 0 {
		return target{}, false
	}
	return all.list[i], true
}

// givenURL is an unparsed URL, and a description of where the operator has set it.
type givenURL struct {
	text, source string
	isCut        bool // The text is an e-mail URL that ends at a space in its password.
}

// closingQuotes maps the quotes that can surround URLs to their counterparts. Docker's --env-file
// and some NAS interfaces pass them on.
var closingQuotes = map[string]string{`"`: `"`, `'`: `'`, "\u201c": "\u201d", "\u2018": "\u2019"}

// splitURLs returns the URLs in a line, without the quotes around each or around several of them.
func splitURLs(line string) (list []givenURL) {
	words := strings.Fields(line)
	closing := ""
	for i, word := range words {
		for opening, counterpart := range closingQuotes {
			if rest, ok := strings.CutPrefix(words[i], opening); ok {
				word = rest
				closing = counterpart
			}
		}
		if rest, ok := strings.CutSuffix(word, closing); ok {
			word = rest
			closing = ""
		}
		if word == "" {
			continue
		}
		rest, _, _ := strings.Cut(strings.Join(words[i+1:], " "), "://")
		isCut := strings.HasPrefix(word, "smtp") && !strings.Contains(word, "?") && strings.Contains(rest, "@")
		list = append(list, givenURL{text: word, isCut: isCut})
	}
	return list
}

// readURLs returns the URLs of a setting, followed by those of its file.
func readURLs(setting string, given config.URLs, file string) (list []givenURL, err error) {
	for _, value := range given {
		for _, u := range splitURLs(string(value)) {
			u.source = fmt.Sprintf("URL %d of --%s", len(list)+1, setting)
			list = append(list, u)
		}
	}
	if file == "" {
		return list, nil
	}
	if strings.Contains(file, "://") {
		return nil, invalid("--%s-file must name a file: pass a URL with --%s", setting, setting)
	}
	raw, err := secretfile.ReadText(file)
	if err != nil {
		return nil, &errs.Error{Op: "alerts.ReadTargets", Kind: errs.Invalid, Msg: "cannot read --" + setting + "-file", Err: err}
	}
	before := len(list)
	for i, line := range strings.Split(string(raw), "\n") {
		for _, u := range splitURLs(line) {
			if strings.HasPrefix(u.text, "#") {
				break
			}
			u.source = fmt.Sprintf("line %d of %s", i+1, file)
			list = append(list, u)
		}
	}
	if len(list) == before { // An accidentally emptied file must not turn the alerts off.
		return nil, invalid("%s contains no URL: add one, or remove --%s-file", file, setting)
	}
	return list, nil
}

func isHTTP(scheme string) bool { return scheme == "http" || scheme == "https" }

// parseURL replaces the errors of url.Parse, which quote the URL.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case strings.Contains(text, ",http") || strings.Contains(text, ",smtp"):
		return nil, errors.New("separate URLs with spaces instead of commas")
	case err != nil || u.Hostname() == "" || strings.Contains(text, "#"):
		return nil, explainInvalidURL(text)
	}
	return u, nil
}

var errSpaces = errors.New("the password contains spaces: remove them from a Gmail app password, and write each as %20 in any other")

var (
	schemePattern  = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*$`)
	addressPattern = regexp.MustCompile(`^(mailto:)?[^@/:]+@[^@/]+$`)
	// passwordPattern matches the part after the scheme if it starts with a user and a password.
	passwordPattern = regexp.MustCompile(`^[^:/?#]*:.*@`)
	// portPattern matches that part if it starts with a host and a numeric port.
	portPattern = regexp.MustCompile(`^[^:/?#]*:[0-9]+(/|\?from=|\?to=)`)
)

// explainInvalidURL returns the most likely reason why text is not a URL.
func explainInvalidURL(text string) error {
	scheme, rest, hasScheme := strings.Cut(text, "://")
	authority, _, _ := strings.Cut(strings.ReplaceAll(rest, "?", "/"), "/")
	port := authority[strings.LastIndexAny(authority, ":]")+1:]
	hasBadPort := strings.Contains(authority, ":") && strings.Trim(port, "0123456789") != ""
	switch {
	case addressPattern.MatchString(text):
		return errors.New("an e-mail address is not enough: name a mail server, as in smtp://USER:PASSWORD@HOST?from=ADDRESS&to=ADDRESS")
	case !hasScheme:
		return errors.New("the URL must start with https://, or with smtp:// for e-mail, and cannot contain spaces")
	case !schemePattern.MatchString(scheme):
		return errors.New("there are other characters before the start of the URL, such as a bracket or the setting's name: remove them")
	case passwordPattern.MatchString(rest) && !portPattern.MatchString(rest) && hasInvalidPassword(rest):
		return errors.New("special characters in a password must be percent-encoded, such as %23 for # and %2F for /")
	case strings.Contains(text, "#"):
		return errors.New("the URL contains a #: remove it and the text after it, or write it as %23")
	case authority == "":
		return errors.New("the URL has no host name after ://")
	case hasBadPort && strings.HasPrefix(scheme, "smtp") && !strings.Contains(rest, "?"):
		return errors.New("the URL ends before its host, or its port is not a number: remove any spaces, such as those in a Gmail app password")
	case hasBadPort:
		return errors.New("the port after the host name is not a number")
	case strings.Contains(text, "%"):
		return errors.New("the URL contains a % that starts no valid escape: write it as %25")
	}
	return errors.New("the host name contains an invalid character")
}

// hasInvalidPassword reports whether the part after the scheme has unescaped characters between
// its first colon and the @ before its host.
func hasInvalidPassword(rest string) bool {
	rest, _, _ = strings.Cut(rest, "?from=")
	rest, _, _ = strings.Cut(rest, "?to=")
	credentials := rest[:max(strings.LastIndex(rest, "@"), 0)]
	_, err := url.Parse("https://" + credentials + "@host")
	return err != nil || strings.ContainsAny(credentials, "/?#")
}

// parseTarget parses an alert URL, as described in docs/operations/alerts.md.
func parseTarget(text string) (t target, err error) {
	if t.url, err = parseURL(text); err != nil {
		return t, err
	}
	sum := sha256.Sum256([]byte("ostraka alert target\n" + text))
	t.id = hex.EncodeToString(sum[:8])

	u := t.url
	if u.Scheme == "smtp" || u.Scheme == "smtps" {
		t.kind = kindMail
		t.mail, err = parseMailbox(u)
		return t, err
	}
	t.kind = kindWebhook
	if kind, scheme, ok := strings.Cut(u.Scheme, "+"); ok {
		t.kind = kind
		u.Scheme = scheme
	} else if kind, ok := kindOfHost[strings.ToLower(u.Hostname())]; ok {
		t.kind = kind
	}
	if _, known := formats[t.kind]; !known || t.kind == kindHeartbeat || !isHTTP(u.Scheme) {
		return t, errors.New("the URL must start with smtp://, smtps://, https:// or http://, or with a service's name, as in " +
			"ntfy+https://; the services are ntfy, gotify, slack, discord, telegram and webhook")
	}

	switch {
	case t.kind == kindNtfy && strings.Trim(u.Path, "/") == "":
		err = errors.New("an ntfy URL needs a topic, as in ntfy+https://HOST/TOPIC")
	case t.kind == kindGotify && (!strings.HasSuffix(u.Path, "/message") || u.Query().Get("token") == ""):
		err = errors.New("a Gotify URL must have the form gotify+https://HOST/message?token=TOKEN")
	case t.kind == kindTelegram && (!strings.HasSuffix(u.Path, "/sendMessage") || u.Query().Get("chat_id") == ""):
		err = errors.New("a Telegram URL must have the form https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT")
	}
	return t, err
}
