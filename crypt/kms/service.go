package kms

import (
	"context"
	"errors"
	"io"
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
	attempts        = 3
	firstPause      = 250 * time.Millisecond
	maxResponseSize = 64 << 10
)

// Service is a client of an external KMS. It is safe for concurrent use.
type Service struct {
	wire   wire
	client *http.Client
	pause  func(ctx context.Context, n int) error
	keys   map[string]*Key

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
	failure(status int, body []byte) (err error, again bool) //nolint:revive // the pair reads so at the caller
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
	probe   []byte                  // A ciphertext that Check decrypts. Only Check uses it.
	noAAD   bool                    // Vault ignored the associated data of probe. Only Check uses it.
}

var _ crypt.KMS = (*Key)(nil)

// Wrap implements crypt.KMS.
func (k *Key) Wrap(ctx context.Context, key crypt.Key, c crypt.Context) ([]byte, error) {
	body, err := k.s.sendWithRetries(ctx, func() (*http.Request, error) { return k.s.wire.wrap(k.name, key.Bytes(), c) })
	if k.record(err); err != nil {
		return nil, k.failed(err)
	}
	return k.s.wire.wrapped(body)
}

// Unwrap implements crypt.KMS.
func (k *Key) Unwrap(ctx context.Context, wrapped []byte, c crypt.Context) (crypt.Key, error) {
	body, err := k.s.sendWithRetries(ctx, func() (*http.Request, error) { return k.s.wire.unwrap(k.name, wrapped, c) })
	if errs.Is(err, errs.Corrupt) || errs.Is(err, errs.NotFound) {
		older, failed := k.s.sendWithRetries(ctx, func() (*http.Request, error) { return k.s.wire.unwrapOlder(k.name, wrapped, c) })
		if !errs.Is(failed, errs.Corrupt) && !errs.Is(failed, errs.NotFound) {
			body, err = older, failed
		}
	}
	if k.record(err); err != nil {
		return crypt.Key{}, k.failed(err)
	}
	data, err := k.s.wire.data(body)
	if err != nil {
		return crypt.Key{}, err
	}
	return crypt.KeyOf(data)
}

func (k *Key) failed(err error) error {
	return &errs.Error{Op: "kms", Kind: errs.KindOf(err), Msg: "cannot use KMS key " + k.name + ": " + errs.Public(err), Err: err}
}

// sendWithRetries sends a request and retries it after transient failures.
func (s *Service) sendWithRetries(ctx context.Context, question func() (*http.Request, error)) (body []byte, err error) {
	for n := 1; ; n++ {
		req, e := question()
		if e != nil {
			return nil, e
		}
		again := true
		var status int
		if status, body, err = s.send(req.WithContext(ctx)); err == nil && status == http.StatusOK {
			return body, nil
		}
		if err == nil {
			err, again = s.wire.failure(status, body)
		}
		if !again || n == attempts || s.pause(ctx, n) != nil {
			return nil, err
		}
	}
}

func (s *Service) send(req *http.Request) (int, []byte, error) {
	resp, err := s.client.Do(req)
	if err != nil {
		kind := errs.Unavailable
		if errors.Is(err, context.Canceled) {
			kind = errs.Canceled
		}
		return 0, nil, &errs.Error{Op: "kms", Kind: kind, Msg: "the KMS does not respond", Err: err}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
	if err != nil {
		return 0, nil, &errs.Error{Op: "kms", Kind: errs.Unavailable, Msg: "the KMS response was interrupted", Err: err}
	}
	return resp.StatusCode, body, nil
}

// pause waits before attempt n+1, with exponential backoff and jitter.
func pause(ctx context.Context, n int) error {
	d := retry.Backoff{First: firstPause, Max: firstPause << attempts}.Delay(n - 1)
	if !retry.Sleep(ctx, d/2+rand.N(d/2)) {
		return ctx.Err()
	}
	return nil
}
