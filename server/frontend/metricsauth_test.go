package frontend

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/config"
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

func TestPublicMetricsWarningNeedsOtherMachines(t *testing.T) {
	for _, c := range []struct {
		address string
		proxies []string
		want    bool
	}{
		{"127.0.0.1:9000", nil, false}, {"[::1]:9000", nil, false}, {"localhost:9000", nil, false},
		{":9000", nil, true}, {"10.0.0.1:9000", nil, true}, {"127.0.0.1:9000", []string{"127.0.0.1"}, true},
	} {
		var log strings.Builder
		cfg := &config.Server{Address: c.address}
		cfg.TrustedProxies = c.proxies
		new(MetricsAuth).WarnIfPublic(cfg, slog.New(slog.NewTextHandler(&log, nil)))
		if got := log.Len() > 0; got != c.want {
			t.Errorf("%+v: the log is %q", c, &log)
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
		isDirect := header == ""
		if !isDirect {
			r.Header.Set(header, "value")
		}
		for _, withoutToken := range []*MetricsAuth{{}, {operatorAddress: true}} {
			if got := withoutToken.Allow(r); got != isDirect {
				t.Errorf("with the header %q, %+v allows the request: %v, want %v", header, withoutToken, got, isDirect)
			}
		}
		if !withToken.Allow(r) {
			t.Errorf("with the header %q, the token is rejected", header)
		}
	}
}
