package integration

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// TestFaultProcessStopped suspends the process with SIGSTOP under load, for longer than both client
// and internal timeouts, and then resumes it. No acknowledged write is lost, including those that
// clients retried, and the drives stay in service.
func TestFaultProcessStopped(t *testing.T) {
	t.Parallel()
	stops, pauseFor := 2, 6*time.Second
	if *long && !testing.Short() {
		stops, pauseFor = 10, 20*time.Second
	}
	s := startLoaded(t, 4)
	l, rng := newLoad(t, s, 60), random(61)

	// These clients time out after half a second and retry many times. Each key is written once, so
	// an abandoned attempt that takes effect late changes nothing.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wg sync.WaitGroup
	var acked, attempts atomic.Int64
	var mu sync.Mutex // guards stored
	stored := map[string][]byte{}
	for w := range 4 {
		tr := ownTransport(t)
		c := s.s3(func(o *s3.Options) {
			o.HTTPClient = &http.Client{Timeout: 500 * time.Millisecond, Transport: counting{tr, &attempts}}
			o.Retryer = retry.NewStandard(func(r *retry.StandardOptions) {
				r.MaxAttempts, r.MaxBackoff, r.RateLimiter = 1000, 200*time.Millisecond, nolimit{}
			})
		})
		own := random(62 + uint64(w))
		wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				key, body := fmt.Sprintf("held/impatient-%d-%d", w, i), randomBody(own.Uint64(), 1+own.IntN(100*kib))
				// The request runs to completion even after the load is canceled.
				_, err := c.PutObject(context.WithoutCancel(ctx), &s3.PutObjectInput{Bucket: aws.String(loadBucket), Key: &key, Body: bytes.NewReader(body)})
				if err != nil {
					t.Errorf("PUT %s with retries: %v", key, err)
					return
				}
				acked.Add(1)
				mu.Lock()
				stored[key] = body
				mu.Unlock()
			}
		})
	}
	l.resume()
	for stop := range stops {
		l.advance(100, time.Minute)
		moment := time.NewTimer(time.Duration(rng.IntN(300)) * time.Millisecond)
		<-moment.C
		before := attempts.Load()
		if err := s.proc.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		stopped := time.NewTimer(pauseFor)
		<-stopped.C
		if err := s.proc.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
		l.advance(100, time.Minute)
		s.waitOnline(4)
		l.pause() // Requests in flight may still be rejected.
		refused := l.onlyRefusals(fmt.Sprintf("stop %d", stop))
		l.resume()
		l.advance(100, time.Minute)
		l.noFailures("after it resumed")
		t.Logf("stopped for %v: %d requests rejected, %d attempts by clients with short timeouts",
			pauseFor, refused, attempts.Load()-before)
	}
	cancel()
	wg.Wait()
	l.pause()
	l.noFailures("at the end")
	l.verifyAll()
	h := &held{t: t, bodies: stored}
	h.check(s, "after all stops")
	s.waitHealed(append(l.present(), slices.Collect(maps.Keys(stored))...), 3*time.Minute)
	t.Logf("%d writes acknowledged to clients with short timeouts in %d attempts", acked.Load(), attempts.Load())
}

// counting counts the requests that go through it.
type counting struct {
	http.RoundTripper
	n *atomic.Int64
}

func (c counting) RoundTrip(r *http.Request) (*http.Response, error) {
	c.n.Add(1)
	return c.RoundTripper.RoundTrip(r)
}

// nolimit lets a client repeat a request as often as it wants.
type nolimit struct{}

func (nolimit) GetToken(context.Context, uint) (func() error, error) {
	return func() error { return nil }, nil
}
func (nolimit) AddTokens(uint) error { return nil }
