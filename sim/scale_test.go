//go:build unix

package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

var flagScale = flag.Bool("scale", false, "TestScaleOfLists goes up to 1,000 drives and prints its table of docs/internals/scale.md")

// listings is the number of consecutive pages that are listed.
const listings = 5

// listDrive is a fake drive that returns one drive's share of a large listing.
type listDrive struct {
	metadata.Replica // nil, because only Scan is called
	node             [16]byte
	keys             []*metadata.ScanEntry // in order
	prefixes         []*metadata.ScanEntry // returned if the request has a delimiter
}

func (d *listDrive) Scan(_ context.Context, m *metadata.ScanRequest) (*metadata.ScanReply, error) {
	entries, after := d.keys, m.After
	if len(m.Delimiter) > 0 {
		entries = d.prefixes
	}
	if m.AfterPrefix {
		after = append(slices.Clip(after), 0xff)
	}
	first, found := slices.BinarySearchFunc(entries, after, func(e *metadata.ScanEntry, after []byte) int { return bytes.Compare(e.Address.Key, after) })
	if found {
		first++
	}
	entries = entries[first:]
	r := &metadata.ScanReply{Truncated: len(entries) > m.Limit}
	for _, e := range entries[:min(m.Limit, len(entries))] {
		r.Entries = append(r.Entries, *e)
	}
	return r, nil
}

// listDrives maps drive numbers to drives.
type listDrives map[uint16]*listDrive

func (s listDrives) Replica(drive uint16) (metadata.Replica, bool) {
	d, ok := s[drive]
	return d, ok
}

// listNetwork connects a gateway to the drives. It caches the encoded replies, so that a repeated
// listing costs only the gateway's work: encoding requests, and decoding and merging replies.
type listNetwork struct {
	drives            listDrives
	replies           sync.Map // by encoded request
	messages, entries atomic.Int64
}

func (n *listNetwork) Replica(drive uint16) (metadata.Replica, bool) {
	return remoteListDrive{n.drives[drive], n}, true
}

type encoder interface{ AppendTo([]byte) []byte }

func (n *listNetwork) call(request encoder, serve func() (encoder, error), decode func([]byte) error) error {
	n.messages.Add(1)
	key := string(request.AppendTo(nil))
	b, ok := n.replies.Load(key)
	if !ok {
		reply, err := serve()
		if err != nil {
			return err
		}
		b = reply.AppendTo(nil)
		n.replies.Store(key, b)
	}
	return decode(b.([]byte))
}

type remoteListDrive struct {
	*listDrive
	net *listNetwork
}

func (d remoteListDrive) Node() any { return d.node }

func (d remoteListDrive) Scan(ctx context.Context, m *metadata.ScanRequest) (*metadata.ScanReply, error) {
	var r record.UndecodedScanReply
	err := d.net.call(m, func() (encoder, error) { return d.listDrive.Scan(ctx, m) }, r.Unmarshal)
	d.net.entries.Add(int64(len(r.Entries)))
	return &r.ScanReply, err
}

func (d remoteListDrive) ScanNode(ctx context.Context, m *record.NodeScanRequest) (*record.NodeScanReply, error) {
	var r record.NodeScanReply
	err := d.net.call(m, func() (encoder, error) { return metadata.ScanNode(ctx, d.net.drives, m) }, r.Unmarshal)
	d.net.entries.Add(int64(len(r.Page.Entries)))
	return &r, err
}

// TestScaleOfLists measures the cost of listing a page of 1,000 keys or common prefixes in clusters
// of increasing size. It uses the real cover selection, metadata client, encodings and merges.
func TestScaleOfLists(t *testing.T) {
	// In virtual time, a stall of the machine causes no hedged requests.
	synctest.Test(t, testScaleOfLists)
}

func testScaleOfLists(t *testing.T) {
	rows := [][3]int{{4, 4, 1}, {12, 3, 3}, {24, 6, 3}}
	if *flagScale {
		rows = append(rows, [][3]int{{100, 20, 4}, {250, 25, 5}, {1000, 50, 5}}...)
		fmt.Println("\n| Drives | Nodes | Profile | Page of | Messages | Entries sent | CPU in ms |")
		fmt.Println("| --- | --- | --- | --- | --- | --- | --- |")
	}
	for _, c := range rows {
		listRow(t, c[0], c[1], c[2])
	}
}

func listPrefix(i int) []byte { return fmt.Appendf(nil, "photos-%08d/", i) }

// fillListDrives stores the keys on their partitions. For listings with a delimiter, every drive
// reports every common prefix, as it does if the prefixes have many keys.
func fillListDrives(l *placement.Layout) listDrives {
	store := listDrives{}
	for _, d := range l.Drives() {
		store[d.Num] = &listDrive{node: d.Node}
	}
	for i := range 1000 * (listings + 2) {
		b, prefix := metadata.Ballot{Counter: uint64(i + 1)}, listPrefix(i)
		version := &metadata.Version{Kind: metadata.VersionObject, Size: 1, ETag: "d41d8cd98f00b204e9800998ecf8427e"}
		key := metadata.ScanEntry{Address: metadata.Address{Bucket: 1, Key: fmt.Appendf(nil, "%s0001.jpg", prefix)},
			Row: &metadata.Row{Ballot: b, Decided: true, State: metadata.State{ID: b, Current: version}}}
		first, later := key, key
		first.Prefix, later.Prefix, later.Address.Key = prefix, prefix, fmt.Appendf(nil, "%s0002.jpg", prefix)
		members := l.Group(l.PartitionOf(1, key.Address.Key)).Drives
		for _, d := range members {
			store[d].keys = append(store[d].keys, &key)
		}
		if i > 2000 {
			continue
		}
		for _, d := range store {
			d.prefixes = append(d.prefixes, &later)
		}
		for _, d := range members {
			store[d].prefixes[i] = &first
		}
	}
	return store
}

func listRow(t *testing.T, drives, nodes, zones int) {
	var list []placement.Drive
	for i := range drives {
		node := i / (drives / nodes)
		d := placement.Drive{Num: uint16(i + 1), Zone: fmt.Sprint(node % zones), Capacity: 1 << 40}
		binary.BigEndian.PutUint32(d.ID[:], uint32(i+1))
		binary.BigEndian.PutUint32(d.Node[:], uint32(node+1))
		list = append(list, d)
	}
	profile, err := placement.DefaultProfileOf(list)
	if err != nil {
		t.Fatal(err)
	}
	l, err := placement.NewLayout(list, profile, placement.DefaultBits)
	if err != nil {
		t.Fatal(err)
	}
	store := fillListDrives(l)
	cover, err := l.Cover(1)
	if err != nil {
		t.Fatal(err)
	}
	parts := 0
	for p := range l.Partitions() {
		for _, d := range l.Group(p).Drives {
			if slices.Contains(cover.Drives(), d) {
				parts++
			}
		}
	}
	share := 1001 * float64(parts) / float64(l.Partitions()) // summed over all drives of the cover
	for _, kind := range []string{"keys", "prefixes"} {
		var costs [2]listCost
		for i, sources := range []float64{float64(len(cover.Drives())), float64(nodes)} {
			c := listPages(t, store, cover, i == 1, kind == "prefixes")
			// Each key needs at least R replies. In addition to its expected share, each drive or node
			// may send a margin of 10 entries plus three times the square root of that share.
			most := share + sources*(10+3*math.Sqrt(share/sources))
			if kind == "prefixes" {
				most = 1001 * sources
			}
			if c.entries > most || c.messages > 2*sources {
				t.Errorf("%d drives, %.0f sources: a page of %s took %+v, want at most %.0f entries and 2 messages per source", drives, sources, kind, c, most)
			}
			costs[i] = c
		}
		if direct, merged := costs[0], costs[1]; *flagScale {
			fmt.Printf("| %d | %d | %s | %s | %.0f (%.0f) | %.0f (%.0f) | %.1f (%.1f) |\n", drives, nodes, profile, kind,
				merged.messages, direct.messages, merged.entries, direct.entries, merged.ms, direct.ms)
		}
	}
}

// listCost is the mean cost of a page. The CPU time is measured only with -scale.
type listCost struct{ messages, entries, ms float64 }

func listPages(t *testing.T, store listDrives, cover placement.Cover, byNode, prefixes bool) listCost {
	net := &listNetwork{drives: store}
	client := metadata.NewClient(metadata.ClientConfig{Replicas: net, CallTimeout: time.Hour, ScansEachDrive: !byNode})
	defer func() {
		if err := client.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	pages, delimiter := listings, []byte(nil)
	if prefixes {
		pages, delimiter = 1, []byte("/")
	}
	list := func() {
		var last []byte
		for p := range pages {
			page, err := client.Scan(t.Context(), cover, metadata.ScanOptions{Bucket: 1, Limit: 1000, After: last, Delimiter: delimiter})
			if err != nil {
				t.Fatal(err)
			}
			if len(page.Items) != 1000 || !bytes.HasPrefix(page.Items[0].Address.Key, listPrefix(1000*p)) ||
				!bytes.HasPrefix(page.After, listPrefix(1000*p+999)) {
				t.Fatalf("page %d has %d items up to %q", p, len(page.Items), page.After)
			}
			last = page.After
		}
	}
	list()
	cost := listCost{messages: float64(net.messages.Load()) / float64(pages), entries: float64(net.entries.Load()) / float64(pages)}
	if *flagScale {
		var rounds [5]time.Duration
		for i := range rounds {
			runtime.GC() // Exclude earlier garbage from the measurement.
			begin := cpu()
			list()
			rounds[i] = cpu() - begin
		}
		slices.Sort(rounds[:])
		cost.ms = rounds[len(rounds)/2].Seconds() * 1000 / float64(pages)
	}
	return cost
}

func cpu() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
