package metadata

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/placement"
)

// heldState is a proposed state with all its version rows.
type heldState struct {
	State
	full []Version
}

// usageWorld is a test fixture with a single drive whose registers are changed at random.
type usageWorld struct {
	t     *testing.T
	rng   *rand.Rand
	kv    *memKV
	a     *Acceptor
	last  uint64 // counter of the most recent ballot
	known map[string][]*heldState
	done  map[applyMethod]int // how often rows were replaced in each way
}

func newUsageWorld(t *testing.T) *usageWorld {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	w := &usageWorld{t: t, rng: rand.New(rand.NewPCG(seed, 2)), kv: new(memKV), known: map[string][]*heldState{}, done: map[applyMethod]int{}}
	w.boot()
	return w
}

func (w *usageWorld) boot() {
	var err error
	w.a, err = NewAcceptor(AcceptorConfig{KV: w.kv, Shards: newMemShards(), Epoch: func(uint32) (uint64, bool) { return 1, true },
		Now: func() time.Time { return time.Unix(1000, int64(w.last)) }, stripes: 3})
	must(w.t, err)
}

func (w *usageWorld) ballot() Ballot {
	w.last += 1 + w.rng.Uint64N(3)
	return Ballot{Counter: w.last, Proposer: 1}
}

// address picks a random register from a small set.
func (w *usageWorld) address() Address {
	a := Address{Kind: RegisterKind(1 + w.rng.IntN(3)), Bucket: 1 + w.rng.Uint64N(3), Key: fmt.Append(nil, "k", w.rng.IntN(4))}
	if a.Kind != KindObject {
		a.Upload = UploadID{1 + byte(w.rng.IntN(2))}
	}
	if a.Kind == KindPart {
		a.Part = 1 + w.rng.Uint32N(2)
	}
	return a
}

// version generates a random version for a register of the given kind.
func (w *usageWorld) version(kind RegisterKind, seq uint64) *Version {
	v := &Version{Kind: VersionObject, Seq: seq, Size: w.rng.Int64N(1000), Class: []string{"", "", "REDUCED_REDUNDANCY"}[w.rng.IntN(3)]}
	switch {
	case kind == KindUpload:
		v.Kind, v.Status = VersionUpload, UploadStatus(1+w.rng.IntN(5))
	case kind == KindPart:
		v.Kind = VersionPart
	case w.rng.IntN(4) == 0:
		v.Kind, v.Size, v.Class = VersionDeleteMarker, 0, ""
	case w.rng.IntN(4) == 0:
		v.PartCount, v.Upload = 2, UploadID{9}
	}
	return v
}

// next returns a random successor state of base. base may be nil.
func (w *usageWorld) next(kind RegisterKind, base *heldState) *heldState {
	n := &heldState{State: State{ID: w.ballot(), NextSeq: 1}}
	if base != nil {
		n.Prev, n.NextSeq, n.Current, n.full = base.ID, base.NextSeq, base.Current, slices.Clone(base.full)
	}
	switch {
	case w.rng.IntN(4) == 0: // Delete the current version and promote the newest noncurrent one.
		n.Current = nil
		if last := len(n.full) - 1; last >= 0 {
			n.Current, n.full = &n.full[last], n.full[:last]
			n.Delta.Drop = []uint64{n.Current.Seq}
		}
	case kind == KindObject && len(n.full) > 0 && w.rng.IntN(3) == 0:
		// Change or delete a noncurrent version.
		at := w.rng.IntN(len(n.full))
		if w.rng.IntN(2) == 0 {
			n.Delta.Drop = []uint64{n.full[at].Seq}
			n.full = slices.Delete(n.full, at, at+1)
		} else {
			n.full[at] = *w.version(kind, n.full[at].Seq)
			n.Delta.Put = []Version{n.full[at]}
		}
	default:
		if n.Current != nil && kind == KindObject && w.rng.IntN(2) == 0 {
			n.full = append(n.full, *n.Current)
			n.Delta.Put = []Version{*n.Current}
		}
		n.Current = w.version(kind, n.NextSeq)
		n.NextSeq++
	}
	n.Older = uint64(len(n.full))
	return n
}

// step performs one random operation on the drive, or crashes and restarts it.
func (w *usageWorld) step() {
	ctx, a := w.t.Context(), w.address()
	name := string(a.AppendTo(nil))
	h := Header{Partition: 1, Epoch: 1}
	row, err := w.a.readRow(headKey(&a))
	must(w.t, err)
	propose := func() *heldState {
		list := w.known[name]
		var base *heldState
		if len(list) > 0 && w.rng.IntN(10) > 0 {
			base = list[max(0, len(list)-1-w.rng.IntN(3))]
		}
		if w.rng.IntN(5) > 0 { // Usually build on the state that the drive has.
			base = nil
			for _, s := range list {
				if row != nil && s.ID == row.State.ID {
					base = s
				}
			}
		}
		s := base
		if s == nil || w.rng.IntN(8) > 0 {
			// Usually propose a new state, and occasionally the same state again.
			s = w.next(a.Kind, base)
			w.known[name] = append(list, s)
		}
		return s
	}
	if w.rng.IntN(40) == 0 {
		w.kv.fail = 1 + w.rng.IntN(6)
	}
	switch w.rng.IntN(12) {
	case 0, 1, 2, 3, 4, 5:
		s := propose()
		m := &AcceptRequest{Header: h, Address: a, Ballot: w.ballot(), State: s.State}
		how := chooseApplyMethod(row, &s.State, false)
		r, err := w.a.Accept(ctx, m)
		if err == nil && r.Behind {
			how, m.Whole, m.Full = applyWhole, true, s.full
			r, err = w.a.Accept(ctx, m)
		}
		if err == nil && r.Accepted {
			w.done[how]++
		}
	case 6:
		s := propose()
		_ = w.a.Install(ctx, &InstallRequest{Header: h, Address: a, Row: Row{Ballot: w.ballot(), State: s.State}, Whole: true, Full: s.full})
	case 7:
		if row != nil {
			_ = w.a.Decide(ctx, []Decision{{Header: h, Address: a, Ballot: row.Ballot}})
			_ = w.a.Drop(ctx, &DropRequest{Header: h, Address: a, Ballot: row.Ballot})
		}
	case 8:
		w.kv.fail = 0
		_ = w.a.removeRow(&a) // Remove the row, as if its partition had moved to another drive.
	case 9:
		w.kv.fail = 0
		w.kv.crash(w.rng.IntN(3))
		w.boot()
	default:
		_, _ = w.a.Usage(ctx, &UsageRequest{Slices: w.slices(), Count: 1 + w.rng.IntN(5), Anew: int64(w.rng.IntN(2)) * 1e15})
	}
	w.kv.fail = 0
}

func (w *usageWorld) slices() (list []uint16) {
	for s := range uint16(placement.Slices) {
		if w.rng.IntN(2) == 0 {
			list = append(list, s)
		}
	}
	return list
}

// naive computes the expected usage of the given slices by reading every row in the database.
func (w *usageWorld) naive(only []uint16) map[uint64]Usage {
	w.t.Helper()
	type part struct {
		bucket uint64
		slice  uint16
	}
	parts := map[part]Usage{}
	for _, p := range w.kv.live {
		if p.k[0] != nsHead && p.k[0] != nsVersion {
			continue
		}
		a, _, err := cutAddress(p.k[1:])
		must(w.t, err)
		at := part{a.Bucket, placement.Slice(a.Bucket, a.Key)}
		if _, ok := slices.BinarySearch(only, at.slice); !ok {
			continue
		}
		if p.k[0] == nsVersion {
			v, err := decodeVersion(p.k, p.v)
			must(w.t, err)
			parts[at] = usageOfVersion(parts[at], a.Kind, &v, false, 1)
			continue
		}
		row, err := decodeRow(p.k, p.v)
		must(w.t, err)
		parts[at] = usageOfVersion(parts[at], a.Kind, row.State.Current, true, 1)
	}
	sum := map[uint64]Usage{}
	for at, u := range parts {
		if u = sum[at.bucket].Plus(reportedUsage(u), 1); len(u) > 0 {
			sum[at.bucket] = u
		}
	}
	maps.DeleteFunc(sum, func(_ uint64, u Usage) bool { return len(u) == 0 })
	return sum
}

func (w *usageWorld) check(m *UsageRequest) {
	w.t.Helper()
	r, err := w.a.Usage(w.t.Context(), m)
	must(w.t, err)
	if len(r.Inexact) > 0 {
		w.t.Fatalf("%d slices are not counted exactly", len(r.Inexact))
	}
	got := map[uint64]Usage{}
	for _, b := range r.Buckets {
		got[b.Bucket] = b.Usage
	}
	if want := w.naive(m.Slices); !reflect.DeepEqual(got, want) {
		w.t.Fatalf("the registers contain %v, but the drive reports %v", want, got)
	}
}

// After any random sequence of changes, crashes and recounts, the usage that the drive reports must
// match its rows.
func TestUsageMatchesTheRows(t *testing.T) {
	w := newUsageWorld(t)
	steps := 20000
	if testing.Short() {
		steps = 3000
	}
	rarest := func() int {
		least := steps
		for _, h := range []applyMethod{applyBallot, applyDelta, applyRevert, applyRedo, applyReplace, applyWhole} {
			least = min(least, w.done[h])
		}
		return least
	}
	var asked []uint16
	for i := 0; i < steps || rarest() < steps/1000 && i < 10*steps; i++ {
		w.step()
		if i%40 == 0 { // Change the requested slices only occasionally.
			asked = w.slices()
		}
		if i%10 == 0 {
			count := 0
			if w.a.usage.now == nil {
				count = 1 << 20
			}
			w.check(&UsageRequest{Slices: asked, Count: count})
		}
	}
	if n := rarest(); n < steps/1000 {
		t.Errorf("one way of replacing rows occurred only %d times: %v", n, w.done)
	}
}

// If a usage request names the same slices as the previous one, the drive must answer without
// examining each slice again, unless a write has failed in between.
func TestRepeatedUsageRequestExaminesNoSlices(t *testing.T) {
	w := newUsageWorld(t)
	asked, a := w.slices(), Address{Kind: KindObject, Bucket: 1, Key: []byte("k")}
	unused := placement.Slice(a.Bucket, a.Key) ^ 1
	ask := func() (examined bool) {
		b := w.ballot()
		r, err := w.a.Accept(t.Context(), &AcceptRequest{Header: Header{Partition: 1, Epoch: 1}, Address: a, Ballot: b,
			State: State{ID: b, NextSeq: 2, Current: &Version{Kind: VersionObject, Seq: 1, Size: int64(w.last)}}})
		if must(t, err); !r.Accepted {
			t.Fatal("nothing was written")
		}
		w.check(&UsageRequest{Slices: asked, Count: 1 << 20})
		return w.a.usage.now.slices[unused].known
	}
	ask()
	ask()
	// Examining the slice would set this flag again, which lets the test detect it.
	w.a.usage.now.slices[unused].known = false
	if ask() {
		t.Error("the repeated request examined all slices again, want none")
	}
	w.a.counted(unused, 1, nil, errInjected)
	if !ask() {
		t.Error("the slices were not examined after a failed write")
	}
}

// observedKV calls a function before each Get.
type observedKV struct {
	KV
	beforeGet func()
}

func (kv observedKV) Get(key []byte) ([]byte, error) {
	kv.beforeGet()
	return kv.KV.Get(key)
}

func TestFirstUsageRequestReadsNoPreloadedSlice(t *testing.T) {
	w := newUsageWorld(t)
	for range 100 {
		w.step()
	}
	w.check(&UsageRequest{Count: 1 << 20})
	w.boot()
	reads := 0
	w.a.kv = observedKV{w.kv, func() { reads++ }}
	w.check(&UsageRequest{Count: 1 << 20, Slices: w.slices()})
	if reads > 0 {
		t.Errorf("the request read %d single rows, want none", reads)
	}
}

func TestPreloadingStopsAtADamagedRowAndAtItsLimit(t *testing.T) {
	const slice = 7
	for name, addRows := range map[string]func(b *Batch, gen byte){
		"damaged": func(b *Batch, gen byte) { b.Set(usageKey(gen, slice, 0), []byte("damaged")) },
		"limit": func(b *Batch, gen byte) {
			for bucket := range uint64(maxPreloadedRows) {
				key := usageKey(gen, slice-1, bucket+1)
				b.Set(key, withSum(key, []byte{rowFormat}))
			}
		},
	} {
		w := newUsageWorld(t)
		w.check(&UsageRequest{Count: 1 << 20})
		var b Batch
		addRows(&b, w.a.usage.now.gen)
		must(t, w.kv.Apply(&b, true))
		w.boot()
		for i, s := range w.a.usage.now.slices {
			if want := i < slice; s.known != want {
				t.Fatalf("%s: slice %d is loaded: %v, want %v", name, i, s.known, want)
			}
		}
	}
}

// After a restart, the first usage request reads a row for every slice that was not preloaded. A bucket
// fence must not wait for all of these reads, because the drive accepts no writes while it waits.
func TestBucketFenceDoesNotWaitForUsageToLoad(t *testing.T) {
	w := newUsageWorld(t)
	w.check(&UsageRequest{Count: 1 << 20})
	w.boot()
	clear(w.a.usage.now.slices[:])
	reads, fenced := 0, make(chan error, 1)
	w.a.kv = observedKV{w.kv, func() {
		switch reads++; reads {
		case 1:
			go func() { fenced <- w.a.Fence(t.Context(), &FenceRequest{Bucket: 1, Epoch: 2}) }()
			for w.a.fence.TryRLock() { // This fails once the fence waits for the lock.
				w.a.fence.RUnlock()
				runtime.Gosched()
			}
		case 2:
			if w.a.fences[1] != 2 {
				t.Error("the fence still waits while the second slice is read")
			}
		}
	}}
	w.check(&UsageRequest{Count: 1 << 20})
	if reads < 2 {
		t.Fatalf("the request read %d rows, want one for each slice", reads)
	}
	must(t, <-fenced)
}

// interruptRecount restarts the drive after it has counted one register.
func (w *usageWorld) interruptRecount() {
	w.t.Helper()
	for range 100 {
		w.step()
	}
	w.check(&UsageRequest{Count: 1 << 20}) // Finish any count that the steps have started.
	_, err := w.a.Usage(w.t.Context(), &UsageRequest{Count: 1, Anew: w.a.usage.ended + 1})
	must(w.t, err)
	w.boot()
	if w.a.usage.next == nil {
		w.t.Fatal("the drive has no recount to resume")
	}
}

func TestResumedRecountLoadsSlicesWithoutBlockingWrites(t *testing.T) {
	w := newUsageWorld(t)
	w.interruptRecount()
	blocking := 0
	w.a.kv = observedKV{w.kv, func() {
		if w.a.fence.TryRLock() {
			w.a.fence.RUnlock()
		} else {
			blocking++
		}
	}}
	w.check(&UsageRequest{Count: 1 << 20, Slices: w.slices()})
	if blocking > len(w.known) {
		t.Errorf("%d reads blocked all writes, want at most one for each of the %d registers", blocking, len(w.known))
	}
}

func TestResumedRecountStartsOverIfARowIsDamaged(t *testing.T) {
	w := newUsageWorld(t)
	w.interruptRecount()
	var b Batch
	b.Set(usageKey(w.a.usage.next.gen, 7, 0), []byte("damaged"))
	must(t, w.kv.Apply(&b, true))
	if _, err := w.a.Usage(t.Context(), &UsageRequest{Count: 1 << 20}); err == nil {
		t.Fatal("the recount ignored the damaged row")
	}
	w.check(&UsageRequest{Count: 1 << 20, Slices: w.slices()})
}

// installVersions stores a key that has the given number of noncurrent versions.
func (w *usageWorld) installVersions(key string, noncurrent uint64) {
	w.t.Helper()
	var versions []Version
	for seq := range noncurrent {
		versions = append(versions, *w.version(KindObject, seq+1))
	}
	state := State{Prev: w.ballot(), ID: w.ballot(), NextSeq: noncurrent + 2, Older: noncurrent, Current: w.version(KindObject, noncurrent+1)}
	must(w.t, w.a.Install(w.t.Context(), &InstallRequest{Header: Header{Partition: 1, Epoch: 1},
		Address: Address{Kind: KindObject, Bucket: 1, Key: []byte(key)},
		Row:     Row{Ballot: state.ID, State: state}, Whole: true, Full: versions}))
}

// A page of a recount blocks all writes to the drive, so noncurrent versions count towards its size.
func TestRecountPageSizeIncludesNoncurrentVersions(t *testing.T) {
	const keys = 6
	for noncurrent, want := range map[uint64]int{0: 1, countPage/2 - 1: keys / 2, countPage + 1: keys} {
		w := newUsageWorld(t)
		for i := range keys {
			w.installVersions(fmt.Sprint("reports/", i, ".csv"), noncurrent)
		}
		if rows := uint64(len(w.kv.live)); rows < keys*(1+noncurrent) {
			t.Fatalf("the drive stored %d rows, want one for each version", rows)
		}
		pages := 0
		for ; w.a.usage.now == nil && pages <= keys; pages++ {
			_, err := w.a.Usage(t.Context(), &UsageRequest{Count: countPage})
			must(t, err)
		}
		if pages != want {
			t.Errorf("%d keys with %d noncurrent versions each took %d pages, want %d", keys, noncurrent, pages, want)
		}
		w.check(&UsageRequest{Slices: w.slices()})
	}
}

// An older build, which does not track usage, writes to the drive. After a restart, the drive must
// detect that its usage counters are out of date and recount.
func TestWritesByAnOlderBuildTriggerARecount(t *testing.T) {
	w := newUsageWorld(t)
	all := make([]uint16, placement.Slices)
	for i := range all {
		all[i] = uint16(i)
	}
	ask := func(count int) *UsageReply {
		r, err := w.a.Usage(t.Context(), &UsageRequest{Slices: all, Count: count})
		must(t, err)
		return r
	}
	if r := ask(0); len(r.Inexact) != len(all) || len(r.Buckets) > 0 || r.Counted != 0 {
		t.Fatalf("a drive that has never counted reports %+v, want all slices inexact", r)
	}
	for range 10 {
		for range 100 {
			w.step()
		}
		w.check(&UsageRequest{Slices: all, Count: 1 << 20})
		// Disable usage tracking to imitate the older build.
		w.a.usage.now, w.a.usage.next = nil, nil
		for n := 0; n < 3; {
			a := Address{Kind: KindObject, Bucket: 1, Key: fmt.Append(nil, "other", w.last)}
			b := w.ballot()
			r, err := w.a.Accept(t.Context(), &AcceptRequest{Header: Header{Partition: 1, Epoch: 1}, Address: a, Ballot: b,
				State: State{ID: b, NextSeq: 2, Current: w.version(KindObject, 1)}})
			must(t, err)
			if r.Accepted {
				n++
			}
		}
		w.boot()
		if r := ask(0); len(r.Inexact) == 0 {
			t.Fatal("the drive reports no inexact slices after writes that were not counted")
		}
		r := ask(1)
		if !r.Counting {
			// The first request only finished and discarded a count that a failure had interrupted.
			r = ask(1)
		}
		if !r.Counting || len(r.Inexact) == 0 || len(r.Buckets) == 0 {
			t.Fatalf("during a recount, the drive reports %+v, want Counting and the previous totals", r)
		}
		w.check(&UsageRequest{Slices: all, Count: 1 << 20})
	}
}

// Several goroutines write while another keeps requesting the usage and triggering recounts. The
// final usage must match the rows.
func TestRecountWithConcurrentWriters(t *testing.T) {
	w := newUsageWorld(t)
	all := make([]uint16, placement.Slices)
	for i := range all {
		all[i] = uint16(i)
	}
	var writing sync.WaitGroup
	for n := range uint64(8) {
		writing.Go(func() {
			for i := range 150 {
				a := Address{Kind: KindObject, Bucket: 1 + n%3, Key: fmt.Append(nil, n, "-", i%40)}
				b := Ballot{Counter: uint64(1 + i), Proposer: n}
				// No other goroutine writes this key, so the row cannot change.
				row, err := w.a.readRow(headKey(&a))
				s := State{ID: b, NextSeq: 2, Current: &Version{Kind: VersionObject, Seq: 1, Size: int64(i)}}
				if row != nil {
					s.Prev = row.State.ID
				}
				if err == nil {
					_, err = w.a.Accept(t.Context(), &AcceptRequest{Header: Header{Partition: 1, Epoch: 1}, Address: a, Ballot: b, State: s})
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	asked := make(chan error, 1)
	go func() { // The test waits for this goroutine below.
		var err error
		for i := int64(1); i < 60 && err == nil; i++ {
			_, err = w.a.Usage(t.Context(), &UsageRequest{Slices: all[i*50:], Count: 20, Anew: (i % 2) << 60})
		}
		asked <- err
	}()
	writing.Wait()
	must(t, <-asked)
	w.check(&UsageRequest{Slices: all, Count: 1 << 20})
}
