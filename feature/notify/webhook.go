package notify

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/upkeep/notify"
)

// webhook is a target that receives each event as the body of a POST request. Any 2xx status
// acknowledges the event.
type webhook struct {
	url    string
	token  string // may be empty
	minio  bool
	client *http.Client
}

// deliveryTimeout is the timeout of one delivery.
const deliveryTimeout = 10 * time.Second

func newWebhook(s Settings, config *tls.Config, dial outbound.DialFunc) (sender, error) {
	token, minio := string(s.Token), s.Format == formatMinIO
	if u, err := url.Parse(s.URL); err != nil || u.Host == "" || u.User != nil || u.Fragment != "" {
		return nil, invalid("a webhook URL must have a host, and must not contain a user name, password or fragment; pass a token separately")
	}
	word := token
	if minio { // MinIO sends a token such as "Basic CREDENTIALS" as it is.
		word = strings.Replace(token, " ", "", 1)
	}
	if strings.ContainsFunc(word, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, invalid("a token must consist of printable ASCII characters without spaces")
	}
	transport := outbound.NewTransport(outbound.Options{Dial: dial, Proxy: http.ProxyFromEnvironment, TLS: config, IdleConnections: 16})
	// Do not follow redirects: the server must connect only to the URL that the operator
	// configured.
	client := &http.Client{Transport: transport, Timeout: deliveryTimeout, CheckRedirect: outbound.NoRedirects}
	return &webhook{url: s.URL, token: token, minio: minio, client: client}, nil
}

// String and GoString keep the token out of logs.
func (w *webhook) String() string   { return "webhook" }
func (w *webhook) GoString() string { return "webhook" }

// MinIOFormat implements sender.
func (w *webhook) MinIOFormat() bool { return w.minio }

// Close implements sender.
func (w *webhook) Close() { w.client.CloseIdleConnections() }

// Send implements notify.Target.
func (w *webhook) Send(ctx context.Context, message []byte) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, w.url, bytes.NewReader(message))
	if err != nil {
		return errs.As("targets.Send", errs.Invalid, outbound.Cause(err))
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "Ostraka")
	if strings.Contains(w.token, " ") {
		r.Header.Set("Authorization", w.token)
	} else if w.token != "" {
		r.Header.Set("Authorization", "Bearer "+w.token)
	}
	resp, err := w.client.Do(r)
	if err != nil {
		return errs.E("targets.Send", errs.Unavailable, "the target is unreachable: "+outbound.Cause(err).Error())
	}
	defer resp.Body.Close()
	// Drain the body so that the connection can be reused.
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10))
	if resp.StatusCode/100 == 2 {
		return nil
	}
	// The target's own reason phrase could quote the URL.
	status := strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", http.StatusText(resp.StatusCode)))
	failed := &errs.Error{Op: "targets.Send", Kind: errs.Unavailable, Msg: "the target responded with " + status}
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		// These statuses mean that the target is unavailable for all events, not that it rejected
		// this one.
	default:
		failed.Err = notify.ErrRefused
	}
	return failed
}
