package alerts

import (
	"bytes"
	"encoding/json"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/ostraka/ostraka/admin/adminapi"
)

// These are the size limits of a message's text in bytes, which also satisfy limits in characters.
const (
	ntfyLimit     = 4000  // ntfy turns 4,096 bytes or more into an attachment.
	gotifyLimit   = 32000 // Gotify stores the text in a TEXT column, which has 64 KiB in MySQL.
	slackLimit    = 4000  // Slack splits longer texts, and truncates them at 40,000 characters.
	discordLimit  = 2000
	telegramLimit = 4096
	mailLimit     = 256 << 10 // also for webhooks
)

// request is the part of an HTTP request that depends on the service.
type request struct {
	header http.Header
	body   []byte
}

// format describes the HTTP API of a service.
type format struct {
	// encode returns the request for a message. It may change the query of u.
	encode func(m *adminapi.AlertMessage, u *url.URL) request
	// confirms reports whether the body of a 2xx response is the service's own confirmation. If
	// nil, the status is enough.
	confirms func(body []byte) bool
}

var formats = map[string]format{
	kindNtfy:      {encodeNtfy, hasID},
	kindGotify:    {encodeGotify, hasID},
	kindSlack:     {encodeSlack, isSlackOK},
	kindDiscord:   {encodeDiscord, hasID},
	kindTelegram:  {encodeTelegram, isTelegramOK},
	kindWebhook:   {encodeWebhook, nil},
	kindHeartbeat: {encodeHeartbeat, isPingCounted},
}

// object is a JSON object.
type object = map[string]any

func jsonRequest(v any) request {
	raw, _ := json.Marshal(v) // The values are strings, numbers and times of the present.
	return request{header: http.Header{"Content-Type": {"application/json"}}, body: raw}
}

// priority returns the value for a message that is informational, needs attention, or has an error.
func priority(m *adminapi.AlertMessage, normal, high, urgent int) int {
	switch {
	case hasError(m):
		return urgent
	case slices.ContainsFunc(m.Findings, isCurrent):
		return high
	}
	return normal
}

// encodeNtfy follows https://docs.ntfy.sh/publish/. Markdown is off unless a header enables it.
func encodeNtfy(m *adminapi.AlertMessage, _ *url.URL) request {
	return request{
		header: http.Header{
			"Content-Type": {"text/plain; charset=utf-8"},
			"X-Title":      {mime.QEncoding.Encode("utf-8", title(m))},
			"X-Priority":   {strconv.Itoa(priority(m, 3, 4, 5))},
		},
		body: []byte(body(m, ntfyLimit, nil)),
	}
}

// encodeGotify follows https://gotify.net/docs/pushmsg.
func encodeGotify(m *adminapi.AlertMessage, _ *url.URL) request {
	return jsonRequest(object{
		"title":    title(m),
		"message":  body(m, gotifyLimit, nil),
		"priority": priority(m, 4, 6, 8),
		"extras":   object{"client::display": object{"contentType": "text/plain"}},
	})
}

// slackEscapes disables Slack's links and mentions, which are all written in angle brackets.
var slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// encodeSlack follows https://api.slack.com/messaging/webhooks.
func encodeSlack(m *adminapi.AlertMessage, _ *url.URL) request {
	heading := slackEscapes.Replace(title(m)) + "\n"
	return jsonRequest(object{
		"text":         heading + body(m, slackLimit-len(heading), slackEscapes),
		"mrkdwn":       false,
		"unfurl_links": false,
		"unfurl_media": false,
	})
}

// discordEscapes keeps text from ending the code block that disables Discord's Markdown.
var discordEscapes = strings.NewReplacer("`", "'")

// encodeDiscord follows https://discord.com/developers/docs/resources/webhook#execute-webhook.
func encodeDiscord(m *adminapi.AlertMessage, u *url.URL) request {
	query := u.Query()
	query.Set("wait", "true") // Otherwise, Discord responds before it has stored the message.
	u.RawQuery = query.Encode()

	const end = "```\n" // The footer follows the code block, so that its link works.
	start := "```\n" + discordEscapes.Replace(title(m)) + "\n"
	list, footer := bodyParts(m, discordLimit-len(start)-len(end), discordEscapes)
	r := jsonRequest(object{
		"content":          start + list + end + footer,
		"allowed_mentions": object{"parse": []string{}},
	})
	// Discord may block clients whose user agent does not have this form.
	r.header.Set("User-Agent", "DiscordBot (https://github.com/ostraka/ostraka, 1)")
	return r
}

// encodeTelegram follows https://core.telegram.org/bots/api#sendmessage. Telegram finds mentions,
// commands and links even in plain text, but not in preformatted text. The footer is plain
// text, so that its link works.
func encodeTelegram(m *adminapi.AlertMessage, u *url.URL) request {
	heading := title(m) + "\n"
	list, footer := bodyParts(m, telegramLimit-len(heading), nil)
	preformatted := heading + list
	fields := object{}
	for name, values := range u.Query() { // They include chat_id.
		fields[name] = values[0]
	}
	u.RawQuery = ""
	delete(fields, "parse_mode")
	fields["text"] = preformatted + footer
	fields["entities"] = []object{{"type": "pre", "offset": 0, "length": len(utf16.Encode([]rune(preformatted)))}}
	return jsonRequest(fields)
}

func encodeWebhook(m *adminapi.AlertMessage, _ *url.URL) request {
	complete := *m
	complete.Title = title(m)
	complete.Text = body(m, mailLimit, nil)
	return jsonRequest(complete)
}

// encodeHeartbeat returns a GET request, the only method that all versions of Uptime Kuma accept.
func encodeHeartbeat(*adminapi.AlertMessage, *url.URL) request { return request{header: http.Header{}} }

// hasID reports whether a response describes the stored message.
func hasID(body []byte) bool {
	var stored struct{ ID json.RawMessage }
	return json.Unmarshal(body, &stored) == nil && len(stored.ID) > 0
}

// isSlackOK accepts the "ok" of Slack's incoming webhooks, the {"ok":true} of its workflows, and
// the {"success":true} of Rocket.Chat.
func isSlackOK(body []byte) bool {
	var result struct{ OK, Success bool }
	return string(bytes.TrimSpace(body)) == "ok" || json.Unmarshal(body, &result) == nil && (result.OK || result.Success)
}

func isTelegramOK(body []byte) bool {
	var result struct{ OK bool }
	return json.Unmarshal(body, &result) == nil && result.OK
}

// isPingCounted rejects "OK (not found)" and "OK (rate limited)", which Healthchecks sends with the
// status 200. See https://healthchecks.io/docs/http_api/.
func isPingCounted(body []byte) bool { return !bytes.HasPrefix(body, []byte("OK (")) }
