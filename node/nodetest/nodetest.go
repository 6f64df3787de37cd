// Package nodetest is the conformance test suite for node.Drive. A drive must pass the same tests
// on any file system, behind node.Codec, and over a network.
package nodetest

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// Run runs the suite. open returns a fresh, empty drive that serves every partition in epoch 1;
// each test calls it once.
func Run(t *testing.T, open func(t *testing.T) node.Drive) {
	for _, c := range []struct {
		name string
		run  func(t *testing.T, d node.Drive)
	}{
		{"a record goes from promise to decision", record},
		{"a lower ballot is refused with a hint", refusal},
		{"another epoch is stale", stale},
		{"a file is written, persisted, read and deleted", file},
		{"an inline shard travels with its Persist", inline},
		{"inline shards travel in batches", batches},
		{"a batch with a damaged shard writes none", badBatch},
		{"a later chunk is pinned", pinned},
		{"a Persist without its shard does not promise to have it", persistWithout},
		{"an absent shard is not found", absent},
		{"an aborted shard is gone", aborted},
		{"what a row names is not deleted", guarded},
		{"repairs are listed and cleared", repairs},
		{"a scrub reads every shard once", scrub},
		{"the values of jobs are kept", jobs},
		{"a scan finds keys in order", scan},
		{"rows and digests tell what a drive holds", rows},
		{"a drive tells what its registers hold", usage},
		{"a fence refuses older bucket epochs", fence},
		{"an ended context ends the call", ended},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(t, open(t)) })
	}
}

var (
	ctx     = context.Background()
	profile = erasure.Profile{Data: 1}
	head    = metadata.Header{Epoch: 1}
)

func ballot(n uint64) metadata.Ballot {
	return metadata.Ballot{Counter: uint64(time.Now().UnixMicro()) + n, Proposer: n}
}

func address(key string) metadata.Address {
	return metadata.Address{Kind: metadata.KindObject, Bucket: 5, Key: []byte(key)}
}

func data(n byte, content []byte, chunkSize int64) metadata.Data {
	return metadata.Data{ID: erasure.DataID{0xab, n}, Profile: profile, Size: int64(len(content)), ChunkSize: chunkSize}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantKind(t *testing.T, err error, k errs.Kind) {
	t.Helper()
	if !errs.Is(err, k) {
		t.Fatalf("got error %v (%v), want %v", err, errs.KindOf(err), k)
	}
}

// commit writes a record of one version.
func commit(t *testing.T, d node.Drive, a metadata.Address, dt *metadata.Data, persist *metadata.Persist, b metadata.Ballot) metadata.State {
	t.Helper()
	p, err := d.Prepare(ctx, &metadata.PrepareRequest{Header: head, Address: a, Ballot: b, Persist: persist})
	must(t, err)
	if !p.Promised || p.Have != (persist != nil) {
		t.Fatalf("prepare: %+v, want Promised, and Have if a shard was sent", p)
	}
	st := metadata.State{ID: b, Current: &metadata.Version{Kind: metadata.VersionObject, Seq: 1, Size: 3, ETag: "e", Data: dt}, NextSeq: 2}
	r, err := d.Accept(ctx, &metadata.AcceptRequest{Header: head, Address: a, Ballot: b, State: st})
	must(t, err)
	if !r.Accepted {
		t.Fatalf("accept: %+v, want Accepted", r)
	}
	must(t, d.Decide(ctx, []metadata.Decision{{Header: head, Address: a, Ballot: b, Settled: true}}))
	return st
}

func record(t *testing.T, d node.Drive) {
	a, b := address("k"), ballot(1)
	content := []byte("abc")
	dt := data(1, content, 0)
	rows, err := erasure.EncodeInline(profile, dt.ID, content)
	must(t, err)
	commit(t, d, a, &dt, &metadata.Persist{Data: dt, Inline: rows[0]}, b)
	r, err := d.Read(ctx, &metadata.ReadRequest{Header: head, Address: a, Inline: true})
	must(t, err)
	if r.Row == nil || !r.Row.Decided || r.Row.Ballot != b || r.Row.State.Current.ETag != "e" || !bytes.Equal(r.Inline, rows[0]) || r.InlineID != dt.ID {
		t.Fatalf("read: %+v, want the accepted row and its inline shard", r)
	}
	r, err = d.Read(ctx, &metadata.ReadRequest{Header: head, Address: address("other")})
	must(t, err)
	if r.Row != nil {
		t.Fatalf("an absent record has a row: %+v", r.Row)
	}
}

func refusal(t *testing.T, d node.Drive) {
	a, high, low := address("k"), ballot(1000), ballot(1)
	p, err := d.Prepare(ctx, &metadata.PrepareRequest{Header: head, Address: a, Ballot: high})
	must(t, err)
	if !p.Promised {
		t.Fatalf("prepare: %+v, want Promised", p)
	}
	p, err = d.Prepare(ctx, &metadata.PrepareRequest{Header: head, Address: a, Ballot: low})
	must(t, err)
	if p.Promised || p.Hint != high {
		t.Fatalf("prepare below a promise: %+v, want a rejection with the promised ballot", p)
	}
}

func stale(t *testing.T, d node.Drive) {
	_, err := d.Prepare(ctx, &metadata.PrepareRequest{Header: metadata.Header{Epoch: 2}, Address: address("k"), Ballot: ballot(1)})
	wantKind(t, err, errs.Stale)
}

// write streams a chunk's shard to d.
func write(t *testing.T, d node.Drive, c erasure.Chunk, content []byte) disk.ShardWriter {
	t.Helper()
	w, err := d.CreateShard(ctx, disk.ShardSpec{ID: c.Shard(0), FileSize: erasure.ShardFileSize(profile, c.Size), Owner: c.Owner})
	must(t, err)
	_, err = erasure.NewEncoder(erasure.EncoderOptions{}).Encode(ctx, c, bytes.NewReader(content), 1, []erasure.Sink{w})
	must(t, err)
	return w
}

func file(t *testing.T, d node.Drive) {
	content := bytes.Repeat([]byte("0123456789"), 70000)
	dt := data(2, content, erasure.ChunkSize)
	a := address("big")
	c := erasure.Chunk{Data: dt.ID, Profile: profile, Size: dt.Size, Owner: erasure.Owner{Bucket: a.Bucket, Key: a.Key}}
	write(t, d, c, content)
	persist := &metadata.Persist{Data: dt}
	p, err := d.Prepare(ctx, &metadata.PrepareRequest{Header: head, Address: a, Ballot: ballot(1), Persist: persist})
	must(t, err)
	if !p.Have {
		t.Fatalf("prepare: %+v, want Have", p)
	}
	must(t, d.PersistShard(ctx, a, persist)) // A second call must succeed too.
	st, err := d.StatShard(ctx, c.Shard(0))
	must(t, err)
	if st.Inline || st.Row.Size != erasure.ShardFileSize(profile, c.Size) || !bytes.Equal(st.Row.Address.Key, a.Key) {
		t.Fatalf("stat: %+v, want the stored shard's size and address", st)
	}
	asked := 0
	must(t, d.VerifyShard(ctx, c, 0, func(_ context.Context, n int) error { asked += n; return nil }))
	if asked < len(content) {
		t.Errorf("the throttle was called for %d bytes, want at least the shard's size", asked)
	}
	src, err := d.OpenShard(ctx, c.Shard(0))
	must(t, err)
	defer src.Close()
	rows, err := d.ShardRows(ctx, erasure.DataID{}, 0, 10)
	must(t, err)
	if len(rows) != 1 || rows[0].ID != c.Shard(0) {
		t.Fatalf("rows: %+v, want only the stored shard", rows)
	}
	must(t, d.DeleteShard(ctx, a, dt.ID, 0, ballot(1000000)))
	got := make([]byte, 8192)
	if n, err := src.ReadAt(ctx, got, 4096); n != len(got) || !bytes.Equal(got, content[:8192]) {
		t.Fatalf("reading an open shard after its deletion: got %d bytes, %v, want its content", n, err)
	}
	_, err = d.OpenShard(ctx, c.Shard(0))
	wantKind(t, err, errs.NotFound)
}

func inline(t *testing.T, d node.Drive) {
	content := []byte("small")
	dt := data(3, content, 0)
	rows, err := erasure.EncodeInline(profile, dt.ID, content)
	must(t, err)
	must(t, d.PersistShard(ctx, address("s"), &metadata.Persist{Data: dt, Inline: rows[0]}))
	got, err := d.InlineShard(ctx, dt.ID)
	must(t, err)
	if !bytes.Equal(got, rows[0]) {
		t.Fatalf("got %x, want %x", got, rows[0])
	}
	must(t, d.VerifyShard(ctx, erasure.Chunk{Data: dt.ID}, 0, nil))
	rows[0][len(rows[0])-1] ^= 1
	dt.ID[5] = 1
	wantKind(t, d.PersistShard(ctx, address("s"), &metadata.Persist{Data: dt, Inline: rows[0]}), errs.Corrupt)
}

// makeInlineShards returns the inline shards of n small objects.
func makeInlineShards(t *testing.T, first byte, n int) (list []disk.InlineShard, ids []erasure.DataID) {
	t.Helper()
	for i := range n {
		content := []byte(fmt.Sprint("body ", i))
		dt := data(first, content, 0)
		dt.ID[5] = byte(i)
		rows, err := erasure.EncodeInline(profile, dt.ID, content)
		must(t, err)
		list = append(list, disk.InlineShard{Address: address(fmt.Sprint("k", i)), Persist: metadata.Persist{Data: dt, Inline: rows[0]}})
		ids = append(ids, dt.ID)
	}
	return list, ids
}

func batches(t *testing.T, d node.Drive) {
	list, ids := makeInlineShards(t, 10, 20)
	must(t, d.PersistInline(ctx, list))
	must(t, d.PersistInline(ctx, list)) // A second call must succeed too.
	must(t, d.PersistInline(ctx, nil))
	ids = append(ids, erasure.DataID{77})
	rows, err := d.InlineShards(ctx, ids)
	must(t, err)
	if len(rows) != len(ids) || rows[20] != nil {
		t.Fatalf("got %d rows for %d IDs, and %x for the absent one, want one row each and nil", len(rows), len(ids), rows[20])
	}
	for i := range list {
		if !bytes.Equal(rows[i], list[i].Persist.Inline) {
			t.Errorf("body %d: got %x, want %x", i, rows[i], list[i].Persist.Inline)
		}
		st, err := d.StatShard(ctx, erasure.ShardID{Data: ids[i]})
		must(t, err)
		if !bytes.Equal(st.Row.Address.Key, list[i].Address.Key) || !st.Inline {
			t.Errorf("shard %d: got %+v, want an inline shard with its address", i, st)
		}
	}
	shards, size, err := d.ShardUsage(ctx)
	must(t, err)
	if shards != 20 || size != 20*erasure.InlineOverhead+10*6+10*7 {
		t.Errorf("the drive has %d shards of %d bytes", shards, size)
	}
	_, err = d.InlineShards(ctx, make([]erasure.DataID, disk.MaxBatch+1))
	wantKind(t, err, errs.Invalid)
	wantKind(t, d.PersistInline(ctx, make([]disk.InlineShard, disk.MaxBatch+1)), errs.Invalid)
	wantKind(t, d.PersistInline(ctx, []disk.InlineShard{{Address: address("k"), Persist: metadata.Persist{Data: data(11, nil, erasure.ChunkSize)}}}), errs.Invalid)
}

func badBatch(t *testing.T, d node.Drive) {
	list, ids := makeInlineShards(t, 12, 3)
	list[2].Persist.Inline[len(list[2].Persist.Inline)-1] ^= 1
	wantKind(t, d.PersistInline(ctx, list), errs.Corrupt)
	rows, err := d.InlineShards(ctx, ids)
	must(t, err)
	for i, r := range rows {
		if r != nil {
			t.Errorf("shard %d of a rejected batch was written", i)
		}
	}
}

func scrub(t *testing.T, d node.Drive) {
	list, _ := makeInlineShards(t, 13, 3)
	must(t, d.PersistInline(ctx, list))
	content := bytes.Repeat([]byte("0123456789"), 70000)
	dt := data(14, content, erasure.ChunkSize)
	c := erasure.Chunk{Data: dt.ID, Profile: profile, Size: dt.Size, Owner: erasure.Owner{Bucket: 5, Key: []byte("big")}}
	write(t, d, c, content)
	must(t, d.PersistShard(ctx, address("big"), &metadata.Persist{Data: dt}))
	unfinished := c
	unfinished.Data = erasure.DataID{15}
	writer := write(t, d, unfinished, content) // never persisted

	asked, shards, size := 0, 0, int64(0)
	var at erasure.ShardID
	for page := 0; ; page++ {
		r, err := d.Scrub(ctx, at, 3, func(_ context.Context, n int) error { asked += n; return nil })
		must(t, err)
		if len(r.Bad) > 0 {
			t.Fatalf("findings: %+v", r.Bad)
		}
		shards, size, at = shards+r.Shards, size+r.Bytes, r.Next
		if !r.More {
			break
		}
		if page > 4 {
			t.Fatal("the scrub did not finish within 4 pages")
		}
	}
	if want := erasure.ShardFileSize(profile, c.Size) + 3*(erasure.InlineOverhead+6); shards != 4 || size != want || int64(asked) < want {
		t.Errorf("%d shards, %d bytes (want %d), %d bytes passed to the throttle", shards, size, want, asked)
	}
	writer.Abort() // This releases the buffer in which the shard arrived, before the next call.
	_, err := d.StatShard(ctx, unfinished.Shard(0))
	wantKind(t, err, errs.NotFound)
	stop := errs.E("test", errs.Busy, "slow down")
	r, err := d.Scrub(ctx, erasure.ShardID{}, 10, func(context.Context, int) error { return stop })
	wantKind(t, err, errs.Busy)
	if r.Shards != 0 || !r.More || r.Next != (erasure.ShardID{}) {
		t.Errorf("stopped before the first shard: %+v, want no shards and More", r)
	}
}

func jobs(t *testing.T, d node.Drive) {
	get := func(name, want string) {
		t.Helper()
		v, err := d.Job(ctx, name)
		must(t, err)
		if string(v) != want || (v == nil) != (want == "") {
			t.Errorf("job %s: got %q, want %q", name, v, want)
		}
	}
	get("scrub", "")
	must(t, d.SetJob(ctx, "scrub", []byte("one")))
	must(t, d.SetJob(ctx, "scrub", []byte("two")))
	must(t, d.SetJob(ctx, "scrub-b", []byte{}))
	get("scrub", "two")
	if v, err := d.Job(ctx, "scrub-b"); err != nil || v == nil || len(v) != 0 {
		t.Errorf("an empty value: got %v, %v", v, err)
	}
	must(t, d.SetJob(ctx, "scrub", nil))
	get("scrub", "")
	for _, name := range []string{"", "UPPER", "a_b", "0", string(bytes.Repeat([]byte("a"), 33))} {
		wantKind(t, d.SetJob(ctx, name, []byte("x")), errs.Invalid)
		_, err := d.Job(ctx, name)
		wantKind(t, err, errs.Invalid)
	}
	wantKind(t, d.SetJob(ctx, "big", make([]byte, disk.MaxJob+1)), errs.Invalid)
	// Job values are not listed as shards.
	rows, err := d.ShardRows(ctx, erasure.DataID{}, 0, 10)
	must(t, err)
	if len(rows) != 0 {
		t.Errorf("rows: %+v, want none", rows)
	}
}

func pinned(t *testing.T, d node.Drive) {
	content := []byte("the second chunk")
	c := erasure.Chunk{Data: erasure.DataID{4}, Index: 1, Profile: profile, Size: int64(len(content)), Owner: erasure.Owner{Bucket: 5, Key: []byte("k")}}
	pin := &metadata.PinRequest{Header: head, Data: c.Data, Chunk: 1, Ballot: ballot(10)}
	r, err := d.Pin(ctx, pin)
	must(t, err)
	if r.Have {
		t.Fatal("Pin succeeded for a shard that was never written")
	}
	write(t, d, c, content)
	if r, err = d.Pin(ctx, pin); err != nil || !r.Have {
		t.Fatalf("pin: %+v, %v, want Have", r, err)
	}
	must(t, d.VerifyShard(ctx, c, 0, nil))
	wantKind(t, d.DeleteShard(ctx, address("k"), c.Data, 1, metadata.Ballot{Counter: 1}), errs.Conflict)
	must(t, d.DeleteShard(ctx, address("k"), c.Data, 1, ballot(1<<40)))
}

func persistWithout(t *testing.T, d node.Drive) {
	dt := data(5, make([]byte, 1<<20), erasure.ChunkSize)
	p, err := d.Prepare(ctx, &metadata.PrepareRequest{Header: head, Address: address("k"), Ballot: ballot(1), Persist: &metadata.Persist{Data: dt}})
	must(t, err)
	if p.Have || errs.Kind(p.PersistKind) != errs.NotFound {
		t.Fatalf("prepare: %+v, want kind NotFound for the shard", p)
	}
}

func absent(t *testing.T, d node.Drive) {
	id := erasure.ShardID{Data: erasure.DataID{6}}
	_, err := d.OpenShard(ctx, id)
	wantKind(t, err, errs.NotFound)
	_, err = d.StatShard(ctx, id)
	wantKind(t, err, errs.NotFound)
	_, err = d.InlineShard(ctx, id.Data)
	wantKind(t, err, errs.NotFound)
	wantKind(t, d.VerifyShard(ctx, erasure.Chunk{Data: id.Data}, 0, nil), errs.NotFound)
	wantKind(t, d.PersistChunk(ctx, id.Data, 3), errs.NotFound)
	must(t, d.DeleteShard(ctx, address("k"), id.Data, 0, ballot(1)))
}

func aborted(t *testing.T, d node.Drive) {
	content := make([]byte, 100000)
	c := erasure.Chunk{Data: erasure.DataID{7}, Profile: profile, Size: int64(len(content)), Owner: erasure.Owner{Bucket: 5, Key: []byte("k")}}
	w := write(t, d, c, content)
	w.Abort()
	dt := metadata.Data{ID: c.Data, Profile: profile, Size: c.Size, ChunkSize: erasure.ChunkSize}
	if err := d.PersistShard(ctx, address("k"), &metadata.Persist{Data: dt}); err == nil {
		t.Fatal("an aborted shard was persisted")
	}
}

func guarded(t *testing.T, d node.Drive) {
	content := []byte("xyz")
	dt := data(8, content, 0)
	rows, err := erasure.EncodeInline(profile, dt.ID, content)
	must(t, err)
	a := address("k")
	commit(t, d, a, &dt, &metadata.Persist{Data: dt, Inline: rows[0]}, ballot(1))
	named, err := d.Names(ctx, a, dt.ID)
	must(t, err)
	if !named {
		t.Error("Names is false for the data that the row references, want true")
	}
	wantKind(t, d.DeleteShard(ctx, a, dt.ID, 0, ballot(1<<40)), errs.Conflict)
	_, err = d.InlineShard(ctx, dt.ID)
	must(t, err)
}

func repairs(t *testing.T, d node.Drive) {
	for i := range 3 {
		must(t, d.AddRepair(ctx, metadata.RepairRow{Address: address(fmt.Sprint("k", i)), Partition: 2, Positions: []uint8{1, 2}}))
	}
	list, err := d.Repairs(ctx, nil, 2)
	must(t, err)
	if len(list) != 2 || string(list[1].Address.Key) != "k1" || !bytes.Equal(list[1].Positions, []byte{1, 2}) {
		t.Fatalf("repairs: %+v, want k0 and k1, the latter with positions 1 and 2", list)
	}
	if list, err = d.Repairs(ctx, &list[1].Address, 10); err != nil || len(list) != 1 || string(list[0].Address.Key) != "k2" {
		t.Fatalf("the second page: %+v, %v, want only k2", list, err)
	}
	must(t, d.ClearRepair(ctx, list[0]))
	if list, err = d.Repairs(ctx, nil, 10); err != nil || len(list) != 2 {
		t.Fatalf("after clearing one: %+v, %v, want 2 repairs", list, err)
	}
}

func scan(t *testing.T, d node.Drive) {
	for i, k := range []string{"b/1", "a", "b/2", "c"} {
		commit(t, d, address(k), nil, nil, ballot(uint64(i+1)))
	}
	r, err := d.Scan(ctx, &metadata.ScanRequest{Header: head, Kind: metadata.KindObject, Bucket: 5, Delimiter: []byte("/"), Limit: 10})
	must(t, err)
	got := ""
	for _, e := range r.Entries {
		if e.Prefix != nil {
			got += string(e.Prefix) + " "
		} else {
			got += string(e.Address.Key) + " "
		}
	}
	if got != "a b/ c " || r.Truncated {
		t.Fatalf("got %q, truncated %v, want \"a b/ c \", not truncated", got, r.Truncated)
	}
}

func rows(t *testing.T, d node.Drive) {
	digests := func() (set int) {
		list, err := d.Digests(ctx)
		must(t, err)
		if len(list) != placement.Slices {
			t.Fatalf("%d digests, want one per slice", len(list))
		}
		for _, x := range list {
			if x != (metadata.Digest{}) {
				set++
			}
		}
		return set
	}
	if n := digests(); n != 0 {
		t.Errorf("an empty drive has %d digests, want 0", n)
	}
	want := commit(t, d, address("k"), nil, nil, ballot(1))
	if n := digests(); n != 1 {
		t.Errorf("one record produced %d digests, want 1", n)
	}
	r, err := d.Rows(ctx, &metadata.RowsRequest{Limit: 10})
	must(t, err)
	if len(r.Rows) != 1 || r.More || string(r.Rows[0].Address.Key) != "k" || r.Rows[0].Row.State.ID != want.ID {
		t.Errorf("rows: %+v, want only the stored row", r)
	}
	r, err = d.Rows(ctx, &metadata.RowsRequest{Limit: 10, After: &r.Rows[0].Address})
	must(t, err)
	if len(r.Rows) != 0 {
		t.Errorf("rows after the last one: got %+v, want none", r)
	}
	list, err := d.Installed(ctx, []uint32{0, 1, 7})
	must(t, err)
	if len(list) != 3 {
		t.Errorf("installed: %v", list)
	}
}

func usage(t *testing.T, d node.Drive) {
	a := address("k")
	commit(t, d, a, nil, nil, ballot(1))
	slice := placement.Slice(a.Bucket, a.Key)
	m := &metadata.UsageRequest{Slices: []uint16{slice}}
	r, err := d.Usage(ctx, m)
	must(t, err)
	if len(r.Inexact) != 1 || len(r.Buckets) > 0 {
		t.Fatalf("a drive that may not count reports %+v, want one inexact slice", r)
	}
	m.Count = 100
	for range 2 {
		r, err = d.Usage(ctx, m)
		must(t, err)
		if len(r.Inexact) > 0 || r.Counting || len(r.Buckets) != 1 || r.Buckets[0].Bucket != a.Bucket || len(r.Buckets[0].Usage) != 1 ||
			r.Buckets[0].Usage[0] != (metadata.UsageItem{Kind: metadata.UsageCurrent, Count: 1, Bytes: 3}) {
			t.Fatalf("one object of three bytes is reported as %+v", r)
		}
	}
	r, err = d.Usage(ctx, &metadata.UsageRequest{Slices: []uint16{slice ^ 1}})
	must(t, err)
	if len(r.Buckets) > 0 {
		t.Fatalf("a slice without registers reports %+v, want no buckets", r)
	}
	_, err = d.Usage(ctx, &metadata.UsageRequest{Slices: []uint16{2, 1}})
	wantKind(t, err, errs.Invalid)
}

func fence(t *testing.T, d node.Drive) {
	must(t, d.Fence(ctx, &metadata.FenceRequest{Header: head, Bucket: 5, Epoch: 3}))
	h := head
	h.BucketEpoch = 2
	_, err := d.Prepare(ctx, &metadata.PrepareRequest{Header: h, Address: address("k"), Ballot: ballot(1)})
	wantKind(t, err, errs.Stale)
	h.BucketEpoch = 3
	_, err = d.Prepare(ctx, &metadata.PrepareRequest{Header: h, Address: address("k"), Ballot: ballot(1)})
	must(t, err)
}

func ended(t *testing.T, d node.Drive) {
	over, cancel := context.WithCancel(ctx)
	cancel()
	_, err := d.Read(over, &metadata.ReadRequest{Header: head, Address: address("k")})
	wantKind(t, err, errs.Canceled)
	_, err = d.CreateShard(over, disk.ShardSpec{ID: erasure.ShardID{Data: erasure.DataID{9}}, FileSize: 8192})
	wantKind(t, err, errs.Canceled)
}
