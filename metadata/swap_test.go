package metadata

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// hooked runs f, and calls the drive's hook, if there is one, before and after it.
func hooked[R any](w *wire, what string, f func() (R, error)) (r R, err error) {
	w.d.mu.Lock()
	hook := w.d.hook
	w.d.mu.Unlock()
	if hook == nil {
		return f()
	}
	if err := hook(what, false); err != nil {
		return r, err
	}
	r, err = f()
	if e := hook(what, true); e != nil {
		return r, e
	}
	return r, err
}

func (w *wire) Digests(ctx context.Context) ([]Digest, error) {
	return hooked(w, "digests", func() ([]Digest, error) { return w.d.Acceptor.Digests(ctx) })
}
func (w *wire) Rows(ctx context.Context, m *RowsRequest) (*RowsReply, error) {
	return hooked(w, "rows", func() (*RowsReply, error) {
		return roundTrip[RowsRequest, RowsReply](ctx, w, m, w.d.Acceptor.Rows)
	})
}
func (w *wire) Lookup(ctx context.Context, m *LookupRequest) (*RowsReply, error) {
	return hooked(w, "lookup", func() (*RowsReply, error) {
		return roundTrip[LookupRequest, RowsReply](ctx, w, m, w.d.Acceptor.Lookup)
	})
}
func (w *wire) Copy(ctx context.Context, m *VersionsRequest) (*VersionsReply, error) {
	return hooked(w, "copy", func() (*VersionsReply, error) {
		return roundTrip[VersionsRequest, VersionsReply](ctx, w, m, w.d.Acceptor.Copy)
	})
}
func (w *wire) Wedge(ctx context.Context, m *WedgeRequest) (*WedgeReply, error) {
	return hooked(w, "wedge", func() (*WedgeReply, error) {
		return roundTrip[WedgeRequest, WedgeReply](ctx, w, m, w.d.Acceptor.Wedge)
	})
}
func (w *wire) Transfer(ctx context.Context, m *TransferRequest) (*TransferReply, error) {
	w.d.mu.Lock()
	w.d.longest = max(w.d.longest, len(m.AppendTo(nil)))
	w.d.mu.Unlock()
	return hooked(w, "transfer", func() (*TransferReply, error) {
		return roundTrip[TransferRequest, TransferReply](ctx, w, m, w.d.Acceptor.Transfer)
	})
}
func (w *wire) InstallEpoch(ctx context.Context, m *InstallEpochRequest) error {
	_, err := hooked(w, "install", func() (struct{}, error) {
		return struct{}{}, w.d.Acceptor.InstallEpoch(ctx, carry[InstallEpochRequest](m))
	})
	return err
}
func (w *wire) Installed(ctx context.Context, partitions []uint32) ([]uint64, error) {
	return w.d.Acceptor.Installed(ctx, partitions)
}

// swapWorld is a cluster with one spare drive. It also plays the control plane's role in a
// membership change, by issuing terms and publishing layouts.
type swapWorld struct {
	*cluster
	cl    *Client
	spare uint16
	term  atomic.Uint64
}

func newSwapWorld(t *testing.T, p erasure.Profile, bits uint8) *swapWorld {
	t.Helper()
	c := newCluster(t, p.N(), p, bits)
	w := &swapWorld{cluster: c, spare: uint16(p.N() + 1)}
	l, err := c.layout.WithDrive(placement.Drive{Num: w.spare, ID: [16]byte{byte(w.spare)}, Node: [16]byte{1}})
	must(t, err)
	c.layout = l
	c.drives = append(c.drives, &testDrive{kv: &memKV{}, shards: newMemShards()})
	c.restart(len(c.drives) - 1)
	w.cl = c.client()
	return w
}

// reopen closes the client, waits for its background work, and creates a new one.
func (w *swapWorld) reopen() {
	w.t.Helper()
	must(w.t, w.cl.Close(w.t.Context()))
	w.cl = w.client()
}

func (w *swapWorld) gone(num uint16, gone bool) {
	w.set(int(num)-1, func(d *testDrive) { d.gone = gone })
}

// swap returns a Swap, under a new term, that replaces drive old with the spare in all partitions
// that old is still a member of.
func (w *swapWorld) swap(old uint16, gone bool) Swap {
	term := w.term.Add(1)
	l := w.now()
	sw := Swap{Transition: 9, Term: term, Old: old, New: w.spare, OldGone: gone, Layout: l}
	for _, p := range l.PartitionsOf(old) {
		sw.Groups = append(sw.Groups, l.Group(p))
	}
	sw.Publish = func(_ context.Context, list []uint32) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.term.Load() != term {
			return errs.E("test", errs.Stale, "a later term")
		}
		next, err := w.layout.Swap(old, w.spare, list)
		if err == nil {
			w.layout = next
		}
		return err
	}
	return sw
}

// fill writes objects of all kinds and returns their expected ETags.
func (w *swapWorld) fill(keys int) map[string]string {
	w.t.Helper()
	want := map[string]string{}
	for i := range keys {
		key, etag := fmt.Sprint("k", i), fmt.Sprint("e", i)
		_, err := w.put(w.t.Context(), w.cl, key, etag)
		must(w.t, err)
		switch i % 4 {
		case 1:
			must(w.t, w.remove(w.t.Context(), w.cl, key))
			etag = ""
		case 2:
			for j := range 3 {
				etag = fmt.Sprint("v", i, ".", j)
				must(w.t, w.push(w.t.Context(), w.cl, key, etag))
			}
		}
		want[key] = etag
	}
	return want
}

func (w *swapWorld) check(want map[string]string) {
	w.t.Helper()
	for key, etag := range want {
		v, err := w.cl.Read(w.t.Context(), w.group(key), addr(key), ReadOptions{})
		if err != nil {
			w.t.Fatalf("read %s: %v", key, err)
		}
		if got := etagOf(v); got != etag {
			w.t.Fatalf("%s reads as %q, want %q", key, got, etag)
		}
	}
}

// rewrite writes every key once more.
func (w *swapWorld) rewrite(want map[string]string) {
	w.t.Helper()
	for key := range want {
		must(w.t, w.push(w.t.Context(), w.cl, key, key+" again"))
		want[key] = key + " again"
	}
}

var swapProfiles = []erasure.Profile{{Data: 1, Parity: 1}, {Data: 2, Parity: 1}, {Data: 2, Parity: 2}, {Data: 4, Parity: 2}}

func TestADeadDriveIsReplaced(t *testing.T) {
	for _, p := range swapProfiles {
		t.Run(p.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSwapWorld(t, p, 3)
				want := w.fill(40)
				before := w.group("k0")
				w.gone(1, true)
				sw := w.swap(1, true)
				report, err := w.cl.Swap(t.Context(), sw)
				must(t, err)
				if len(report.Swapped) != len(sw.Groups) || len(report.Skipped) != 0 {
					t.Fatalf("report %+v of %d groups, want all swapped", report, len(sw.Groups))
				}
				w.check(want)
				if _, err := w.cl.Read(t.Context(), before, addr("k0"), ReadOptions{}); !errs.Is(err, errs.Stale) {
					t.Errorf("the previous epoch returned %v, want stale", err)
				}
				w.rewrite(want)
				w.check(want)
				w.reopen()
				for i := range w.drives {
					w.restart(i)
				}
				w.check(want)
				must(t, w.cl.Close(t.Context()))
			})
		})
	}
}

// A working drive is replaced and then taken offline. All objects must stay readable and writable,
// even with a profile in which that drive had the only copy.
func TestAWorkingDriveIsReplaced(t *testing.T) {
	for _, p := range append([]erasure.Profile{{Data: 1}}, swapProfiles...) {
		t.Run(p.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSwapWorld(t, p, 3)
				want := w.fill(24)
				_, err := w.cl.Swap(t.Context(), w.swap(1, false))
				must(t, err)
				w.gone(1, true)
				w.check(want)
				w.rewrite(want)
				w.check(want)
				must(t, w.cl.Close(t.Context()))
			})
		})
	}
}

func TestFewerThanWSurvivorsCopyEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, erasure.Profile{Data: 4, Parity: 2}, 3)
		want := w.fill(40)
		w.gone(1, true)
		for key := range want { // Write some new versions while drive 2 is still online.
			if len(key)%2 == 0 {
				must(t, w.push(t.Context(), w.cl, key, key+" late"))
				want[key] = key + " late"
			}
		}
		w.gone(2, true) // Four of six members remain, but the write quorum is five.
		report, err := w.cl.Swap(t.Context(), w.swap(1, true))
		must(t, err)
		if len(report.Skipped) != 0 || report.Rows < len(want) {
			t.Fatalf("report %+v, want all rows copied and no skipped partitions", report)
		}
		w.check(want)
		w.rewrite(want)
		time.Sleep(5 * time.Second) // Let the Decide messages arrive (virtual time).
		w.gone(3, true)             // Reads now depend on the replacement drive's rows.
		w.check(want)
		w.gone(3, false)
		w.gone(2, false)
		g := w.group("k0")
		if _, err := w.drives[1].Read(t.Context(), &ReadRequest{Header: Header{Drive: 2, Partition: g.Partition, Epoch: g.Epoch}, Address: addr("k0")}); !errs.Is(err, errs.Stale) {
			t.Fatalf("a member without the installed epoch returned %v, want kind Stale", err)
		}
		must(t, w.cl.Join(t.Context(), w.now(), 2, w.groups()))
		if _, err := w.drives[1].Read(t.Context(), &ReadRequest{Header: Header{Drive: 2, Partition: g.Partition, Epoch: g.Epoch}, Address: addr("k0")}); err != nil {
			t.Fatalf("a member that has joined returned %v", err)
		}
		w.check(want)
		for key := range want {
			must(t, w.cl.Resync(t.Context(), w.group(key), addr(key), nil))
		}
		w.check(want)
		must(t, w.cl.Close(t.Context()))
	})
}

func (w *swapWorld) groups() (list []placement.Group) {
	l := w.now()
	for p := range l.Partitions() {
		list = append(list, l.Group(p))
	}
	return list
}

func TestTooFewDrivesChangeNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 2)
		want := w.fill(12)
		for _, away := range [][]uint16{{2, 3}, {w.spare}} {
			w.gone(1, true)
			for _, d := range away {
				w.gone(d, true)
			}
			sw := w.swap(1, true)
			report, err := w.cl.Swap(t.Context(), sw)
			if !errs.Is(err, errs.Unavailable) || len(report.Skipped) != len(sw.Groups) {
				t.Fatalf("got %v, %+v, want kind Unavailable and all partitions skipped", err, report)
			}
			for _, d := range append(away, 1) {
				w.gone(d, false)
			}
			for i, d := range w.drives {
				if rows := *d.epochs.Load(); len(rows) != 0 {
					t.Fatalf("drive %d has the rows %+v, want none", i+1, rows)
				}
			}
			w.check(want)
			w.rewrite(want)
		}
		must(t, w.cl.Close(t.Context()))
	})
}

var errKilled = errors.New("killed")

// everyMessage injects a fault at each message of an operation in turn. It runs f in a synctest
// bubble for i = first, first+1, … until f reports that the operation finished before its ith
// message. The operation must send more messages than the argument least. With -short, only every
// seventh message is tested, starting at a random offset.
func everyMessage(t *testing.T, first, least int, f func(t *testing.T, i int) (finished bool)) {
	t.Helper()
	step, from := 1, first
	if testing.Short() {
		step, from = 7, first+rand.IntN(7)
	}
	t.Logf("from message %d on, in steps of %d", from, step)
	for i := from; ; i += step {
		finished := false
		synctest.Test(t, func(t *testing.T) { finished = f(t, i) })
		if t.Failed() {
			return
		}
		if finished {
			if n := i - first; n < least {
				t.Errorf("only %d messages", n)
			}
			t.Logf("%d messages", i-first)
			return
		}
	}
}

// killing returns a context for a mover and cancels it at the ith call of a drive hook, which is
// just before or after a message to a drive. Calling spared lets messages through again and cancels
// ctx.
func (w *swapWorld) killing(i int) (ctx context.Context, spared func()) {
	var mu sync.Mutex // guards i
	ctx, kill := context.WithCancelCause(w.t.Context())
	for _, d := range w.drives {
		d.hook = func(string, bool) error {
			mu.Lock()
			defer mu.Unlock()
			if i--; i < 0 {
				kill(errKilled)
				return errKilled
			}
			return nil
		}
	}
	return ctx, func() {
		for _, d := range w.drives {
			d.hook = nil
		}
		kill(nil)
	}
}

// The mover is killed before or after each of its messages in turn. A new mover with a higher term
// must then finish the replacement without losing a write.
func TestSwapResumesAfterMoverCrashAtAnyMessage(t *testing.T) {
	for _, away := range []uint16{0, 2} {
		// If drive 2 is offline, every row has to be copied to the replacement drive.
		everyMessage(t, 0, 20, func(t *testing.T, i int) bool {
			w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
			want := w.fill(4)
			w.gone(1, true)
			if away != 0 {
				w.gone(away, true)
			}
			w.loneRow("k0", 4)
			sw := w.swap(1, true)
			publish := sw.Publish
			sw.Publish = func(ctx context.Context, list []uint32) error {
				if ctx.Err() != nil {
					return ctx.Err()
				}
				return publish(ctx, list)
			}
			ctx, spared := w.killing(i)
			_, err := w.cl.Swap(ctx, sw)
			finished := ctx.Err() == nil
			if finished && err != nil {
				t.Fatalf("message %d: %v", i, err)
			}
			spared()
			if !finished {
				w.continued(0, w.swap(1, true), fmt.Sprint("message ", i))
			}
			if left := len(w.now().PartitionsOf(1)); left > 0 {
				t.Fatalf("message %d: the dead drive has %d partitions", i, left)
			}
			// The unacknowledged write of k0 may or may not survive, but all reads must agree.
			delete(want, "k0")
			first := w.readTwice("k0", []uint16{3, 4, w.spare})
			if away != 0 {
				w.gone(away, false)
				must(t, w.cl.Join(t.Context(), w.now(), away, w.groups()))
			}
			if again := w.readTwice("k0", nil); again != first {
				t.Fatalf("message %d: reads %q, then %q, want the same value", i, first, again)
			}
			w.check(want)
			w.rewrite(want)
			w.check(want)
			must(t, w.cl.Close(t.Context()))
			return finished
		})
	}
}

// continued simulates recovery from a crash. It restarts the client and crashes every second drive,
// beginning with the index given by the parameter one. It then runs sw, which must finish the
// change.
func (w *swapWorld) continued(one int, sw Swap, when string) {
	w.t.Helper()
	w.reopen()
	for i := one; i < len(w.drives); i += 2 {
		w.drives[i].kv.crash(0)
		w.restart(i)
	}
	if report, err := w.cl.Swap(w.t.Context(), sw); len(sw.Groups) > 0 && (err != nil || len(report.Skipped) > 0) {
		w.t.Fatalf("%s: the next term: %v %+v", when, err, report)
	}
}

// loneRow creates an incomplete write of key that only drive num has accepted, and returns its
// ballot.
func (w *swapWorld) loneRow(key string, num uint16) Ballot {
	w.t.Helper()
	g, a := w.group(key), addr(key)
	b := Ballot{Counter: uint64(time.Now().UnixMicro()) + 1000, Proposer: 5}
	var base *State
	for pos, d := range g.Drives {
		rep, ok := w.Replica(d)
		if !ok {
			continue
		}
		r, err := rep.Prepare(w.t.Context(), &PrepareRequest{Header: w.cl.header(w.t.Context(), &g, pos, 0), Address: a, Ballot: b})
		must(w.t, err)
		if r.Row != nil {
			base = &r.Row.State
		}
	}
	s := State{ID: b, NextSeq: 9, Current: &Version{Kind: VersionObject, Seq: 8, ETag: "lone"}}
	if base != nil {
		s.Prev, s.Index = base.ID, base.Index+1
	}
	rep, _ := w.Replica(num)
	h := w.cl.header(w.t.Context(), &g, g.Position(num), 0)
	r, err := rep.Accept(w.t.Context(), &AcceptRequest{Header: h, Address: a, Ballot: b, State: s})
	if err != nil || !r.Accepted {
		w.t.Fatalf("the Accept on a single drive returned %v, %+v, want Accepted", err, r)
	}
	return b
}

// readTwice reads key once, and then again with each of the drives in ask offline in turn. It fails
// the test if the results differ, and returns the ETag.
func (w *swapWorld) readTwice(key string, ask []uint16) string {
	w.t.Helper()
	read := func() string {
		v, err := w.cl.Read(w.t.Context(), w.group(key), addr(key), ReadOptions{})
		must(w.t, err)
		return etagOf(v)
	}
	first := read()
	for _, d := range ask {
		w.gone(d, true)
		v, err := w.cl.Read(w.t.Context(), w.group(key), addr(key), ReadOptions{})
		w.gone(d, false)
		if err == nil && etagOf(v) != first {
			w.t.Fatalf("reads %q, then without drive %d %q, want the same value", first, d, etagOf(v))
		}
	}
	return first
}

// A member is offline during a swap. It has an incomplete write that no other drive accepted, under
// a higher ballot than any other member's row. When the member rejoins, that write must not
// override the state that clients have read in the meantime.
func TestOfflineMembersRowNeverOutranksTheImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, erasure.Profile{Data: 4, Parity: 2}, 1)
		_, err := w.put(t.Context(), w.cl, "k", "first")
		must(t, err)
		must(t, w.cl.Close(t.Context()))
		w.cl = w.client()
		low := w.loneRow("k", 4) // Only drive 4 accepts the first write.
		w.gone(4, true)
		// Only drive 2 accepts a later write, which does not build on the first.
		high := w.loneRow("k", 2)
		w.gone(4, false)
		if !low.Less(high) && low != high {
			t.Fatal("the ballots are in the wrong order")
		}
		w.gone(1, true)
		w.gone(2, true)
		_, err = w.cl.Swap(t.Context(), w.swap(1, true))
		must(t, err)
		first := w.readTwice("k", nil)
		w.gone(2, false)
		must(t, w.cl.Join(t.Context(), w.now(), 2, w.groups()))
		for range 3 {
			if got := w.readTwice("k", []uint16{3, 5}); got != first {
				t.Fatalf("read %q, then %q, want the same value", first, got)
			}
		}
		must(t, w.cl.Close(t.Context()))
	})
}

// acceptAt makes the given drives promise b and then accept s under it.
func (w *swapWorld) acceptAt(key string, b Ballot, s State, drives ...uint16) {
	w.t.Helper()
	g, a := w.group(key), addr(key)
	for _, num := range drives {
		h := w.cl.header(w.t.Context(), &g, g.Position(num), 0)
		d := w.drives[num-1]
		p, err := d.Prepare(w.t.Context(), &PrepareRequest{Header: h, Address: a, Ballot: b})
		if err != nil || !p.Promised {
			w.t.Fatalf("drive %d: Prepare returned %v, %+v, want Promised", num, err, p)
		}
		r, err := d.Accept(w.t.Context(), &AcceptRequest{Header: h, Address: a, Ballot: b, State: s})
		if err != nil || !r.Accepted {
			w.t.Fatalf("drive %d: Accept returned %v, %+v, want Accepted", num, err, r)
		}
	}
}

// fiveOfThree lists profiles with five members and a quorum of three, so that two quorums may share
// only one member.
var fiveOfThree = []erasure.Profile{{Data: 2, Parity: 3}, {Data: 1, Parity: 4}}

// lone writes "first" to all five drives, followed by a write that only drive 5 accepts. With
// drives 4 and 5 offline, an orphan round then accepts "first" again on drives 1, 2 and 3, which
// permanently supersedes the incomplete write. If settled is true, those three drives are left
// without unsettled marks.
func (w *swapWorld) lone(settled bool) {
	w.t.Helper()
	ctx := w.t.Context()
	_, err := w.put(ctx, w.cl, "k", "first")
	must(w.t, err)
	w.reopen()
	w.loneRow("k", 5)
	w.gone(5, true)
	w.gone(4, true)
	_, free, err := w.cl.Orphan(ctx, w.group("k"), addr("k"), erasure.NewDataID(), 0)
	must(w.t, err)
	if !free {
		w.t.Fatal("the data of the write on a single drive is still referenced, want it to be an orphan")
	}
	w.reopen()
	w.gone(4, false)
	if !settled {
		return
	}
	for i := range 4 {
		list, err := w.drives[i].Unsettled(nil, 10)
		must(w.t, err)
		for _, u := range list {
			row, err := w.drives[i].readRow(headKey(&u.Address))
			must(w.t, err)
			g := w.group("k")
			must(w.t, w.drives[i].Decide(ctx, []Decision{{Header: w.cl.header(ctx, &g, i, 0), Address: u.Address, Ballot: row.Ballot, Settled: true}}))
		}
		if list, err = w.drives[i].Unsettled(nil, 10); err != nil || len(list) > 0 {
			w.t.Fatalf("drive %d has marks: %v %v, want none", i+1, list, err)
		}
	}
}

// Only drive 5 has accepted a write. While that drive is offline, an orphan round permanently
// supersedes the write, so its data may be deleted. A swap then starts a new epoch, in which some
// members may still have the surviving state under an older ballot. When drive 5 rejoins, its write
// must not win over that state. The test also runs with each of the two rules that prevent this
// disabled (NoLevel and noVoid).
func TestAWriteThatWasRejectedPermanentlyDoesNotReturnWithItsDrive(t *testing.T) {
	for _, p := range fiveOfThree {
		for _, settled := range []bool{false, true} {
			for _, mut := range []mutations{{}, {Broken: reconfig.Broken{NoLevel: true}}, {noVoid: true}} {
				t.Run(fmt.Sprintf("%v settled=%v level=%v void=%v", p, settled, !mut.NoLevel, !mut.noVoid), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						w := newSwapWorld(t, p, 1)
						w.lone(settled)
						w.gone(1, true)
						w.drives[4].mut = mut
						m := w.cl.mover()
						m.Broken = mut.Broken
						_, err := m.Swap(t.Context(), w.swap(1, true))
						must(t, err)
						w.gone(5, false)
						must(t, w.cl.Join(t.Context(), w.now(), 5, w.groups()))
						w.gone(2, true)
						w.gone(3, true)
						v, err := w.cl.Read(t.Context(), w.group("k"), addr("k"), ReadOptions{})
						must(t, err)
						// While the register has an unsettled mark, either rule is enough to keep
						// the write from returning. Without the mark, the noVoid mutation lets it
						// return.
						want := "first"
						if settled && mut.noVoid {
							want = "lone"
						}
						if etagOf(v) != want {
							t.Errorf("reads %q, want %q", etagOf(v), want)
						}
						must(t, w.cl.Close(t.Context()))
					})
				})
			}
		}
	}
}

// As in the previous test, offline drive 5 has a write that was permanently superseded. Here a
// second swap wedges the drive before it has rejoined. Its write must still not win.
func TestUnjoinedMemberOutranksNoRowInTheNextSwap(t *testing.T) {
	for _, mut := range []mutations{{}, {noVoid: true}} {
		synctest.Test(t, func(t *testing.T) {
			w := newSwapWorld(t, fiveOfThree[0], 1)
			w.lone(true)
			w.gone(1, true)
			_, err := w.cl.Swap(t.Context(), w.swap(1, true))
			must(t, err)
			w.gone(1, false) // Drive 1 returns empty, to serve as the second replacement.
			w.drives[0] = &testDrive{kv: &memKV{}, shards: newMemShards()}
			w.restart(0)
			w.drives[4].mut = mut
			w.gone(5, false)
			w.gone(2, true)
			w.gone(3, true) // Only drives 4 and 5 and the two replacement drives remain.
			sw := w.swap(2, true)
			sw.Transition, sw.New, sw.Groups = 10, 1, nil
			l := w.now()
			for _, p := range l.PartitionsOf(2) {
				sw.Groups = append(sw.Groups, l.Group(p))
			}
			sw.Publish = func(_ context.Context, list []uint32) error {
				w.mu.Lock()
				defer w.mu.Unlock()
				next, err := w.layout.Swap(2, 1, list)
				if err == nil {
					w.layout = next
				}
				return err
			}
			_, err = w.cl.Swap(t.Context(), sw)
			must(t, err)
			v, err := w.cl.Read(t.Context(), w.group("k"), addr("k"), ReadOptions{})
			must(t, err)
			if got := etagOf(v); got != "first" && !mut.noVoid || got == "first" && mut.noVoid {
				t.Errorf("reads %q with %+v, want \"first\" exactly if the rule is intact", got, mut)
			}
			must(t, w.cl.Close(t.Context()))
		})
	}
}

// Drive 4 accepts a write under a low ballot. Drive 5 then accepts the previous state again under a
// higher ballot, and finally the write is chosen on the other drives under a still higher one.
// Drive 5 misses a swap. When it rejoins, its previous state must not win over the chosen write.
func TestAChosenWriteIsNotOutrankedByTheOneBefore(t *testing.T) {
	for _, mut := range []mutations{{}, {Broken: reconfig.Broken{NoLevel: true}}} {
		synctest.Test(t, func(t *testing.T) {
			w := newSwapWorld(t, fiveOfThree[0], 1)
			_, err := w.put(t.Context(), w.cl, "k", "first")
			must(t, err)
			w.reopen()
			w.loneRow("k", 4) // Only drive 4 accepts the second write at first.
			a := addr("k")
			first, err := w.drives[4].readRow(headKey(&a))
			must(t, err)
			second, err := w.drives[3].readRow(headKey(&a))
			must(t, err)
			b := second.Ballot
			w.acceptAt("k", Ballot{Counter: b.Counter + 1, Proposer: 6}, first.State, 5)
			// The second write is now chosen.
			w.acceptAt("k", Ballot{Counter: b.Counter + 2, Proposer: 6}, second.State, 1, 2, 3)
			g := w.group("k")
			for pos := range 3 {
				must(t, w.drives[pos].Decide(t.Context(), []Decision{{Header: w.cl.header(t.Context(), &g, pos, 0), Address: a, Ballot: Ballot{Counter: b.Counter + 2, Proposer: 6}}}))
			}
			w.gone(1, true)
			w.gone(5, true)
			m := w.cl.mover()
			m.Broken = mut.Broken
			_, err = m.Swap(t.Context(), w.swap(1, true))
			must(t, err)
			w.gone(5, false)
			must(t, w.cl.Join(t.Context(), w.now(), 5, w.groups()))
			w.gone(2, true)
			w.gone(3, true)
			v, err := w.cl.Read(t.Context(), w.group("k"), a, ReadOptions{})
			must(t, err)
			if got := etagOf(v); got != "lone" && !mut.NoLevel || got == "lone" && mut.NoLevel {
				t.Errorf("reads %q with %+v, want \"lone\" exactly if the rule is intact", got, mut)
			}
			must(t, w.cl.Close(t.Context()))
		})
	}
}

// The replacement drive crashes at each possible message of the swap in turn. No partition may stay
// blocked: the partitions continue without the drive, and it joins later.
func TestReplacementDriveCrashLeavesNothingWedged(t *testing.T) {
	everyMessage(t, 0, 5, func(t *testing.T, i int) bool {
		w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
		want := w.fill(4)
		w.gone(1, true)
		w.loneRow("k0", 4)
		var mu sync.Mutex
		left, dead := i, false
		w.drives[w.spare-1].hook = func(string, bool) error {
			mu.Lock()
			defer mu.Unlock()
			if left--; left < 0 {
				dead = true
				return errKilled
			}
			return nil
		}
		report, err := w.cl.Swap(t.Context(), w.swap(1, true))
		begun := len(*w.drives[1].epochs.Load()) > 0
		if begun && (err != nil || len(report.Skipped) > 0) {
			t.Fatalf("message %d: %v %+v, want no skipped partitions", i, err, report)
		}
		finished := !dead
		delete(want, "k0")
		w.check(want)
		w.rewrite(want)
		w.reopen() // Wait until no calls are in flight.
		w.drives[w.spare-1].hook = nil
		w.restart(int(w.spare) - 1)
		if begun {
			must(t, w.cl.Join(t.Context(), w.now(), w.spare, w.groups()))
			for key := range want {
				must(t, w.cl.Resync(t.Context(), w.group(key), addr(key), nil))
			}
			w.gone(2, true)
		}
		w.check(want)
		w.rewrite(want)
		must(t, w.cl.Close(t.Context()))
		return finished
	})
}

// The mover crashes after wedging a partition, and then the replacement drive fails too. The next
// mover must finish the wedged partition without that drive, and must not start on any other
// partition.
func TestStartedSwapFinishesWithoutTheReplacementDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
		want := w.fill(8)
		w.gone(1, true)
		sw := w.swap(1, true)
		if len(sw.Groups) < 2 {
			t.Fatal("test setup: the swap has only one partition, want at least 2")
		}
		sw.Groups = sw.Groups[:1]
		begun := sw.Groups[0].Partition
		sw.Publish = func(context.Context, []uint32) error { return errKilled }
		if _, err := w.cl.Swap(t.Context(), sw); !errors.Is(err, errKilled) {
			t.Fatalf("got %v, want errKilled", err)
		}
		w.gone(w.spare, true)
		report, err := w.cl.Swap(t.Context(), w.swap(1, true))
		must(t, err)
		if !slices.Equal(report.Swapped, []uint32{begun}) || len(report.Skipped) != 1 {
			t.Fatalf("got the report %+v, want only the started partition %d swapped", report, begun)
		}
		w.check(want)
		w.rewrite(want)
		w.gone(w.spare, false)
		must(t, w.cl.Join(t.Context(), w.now(), w.spare, w.groups()))
		w.check(want)
		must(t, w.cl.Close(t.Context()))
	})
}

func TestAStaleMoverIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
		want := w.fill(8)
		w.gone(1, true)
		old := w.swap(1, true)
		fresh := w.swap(1, true)
		publish := fresh.Publish
		fresh.Publish = func(ctx context.Context, list []uint32) error {
			// By the time of Publish, all drives are wedged and installed under the newer term.
			if report, err := w.cl.Swap(ctx, old); !errs.Is(err, errs.Unavailable) || len(report.Swapped) > 0 {
				t.Fatalf("the older term: %v %+v, want kind Unavailable and nothing swapped", err, report)
			}
			g := w.group("k0")
			asked, err := w.drives[1].Wedge(ctx, &WedgeRequest{Partitions: []uint32{g.Partition}, Epochs: []uint64{g.Epoch}})
			must(t, err)
			floor := asked.Floors[0]
			for name, err := range map[string]error{
				"transfer": func() error {
					_, err := w.drives[1].Transfer(ctx, &TransferRequest{Transition: old.Transition, Term: old.Term, Floor: floor,
						Rows: []TransferRow{{Address: addr("k0"), Partition: g.Partition, State: State{ID: Ballot{Counter: 1, Proposer: 1}}}}})
					return err
				}(),
				"install": w.drives[1].InstallEpoch(ctx, &InstallEpochRequest{Transition: old.Transition, Term: old.Term,
					Partitions: []uint32{g.Partition}, Epochs: []uint64{2}, Floors: []Ballot{floor}}),
				"join before the layout has the epoch": w.drives[1].InstallEpoch(ctx, &InstallEpochRequest{
					Partitions: []uint32{g.Partition}, Epochs: []uint64{2}, Floors: []Ballot{floor}}),
			} {
				if !errs.Is(err, errs.Stale) {
					t.Errorf("%s: got %v, want stale", name, err)
				}
			}
			return publish(ctx, list)
		}
		_, err := w.cl.Swap(t.Context(), fresh)
		must(t, err)
		w.check(want)
		must(t, w.cl.Close(t.Context()))
	})
}

func TestAWedgedDriveRejectsItsEpoch(t *testing.T) {
	w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
	must(t, w.cl.Close(t.Context()))
	g := w.group("k")
	r, err := w.drives[1].Wedge(t.Context(), &WedgeRequest{Transition: 1, Term: 1, Floor: Ballot{Counter: 1 << 58, Proposer: 1}, Partitions: []uint32{g.Partition}, Epochs: []uint64{1}})
	if err != nil || !r.Done || len(r.Refused) > 0 {
		t.Fatalf("wedge: %v %+v, want Done", err, r)
	}
	for range 2 {
		h := Header{Drive: 2, Partition: g.Partition, Epoch: 1}
		a, b := addr("k"), Ballot{Counter: 1 << 59, Proposer: 1}
		ctx := t.Context()
		d := w.drives[1]
		for name, err := range map[string]error{
			"prepare": func() error { _, err := d.Prepare(ctx, &PrepareRequest{Header: h, Address: a, Ballot: b}); return err }(),
			"accept": func() error {
				_, err := d.Accept(ctx, &AcceptRequest{Header: h, Address: a, Ballot: b, State: State{ID: b}})
				return err
			}(),
			"read":     func() error { _, err := d.Read(ctx, &ReadRequest{Header: h, Address: a}); return err }(),
			"versions": func() error { _, err := d.Versions(ctx, &VersionsRequest{Header: h, Address: a}); return err }(),
			"install":  d.Install(ctx, &InstallRequest{Header: h, Address: a, Row: Row{Ballot: b, State: State{ID: b}}}),
			"pin": func() error {
				_, err := d.Pin(ctx, &PinRequest{Header: h, Data: erasure.DataID{1}, Chunk: 1, Ballot: b})
				return err
			}(),
			"drop":  d.Drop(ctx, &DropRequest{Header: h, Address: a, Ballot: b}),
			"fence": d.Fence(ctx, &FenceRequest{Header: h, Bucket: 7, Epoch: 3}),
		} {
			if !errs.Is(err, errs.Stale) {
				t.Errorf("%s: got %v, want stale", name, err)
			}
		}
		d.kv.crash(0)
		w.restart(1) // The wedge must survive a restart.
	}
}

// Clients keep writing while a drive is replaced. Every acknowledged write must exist afterward.
func TestWritesContinueDuringASwap(t *testing.T) {
	for _, gone := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newSwapWorld(t, erasure.Profile{Data: 4, Parity: 2}, 4)
			if gone {
				w.gone(1, true)
			}
			stop := make(chan struct{})
			var all sync.WaitGroup
			var mu sync.Mutex
			want := map[string]string{}
			for i := range 8 {
				all.Go(func() {
					key := fmt.Sprint("w", i)
					for n := 0; ; n++ {
						select {
						case <-stop:
							return
						default:
						}
						etag := fmt.Sprint(i, ".", n)
						if err := w.write(key, etag); err != nil {
							t.Errorf("write %s %s: %v", key, etag, err)
							return
						}
						mu.Lock()
						want[key] = etag
						mu.Unlock()
						time.Sleep(time.Millisecond)
					}
				})
			}
			time.Sleep(50 * time.Millisecond)
			sw := w.swap(1, gone)
			for len(sw.Groups) > 0 {
				part := sw
				part.Groups = sw.Groups[:4]
				report, err := w.cl.Swap(t.Context(), part)
				must(t, err)
				if len(report.Skipped) > 0 {
					t.Fatalf("report %+v, want no skipped partitions", report)
				}
				sw.Groups = sw.Groups[4:]
				sw.Layout = w.now()
				time.Sleep(20 * time.Millisecond)
			}
			close(stop)
			all.Wait()
			w.gone(1, true)
			w.check(want)
			must(t, w.cl.Close(t.Context()))
		})
	}
}

// write overwrites a key, retrying across epoch changes.
func (w *swapWorld) write(key, etag string) error {
	id := OpID(rand.Uint64() | 1)
	var sent Ballot
	for range 200 {
		op := Operation{ID: id, Sent: sent, Apply: func(base *State, _ []Version) (*Change, error) {
			ch := &Change{NextSeq: 2, Current: &Version{Kind: VersionObject, ETag: etag, Seq: 1}}
			if base != nil {
				ch.Current.Seq, ch.NextSeq = base.NextSeq, base.NextSeq+1
			}
			return ch, nil
		}}
		_, err := w.cl.Update(w.t.Context(), w.group(key), addr(key), op)
		if !errs.Is(err, errs.Stale) && SentBallot(err).IsZero() {
			// Only two errors can be retried: a stale epoch, and an unknown outcome that reports
			// the ballot that was sent.
			return err
		}
		if b := SentBallot(err); sent.IsZero() {
			sent = b
		}
		time.Sleep(time.Millisecond)
	}
	return errs.E("test", errs.Stale, "the epoch never came")
}

func TestReplacementDriveReceivesTheFences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
		must(t, w.drives[2].Fence(t.Context(), &FenceRequest{Bucket: 7, Epoch: 4}))
		w.gone(1, true)
		sw := w.swap(1, true)
		sw.Fences = []Fence{{Bucket: 8, Epoch: 2}}
		_, err := w.cl.Swap(t.Context(), sw)
		must(t, err)
		for i := 1; i < len(w.drives); i++ {
			beforeRestart := w.drives[i].FenceCount()
			w.restart(i)
			if afterRestart := w.drives[i].FenceCount(); beforeRestart != 2 || afterRestart != 2 {
				t.Errorf("drive %d counts %d fences, and %d after a restart, want 2", i+1, beforeRestart, afterRestart)
			}
			if f := w.drives[i].fences; f[7] != 4 || f[8] != 2 {
				t.Errorf("drive %d has the fences %v, want epoch 4 for bucket 7 and epoch 2 for bucket 8", i+1, f)
			}
		}
		must(t, w.cl.Close(t.Context()))
	})
}

func TestAnInterruptedDropIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
		_, err := w.put(t.Context(), w.cl, "k", "e")
		must(t, err)
		must(t, w.remove(t.Context(), w.cl, "k"))
		must(t, w.cl.Close(t.Context()))
		w.cl = w.client()
		g := w.group("k")
		v, err := w.cl.Read(t.Context(), g, addr("k"), ReadOptions{})
		must(t, err)
		for pos := range 2 {
			d := w.drives[g.Drives[pos]-1]
			must(t, d.Drop(t.Context(), &DropRequest{Header: w.cl.header(t.Context(), &g, pos, 0), Address: addr("k"), Ballot: v.Ballot}))
		}
		dropped, err := w.cl.Drop(t.Context(), g, addr("k"))
		if err != nil || !dropped {
			t.Fatalf("the second drop: %v %v, want true", dropped, err)
		}
		for i, d := range w.drives[:4] {
			a := addr("k")
			if row, err := d.readRow(headKey(&a)); err != nil || row != nil {
				t.Errorf("drive %d: %v %v, want no row", i+1, row, err)
			}
			if got := d.droppedBallot(g.Partition); got.Less(v.Ballot) {
				t.Errorf("drive %d: floor %v, want %v", i+1, got, v.Ballot)
			}
		}
		must(t, w.cl.Close(t.Context()))
	})
}

// Each case covers one rule of evaluateWedge.
func TestEvaluateWedge(t *testing.T) {
	f := Ballot{Counter: 9, Proposer: 9}
	for _, c := range []struct {
		name       string
		r          epochRow
		epoch      uint64
		transition uint64
		term       uint64
		ok         bool
		installed  uint64
	}{
		{"the first", epochRow{}, 1, 5, 1, true, 0},
		{"an older epoch", epochRow{installed: 3, wedged: 2}, 1, 5, 1, false, 3},
		{"again by the same term", epochRow{wedged: 1, transition: 5, term: 1}, 1, 5, 1, true, 0},
		{"by an older term", epochRow{wedged: 1, transition: 5, term: 2}, 1, 5, 1, false, 0},
		{"by another transition that has not ended", epochRow{wedged: 1, transition: 4, term: 1}, 1, 5, 1, false, 0},
		{"by another transition in a later epoch", epochRow{installed: 2, wedged: 1, transition: 4, term: 1}, 2, 5, 1, true, 2},
		{"an epoch that a lower term installed is void", epochRow{installed: 2, wedged: 1, transition: 5, term: 1}, 1, 5, 2, true, 0},
		{"an epoch that the same term installed may still be published",
			epochRow{installed: 2, wedged: 1, transition: 5, term: 1}, 1, 5, 1, false, 2},
		{"joined concurrently", epochRow{installed: 2, wedged: 1}, 1, 5, 9, false, 2},
	} {
		next, ok := evaluateWedge(c.r, c.epoch, c.transition, c.term, f)
		if ok != c.ok || next.installed != c.installed || ok && (next.serves(c.epoch) || next.floor != f) {
			t.Errorf("%s: got %v %+v", c.name, ok, next)
		}
	}
}
