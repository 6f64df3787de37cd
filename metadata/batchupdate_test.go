package metadata

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// together deletes the keys in one batch and returns the error for each key. The update of a key
// that starts with "n" fails with errs.Precondition. An empty key leaves the batch without an
// update.
func (c *cluster) together(ctx context.Context, cl *Client, keys []string) []error {
	out := make([]error, len(keys))
	turns := cl.Together(len(keys))
	var wg sync.WaitGroup
	for i, key := range keys {
		c.ids++
		id := c.ids
		wg.Go(func() {
			defer turns[i].Leave()
			if key == "" {
				return
			}
			_, out[i] = turns[i].Update(ctx, c.group(key), addr(key), Operation{ID: id, Apply: func(base *State, _ []Version) (*Change, error) {
				if key[:1] == "n" {
					return nil, errs.E("test", errs.Precondition, "no")
				}
				ch := &Change{NextSeq: 1}
				if base != nil {
					ch.NextSeq = base.NextSeq
					if base.Current != nil && base.Current.Data != nil {
						ch.Dead = []DeadData{{Data: *base.Current.Data}}
					}
				}
				return ch, nil
			}})
		})
	}
	wg.Wait()
	return out
}

func TestManyUpdatesShareASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 2)
		cl := c.client()
		var keys []string
		for i := range MaxMany - 1 {
			keys = append(keys, fmt.Sprintf("k%03d", i))
			_, err := c.put(t.Context(), cl, keys[i], "v")
			must(t, err)
		}
		time.Sleep(time.Second) // Let the Decide messages arrive (virtual time).
		before := make([]int, len(c.drives))
		for i, d := range c.drives {
			before[i] = d.kv.synced()
		}
		for i, err := range c.together(t.Context(), cl, append(keys, "")) {
			// The extra, empty key leaves the batch without making an update.
			if err != nil {
				t.Errorf("key %d: %v", i, err)
			}
		}
		atResponse := make([]int, len(c.drives))
		for i, d := range c.drives {
			atResponse[i] = d.kv.synced() - before[i]
		}
		synctest.Wait() // The round needs only a quorum of promises, so one Prepare may still be running.
		for i, d := range c.drives {
			if n := d.kv.synced() - before[i]; atResponse[i] != 1 || n != 1 {
				t.Errorf("drive %d synced %d times before the response and %d times in total, want once", i, atResponse[i], n)
			}
			if d.kv.together != len(keys) {
				t.Errorf("drive %d read %d of %d rows together", i, d.kv.together, len(keys))
			}
			// A power failure leaves only what was synced before the response. The deletes must survive it.
			d.kv.crash(0)
			c.restart(i)
		}
		for _, key := range keys {
			if v := c.read(cl, key); etagOf(v) != "" || v.State == nil {
				t.Errorf("%s is %+v after a power cut, want a tombstone", key, v.State)
			}
		}
		must(t, cl.Close(t.Context()))
		for i, d := range c.drives {
			digests, err := d.Digests(t.Context())
			must(t, err)
			c.restart(i)
			again, err := d.Digests(t.Context())
			must(t, err)
			if !slices.Equal(digests, again) {
				t.Errorf("the digests of drive %d differ from those computed from its database", i)
			}
		}
	})
}

// For each injected fault, every update in a batch must have the same result as it would have
// outside a batch.
func TestBatchedUpdatesMatchIndividualResults(t *testing.T) {
	keys := []string{"a", "b", "c", "not", "d"}
	for _, x := range []struct {
		name   string
		before func(t *testing.T, c *cluster, cl *Client)
		want   errs.Kind // expected error for all keys except "not"; 0 means success
	}{
		{"nothing", func(*testing.T, *cluster, *Client) {}, 0},
		{"a drive is offline", func(_ *testing.T, c *cluster, _ *Client) { c.set(1, func(d *testDrive) { d.gone = true }) }, 0},
		{"a drive hangs", func(_ *testing.T, c *cluster, _ *Client) { c.set(2, func(d *testDrive) { d.hang = true }) }, 0},
		{"two drives are offline", func(_ *testing.T, c *cluster, _ *Client) {
			c.set(1, func(d *testDrive) { d.gone = true })
			c.set(2, func(d *testDrive) { d.gone = true })
		}, errs.Unavailable},
		{"the records are too long for one response", func(_ *testing.T, c *cluster, _ *Client) {
			for i := range 2 {
				c.set(i, func(d *testDrive) { d.room = 2 })
			}
		}, 0},
		{"states are too long for one message", func(_ *testing.T, c *cluster, _ *Client) {
			for i := range 2 {
				c.set(i, func(d *testDrive) { d.room = -1 })
			}
		}, 0},
		{"two drives lack the newest version of a key", func(t *testing.T, c *cluster, cl *Client) {
			for i := range 2 {
				c.set(i, func(d *testDrive) { d.gone = true })
				must(t, c.push(t.Context(), cl, "b", "newer"))
				time.Sleep(time.Second)
				c.set(i, func(d *testDrive) { d.gone = false })
			}
		}, 0},
		{"another process has promises of the future for a key", func(t *testing.T, c *cluster, _ *Client) {
			ahead := NewClient(ClientConfig{Replicas: c, Now: func() time.Time { return time.Now().Add(time.Hour) }})
			_, err := c.put(t.Context(), ahead, "c", "ahead")
			must(t, err)
			must(t, ahead.Close(t.Context()))
		}, 0},
		{"another writer in this process holds a key", func(t *testing.T, c *cluster, cl *Client) {
			lock, err := cl.keys.lock(t.Context(), string(headKey(&Address{Kind: KindObject, Bucket: 7, Key: []byte("d")})))
			must(t, err)
			time.AfterFunc(time.Second, lock.unlock)
		}, 0},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 4)
				cl := c.client()
				for _, key := range keys {
					_, err := c.put(t.Context(), cl, key, "v")
					must(t, err)
				}
				time.Sleep(time.Second)
				x.before(t, c, cl)
				for i, err := range c.together(t.Context(), cl, keys) {
					want := x.want
					if keys[i] == "not" && want == 0 {
						want = errs.Precondition
					}
					if errs.KindOf(err) != want || err == nil != (want == 0) {
						t.Errorf("%s: %v, want kind %v", keys[i], err, want)
					}
				}
				for i := range c.drives {
					c.set(i, func(d *testDrive) { d.gone, d.hang = false, false })
				}
				for _, key := range keys {
					if v := c.read(cl, key); etagOf(v) != "" != (key == "not" || x.want != 0) {
						t.Errorf("%s is %q", key, etagOf(v))
					}
				}
				must(t, cl.Close(t.Context()))
			})
		})
	}
}

// The drives of some keys in a batch do not respond. The other keys may be delayed briefly, but
// must not wait for the full call timeout.
func TestStalledUpdateDoesNotBlockItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 12, erasure.Profile{Data: 2, Parity: 2}, 6)
		cl := c.client()
		var keys []string
		for i := range 40 {
			keys = append(keys, fmt.Sprintf("k%03d", i))
			_, err := c.put(t.Context(), cl, keys[i], "v")
			must(t, err)
		}
		time.Sleep(time.Second)
		for i := range 3 {
			c.set(i, func(d *testDrive) { d.hang = true })
		}
		held := 0
		for i, err := range c.together(t.Context(), cl, keys) {
			away := 0
			for _, num := range c.group(keys[i]).Drives {
				if num <= 3 {
					away++
				}
			}
			if err == nil != (away < 2) {
				t.Errorf("%s, without %d of its drives: %v", keys[i], away, err)
			}
			if away >= 2 {
				held++
			}
		}
		if held == 0 || held == len(keys) {
			t.Errorf("%d of %d keys are on the offline drives, want some but not all", held, len(keys))
		}
		must(t, cl.Close(t.Context()))
	})
}

// A turn (a slot in a batch) is valid for one update. After it has been used or released, further
// updates through it must run individually and must not affect the batch.
func TestATurnIsForOneUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 4)
		cl := c.client()
		turn := cl.Together(1)[0]
		for i := range 3 {
			v, err := turn.Update(t.Context(), c.group("k"), addr("k"), Operation{ID: OpID(i + 1), Apply: func(base *State, _ []Version) (*Change, error) {
				return &Change{NextSeq: uint64(i + 1), Current: &Version{Kind: VersionObject, ETag: fmt.Sprint(i)}}, nil
			}})
			if must(t, err); etagOf(v) != fmt.Sprint(i) {
				t.Errorf("update %d wrote %q", i, etagOf(v))
			}
			turn.Leave()
		}
		must(t, cl.Close(t.Context()))
	})
}

// The other updates of a batch hold their keys' locks until every turn has arrived. If a turn waited
// for a lock in order to read, two batches could wait for each other.
func TestTurnLeavesItsBatchBeforeAReadWaitsForALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, erasure.Profile{Data: 2, Parity: 1}, 0)
		cl := c.client()
		keys := []string{"a", "b"}
		for _, key := range keys { // An interrupted write has left an undecided row on one drive.
			ballot := cl.ballot(Ballot{})
			request := &AcceptRequest{Header: Header{Drive: 1, Epoch: 1}, Address: addr(key), Ballot: ballot, State: State{ID: ballot}}
			_, err := c.drives[0].Accept(t.Context(), request)
			must(t, err)
		}
		c.set(2, func(d *testDrive) { d.gone = true })

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var requests sync.WaitGroup
		batches := [][]*Turn{cl.Together(2), cl.Together(2)}
		for i, turns := range batches {
			op := Operation{ID: OpID(i + 1), Apply: func(*State, []Version) (*Change, error) { return &Change{NextSeq: 1}, nil }}
			requests.Go(func() {
				if _, err := turns[0].Update(ctx, c.group(keys[i]), addr(keys[i]), op); err != nil {
					t.Errorf("updating %s: %v", keys[i], err)
				}
			})
		}
		synctest.Wait()
		for i, turns := range batches {
			other := keys[1-i]
			requests.Go(func() {
				defer turns[1].Leave()
				if _, err := cl.Read(ctx, c.group(other), addr(other), ReadOptions{Turn: turns[1]}); err != nil {
					t.Errorf("reading %s: %v", other, err)
				}
			})
		}
		requests.Wait()
		must(t, cl.Close(t.Context()))
	})
}
