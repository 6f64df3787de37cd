package frontend

import (
	"context"
	"net/http/httptest"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/origin"
)

// Changes to the metrics token file must take effect without a restart. If the file has no valid
// token, all access must be denied.
func TestTokenIsReloadedFromItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var text string
		var failed error
		text = "0123456789abcdef"
		l, err := NewMetricsAuth(&config.Server{MetricsTokenFile: "token"}, func(string) ([]byte, error) { return []byte(text), failed })
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			text   string
			failed error
			want   string
		}{
			{"0123456789abcdef", nil, "0123456789abcdef"},
			{"", syscall.EMFILE, "0123456789abcdef"},
			{"another-0123456789", nil, "another-0123456789"},
			{"", nil, ""},
			{"", syscall.ENOENT, ""},
			{"0123456789abcdef", nil, "0123456789abcdef"},
		} {
			text, failed = c.text, c.failed
			time.Sleep(tokenReloadInterval)
			if got, err := l.token(); got != c.want || (err == nil) != (c.want != "") {
				t.Errorf("of %q, %v the token is %q, %v", c.text, c.failed, got, err)
			}
		}
	})
}

func TestMetricsWithoutATokenNeedALoopbackPeerOrASetting(t *testing.T) {
	proxied := config.Server{}
	proxied.Proxies = origin.Proxies{netip.MustParsePrefix("127.0.0.2/32")}
	for _, c := range []struct {
		name           string
		cfg            config.Server
		peer           string
		allowed, names bool
	}{
		{name: "loopback", peer: "127.0.0.1:1", allowed: true},
		{name: "IPv6 loopback", peer: "[::1]:1", allowed: true},
		{name: "mapped loopback", peer: "[::ffff:127.0.0.1]:1", allowed: true},
		{name: "another machine", peer: "10.0.0.1:1"},
		{name: "unknown peer"},
		{name: "trusted proxy on loopback", cfg: proxied, peer: "127.0.0.2:1"},
		{name: "loopback next to a trusted proxy", cfg: proxied, peer: "127.0.0.1:1", allowed: true},
		{name: "public", cfg: config.Server{PublicMetrics: true}, peer: "10.0.0.1:1", allowed: true},
		{name: "node role", cfg: config.Server{Role: config.NodeRole}, peer: "10.0.0.1:1", names: true},
		{name: "public node role", cfg: config.Server{Role: config.NodeRole, PublicMetrics: true}, peer: "10.0.0.1:1", allowed: true},
		{name: "S3 address next to an operator address", cfg: config.Server{OperatorAddress: ":1"}, peer: "127.0.0.1:1", names: true},
	} {
		l, err := NewMetricsAuth(&c.cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequest("GET", "/-/metrics", nil)
		r.RemoteAddr = c.peer
		if allowed, names := l.Allow(r), l.Restricted(&c.cfg); allowed != c.allowed || names != c.names {
			t.Errorf("%s: Allow is %t and Restricted is %t, want %t and %t", c.name, allowed, names, c.allowed, c.names)
		}
	}
}

func TestMetricsRequestsThroughAProxyNeedAToken(t *testing.T) {
	const token = "0123456789abcdef"
	withToken := &MetricsAuth{token: func() (string, error) { return token, nil }}
	for _, header := range []string{"", "X-Forwarded-For", "X-Real-IP", "Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto", "Via"} {
		ctx := context.WithValue(t.Context(), viaOperatorAddress{}, true)
		r := httptest.NewRequestWithContext(ctx, "GET", "/-/metrics", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		r.RemoteAddr = "127.0.0.1:1"
		isDirect := header == ""
		if !isDirect {
			r.Header.Set(header, "value")
		}
		for _, withoutToken := range []*MetricsAuth{{}, {public: true}, {operatorAddress: true}} {
			if got := withoutToken.Allow(r); got != isDirect {
				t.Errorf("with the header %q, %+v allows the request: %v, want %v", header, withoutToken, got, isDirect)
			}
		}
		if !withToken.Allow(r) {
			t.Errorf("with the header %q, the token is rejected", header)
		}
	}
}
