package console

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func direct() *Places { return &Places{Scheme: "http", ConsolePort: "9001", S3Port: "9000"} }

func proxied() *Places {
	p := direct()
	p.PublicConsole, p.PublicS3, p.PublicHosts = "https://console.example.net", "https://s3.example.net", []string{"s3.example.net"}
	return p
}

func noHostBucket(string) string { return "" }

func TestGateAllowsOnlyTheConsoleOrigin(t *testing.T) {
	for _, c := range []struct {
		name         string
		places       *Places
		host, origin string
		in           bool
	}{
		{"console port, by host name", direct(), "store.lan:9000", "http://store.lan:9001", true},
		{"console port, by IPv4 address", direct(), "10.0.0.1:9000", "http://10.0.0.1:9001", true},
		{"console port, by IPv6 address", direct(), "[fd00::1]:9000", "http://[fd00::1]:9001", true},
		{"another port", direct(), "store.lan:9000", "http://store.lan:9002", false},
		{"the S3 origin, which serves uploaded pages", direct(), "store.lan:9000", "http://store.lan:9000", false},
		{"another host", direct(), "store.lan:9000", "http://evil.example:9001", false},
		{"another scheme", direct(), "store.lan:9000", "https://store.lan:9001", false},
		{"opaque origin", direct(), "store.lan:9000", "null", false},
		{"empty host", direct(), "", "http://:9001", false},
		{"the public address", proxied(), "s3.example.net", "https://console.example.net", true},
		{"the public address, with Host rewritten by the proxy", proxied(), "127.0.0.1:9000", "https://console.example.net", true},
		{"console port, bypassing the proxy", proxied(), "10.0.0.1:9000", "http://10.0.0.1:9001", true},
		{"console port on the proxy's host", proxied(), "s3.example.net", "http://s3.example.net:9001", false},
	} {
		for _, method := range []string{http.MethodGet, http.MethodOptions} {
			var passed *http.Request
			h := c.places.Gate(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { passed = r }), noHostBucket)
			r := httptest.NewRequest(method, "/-/admin/v1/info", nil)
			r.Host = c.host
			r.Header.Set("Origin", c.origin)
			r.Header.Set("Access-Control-Request-Method", "GET")
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			allowed := w.Header().Get("Access-Control-Allow-Origin")
			if (allowed != "") != c.in || c.in && allowed != c.origin || w.Header().Get("Access-Control-Allow-Credentials") != "" {
				t.Errorf("%s: %s: %v", c.name, method, w.Header())
			}
			if answered := c.in && method == http.MethodOptions; answered != (passed == nil) {
				t.Errorf("%s: %s: forwarded: %v", c.name, method, passed != nil)
			}
			if passed != nil && (passed.Header.Get("Origin") == "") != c.in {
				t.Errorf("%s: the S3 handler received the origin %q", c.name, passed.Header.Get("Origin"))
			}
		}
	}
}

func TestGateRedirectsBrowsersToTheConsole(t *testing.T) {
	bucket := func(host string) string {
		name, _, _ := strings.Cut(host, ".s3.")
		return strings.TrimSuffix(name, host)
	}
	for _, c := range []struct {
		name, method, host, path, accept, signed string
		places                                   *Places
		to                                       string
	}{
		{name: "a person", to: "http://store.lan:9001/"},
		{name: "a person behind a proxy", places: proxied(), to: "https://console.example.net/"},
		{name: "a proxy without a public console", places: &Places{Scheme: "http", ConsolePort: "9001", S3Port: "9000", PublicHosts: []string{"store.lan:9000"}}},
		{name: "a client that lists buckets", signed: "AWS4-HMAC-SHA256 …"},
		{name: "a client without an Accept header", accept: "*/*"},
		{name: "a presigned list of buckets", path: "/?X-Amz-Signature=x"},
		{name: "an object", path: "/bucket/index.html"},
		{name: "the website of a bucket", host: "site.s3.store.lan"},
		{name: "a form", method: http.MethodPost},
	} {
		if c.places == nil {
			c.places = direct()
		}
		h := c.places.Gate(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }), bucket)
		or := func(s, other string) string {
			if s == "" {
				return other
			}
			return s
		}
		r := httptest.NewRequest(or(c.method, http.MethodGet), or(c.path, "/"), nil)
		r.Host = or(c.host, "store.lan:9000")
		r.Header.Set("Accept", or(c.accept, "text/html,application/xhtml+xml,*/*;q=0.8"))
		if c.signed != "" {
			r.Header.Set("Authorization", c.signed)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if got := w.Header().Get("Location"); got != c.to || (c.to == "") != (w.Code == http.StatusTeapot) {
			t.Errorf("%s: %d to %q, want %q", c.name, w.Code, got, c.to)
		}
	}
}

func TestPages(t *testing.T) {
	h, err := Pages(proxied(), Start{Version: `"><script>`, Region: "r"})
	if err != nil {
		t.Fatal(err)
	}
	get := func(path, host string) (*http.Response, string) {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Host = host
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		body, _ := io.ReadAll(w.Result().Body)
		return w.Result(), string(body)
	}
	resp, page := get("/objects/photos?at=a.html", "10.0.0.1:9001")
	policy := resp.Header.Get("Content-Security-Policy")
	nonce := regexp.MustCompile(`data-nonce="([^"]+)"`).FindStringSubmatch(page)
	if resp.StatusCode != http.StatusOK || nonce == nil || !strings.Contains(policy, "'nonce-"+nonce[1]+"'") {
		t.Fatalf("%d %s\n%s", resp.StatusCode, policy, page)
	}
	if !strings.Contains(policy, "connect-src http://10.0.0.1:9000 https://s3.example.net;") || !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		t.Errorf("the policy is %s", policy)
	}
	if strings.Contains(page, "{{") || strings.Contains(page, "<script>") || len(resp.Cookies()) > 0 {
		t.Errorf("the page is\n%s", page)
	}
	if _, again := get("/", "10.0.0.1:9001"); again == page {
		t.Error("two pages have the same nonce")
	}
	for tokens, want := range map[string]string{
		"":                                "https://login.example.net;",
		"https://login.example.net/token": "https://login.example.net;",
		"https://tokens.example.net/oauth2/token":     "https://login.example.net https://tokens.example.net;",
		"https://tokens.example.net;script-src/token": "https://login.example.net;",
	} {
		h, err := Pages(direct(), Start{OIDC: &Provider{Issuer: "https://login.example.net/realms/staff", Tokens: func(context.Context) string { return tokens }}})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
		if !strings.Contains(w.Header().Get("Content-Security-Policy"), "connect-src 'self' http://example.com:9000 "+want) {
			t.Errorf("with token endpoint %q the policy is %s", tokens, w.Header())
		}
	}
	// The Host header cannot inject directives into the Content-Security-Policy.
	if resp, _ := get("/", "x; script-src *"); strings.Contains(resp.Header.Get("Content-Security-Policy"), "script-src *") {
		t.Errorf("the policy is %s", resp.Header.Get("Content-Security-Policy"))
	}
	script := regexp.MustCompile(`src="(/files/[^"]+)"`).FindStringSubmatch(page)
	if script == nil {
		t.Fatalf("the page has no script:\n%s", page)
	}
	resp, body := get(script[1], "h")
	if resp.StatusCode != http.StatusOK || !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/javascript") || body == "" || !strings.Contains(resp.Header.Get("Cache-Control"), "immutable") {
		t.Errorf("%s: %d %v", script[1], resp.StatusCode, resp.Header)
	}
	for _, path := range []string{"/files/another-build/index.js", "/files/", filesPath + "../console.go"} {
		if resp, _ := get(path, "h"); resp.StatusCode != http.StatusNotFound {
			t.Errorf("%s: %d", path, resp.StatusCode)
		}
	}
}

// The assets that a browser loads before it shows the first page must be small.
func TestTheFirstPageIsSmall(t *testing.T) {
	h, err := Pages(direct(), Start{})
	if err != nil {
		t.Fatal(err)
	}
	p := h.(*pages)
	total := 0
	for _, m := range regexp.MustCompile(`(?:src|href)="/files/{{build}}/([^"]+)"`).FindAllStringSubmatch(p.index, -1) {
		total += len(p.files[m[1]].packed())
	}
	if total < 1000 || total > 500_000 {
		t.Errorf("%d bytes", total)
	}
}
