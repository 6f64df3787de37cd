package admin

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/origin"
)

func TestAdminChangesAreAudited(t *testing.T) {
	f := newFake()
	f.id = auth.Identity{Root: true, AccountID: "a", AccountName: "root", AccessKeyID: "AKID"}
	var log bytes.Buffer
	proxies, err := origin.Parse([]string{"192.0.2.1"}) // the client address that httptest uses
	if err != nil {
		t.Fatal(err)
	}
	h := f.handlerOf(f.handler().Layout(), func(c *Config) { c.Audit, c.Proxies = audit.New(&log, slog.Default()), proxies })
	for _, c := range []struct {
		method, path, body string
		id                 *auth.Identity
		want               AuditEntry // If Action is empty, no entry is expected.
		request            string
	}{
		{method: "GET", path: "drives"},
		{method: "POST", path: "heal/settings", body: `{"rate_bytes_per_second": 1048576}`, request: `{"rate_bytes_per_second":1048576}`,
			want: AuditEntry{Action: "heal/settings", AccessKey: "AKID", Principal: "root", Result: "done", Status: 200}},
		{method: "POST", path: "drives/quarantine", body: `{"drive":2,"reason":"a \"b\"\n"}`, request: `{"drive":2,"reason":"a \"b\"\n"}`,
			want: AuditEntry{Action: "drives/quarantine", AccessKey: "AKID", Principal: "root", Result: "invalid", Status: 400}},
		{method: "POST", path: "recover", body: `{"dry_run":true}`, request: `{"dry_run":true}`,
			want: AuditEntry{Action: "recover", AccessKey: "AKID", Principal: "root", Result: "done", Status: 200, DryRun: true}},
		{method: "POST", path: "heal/pause", id: &auth.Identity{Anonymous: true}, want: AuditEntry{Action: "heal/pause", Result: "denied", Status: 403}},
	} {
		log.Reset()
		if c.id != nil {
			f.id = *c.id
		}
		r := httptest.NewRequest(c.method, "/-/admin/v1/"+c.path, strings.NewReader(c.body))
		r.Header.Set("X-Forwarded-For", "203.0.113.9")
		h.ServeHTTP(httptest.NewRecorder(), r)
		if c.want.Action == "" {
			if log.Len() > 0 {
				t.Errorf("%s %s: %s", c.method, c.path, &log)
			}
			continue
		}
		var got AuditEntry
		if err := json.Unmarshal(log.Bytes(), &got); err != nil || strings.Count(log.String(), "\n") != 1 {
			t.Errorf("%s: %v: %q", c.path, err, &log)
			continue
		}
		if got.Action != c.want.Action || got.AccessKey != c.want.AccessKey || got.Principal != c.want.Principal || got.Result != c.want.Result ||
			got.Status != c.want.Status || got.DryRun != c.want.DryRun || got.Remote != "203.0.113.9" || string(got.Request) != c.request || got.Time.IsZero() {
			t.Errorf("%s: %s\nwant %+v, %s", c.path, &log, c.want, c.request)
		}
	}
	if got, err := json.Marshal(hideSecrets(map[string]any{"access": "a", "new_secret_key": "s", "in": []any{map[string]any{"Password": 1}}})); err != nil ||
		string(got) != `{"access":"a","in":[{"Password":"REDACTED"}],"new_secret_key":"REDACTED"}` {
		t.Errorf("%s %v", got, err)
	}
}

func TestAuditLogOmitsURLCredentialsAndQueries(t *testing.T) {
	for _, c := range []struct{ field, value, want string }{
		{"url", "https://hooks.example/in", "https://hooks.example/in"},
		{"url", "https://hooks.example/in?code=s3cret&to=a@b", "https://hooks.example/in?REDACTED"},
		{"url", "https://hooks.example/in?a b=s3cret", "https://hooks.example/in?REDACTED"},
		{"url", "amqp://ann:s3cret@broker:5672/v#s3cret", "amqp://REDACTED@broker:5672/v"},
		{"url", "https://ann:s3/cret@hooks.example", "REDACTED"},
		{"url", "hooks.example/in?code=s3cret", "REDACTED"},
		{"file", "a:\n  to: https://s3cret@h/p?s3cret\nb: c?", "a:\n  to: https://REDACTED@h/p?REDACTED\nb: c?"},
	} {
		if got := hideSecrets(map[string]any{c.field: c.value}).(map[string]any)[c.field]; got != c.want {
			t.Errorf("%s %q is recorded as %q, want %q", c.field, c.value, got, c.want)
		}
	}
}

func TestAuditRedactsProxyPasswords(t *testing.T) {
	for proxy, want := range map[string]string{
		"proxy:3128":                        "proxy:3128",
		"ann:hunter2@proxy:3128":            "http://REDACTED@proxy:3128",
		"socks5://ann:hunter2@proxy:1080":   "socks5://REDACTED@proxy:1080",
		"ann:42/hunter2@proxy:3128":         "REDACTED",
		"ann:hunter2://hunter2@proxy:3128":  "REDACTED",
		"http://ann:hunter2 two@proxy:3128": "REDACTED",
	} {
		if got := hideSecrets(map[string]any{"proxy": proxy}).(map[string]any)["proxy"]; got != want {
			t.Errorf("the proxy %q is logged as %q, want %q", proxy, got, want)
		}
	}
}

func TestAuditLogOmitsThePathsOfWebhooks(t *testing.T) {
	for action, body := range map[string]string{
		"notify/put":  `{"name":"chat","url":"https://hooks.example/services/s3cret"}`,
		"state/apply": `{"file":"targets:\n  chat: {url: 'HTTPS://hooks.example/services/s3cret'}\n"}`,
	} {
		var log bytes.Buffer
		h := &Handler{Config: Config{Audit: audit.New(&log, slog.Default()), Now: time.Now}}
		r := httptest.NewRequest("POST", "/", nil)
		r = r.WithContext(audit.WithCause(r.Context(), &AuditEntry{Action: action}))
		auditRequest(r, []byte(body), 1<<16)
		h.auditResult(r, errs.E("test", errs.Invalid, "cannot use https://hooks.example/services/s3cret"), 400)
		if strings.Contains(log.String(), "s3cret") || strings.Count(log.String(), "hooks.example/REDACTED") != 2 {
			t.Errorf("%s: %s", action, &log)
		}
	}
}
