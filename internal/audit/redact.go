package audit

import (
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
)

// Redacted replaces a secret.
const Redacted = "REDACTED"

const scheme = `[a-zA-Z][a-zA-Z0-9+.-]*://`

var (
	urlPattern = regexp.MustCompile(scheme + `\S+`)
	// quotedURL matches a URL inside a JSON or XML document.
	quotedURL = regexp.MustCompile(scheme + `[^\s"<>]+`)
	// loneURL matches a text that consists of one URL, whose password may contain spaces.
	loneURL = regexp.MustCompile(`^\s*` + scheme + `[^\n]*@[^\n]*\s*$`)
	// keyPattern matches a private key in PEM format, even if it is cut off; a Base64-encoded PEM file; and
	// a line of a master key file.
	keyPattern = regexp.MustCompile(`(?s)-+ ?BEGIN [A-Z0-9 ]*(?:PRIVATE KEY|NKEY SEED).*?(?:END [A-Z0-9 ]*(?:PRIVATE KEY|NKEY SEED)[A-Z ]*-*|$)` +
		`|LS0tLS1CRUdJTi[A-Za-z0-9+/=\r\n]*|\bkey\s+[0-9a-f]{16}\s+[\w-]{43}`)
	jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
)

// RedactURLs applies RedactURL to every URL in text.
func RedactURLs(text string) string {
	if loneURL.MatchString(text) {
		return RedactURL(text)
	}
	return urlPattern.ReplaceAllStringFunc(text, RedactURL)
}

// RedactURL removes the user information, query string and fragment of a URL, which often contain
// credentials. Rejected requests are audited too, so a malformed or ambiguous URL is redacted completely.
func RedactURL(raw string) string {
	u, err := url.Parse(raw)
	if err != nil || u.Host == "" {
		return Redacted
	}
	// If a password contains one of / ? #, a parser takes its start for the port and the rest for the path.
	// An @ in the query is harmless, unless there is a port or user information before it.
	_, rest, _ := strings.Cut(raw, "://")
	end := strings.IndexAny(rest+"/", "/?#")
	path, _, _ := strings.Cut(rest[end:], "?")
	if strings.Contains(path, "@") || strings.Contains(rest[end:], "@") && strings.ContainsAny(rest[:end]+path, ":@") {
		return Redacted
	}
	if u.User != nil {
		u.User = url.User(Redacted)
	}
	if u.RawQuery != "" {
		u.RawQuery = Redacted
	}
	u.Fragment = ""
	return u.String()
}

// webPath matches an HTTP URL whose path is more than a slash. Its group is the part before the path.
var webPath = regexp.MustCompile(`(?i)(https?://[^\s/?#"']*)/[^\s?#"]+`)

// RedactPaths replaces the path of every HTTP URL in text. Many chat services put the credential of a
// webhook there.
func RedactPaths(text string) string { return webPath.ReplaceAllString(text, "$1/"+Redacted) }

// redact removes the secrets that can be recognized by their content, in whichever field they are.
func (e *Entry) redact() {
	e.Error, e.UserAgent = redactContent(e.Error), redactContent(e.UserAgent)
	e.Request = jsonString.ReplaceAllFunc(e.Request, func(quoted []byte) []byte {
		var text string
		_ = json.Unmarshal(quoted, &text) // The request is valid JSON.
		if redacted := redactContent(text); redacted != text {
			quoted, _ = json.Marshal(redacted) // Strings always marshal.
		}
		return quoted
	})
}

// redactContent removes private keys and the credentials in URLs from a text. It leaves other URLs as they
// are, because they may be patterns in a policy.
func redactContent(text string) string {
	return quotedURL.ReplaceAllStringFunc(keyPattern.ReplaceAllString(text, Redacted), func(url string) string {
		if strings.ContainsAny(url, "@?#") {
			return RedactURL(url)
		}
		return url
	})
}
