package metadata

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// move returns a Swap, with the given transition ID, that moves all partitions of the working drive
// from to the drive to.
func (w *swapWorld) move(transition uint64, from, to uint16) Swap {
	l := w.now()
	sw := Swap{Transition: transition, Term: 1, Old: from, New: to, Layout: l}
	for _, p := range l.PartitionsOf(from) {
		sw.Groups = append(sw.Groups, l.Group(p))
	}
	sw.Publish = func(_ context.Context, list []uint32) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		next, err := w.layout.Swap(from, to, list)
		if err == nil {
			w.layout = next
		}
		return err
	}
	return sw
}

func (w *swapWorld) moved(transition uint64, from, to uint16) {
	w.t.Helper()
	sw := w.move(transition, from, to)
	report, err := w.cl.Swap(w.t.Context(), sw)
	must(w.t, err)
	if len(report.Swapped) != len(sw.Groups) {
		w.t.Fatalf("report %+v of %d groups, want all swapped", report, len(sw.Groups))
	}
}

// A drive leaves its partitions and later rejoins them. In between, keys are deleted and their
// tombstones are dropped. The drive's old rows must not bring those keys back.
func TestRejoiningDriveResurrectsNoDeletedKeys(t *testing.T) {
	profiles := swapProfiles
	if testing.Short() {
		profiles = profiles[2:3]
	}
	for _, p := range profiles {
		for _, let := range []bool{false, true} {
			t.Run(fmt.Sprint(p, ", rows let go of: ", let), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newSwapWorld(t, p, 3)
					want := w.fill(24)
					w.reopen() // Wait until all Decide messages have been delivered.
					left := w.now().PartitionsOf(1)
					w.moved(1, 1, w.spare)
					if let {
						n, err := w.cl.Leave(t.Context(), w.now(), 1, left)
						must(t, err)
						if n == 0 {
							t.Fatal("the drive had no rows")
						}
					}
					// Delete every object and drop its tombstone.
					for key := range want {
						must(t, w.remove(t.Context(), w.cl, key))
						want[key] = ""
					}
					w.reopen()
					dropped := 0
					for key := range want {
						must(t, w.cl.Resync(t.Context(), w.group(key), addr(key), nil))
						if ok, err := w.cl.Drop(t.Context(), w.group(key), addr(key)); err == nil && ok {
							dropped++
						}
					}
					if dropped == 0 {
						t.Fatal("no tombstone was dropped")
					}
					w.moved(2, w.spare, 1)
					w.check(want)
					for key := range want {
						if v, err := w.cl.Read(t.Context(), w.group(key), addr(key), ReadOptions{}); err != nil || etagOf(v) != "" {
							t.Errorf("%s: %v, %v, want a deleted key", key, etagOf(v), err)
						}
					}
					w.rewrite(want)
					w.reopen() // Let background calls finish before the drives restart.
					for i := range w.drives {
						w.restart(i)
					}
					w.check(want)
					must(t, w.cl.Close(t.Context()))
				})
			})
		}
	}
}

// Versions with many annotations make records large. The mover must split such records into several
// Transfer messages, each below the size limit.
func TestLargeVersionsAreTransferredInSmallBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, erasure.Profile{Data: 4, Parity: 2}, 3)
		list := make([]Annotation, 256)
		for i := range list {
			list[i] = Annotation{Name: fmt.Sprintf("%0100d", i), Size: 1, Data: Data{ID: erasure.DataID{byte(i), byte(i >> 8)}, Size: 1}}
		}
		const keys, older = 8, 4
		for i := range keys {
			c := &Change{NextSeq: older + 2, Older: older, Current: &Version{Kind: VersionObject, Seq: older + 1, ID: VersionID{15: older + 1}}}
			for seq := uint64(older); seq > 0; seq-- {
				c.Put = append(c.Put, Version{Kind: VersionObject, Seq: seq, ID: VersionID{15: byte(seq)}, Annotations: list})
			}
			key := fmt.Sprint("k", i)
			for range 2 {
				// After the second update, the older versions are stored only in their own rows.
				w.ids++
				_, err := w.cl.Update(t.Context(), w.group(key), addr(key), Operation{ID: w.ids, Apply: func(*State, []Version) (*Change, error) { return c, nil }})
				must(t, err)
				c = &Change{NextSeq: c.NextSeq, Older: older, Current: c.Current}
			}
		}
		w.gone(1, true)
		// With only four of six members left, the quorum needs the replacement drive.
		w.gone(2, true)
		_, err := w.cl.Swap(t.Context(), w.swap(1, true))
		must(t, err)
		if n := w.drives[w.spare-1].longest; n == 0 || n > 512<<10 {
			t.Errorf("the largest message had %d bytes, want 1 to 512 KiB", n)
		}
		must(t, w.cl.Close(t.Context()))
	})
}

// A member rejects bucket fences while its partition is between two epochs. A drive that has left
// its partitions must not do so: it has to accept fences.
func TestFormerMemberAcceptsFences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, swapProfiles[2], 3)
		w.fill(4)
		w.moved(1, 1, w.spare)
		for i, d := range w.drives {
			if err := d.Fence(t.Context(), &FenceRequest{Bucket: 77, Epoch: 2}); err != nil {
				t.Errorf("drive %d: %v", i+1, err)
			}
		}
		must(t, w.cl.Close(t.Context()))
	})
}

func TestAMemberDoesNotRemoveItsRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, swapProfiles[2], 3)
		want := w.fill(12)
		for _, num := range []uint16{1, 2} {
			if n, err := w.cl.Leave(t.Context(), w.now(), num, w.now().PartitionsOf(num)); n != 0 || !errs.Is(err, errs.Stale) {
				t.Errorf("drive %d: %d rows, %v, want 0 rows and kind Stale", num, n, err)
			}
		}
		// A joining drive that was wedged by an unfinished transition must not remove its rows
		// either.
		sw := w.move(3, 1, w.spare)
		publish := sw.Publish
		sw.Publish = func(ctx context.Context, list []uint32) error {
			return errs.E("test", errs.Unavailable, "no leader")
		}
		if _, err := w.cl.Swap(t.Context(), sw); !errs.Is(err, errs.Unavailable) {
			t.Fatal(err)
		}
		parts := w.now().PartitionsOf(1)
		d := w.drives[w.spare-1]
		for i, p := range parts {
			m := &TransferRequest{Drive: w.spare, Rows: []TransferRow{{Address: addr(fmt.Sprint("k", i)), Partition: p}}}
			if _, err := d.Transfer(t.Context(), m); !errs.Is(err, errs.Stale) {
				t.Errorf("partition %d of the replacement drive: got %v, want kind Stale", p, err)
			}
		}
		sw.Term, sw.Publish = 2, publish
		_, err := w.cl.Swap(t.Context(), sw)
		must(t, err)
		w.check(want)
		must(t, w.cl.Close(t.Context()))
	})
}

// An epoch was installed on a drive, but was then published with a different drive as the member.
// Once the first drive sees that layout, it may remove its rows. Until the epoch is published it
// must keep them, because it may still become a member.
func TestInstalledDriveOmittedFromTheLayoutRemovesItsRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, swapProfiles[2], 3)
		w.fill(12)
		left := w.now().PartitionsOf(1)
		w.moved(1, 1, w.spare) // The published epoch has the spare drive in place of drive 1.
		a := w.drives[0].Acceptor
		for _, c := range []struct {
			beyond uint64
			stale  bool
		}{{1, true}, {0, false}} {
			a.fence.Lock()
			var b Batch
			rows := map[uint32]epochRow{}
			for _, p := range left {
				r := a.epochRow(p)
				e := w.now().Group(p).Epoch
				r.transition, r.term, r.wedged, r.installed = 9, 1, e-1, e+c.beyond
				rows[p] = r
			}
			err := a.setEpochs(&b, rows, nil)
			a.fence.Unlock()
			must(t, err)
			if _, err := w.cl.Leave(t.Context(), w.now(), 1, left); errs.Is(err, errs.Stale) != c.stale || !c.stale && err != nil {
				t.Errorf("installed %d epochs beyond the published one: %v", c.beyond, err)
			}
		}
		must(t, w.cl.Close(t.Context()))
	})
}
