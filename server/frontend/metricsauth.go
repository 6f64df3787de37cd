package frontend

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/internal/origin"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// MetricsAuth controls access to metrics and readiness details. If a token is configured, clients
// must send it. Otherwise they must connect without a proxy: to the operator address if one is
// configured, and else from a loopback address, unless the metrics are public.
type MetricsAuth struct {
	operatorAddress bool                   // true if an operator address is configured
	public          bool                   // true with --public-metrics
	proxies         origin.Proxies         // the trusted proxies
	token           func() (string, error) // returns the current token; nil if none is configured
}

// viaOperatorAddress is the context key that marks requests to the operator address.
type viaOperatorAddress struct{}

// NewMetricsAuth returns a MetricsAuth. It fails if a configured token file is invalid.
func NewMetricsAuth(cfg *config.Server, read func(string) ([]byte, error)) (*MetricsAuth, error) {
	l := &MetricsAuth{operatorAddress: cfg.OperatorAddress != "", public: cfg.PublicMetrics, proxies: cfg.Proxies}
	if cfg.MetricsTokenFile == "" {
		return l, nil
	}
	f := &tokenFile{read: func() (string, error) { return ReadToken(cfg.MetricsTokenFile, read) }}
	l.token = f.current
	_, err := f.current()
	return l, err
}

func ReadToken(file string, read func(string) ([]byte, error)) (string, error) {
	var token string
	raw, err := read(file)
	if err == nil {
		token, err = secretfile.Parse(raw)
	}
	if err != nil {
		return "", &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "failed to read the --metrics-token-file", Err: err}
	}
	if len(token) < minToken || strings.ContainsFunc(token, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return "", errs.E("server", errs.Invalid, "the --metrics-token-file must contain a token of at least 16 printable characters without spaces")
	}
	return token, nil
}

// tokenFile reloads a token from its file, so that an operator can revoke a leaked token by
// replacing it.
type tokenFile struct {
	read func() (string, error)

	mu    sync.Mutex // guards the fields below
	at    time.Time  // time of the last read
	token string
	err   error
}

const tokenReloadInterval = time.Second // minimum time between reads of the file

func (f *tokenFile) current() (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.at.IsZero() && time.Since(f.at) < tokenReloadInterval {
		return f.token, f.err
	}
	token, err := f.read()
	if f.at.IsZero() || !errs.Is(errors.Unwrap(err), errs.Busy) {
		// Update the token, unless the read failed because file descriptors ran out. In that case
		// keep the previous token, because that is when metrics matter most.
		f.token, f.err = token, err
	}
	f.at = time.Now()
	return f.token, f.err
}

// minToken is the minimum length of a token, in characters.
const minToken = 16

// Allow reports whether r may read metrics and readiness details.
func (l *MetricsAuth) Allow(r *http.Request) bool {
	if l.token == nil {
		return l.allowWithoutToken(r)
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	is, err := l.token()
	if err != nil {
		return false
	}
	got, want := sha256.Sum256([]byte(strings.TrimSpace(token))), sha256.Sum256([]byte(is))
	return strings.EqualFold(scheme, "Bearer") && subtle.ConstantTimeCompare(got[:], want[:]) == 1
}

func (l *MetricsAuth) allowWithoutToken(r *http.Request) bool {
	switch {
	case origin.IsProxied(r.Header): // An Ingress or a load balancer often publishes every path.
		return false
	case l.operatorAddress:
		return r.Context().Value(viaOperatorAddress{}) != nil
	case l.public:
		return true
	}
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && peer.Addr().IsLoopback() && !l.proxies.Sent(r)
}

// Restricted reports whether the metrics are limited to operators, so that they may contain the
// names of buckets and accounts. A loopback peer of the S3 address is not enough for that, because
// it can be a proxy that adds no header. The address of the node role serves no S3 clients.
func (l *MetricsAuth) Restricted(cfg *config.Server) bool {
	return l.token != nil || l.operatorAddress || cfg.Role == config.NodeRole && !l.public
}

// operatorHandler returns the handler of the operator address. It passes paths under /-/ to h, and
// rejects S3 requests.
func operatorHandler(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/-/") {
			http.Error(w, "this is the operator address, which does not serve S3", http.StatusNotFound)
			return
		}
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), viaOperatorAddress{}, true)))
	})
}

// operatorConns limits the connections to the operator address.
const operatorConns = 64

// Serve serves clients on the listener l. If the listener operators is not nil, it also
// serves operator requests there, with the settings in c. It returns when ctx is done or either
// listener fails.
func Serve(ctx context.Context, clients *httpfront.Server, l net.Listener, c httpfront.Config, operators net.Listener) error {
	if operators == nil {
		return clients.Serve(ctx, l)
	}
	c.Handler, c.MaxConns = operatorHandler(c.Handler), operatorConns
	c.Secondary = true
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	failed := make(chan error, 1)
	go func() { // The receive from the channel at the end of the function waits for this goroutine.
		defer stop()
		failed <- httpfront.New(c).Serve(ctx, operators)
	}()
	err := clients.Serve(ctx, l)
	stop()
	return errors.Join(err, <-failed)
}
