package metadata

import (
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/erasure"
)

// storedKey returns a cluster whose drives all store the key "k", and a read of it for each drive.
func storedKey(t *testing.T) (*cluster, []*readCall) {
	c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 0)
	cl := c.client()
	_, err := c.put(t.Context(), cl, "k", "etag")
	must(t, err)
	must(t, cl.Close(t.Context()))
	g, calls := c.group("k"), make([]*readCall, len(c.drives))
	for pos, drive := range g.Drives {
		calls[drive-1] = &readCall{ctx: t.Context(), m: ReadRequest{Header: cl.header(t.Context(), &g, pos, 0), Address: addr("k")}}
	}
	return c, calls
}

func TestReadFromMemoryNeverWaits(t *testing.T) {
	c, calls := storedKey(t)
	a, call := c.drives[0].Acceptor, calls[0]
	want, err := a.Read(t.Context(), &call.m)
	must(t, err)
	if !a.RunFromMemory(call) || want.Row == nil || !reflect.DeepEqual(call.e.reply, want) {
		t.Fatalf("the reply from memory is %+v, want %+v", call.e.reply, want)
	}
	for name, mu := range map[string]*sync.RWMutex{"stripe": &a.stripeOf(&call.m.Address).mu, "floor": &a.floorMu} {
		mu.Lock() // as by a write that hangs
		if a.RunFromMemory(call) {
			t.Errorf("the read ignored the %s lock", name)
		}
		mu.Unlock()
	}
	for name, change := range map[string]func(*ReadRequest){
		"another key":     func(m *ReadRequest) { m.Address = addr("other") },
		"another epoch":   func(m *ReadRequest) { m.Epoch++ },
		"an inline shard": func(m *ReadRequest) { m.Inline = true },
		"a version":       func(m *ReadRequest) { m.Query.Seqs = []uint64{1} },
		"older versions":  func(m *ReadRequest) { m.Query.Below = 1 },
	} {
		other := &readCall{m: call.m}
		if change(&other.m); a.RunFromMemory(other) {
			t.Errorf("a read of %s was served from memory", name)
		}
	}
	c.restart(0)
	if c.drives[0].RunFromMemory(call) {
		t.Error("a row was served from memory after a restart")
	}
}

func TestEqualRowsOfAReadAreDecodedOnce(t *testing.T) {
	c, calls := storedKey(t)
	c.set(2, func(d *testDrive) { d.gone = true })
	cl := c.client()
	_, err := c.put(t.Context(), cl, "k", "newer")
	must(t, err)
	must(t, cl.Close(t.Context()))
	shared := &sharedRow{head: headKey(&calls[0].m.Address)}
	for i, call := range calls[:3] {
		c.restart(i) // Empty the stripe's cache.
		call.shared = shared
		call.Run(c.drives[i].Acceptor)
		must(t, call.e.err)
	}
	if calls[0].e.reply.Row != calls[1].e.reply.Row {
		t.Error("two equal rows were decoded separately")
	}
	if got := calls[2].e.reply.Row.State.Current.ETag; got != "etag" {
		t.Errorf("the outdated drive returned ETag %q, want its own", got)
	}
}

// If the state that the client keeps for each drive needs the client's lock, this test hangs.
func TestDriveStateTakesNoClientLock(t *testing.T) {
	c := NewClient(ClientConfig{})
	c.mu.Lock()
	defer c.mu.Unlock()
	if first := c.decider(1); first != c.decider(1) || first == c.decider(2) {
		t.Error("the drives do not have one decider each")
	}
}

// BenchmarkDecodeQuorum reports the cost of decoding one record on five local drives, which is a read
// quorum of 8+4.
func BenchmarkDecodeQuorum(b *testing.B) {
	a := addr("photos/2026/01/image-0001.jpg")
	head := headKey(&a)
	value := encodeRow(head, &Row{Decided: true, State: State{Current: &Version{Kind: VersionObject, ETag: "etag", Size: 4096,
		Data: &Data{ID: erasure.NewDataID(), Profile: erasure.Profile{Data: 8, Parity: 4}, Size: 4096}}}})
	for _, share := range []bool{false, true} {
		b.Run(fmt.Sprint("shared=", share), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				var s *sharedRow
				if share {
					s = &sharedRow{head: headKey(&a)}
				}
				for range 5 {
					if _, err := s.decode(s.key(&a), value, true); err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
