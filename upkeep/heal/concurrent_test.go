package heal_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
)

// hook is a drive that calls f at a chosen point of a repair. If n is set, the hooks that share n
// count their shard verifications in it, and f is called after verification number at. If n is nil,
// f is called before a repair row is cleared.
type hook struct {
	node.Drive
	n  *atomic.Int32
	at int32
	f  func()
}

func (h *hook) VerifyShard(ctx context.Context, c erasure.Chunk, index int, throttle func(context.Context, int) error) error {
	err := h.Drive.VerifyShard(ctx, c, index, throttle)
	if h.n != nil && h.n.Add(1) == h.at {
		h.f()
	}
	return err
}

func (h *hook) ClearRepair(ctx context.Context, r metadata.RepairRow) error {
	if h.f != nil && h.n == nil {
		f := h.f
		h.f = nil
		f()
	}
	return h.Drive.ClearRepair(ctx, r)
}

// A shard is corrupted after a repair has verified it, and a read reports the damage before that
// repair finishes. The register must stay queued for repair, even though its repair row already
// listed the shard's position.
func TestDamageReportedDuringRepairStaysQueued(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 175<<10) // 3 chunks x 4 shards
	w.Heal()
	id := w.DataOf("k")
	in, _ := w.Store.Inspect(context.Background(), "bkt", "k", false)
	var n atomic.Int32
	by := map[uint16]node.Drive{}
	f := func() {
		for _, s := range in.Shards {
			if s.Chunk == 0 && s.Index == 0 {
				w.Flip(s.Drive, erasure.ShardID{Data: id, Chunk: 0, Index: 0}, 4096+17)
			}
		}
		obj, err := w.Store.Get(context.Background(), "bkt", "k", object.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var got bytes.Buffer
		_, err = obj.WriteTo(&got)
		obj.Close()
		if err != nil {
			t.Error(err)
		}
		if err := w.Store.Flush(context.Background()); err != nil {
			t.Error(err)
		}
	}
	for i := uint16(1); i <= 4; i++ {
		d, _ := w.Shards(i)
		by[i] = &hook{Drive: d, n: &n, at: 9, f: f}
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(by) })
	for i := uint16(1); i <= 4; i++ {
		w.Ask(i, "k")
	}
	w.Heal()
	if n.Load() < 9 {
		t.Fatalf("%d shards were verified: nothing came between", n.Load())
	}
	for range 3 {
		w.Heal()
	}
	w.Whole("k")
}

// A new write arrives while a repair is verifying the previous state. The write is missing a shard,
// and its gateway crashes before reporting that. The repair must not clear the new write's
// unsettled mark.
func TestAWriteDuringARepairIsNotSettledByIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	w.Settle()
	// Simulate a writer that crashed after its accepts, which leaves k with an unsettled mark but
	// no repair row.
	w.crashPut(t, "k", -1)
	var n atomic.Int32
	by := map[uint16]node.Drive{}
	for i := uint16(1); i <= 4; i++ {
		d, _ := w.Shards(i)
		by[i] = &hook{Drive: d, n: &n, at: 3, f: func() { w.crashPut(t, "k", 3) }}
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(by) })
	w.Heal()
	w.Settle()
	w.Rewire(func(c *upkeep.Config) { c.Drives = w })
	for range 4 {
		w.Heal()
	}
	w.Whole("k")
}

// crashPut simulates a writer that crashes before sending its decision. All members accept a small
// object for key, and all except the member at position lacking persist their inline shard.
func (w *world) crashPut(t *testing.T, key string, lacking int) {
	ctx := context.Background()
	a := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte(key)}
	g := w.Control.Present.Group(w.Control.Present.PartitionOf(1, a.Key))
	body := bytes.Repeat([]byte("x"), 100)
	data := metadata.Data{ID: erasure.NewDataID(), Profile: erasure.Profile{Data: 2, Parity: 2}, Size: int64(len(body))}
	rows, err := erasure.EncodeInline(data.Profile, data.ID, body)
	if err != nil {
		t.Fatal(err)
	}
	b := metadata.Ballot{Counter: uint64(w.Clock.Now().UnixMicro()) + uint64(crashPuts.Add(1)), Proposer: 77}
	var prev *metadata.State
	for pos, num := range g.Drives {
		d, _ := w.Shards(num)
		m := &metadata.PrepareRequest{Header: metadata.Header{Drive: num, Partition: g.Partition, Epoch: g.Epoch, BucketEpoch: 1}, Address: a, Ballot: b}
		if pos != lacking {
			places := g.Places(data.Profile, 0, data.ID)
			for j, p := range places {
				if p == pos {
					m.Persist = &metadata.Persist{Data: data, Index: uint8(j), Inline: rows[j]}
				}
			}
		}
		r, err := d.Prepare(ctx, m)
		if err != nil || !r.Promised {
			t.Fatal(err, r)
		}
		if r.Row != nil {
			prev = &r.Row.State
		}
	}
	s := metadata.State{ID: b, Current: &metadata.Version{Seq: 1, Kind: metadata.VersionObject, Data: &data, Size: data.Size, ETag: "e"}, NextSeq: 2}
	if prev != nil {
		s.Prev, s.Index, s.Current.Seq, s.NextSeq = prev.ID, prev.Index+1, prev.NextSeq, prev.NextSeq+1
		if prev.Current != nil && prev.Current.Data != nil {
			s.Dead = append(s.Dead, metadata.DeadData{Data: *prev.Current.Data})
		}
	}
	for _, num := range g.Drives {
		d, _ := w.Shards(num)
		r, err := d.Accept(ctx, &metadata.AcceptRequest{Header: metadata.Header{Drive: num, Partition: g.Partition, Epoch: g.Epoch, BucketEpoch: 1}, Address: a, Ballot: b, State: s})
		if err != nil || !r.Accepted {
			t.Fatal(err, r)
		}
	}
}

var crashPuts atomic.Int64

// A repair finds that a register has no state. Before the repair clears the old repair rows, a
// write adds a new repair row, which must survive.
func TestRepairOfEmptyRegisterKeepsNewRepairRow(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	by := map[uint16]node.Drive{}
	var once atomic.Bool
	for i := uint16(1); i <= 4; i++ {
		d, _ := w.Shards(i)
		by[i] = &hook{Drive: d, f: func() {
			if once.Swap(true) {
				return
			}
			// Drive 3 misses the write and returns immediately.
			w.Down[3].Store(true)
			w.Put("k", 100)
			w.Down[3].Store(false)
			w.Settle()
		}}
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(by) })
	for i := uint16(1); i <= 4; i++ {
		w.Ask(i, "k")
	}
	w.Clock.Pass(1)
	w.Healer.Trigger()
	if err := w.Healer.Pass(context.Background()); err != nil {
		t.Fatal(err)
	}
	if !once.Load() {
		t.Fatal("no repair row was cleared: nothing came between")
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w })
	for range 4 {
		w.Heal()
	}
	w.Whole("k")
}

// A part is committed after its upload was aborted and dropped, and its gateway crashes before
// checking the upload again. The part must be garbage collected, and an object created by another
// upload of the same key must be kept.
func TestPartWithoutUploadIsCollected(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	want, complete := w.Upload("k", 25<<10, 5)
	complete()
	w.Heal()
	before := make([]int, 5)
	for i := uint16(1); i <= 4; i++ {
		before[i] = w.ShardsOn(i)
	}
	up, err := w.Store.CreateUpload(ctx, "bkt", "k", object.UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Store.PutPart(ctx, "bkt", "k", up.UploadID, 1, bytes.NewReader(make([]byte, 100)), object.PartOptions{Size: 100}); err != nil {
		t.Fatal(err)
	}
	if err := w.Store.AbortUpload(ctx, "bkt", "k", up.UploadID); err != nil {
		t.Fatal(err)
	}
	raw, err := hex.DecodeString(up.UploadID)
	if err != nil {
		t.Fatal(err)
	}
	ua := metadata.Address{Kind: metadata.KindUpload, Bucket: 1, Key: []byte("k"), Upload: metadata.UploadID(raw)}
	g := w.Control.Present.Group(w.Control.Present.PartitionOf(1, ua.Key))
	forgotten := func() bool {
		v, err := w.Meta.Read(ctx, g, ua, metadata.ReadOptions{BucketEpoch: 1})
		if err != nil {
			t.Fatal(err)
		}
		return v.State == nil
	}
	for i := 0; !forgotten(); i++ {
		if i == 20 {
			t.Fatal("the upload's register is never forgotten")
		}
		w.Heal()
		w.Clock.Pass(25 * time.Hour)
		w.Upkeep()
	}
	a := ua
	a.Kind, a.Part = metadata.KindPart, 2
	body := bytes.Repeat([]byte("x"), 100)
	data := metadata.Data{ID: erasure.NewDataID(), Profile: erasure.Profile{Data: 2, Parity: 2}, Size: 100}
	rows, err := erasure.EncodeInline(data.Profile, data.ID, body)
	if err != nil {
		t.Fatal(err)
	}
	persist := make([]*metadata.Persist, 4)
	for j, pos := range g.Places(data.Profile, 0, data.ID) {
		persist[pos] = &metadata.Persist{Data: data, Index: uint8(j), Inline: rows[j]}
	}
	_, err = w.Meta.Update(ctx, g, a, metadata.Operation{ID: 5, BucketEpoch: 1, Persist: persist, Need: 3,
		Apply: func(base *metadata.State, _ []metadata.Version) (*metadata.Change, error) {
			return &metadata.Change{Current: &metadata.Version{Seq: 1, Kind: metadata.VersionPart, Data: &data, Size: 100, ETag: "e"}, NextSeq: 2}, nil
		}})
	if err != nil {
		t.Fatal(err)
	}
	for range 4 {
		w.Heal()
		w.Clock.Pass(48 * time.Hour)
		if _, err := w.Healer.Orphans(ctx, 24*time.Hour); err != nil {
			t.Fatal(err)
		}
		w.Upkeep()
	}
	for i := uint16(1); i <= 4; i++ {
		if n := w.ShardsOn(i); n != before[i] {
			t.Errorf("drive %d has %d shards, want %d", i, n, before[i])
		}
	}
	w.Reads("k", want)
}

func TestWriteDuringRepairIsNotAFailure(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 175<<10)
	w.Heal()
	d, _ := w.Shards(1)
	overwriting := &hook{Drive: d, n: new(atomic.Int32), at: 1, f: func() {
		w.Put("k", 100)
		w.Settle()
	}}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(map[uint16]node.Drive{1: overwriting}) })
	w.Ask(1, "k")
	w.Heal()
	if s := w.Healer.Status(); s.State != health.StateWorking || s.Backlog != 1 || s.Failed != 0 {
		t.Errorf("the status is %+v, want working with one pending repair and no failure", s)
	}
	w.Heal()
	if n := w.Healer.Status().Backlog; n != 0 {
		t.Errorf("%d repairs are pending after the retry, want 0", n)
	}
	w.Whole("k")
}
