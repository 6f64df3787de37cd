package alerts

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// maxPause is the pause after a lasting rejection, and the limit of Retry-After.
	maxPause       = time.Hour
	maxReasonBytes = 200
)

// rejection is a service's negative response. A node that relays a message returns it as JSON.
type rejection struct {
	Cause      string
	Lasting    bool          `json:",omitempty"` // A retry is expected to get the same response.
	Gone       bool          `json:",omitempty"` // The URL does not exist.
	RetryAfter time.Duration `json:",omitempty"` // as requested by the service
	Partial    bool          `json:",omitempty"` // Other recipients got the message.

	// Deferred has the indexes of the recipients of a mail whose failure is temporary. Rejected is the
	// cause of the other recipients' failure, if there are any.
	Deferred []int  `json:",omitempty"`
	Rejected string `json:",omitempty"`
}

func (r *rejection) Error() string { return r.Cause }

func (r *rejection) asError() error {
	return &errs.Error{Op: "alerts.send", Kind: errs.Unavailable, Msg: r.Cause, Err: r}
}

// rejectionIn returns the rejection in an error of send, or an empty one.
func rejectionIn(err error) *rejection {
	r, _ := errors.AsType[*rejection](err)
	return cmp.Or(r, &rejection{})
}

// isDelivered reports whether a result of send means that at least one recipient got the message.
func isDelivered(err error) bool { return err == nil || rejectionIn(err).Partial }

// isFinal reports whether no other node may try the message. Other rejections can depend on the
// node's address or proxy.
func (r *rejection) isFinal() bool { return r.Partial || r.Gone || r.RetryAfter > 0 }

// pause returns the least time until the next attempt. Discord restricts clients that keep calling
// a deleted webhook, and mail servers lock an account after repeated wrong passwords.
func (r *rejection) pause() time.Duration {
	if r.Lasting && r.RetryAfter == 0 {
		return maxPause
	}
	return r.RetryAfter
}

// smtpRejection returns the error for a reply. By RFC 5321, the codes from 500 on are permanent.
func smtpRejection(code int, cause string) error {
	return (&rejection{Cause: cause, Lasting: code >= 500}).asError()
}

// httpRejection describes a response whose status is not 2xx.
func httpRejection(t target, response *http.Response, body []byte) *rejection {
	status := response.StatusCode
	passing := []int{http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests}
	return &rejection{
		Cause:      fmt.Sprintf("the service responded with HTTP %d %s", status, http.StatusText(status)) + t.quote(reasonIn(response, body)),
		Lasting:    status/100 == 4 && !slices.Contains(passing, status),
		Gone:       status == http.StatusNotFound || status == http.StatusGone,
		RetryAfter: retryAfter(response.Header.Get("Retry-After"), body),
	}
}

// retryAfter returns the pause that a response requests, up to maxPause. The header has seconds or
// a date (RFC 9110). Telegram documents the seconds only as a field of the body.
func retryAfter(header string, body []byte) time.Duration {
	var telegram struct {
		Parameters struct {
			RetryAfter float64 `json:"retry_after"`
		}
	}
	seconds, err := strconv.ParseFloat(header, 64)
	if date, dateErr := http.ParseTime(header); dateErr == nil {
		seconds = time.Until(date).Seconds()
	} else if err != nil && json.Unmarshal(body, &telegram) == nil {
		seconds = telegram.Parameters.RetryAfter
	}
	if math.IsNaN(seconds) || seconds <= 0 {
		return 0
	}
	return time.Duration(min(seconds, maxPause.Seconds()) * float64(time.Second))
}

// reasonIn returns the service's explanation in a response, or "" if the body is a page or has none.
func reasonIn(response *http.Response, body []byte) string {
	var fields object
	if json.Unmarshal(body, &fields) == nil {
		// These are the fields of Telegram, Gotify, Discord, Uptime Kuma, and most other services.
		for _, name := range []string{"description", "errorDescription", "message", "msg", "error"} {
			if text, ok := fields[name].(string); ok && text != "" {
				return text
			}
		}
		return ""
	}
	text := strings.TrimSpace(string(body)) // Slack sends a word such as no_service, even as text/html.
	if len(text) > maxReasonBytes || strings.ContainsAny(text, "<{") || strings.EqualFold(text, http.StatusText(response.StatusCode)) {
		return ""
	}
	return text
}

var alphanumeric = regexp.MustCompile(`[\pL\pN]+`)

// quote returns a service's reason as the end of an error message, or "" if it is empty. It hides
// each word that contains a part of the target's URL.
func (t target) quote(reason string) string {
	const minSubstring = 6 // A shorter secret would match within ordinary words.
	secrets := t.secrets()
	words := strings.Fields(strings.Trim(plainLine(reason, maxResponseBytes), ` "`))
	words = words[:min(len(words), maxReasonBytes)]
	for i, word := range words {
		word = strings.ToLower(word)
		parts := append(alphanumeric.FindAllString(word, -1), word)
		isQuoted := func(secret string) bool {
			return slices.Contains(parts, secret) || len(secret) >= minSubstring && strings.Contains(word, secret)
		}
		if slices.ContainsFunc(secrets, isQuoted) {
			words[i] = "[hidden]"
		}
	}
	if len(words) == 0 {
		return ""
	}
	return ` ("` + plainLine(strings.Join(words, " "), maxReasonBytes) + `")`
}

// secrets returns the values in the target's URL in lowercase, both whole and split into words.
func (t target) secrets() (list []string) {
	const minWord = 3 // Shorter words, such as the numbers of an address, would hide status codes.
	u := t.url
	password, _ := u.User.Password()
	values := append(strings.Split(u.Path, "/"), u.Hostname(), u.User.Username(), password)
	for parameter := range strings.SplitSeq(u.RawQuery, "&") {
		value := parameter[strings.Index(parameter, "=")+1:]
		decoded, _ := url.QueryUnescape(value) // If this fails, a service cannot decode it either.
		values = append(values, value, decoded)
	}
	if u.User != nil { // These are the forms of HTTP's basic authentication and SMTP's PLAIN and LOGIN.
		user := u.User.Username()
		for _, sent := range []string{user + ":" + password, "\x00" + user + "\x00" + password, user, password} {
			values = append(values, base64.RawStdEncoding.EncodeToString([]byte(sent)))
		}
	}
	for _, value := range values {
		value = strings.ToLower(value)
		list = append(list, value, strings.ToLower(url.QueryEscape(value)))
		list = append(list, slices.DeleteFunc(alphanumeric.FindAllString(value, -1), func(word string) bool { return len(word) < minWord })...)
	}
	return list
}
