package metadata

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// swapDrives is like swap for any two drives, and records join epochs.
func (w *swapWorld) swapDrives(old, replacement uint16) Swap {
	sw := w.swap(old, false)
	sw.Transition = sw.Layout.Number()
	sw.New = replacement
	sw.Publish = func(_ context.Context, partitions []uint32) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		next, err := w.layout.Swap(old, replacement, partitions)
		if err == nil {
			w.layout = next.WithJoinEpochs(w.layout)
		}
		return err
	}
	return sw
}

// Drive 1 leaves with its records, and rejoins while it is offline. Before it serves again, through
// Join or through the next change, it must discard them. A member that was merely offline must not.
func TestDriveThatRejoinedOfflineDiscardsItsOldRecords(t *testing.T) {
	for _, throughChange := range []bool{false, true} {
		t.Run(fmt.Sprint("throughChange=", throughChange), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 0)
				swap := func(sw Swap) {
					_, err := w.cl.Swap(ctx, sw)
					must(t, err)
				}
				hasRow := func(drive int, key string) bool {
					row, err := w.drives[drive-1].readRow(headKey(new(addr(key))))
					must(t, err)
					return row != nil
				}
				want := w.fill(4)
				time.Sleep(3 * time.Second)
				swap(w.swapDrives(1, w.spare))
				must(t, w.remove(ctx, w.cl, "k0"))
				want["k0"] = ""
				must(t, w.cl.Resync(ctx, w.group("k0"), addr("k0"), nil))
				time.Sleep(time.Minute)
				if dropped, err := w.cl.Drop(ctx, w.group("k0"), addr("k0")); !dropped || !hasRow(1, "k0") {
					t.Fatalf("test setup: the tombstone remains, or drive 1 has no old record (error: %v)", err)
				}

				// A change that was started for another destination is finished without drive 1.
				w.gone(1, true)
				back := w.swapDrives(w.spare, 1)
				for num := uint16(2); num <= w.spare; num++ {
					floor := Ballot{Counter: uint64(time.Now().Add(time.Hour).UnixMicro()), Proposer: 1}
					_, err := w.drives[num-1].Wedge(ctx, &WedgeRequest{Transition: back.Transition, Floor: floor,
						Partitions: []uint32{0}, Epochs: []uint64{2}})
					must(t, err)
				}
				swap(back)

				w.gone(1, false)
				if !throughChange {
					must(t, w.cl.Join(ctx, w.now(), 1, w.groups()))
				}
				w.gone(3, true)
				swap(w.swapDrives(2, w.spare))
				w.gone(3, false)
				must(t, w.cl.Join(ctx, w.now(), 3, w.groups()))
				w.check(want)
				if hasRow(1, "k0") || !hasRow(3, "k3") {
					t.Errorf("drive 1 has kept its old record, or drive 3 has lost a current one")
				}

				// A delayed request must not delete what the drive has received since.
				late := TransferRow{Address: addr("k3"), JoinEpoch: w.now().JoinEpoch(0, 1)}
				_, err := w.drives[0].Transfer(ctx, carry[TransferRequest](&TransferRequest{Rows: []TransferRow{late}}))
				if err != nil || !hasRow(1, "k3") {
					t.Errorf("a delayed removal has deleted a current record, or has failed: %v", err)
				}
				must(t, w.cl.Close(ctx))
			})
		})
	}
}
