package metadata

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// nearWire is a wire that also implements ManyDropper, as a local drive does.
type nearWire struct{ *wire }

func (w nearWire) ReadMany(ctx context.Context, list []ReadRequest) ([]*ReadReply, error) {
	w.count()
	return w.d.Acceptor.ReadMany(ctx, list)
}

func (w nearWire) DropMany(ctx context.Context, list []DropRequest) ([]bool, error) {
	w.count()
	return w.d.Acceptor.DropMany(ctx, list)
}

func (w nearWire) count() {
	w.d.mu.Lock()
	defer w.d.mu.Unlock()
	w.d.many++
}

func TestTombstonesOfManyKeysAreDroppedTogether(t *testing.T) {
	for _, near := range []bool{false, true} {
		t.Run(fmt.Sprintf("near %v", near), func(t *testing.T) { dropTogether(t, near) })
	}
}

func dropTogether(t *testing.T, near bool) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 4)
		c.near = near
		cl := c.client()
		var keys []string
		for i := range 40 {
			keys = append(keys, fmt.Sprintf("gone-%02d", i))
		}
		keys = append(keys, "live", "missed", "uneven", "never")
		for _, key := range keys[:len(keys)-1] {
			_, err := c.put(t.Context(), cl, key, "v")
			must(t, err)
		}
		for _, key := range keys[:40] {
			must(t, c.remove(t.Context(), cl, key))
		}
		must(t, c.remove(t.Context(), cl, "uneven"))
		time.Sleep(time.Second)
		c.set(0, func(d *testDrive) { d.gone = true })
		must(t, c.remove(t.Context(), cl, "missed"))
		g, a := c.group("uneven"), addr("uneven")
		_, err := cl.resolve(t.Context(), &g, &a, &ReadOptions{}, Ballot{})
		must(t, err)
		time.Sleep(3 * time.Second)
		c.set(0, func(d *testDrive) { d.gone = false })

		before := make([]int, len(c.drives))
		for i, d := range c.drives {
			before[i] = d.kv.synced()
		}
		list := make([]*Tombstone, len(keys))
		for i, key := range keys {
			list[i] = &Tombstone{Group: c.group(key), Address: addr(key)}
		}
		DropTombstones(t.Context(), c, list)
		for i, key := range keys {
			dropped, none, uneven := i < 40, key == "live" || key == "never", key == "uneven"
			if got := list[i]; got.Dropped != dropped || got.None != none || got.Uneven.IsZero() == uneven {
				t.Errorf("%s: dropped %v, none %v, uneven %v", key, got.Dropped, got.None, got.Uneven)
			}
			for _, d := range c.drives {
				a := addr(key)
				if row, err := d.readRow(headKey(&a)); err != nil || row == nil != (dropped || key == "never") {
					t.Errorf("%s: a drive has %v, %v", key, row, err)
				}
				if d.droppedBallot(list[i].Group.Partition).Less(list[i].ballot) {
					t.Errorf("%s: the floor is below its tombstone", key)
				}
			}
		}
		for i, d := range c.drives {
			if n := d.kv.synced() - before[i]; n != 0 {
				t.Errorf("drive %d synced %d times, want 0", i, n)
			}
			if near && (d.many == 0 || d.many > 3) {
				// Expect at most two ReadMany calls and one DropMany.
				t.Errorf("drive %d received %d batched calls, want at most 3", i, d.many)
			}
		}
		must(t, cl.Resync(t.Context(), g, a, nil))
		time.Sleep(time.Second)
		if ok, err := cl.Drop(t.Context(), g, a); !ok || err != nil {
			t.Errorf("dropping the tombstone after its ballots were aligned: got %v, %v, want true", ok, err)
		}
		must(t, cl.Close(t.Context()))
		for i, d := range c.drives { // The digests must be the same before and after a restart.
			digests, err := d.Digests(t.Context())
			must(t, err)
			c.restart(i)
			again, err := d.Digests(t.Context())
			must(t, err)
			if fmt.Sprint(digests) != fmt.Sprint(again) {
				t.Errorf("the digests of drive %d differ from those computed from its database", i)
			}
		}
	})
}
