package metadata

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/silence"
)

// hungWaitLimit is the longest time for which a request may wait for a hung drive.
const hungWaitLimit = 2 * time.Second

// delayedCluster delays the listing requests to each drive, and counts them.
type delayedCluster struct {
	*cluster
	delay  func(drive uint16) time.Duration
	paused uint16 // This drive's node becomes silent.
	began  time.Time
	scans  atomic.Int32
}

type delayedDrive struct {
	Replica
	of  *delayedCluster
	num uint16
}

func (d *delayedCluster) Replica(drive uint16) (Replica, bool) {
	r, ok := d.cluster.Replica(drive)
	return delayedDrive{r, d, drive}, ok
}

func (d delayedDrive) IsSilent() bool {
	return d.num == d.of.paused && time.Since(d.of.began) > silence.Threshold
}

func (d delayedDrive) Scan(ctx context.Context, m *ScanRequest) (*ScanReply, error) {
	d.of.scans.Add(1)
	if d.of.delay != nil {
		select {
		case <-time.After(d.of.delay(d.num)):
		case <-ctx.Done():
			return nil, errs.Wrap("test", ctx.Err())
		}
	}
	return d.Replica.Scan(ctx, m)
}

// listedKeys is too low for a listing to query all drives, so each extra request is a hedged one.
const listedKeys = maxDoubts - 1

// newListedCluster returns a 2+2 cluster whose keys have two versions. Drive 4 has missed all of them.
func newListedCluster(t *testing.T) *delayedCluster {
	c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 2)
	cl := c.client()
	c.set(3, func(d *testDrive) { d.gone = true })
	for i := range 2 * listedKeys {
		must(t, c.push(t.Context(), cl, fmt.Sprint("k", i/2), "v"))
	}
	must(t, cl.Close(t.Context()))
	c.set(3, func(d *testDrive) { d.gone = false })
	return &delayedCluster{cluster: c}
}

// list lists all versions through the cover with the given salt, and returns the time taken.
func (d *delayedCluster) list(t *testing.T, salt uint64) time.Duration {
	t.Helper()
	cl := NewClient(ClientConfig{Replicas: d})
	cover, err := d.now().Cover(salt)
	must(t, err)
	d.began = time.Now()
	d.scans.Store(0)

	page, err := cl.ScanVersions(t.Context(), cover, ScanOptions{Bucket: 7, Limit: 1000})
	must(t, err)
	took := time.Since(d.began)
	if len(page.Items) != 2*listedKeys || page.Truncated {
		t.Errorf("listed %d versions, truncated %v; want all %d", len(page.Items), page.Truncated, 2*listedKeys)
	}
	must(t, cl.Close(t.Context()))
	return took
}

func TestListingPassesOverAPausedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newListedCluster(t)
		for i := range c.drives {
			c.paused = uint16(i + 1)
			c.set(i, func(d *testDrive) { d.hang = true })
			for salt := range uint64(4) {
				if took := c.list(t, salt); took > hungWaitLimit {
					t.Errorf("with drive %d paused and salt %d, the listing waited %v", c.paused, salt, took)
				}
			}
			c.set(i, func(d *testDrive) { d.hang = false })
		}
	})
}

func TestListingHedgesOnlyForALateDrive(t *testing.T) {
	const slow = 3 * time.Second
	for _, tc := range []struct {
		name    string
		delays  [4]time.Duration // The cover has the first two drives.
		offline []int
		scans   int32
		wait    time.Duration
	}{
		{name: "all are slow", delays: [4]time.Duration{slow, slow * 3 / 2, slow, slow}, scans: 2, wait: slow * 3 / 2},
		{name: "one is late", delays: [4]time.Duration{slow}, scans: 3, wait: 300 * time.Millisecond},
		{name: "the substitutes are slower", delays: [4]time.Duration{slow, 0, 2 * slow, 2 * slow}, scans: 3, wait: slow},
		{name: "a substitute is offline", delays: [4]time.Duration{slow}, offline: []int{2}, scans: 3, wait: 300 * time.Millisecond},
		{name: "there is no substitute", delays: [4]time.Duration{slow}, offline: []int{2, 3}, scans: 2, wait: slow},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newListedCluster(t)
				c.delay = func(drive uint16) time.Duration { return tc.delays[drive-1] }
				for _, i := range tc.offline {
					c.set(i, func(d *testDrive) { d.gone = true })
				}
				if took := c.list(t, 0); took != tc.wait || c.scans.Load() != tc.scans {
					t.Errorf("the listing sent %d requests and waited %v, want %d and %v", c.scans.Load(), took, tc.scans, tc.wait)
				}
			})
		})
	}
}

func TestWriteThatNeedsARetryOrCatchUpDoesNotWaitForAHungDrive(t *testing.T) {
	reject := func(t *testing.T, c *cluster) {
		g := c.group("k0")
		rival := &PrepareRequest{
			Header:  Header{Drive: 1, Partition: g.Partition, Epoch: g.Epoch},
			Address: addr("k0"),
			Ballot:  Ballot{Counter: uint64(time.Now().Add(time.Minute).UnixMicro())},
		}
		_, err := c.drives[0].Prepare(t.Context(), rival)
		must(t, err)
	}
	for _, tc := range []struct {
		name              string
		hung              int
		rejected, batched bool
	}{
		{name: "a drive is behind", hung: 1},
		{name: "a drive rejects the ballot", hung: 3, rejected: true},
		{name: "a drive rejects a batch", hung: 3, rejected: true, batched: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newListedCluster(t).cluster
				if tc.rejected {
					reject(t, c)
				}
				c.set(tc.hung, func(d *testDrive) { d.hang = true })
				cl := c.client()
				update := cl.Update
				if tc.batched {
					update = cl.Together(1)[0].Update
				}
				apply := func(base *State, _ []Version) (*Change, error) {
					return &Change{Current: base.Current, Older: base.Older, NextSeq: base.NextSeq + 1}, nil
				}

				began := time.Now()
				_, err := update(t.Context(), c.group("k0"), addr("k0"), Operation{ID: 1000, Apply: apply})
				if took := time.Since(began); err != nil || took > hungWaitLimit {
					t.Errorf("the write ended after %v with the error %v", took, err)
				}
				must(t, cl.Close(t.Context()))
			})
		})
	}
}
