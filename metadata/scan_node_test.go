package metadata

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// testNodes puts the drives of a cluster on remote nodes.
type testNodes struct {
	*cluster
	perNode    uint16
	beforeScan func(ctx context.Context, drive uint16) error // optional
	editReply  func(*record.NodeScanReply)                   // optional
	maxBytes   int64                                         // if not 0, replaces the MaxBytes of each request
	calls      atomic.Int64                                  // of ScanNode
}

type nodeDrive struct {
	Replica
	n   *testNodes
	num uint16
}

func (n *testNodes) Replica(drive uint16) (Replica, bool) {
	r, ok := n.cluster.Replica(drive)
	return nodeDrive{r, n, drive}, ok
}

func (d nodeDrive) Node() any { return (d.num - 1) / d.n.perNode }

func (d nodeDrive) Scan(ctx context.Context, m *ScanRequest) (*ScanReply, error) {
	if d.n.beforeScan != nil {
		if err := d.n.beforeScan(ctx, d.num); err != nil {
			return nil, err
		}
	}
	if d.n.maxBytes > 0 {
		m.MaxBytes = d.n.maxBytes
	}
	return d.n.drives[d.num-1].Scan(ctx, m)
}

func (d nodeDrive) ScanNode(ctx context.Context, m *record.NodeScanRequest) (*record.NodeScanReply, error) {
	d.n.calls.Add(1)
	r, err := ScanNode(ctx, d.n, carry[record.NodeScanRequest](m))
	if err != nil {
		return nil, err
	}
	if d.n.editReply != nil {
		d.n.editReply(r)
	}
	return carry[record.NodeScanReply](r), nil
}

// store writes a row directly to a drive. An empty ETag makes it a tombstone.
func (n *testNodes) store(drive uint16, key string, counter uint64, etag string, decided bool) {
	a, b := addr(key), Ballot{Counter: counter}
	row := Row{Ballot: b, Decided: decided, State: State{ID: b, Index: counter}}
	if etag != "" {
		row.State.Current = &Version{Kind: VersionObject, ETag: etag}
	}
	var batch Batch
	batch.Set(headKey(&a), encodeRow(headKey(&a), &row))
	must(n.t, n.drives[drive-1].kv.Apply(&batch, true))
}

// list returns the names of all pages. Every listed version must have the ETag "new".
func (n *testNodes) list(byNode bool, salt uint64, o ScanOptions) (names []string, err error) {
	cl := NewClient(ClientConfig{Replicas: n, Rand: sharedRand(salt), ScansEachDrive: !byNode})
	defer func() { must(n.t, cl.Close(n.t.Context())) }()
	cover, err := n.layout.Cover(salt)
	must(n.t, err)
	o.Kind, o.Bucket = KindObject, 7
	for {
		page, err := cl.Scan(n.t.Context(), cover, o)
		for i := range page.Items {
			it := &page.Items[i]
			if names = append(names, nameOf(it)); it.Version.ETag != "new" {
				return nil, fmt.Errorf("%q has the ETag %q", nameOf(it), it.Version.ETag)
			}
		}
		if err != nil || !page.Truncated {
			return names, err
		}
		o.After, o.AfterPrefix = page.After, page.AfterPrefix
	}
}

// fill stores random keys and returns which of them are live. A write quorum has the newest row of
// each key, though possibly unconfirmed. The other members have a stale row or none, and a drive
// outside the partition may have a row with a higher ballot.
func (n *testNodes) fill(rng *rand.Rand, keys, percentLive int) map[string]bool {
	live := map[string]bool{}
	for i := range keys {
		key := fmt.Sprintf("%02d%s%d", rng.IntN(30), []string{"-", "/"}[rng.IntN(2)], i)
		etag := ""
		if live[key] = rng.IntN(100) < percentLive; live[key] {
			etag = "new"
		}
		g, confirmed := n.group(key), rng.IntN(10) > 0
		for j, pos := range rng.Perm(len(g.Drives)) {
			if j < g.Quorum.W {
				n.store(g.Drives[pos], key, 2, etag, confirmed && rng.IntN(8) > 0)
			} else if rng.IntN(4) > 0 {
				n.store(g.Drives[pos], key, 1, []string{"stale", "stale", ""}[rng.IntN(3)], true)
			}
		}
		if d := uint16(1 + rng.IntN(len(n.drives))); g.Position(d) < 0 {
			n.store(d, key, uint64(1+2*rng.IntN(2)), "stale", true)
		}
	}
	return live
}

func TestListingsMergedOnNodesEqualUnmergedListings(t *testing.T) {
	for range 12 {
		seed := rand.Uint64()
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			shape := [][2]int{{6, 3}, {12, 4}, {25, 6}}[rng.IntN(3)]
			n := &testNodes{cluster: newCluster(t, shape[0], erasure.Profile{Data: 3, Parity: 3}, 5), perNode: uint16(shape[1])}
			live := n.fill(rng, 400, []int{3, 20, 90}[rng.IntN(3)])
			for range 6 {
				o := ScanOptions{Limit: 1 + rng.IntN(100), SkipDeleted: rng.IntN(3) > 0}
				if rng.IntN(2) == 0 {
					o.Delimiter = []byte("/")
				}
				salt, flaky, period := rng.Uint64(), uint16(1+rng.IntN(shape[0])), 1+rng.Int64N(4)
				var scans atomic.Int64
				n.beforeScan = func(_ context.Context, drive uint16) error {
					if drive == flaky && scans.Add(1)%period == 0 {
						return errOffline
					}
					return nil
				}
				n.maxBytes = []int64{0, 0, 1, 1000}[rng.IntN(4)]
				want := naiveList(live, o)
				for _, byNode := range []bool{true, false} {
					got, err := n.list(byNode, salt, o)
					if calls := n.calls.Swap(0); err != nil || !slices.Equal(got, want) || (calls > 0) != byNode {
						t.Fatalf("seed %d, by node %t, %d node scans, %+v: %v\ngot  %q\nwant %q", seed, byNode, calls, o, err, got, want)
					}
				}
			}
		})
	}
}

// Whatever rows the drives have, merging them on nodes first must change neither the row that the
// reader selects nor its decision to confirm that row with a quorum read.
func TestMergingOnNodesPreservesCandidates(t *testing.T) {
	member := func(key []byte, drive uint16) bool { return (int(key[len(key)-1])+int(drive))%4 > 0 }
	quorum := func([]byte) placement.Quorum { return placement.Quorum{N: 6, W: 5, R: 3} }
	describe := func(m *merger) (list []string) {
		for _, c := range m.next(100) {
			var b Ballot
			if c.row != nil {
				b = c.row.Ballot
			}
			list = append(list, fmt.Sprintf("%s %s %v %t", c.prefix, c.addr.Key, b, c.chosen))
		}
		return append(list, fmt.Sprint(m.done(), m.extraReads))
	}
	for range 1000 {
		seed := rand.Uint64()
		rng := rand.New(rand.NewPCG(seed, 1))
		direct := merger{member: member, quorum: quorum, omitting: rng.IntN(2) == 0}
		byNode := direct
		for node := range uint16(3) {
			g := &driveGroup{}
			var pages []*ScanReply
			for i := range uint16(1 + rng.IntN(5)) {
				g.drives, pages = append(g.drives, 5*node+i), append(pages, randomPage(rng))
				direct.add(g.drives[i], pages[i])
			}
			byNode.addGroup(g, carry[record.NodeScanReply](mergePages(pages, 100)))
		}
		if got, want := describe(&byNode), describe(&direct); !slices.Equal(got, want) {
			t.Fatalf("seed %d:\ngot  %q\nwant %q", seed, got, want)
		}
	}
}

func randomPage(rng *rand.Rand) *ScanReply {
	page := &ScanReply{}
	for _, key := range []string{"a", "b/", "c", "d", "e/", "f", "g"} {
		if rng.IntN(3) == 0 {
			continue
		}
		ballot := 1 + rng.Uint64N(4) // Ballots 3 and 4 carry the same state.
		e := ScanEntry{Address: addr(key), Prefix: commonPrefix([]byte(key), nil, []byte("/")),
			Row: &Row{Ballot: Ballot{Counter: ballot}, Decided: rng.IntN(2) == 0, State: State{ID: Ballot{Counter: min(ballot, 3)}}}}
		if e.Prefix != nil {
			e.Address = addr(fmt.Sprint(key, rng.IntN(3)))
		}
		if ballot != 2 {
			e.Row.State.Current = &Version{Kind: VersionObject}
		}
		if page.Entries, page.Truncated = append(page.Entries, e), rng.IntN(40) == 0; page.Truncated {
			break
		}
	}
	return page
}

func TestNodeScanFaults(t *testing.T) {
	// The cover consists of drives 1 and 2, and drives 3 and 4 are their substitutes.
	const hung, slow = time.Hour, 3 * time.Second
	for name, c := range map[string]struct {
		delays [4]time.Duration
		edit   func(*record.NodeScanReply)
		ended  bool // drive 2 has ended the layout's epoch
		fails  errs.Kind
		within time.Duration
	}{
		"a hung drive is replaced":       {delays: [4]time.Duration{0, hung}, within: stragglerWait},
		"a busy node is awaited":         {delays: [4]time.Duration{slow, slow + time.Second, hung, hung}, within: slow + time.Second},
		"a needed slow drive is awaited": {delays: [4]time.Duration{0, slow, hung, hung}, within: time.Minute},
		"no quorum":                      {delays: [4]time.Duration{0, hung, hung, hung}, fails: errs.Unavailable, within: time.Minute},
		"ended epoch":                    {ended: true, fails: errs.Stale},
		"too few drives in the reply":    {edit: func(r *record.NodeScanReply) { r.Drives = nil }, fails: errs.Unavailable},
		"rows without holders":           {edit: func(r *record.NodeScanReply) { r.Holders = nil }, fails: errs.Unavailable},
		"row of an unknown drive":        {edit: func(r *record.NodeScanReply) { r.Holders[0] = 1 << 9 }, fails: errs.Unavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &testNodes{cluster: newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 2), perNode: 4, editReply: c.edit}
			for d := range uint16(3) {
				n.store(d+2, "k", 1, "new", true)
			}
			if c.ended {
				n.drives[1].endedEpochs.Store(&[]EndedEpoch{{Epoch: n.layout.Group(0).Epoch}})
			}
			n.beforeScan = func(ctx context.Context, drive uint16) error {
				select {
				case <-time.After(c.delays[drive-1]):
				case <-ctx.Done():
				}
				return ctx.Err()
			}
			start := time.Now()
			got, err := n.list(true, 0, ScanOptions{Limit: 10})
			if c.fails == 0 && (err != nil || len(got) != 1) || c.fails != 0 && !errs.Is(err, c.fails) || time.Since(start) > c.within {
				t.Errorf("%s: got %q, %v after %v; want error kind %d within %v", name, got, err, time.Since(start), c.fails, c.within)
			}
		})
	}
}

func TestNodeWithVeryManyDrivesIsScannedInGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &testNodes{cluster: newCluster(t, 120, erasure.Profile{Data: 2, Parity: 1}, 8), perNode: 120}
		o := ScanOptions{Limit: 1000}
		want := naiveList(n.fill(rand.New(rand.NewPCG(1, 1)), 100, 90), o)
		if got, err := n.list(true, 0, o); err != nil || !slices.Equal(got, want) || n.calls.Load() != 2 {
			t.Errorf("got %q, %v in %d calls; want %q in 2", got, err, n.calls.Load(), want)
		}
	})
}
