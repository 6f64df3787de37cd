package sse

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// slowKMS is an external KMS, or a built-in key as a gateway sees it.
type slowKMS struct {
	crypt.KMS // If nil, the key is external.
	delay     atomic.Int64
}

func (s *slowKMS) Wrap(ctx context.Context, key crypt.Key, c crypt.Context) ([]byte, error) {
	if s.KMS != nil {
		return s.KMS.Wrap(ctx, key, c)
	}
	select {
	case <-time.After(time.Duration(s.delay.Load())):
		return []byte("vault:v1:"), nil
	case <-ctx.Done():
		return nil, errs.As("test", errs.Unavailable, ctx.Err())
	}
}

// writers starts writes, and counts their states.
type writers struct {
	*KeyManager
	external        slowKMS
	waiting, failed atomic.Int64
}

func newWriters(limit int, delay time.Duration) *writers {
	w := &writers{}
	w.external.delay.Store(int64(delay))
	builtIn := &slowKMS{KMS: crypt.NewKeyring(crypt.NewKey())}
	w.KeyManager = New(Config{MaxWaiting: limit, Master: func(id string) (crypt.KMS, error) {
		if id == "ledger" {
			return &w.external, nil
		}
		return builtIn, nil
	}})
	return w
}

func (w *writers) start(n int, s Settings) {
	for i := range n {
		w.waiting.Add(1)
		go func() {
			defer w.waiting.Add(-1)
			if _, err := w.Encrypt(context.Background(), Location{Key: strconv.Itoa(i)}, &s, crypt.Key{}); err != nil {
				w.failed.Add(1)
			}
		}()
	}
}

func (w *writers) want(t *testing.T, after time.Duration, when string, waiting, failed int64) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	if gotWaiting, gotFailed := w.waiting.Load(), w.failed.Swap(0); gotWaiting != waiting || gotFailed != failed {
		t.Errorf("%s: %d writes wait and %d have failed, want %d and %d", when, gotWaiting, gotFailed, waiting, failed)
	}
}

func TestCallersThatWaitForAHungKMSAreLimited(t *testing.T) {
	for _, bucketKey := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			external := Settings{Method: KMS, KeyID: "ledger", BucketKey: bucketKey}
			named := Settings{Method: KMS, KeyID: "named"}
			w := newWriters(4, time.Hour)
			w.start(1, named)
			w.want(t, 0, "with a named key", 0, 0)

			w.start(10, external)
			w.want(t, queueFor, "beyond the limit", 4, 6)
			w.start(3, external)
			w.want(t, 0, "later writes", 4, 3)
			w.start(3, named)
			w.start(3, Settings{Method: S3})
			w.want(t, 0, "with built-in keys", 4, 0)
			w.want(t, kmsTimeout, "after the timeout", 0, 4)
		})
	}
}

func TestABurstDoesNotFailWhileTheKMSWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriters(4, 20*time.Millisecond)
		w.start(100, Settings{Method: KMS, KeyID: "ledger"})
		w.want(t, time.Second, "after the burst", 0, 0)
	})
}

// Replication has few workers, and the objects of a bucket often share one data key.
func TestCallersDoNotShareTheCallToAHungKMS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := Settings{Method: KMS, KeyID: "ledger", BucketKey: true}
		w := newWriters(0, time.Hour)
		w.start(32, shared)
		w.want(t, stallAfter, "after one attempt", 1, 31)
		w.want(t, kmsTimeout, "after the timeout", 0, 1)
		w.start(32, shared)
		w.want(t, recoveryWait, "during the outage", 1, 31)
		w.start(32, shared)
		w.want(t, 0, "later during the outage", 1, 32)
		w.want(t, kmsTimeout, "after the second timeout", 0, 1)

		w.external.delay.Store(int64(20 * time.Millisecond))
		w.start(32, shared)
		w.want(t, 2*keyCacheTime, "after the recovery", 0, 0)
		w.external.delay.Store(int64(3 * time.Second))
		w.start(32, shared)
		w.want(t, 3*time.Second, "with a slow KMS", 0, 0)
	})
}
