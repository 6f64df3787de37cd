package kms

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// The retry policy follows the services' own clients, with shorter pauses because an S3 client is
// waiting.
const (
	attempts   = 3
	firstPause = 250 * time.Millisecond
)

// Service is a client of an external KMS. It is safe for concurrent use.
type Service struct {
	wire       wire
	connection *connection
	pause      func(ctx context.Context, n int) error
	keys       map[string]*Key
	probes     ProbeStore

	secretFile string
	now        func() time.Time
}

// wire is the protocol of one kind of service.
type wire interface {
	wrap(key string, data []byte, c crypt.Context) (*http.Request, error)
	unwrap(key string, wrapped []byte, c crypt.Context) (*http.Request, error)
	// unwrapOlder builds the request for a second attempt after the service has rejected the
	// request from unwrap. It decrypts ciphertext that was produced before a change in the service,
	// such as an upgrade or a moved key alias.
	unwrapOlder(key string, wrapped []byte, c crypt.Context) (*http.Request, error)
	// The methods wrapped and data parse the service's responses. wrapped extracts the ciphertext
	// from the response to wrap, and data extracts the plaintext from the response to unwrap.
	wrapped(body []byte) ([]byte, error)
	data(body []byte) ([]byte, error)
	// failure converts a response other than 200 to an error, and reports whether the request can
	// be retried.
	failure(status int, body []byte) (err error, again bool)
}

// Key returns the key with the given name, always as the same *Key. The error is of kind NotFound
// if the configuration does not list it.
func (s *Service) Key(name string) (*Key, error) {
	if k := s.keys[name]; k != nil {
		return k, nil
	}
	return nil, errs.E("kms.Key", errs.NotFound, "no such key: "+name)
}

// Names returns the names of the configured keys in ascending order.
func (s *Service) Names() []string { return slices.Sorted(maps.Keys(s.keys)) }

// Key is one master key of the service. It implements crypt.KMS.
type Key struct {
	s    *Service
	name string

	failure atomic.Pointer[failure] // The failure of the last call, or nil if that call succeeded.

	changed    atomic.Bool // The probe no longer decrypts.
	ignoresAAD atomic.Bool // Vault ignores the associated data of the probe.

	probeTurn chan struct{} // holds an element while the fields below are in use
	probe     []byte
	aadProbe  []byte // the probe that ignoresAAD describes
}

var _ crypt.KMS = (*Key)(nil)

// Wrap implements crypt.KMS.
func (k *Key) Wrap(ctx context.Context, key crypt.Key, c crypt.Context) ([]byte, error) {
	w := k.s.wire
	wrapped, err := k.s.call(ctx, w.wrapped, func() (*http.Request, error) { return w.wrap(k.name, key.Bytes(), c) })
	k.record(err)
	if err != nil {
		return nil, k.failed(err)
	}
	return wrapped, nil
}

// Unwrap implements crypt.KMS.
func (k *Key) Unwrap(ctx context.Context, wrapped []byte, c crypt.Context) (crypt.Key, error) {
	w := k.s.wire
	data, err := k.s.call(ctx, w.data, func() (*http.Request, error) { return w.unwrap(k.name, wrapped, c) })
	if errs.Is(err, errs.Corrupt) || errs.Is(err, errs.NotFound) {
		older, failed := k.s.call(ctx, w.data, func() (*http.Request, error) { return w.unwrapOlder(k.name, wrapped, c) })
		if !errs.Is(failed, errs.Corrupt) && !errs.Is(failed, errs.NotFound) {
			data = older
			err = failed
		}
	}
	k.record(err)
	if err != nil {
		return crypt.Key{}, k.failed(err)
	}
	return crypt.KeyOf(data)
}

func (k *Key) failed(err error) error {
	return &errs.Error{Op: "kms", Kind: errs.KindOf(err), Msg: "cannot use KMS key " + k.name + ": " + errs.Public(err), Err: err}
}

// call sends a request, and returns the value that parse extracts from the response.
func (s *Service) call(ctx context.Context, parse func([]byte) ([]byte, error), request func() (*http.Request, error)) ([]byte, error) {
	body, err := s.sendWithRetries(ctx, request)
	if err != nil {
		return nil, err
	}
	return parse(body)
}

// sendWithRetries sends a request and retries it after transient failures.
func (s *Service) sendWithRetries(ctx context.Context, question func() (*http.Request, error)) (body []byte, err error) {
	for n := 1; ; n++ {
		req, e := question()
		if e != nil {
			return nil, e
		}
		var status int
		if status, body, err = s.connection.send(req.WithContext(ctx)); err == nil && status == http.StatusOK {
			return body, nil
		}
		again := !errors.Is(err, errStalled)
		if err == nil {
			err, again = s.wire.failure(status, body)
		}
		if !again || n == attempts || s.pause(ctx, n) != nil {
			return nil, err
		}
	}
}

// pause waits before attempt n+1, with exponential backoff and jitter.
func pause(ctx context.Context, n int) error {
	d := retry.Backoff{First: firstPause, Max: firstPause << attempts}.Delay(n - 1)
	if !retry.Sleep(ctx, d/2+rand.N(d/2)) {
		return ctx.Err()
	}
	return nil
}
