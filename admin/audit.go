package admin

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
)

// AuditEntry is one line of the audit log.
type AuditEntry = audit.Entry

// audited wraps a handler so that its requests carry an audit entry, which auditResult completes.
func (h *Handler) audited(action string, do http.HandlerFunc) http.HandlerFunc {
	if h.Audit == nil {
		return do
	}
	return func(w http.ResponseWriter, r *http.Request) {
		e := &AuditEntry{Time: h.Now().UTC(), Action: action, Remote: h.Proxies.Client(r).Addr, UserAgent: r.UserAgent()}
		do(w, r.WithContext(audit.WithCause(r.Context(), e)))
	}
}

// auditRequest adds the redacted request body to the audit entry. It does nothing if auditing is
// off, or if decodeBody would reject the body as too complex for the route's size limit.
func auditRequest(r *http.Request, body []byte, limit int) {
	e := audit.Cause(r.Context())
	if e == nil || jsonscan.Check(body, jsonscan.MaxElements(limit)) != nil {
		return
	}
	var v any
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return // The caller rejects a malformed body.
	}
	v = hideSecrets(v)
	if m, ok := v.(map[string]any); ok && hasWebhooks(e.Action) {
		for name, field := range m {
			if text, ok := field.(string); ok {
				m[name] = audit.RedactPaths(text)
			}
		}
	}
	if m, ok := v.(map[string]any); ok {
		e.DryRun, _ = m["dry_run"].(bool)
	}
	if raw, err := json.Marshal(v); err == nil {
		e.Request = raw
	}
}

// hasWebhooks reports whether the requests of a route can contain the URLs of webhooks.
func hasWebhooks(action string) bool {
	return strings.HasPrefix(action, "notify/") || strings.HasPrefix(action, "state/")
}

// hideSecrets redacts fields whose names mark them as secret, and the credentials of all URLs.
func hideSecrets(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for name, x := range v {
			n := strings.ToLower(name)
			if strings.Contains(n, "secret") || strings.Contains(n, "password") || strings.Contains(n, "token") {
				v[name] = "REDACTED"
				continue
			}
			if s, ok := x.(string); ok && s != "" && strings.HasSuffix(n, "url") {
				v[name] = audit.RedactURL(s)
				continue
			}
			if s, ok := x.(string); ok && strings.HasSuffix(n, "proxy") && strings.Contains(s, "@") {
				if !strings.Contains(s, "://") { // As in HTTPS_PROXY, the scheme is optional.
					s = "http://" + s
				}
				v[name] = audit.RedactURL(s)
				continue
			}
			v[name] = hideSecrets(x)
		}
	case string:
		return audit.RedactURLs(v)
	case []any:
		for i := range v {
			v[i] = hideSecrets(v[i])
		}
	}
	return v
}

// auditResult completes and writes the request's audit entry. Call it before sending the response.
func (h *Handler) auditResult(r *http.Request, err error, status int) {
	e := audit.Cause(r.Context())
	if e == nil {
		return
	}
	e.Result, e.Status, e.Took = audit.Done, status, h.Now().Sub(e.Time).Seconds()
	if err != nil {
		e.Result, e.Error = errs.KindOf(err).String(), audit.RedactURLs(errs.Public(err))
	}
	if hasWebhooks(e.Action) {
		e.Error = audit.RedactPaths(e.Error)
	}
	h.Audit.Record(r.Context(), e)
}
