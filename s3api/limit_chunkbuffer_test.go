package s3api

import (
	"context"
	"crypto/sha256"
	"hash"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/object"
)

// meteredPuts is a store that reports how much of the uploads' share is in use after each Put.
type meteredPuts struct {
	*fakeStore
	budget *budget.Budget
	used   chan int64
}

func (s meteredPuts) Put(ctx context.Context, b bucket.Bucket, key string, body io.Reader, o object.PutOptions) (object.Info, error) {
	defer func() { s.used <- s.budget.Stats(budget.Uploads).Used.Bytes }()
	return s.fakeStore.Put(ctx, b, key, body, o)
}

// closableHash is the kind of hash that minio-go's signer takes.
type closableHash struct{ hash.Hash }

func (closableHash) Close() {}

func TestBufferOfSignedChunksIsChargedToTheBudget(t *testing.T) {
	data := strings.Repeat("x", 1<<20)
	for share, want := range map[int64]int64{1 << 30: 256 << 10, 1 << 20: 0} {
		b := budget.New(budget.Config{Limits: [budget.Kinds]budget.Limit{budget.Uploads: {Cost: budget.Cost{Bytes: share}}}})
		store := meteredPuts{fakeStore: newFake(), budget: b, used: make(chan int64, 1)}
		w := newWorld(t, func(c *Config) {
			c.Store = store
			c.Budget = b
		})
		w.want(200, "PUT", "/bucket", "")

		req := w.request("PUT", "/bucket/key", data)
		req = signer.StreamingSignV4(req, testKey, testSecret, "", "us-east-1", int64(len(data)), time.Now().UTC(), closableHash{sha256.New()})
		if a := w.send(req); a.StatusCode != 200 {
			t.Fatalf("with a share of %d bytes, the upload got %d: %s", share, a.StatusCode, a.body)
		}
		if got := <-store.used; got != want {
			t.Errorf("with a share of %d bytes, the upload was charged %d, want %d", share, got, want)
		}
		w.server.Close() // waits for the handlers
		if used := b.Stats(budget.Uploads).Used.Bytes; used != 0 {
			t.Errorf("%d bytes stay charged", used)
		}
	}
}
