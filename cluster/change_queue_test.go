package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// appendByte is a change that is lost if it is applied to an outdated document.
func appendByte(is *bucket.Config) ([]byte, error) {
	return append(slices.Clone(is.Document("tags")), 'x'), nil
}

// createdBucketID creates a bucket through the first process, and returns its ID once all have it.
func createdBucketID(t *testing.T, list []*process) uint64 {
	t.Helper()
	createOn(t, list[0], "aaa")
	for _, p := range list {
		wantBuckets(t, p, 1)
	}
	b, _ := list[0].State().Bucket("aaa")
	return b.ID
}

func TestFiftyClientsChangeOneBucketSetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "a", "b", "c")
		defer stopAll(list)
		id := createdBucketID(t, list)
		f.mu.Lock()
		f.late = 5 * time.Millisecond
		f.mu.Unlock()

		const clients, changes = 50, 2
		var running sync.WaitGroup
		for client := range clients {
			running.Go(func() {
				for range changes {
					if err := list[client%len(list)].ChangeBucketConfig(t.Context(), id, "tags", appendByte); err != nil {
						t.Errorf("client %d: %v", client, err)
					}
				}
			})
		}
		running.Wait()

		for _, p := range list {
			wantBuckets(t, p, 1)
			b, _ := p.State().BucketByID(id)
			if got := len(b.Config.Document("tags")); got != clients*changes {
				t.Errorf("node %d has %d changes, want %d", p.node.ID[0], got, clients*changes)
			}
			if p.configChanges.isBusy(configurationKey(id, "tags")) {
				t.Errorf("node %d still has a queue", p.node.ID[0])
			}
		}
	})
}

func TestChangesInOneProcessDoNotConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(3)...)
		b, err := k.CreateBucket(t.Context(), bucket.Bucket{Name: "aaa", Owner: "a"})
		if err != nil {
			t.Fatal(err)
		}
		const clients = 50
		var attempts atomic.Int32
		var running sync.WaitGroup
		for range clients {
			running.Go(func() {
				err := k.ChangeBucketConfig(t.Context(), b.ID, "tags", func(is *bucket.Config) ([]byte, error) {
					attempts.Add(1)
					return appendByte(is)
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		running.Wait()
		// In tests, each attempt calls the callback twice.
		if got := attempts.Load(); got != 2*clients {
			t.Errorf("%d changes called the callback %d times, want twice each", clients, got)
		}
	})
}

func TestChangeThatAlwaysConflictsReportsTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(3)...)
		b, err := k.CreateBucket(t.Context(), bucket.Bucket{Name: "aaa", Owner: "a"})
		if err != nil {
			t.Fatal(err)
		}
		key := configurationKey(b.ID, "tags")
		err = k.ChangeBucketConfig(t.Context(), b.ID, "tags", func(*bucket.Config) ([]byte, error) {
			// Like another process, this write bypasses the queue.
			d, _ := k.State().Document(bucketCollection, key)
			other := Document{Collection: bucketCollection, Key: key, Revision: d.Revision, Value: []byte("other")}
			_, err := k.PutDocument(t.Context(), other)
			return []byte("own"), err
		})
		if !errs.Is(err, errs.Busy) || !strings.Contains(errs.Public(err), "too many concurrent changes") {
			t.Errorf("got %v of kind %q, want an error of kind busy that names the concurrent changes", err, errs.KindOf(err))
		}
		if got := configuredWith(t, k.State(), "aaa"); got != "tags=other " {
			t.Errorf("the bucket has %q after the failed change", got)
		}
	})
}

func TestStalledChangeDelaysOnlyItsOwnSetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(3)...)
		b, err := k.CreateBucket(t.Context(), bucket.Bucket{Name: "aaa", Owner: "a"})
		if err != nil {
			t.Fatal(err)
		}
		key := configurationKey(b.ID, "tags")
		k.configChanges.acquire(t.Context(), key)
		defer k.configChanges.release(key)

		impatient, cancel := context.WithTimeout(t.Context(), configQueueTimeout/2)
		defer cancel()
		if err := k.SetBucketConfig(impatient, b.ID, "cors", []byte("c")); err != nil {
			t.Errorf("another setting: %v", err)
		}
		if err := k.ChangeBucketConfig(impatient, b.ID, "tags", appendByte); !errs.Is(err, errs.Timeout) {
			t.Errorf("a change whose client stopped waiting: got %v, want a timeout", err)
		}
		if err := k.ChangeBucketConfig(t.Context(), b.ID, "tags", appendByte); err != nil {
			t.Errorf("a change that outwaited the queue: %v", err)
		}
		if got, want := configuredWith(t, k.State(), "aaa"), "cors=c tags=x "; got != want {
			t.Errorf("the bucket has %q, want %q", got, want)
		}
	})
}
