package cluster

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// Release 0.7.0 rejects the command, so both releases must get the same result from the log.
func TestStandaloneStoreAddsDrivesOnlyAfterFinalizing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		k, err := Open(ctx, Config{Drives: drives(mem(1)...), Behind: Version - uint64(noStandaloneLayouts) + 1})
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		if err := k.Init(ctx, [16]byte{9}, testLayout(t, 1), Account{ID: "a"}, testKey); err != nil {
			t.Fatal(err)
		}
		added := []NewDrive{{ID: disk.ID{2}}}
		if _, err := k.AddDrives(ctx, disk.ID{}, added); !errs.Is(err, errs.NotFound) {
			t.Fatalf("before finalizing, AddDrives returned %v, want an error of kind NotFound", err)
		}

		if err := k.Finalize(ctx); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if nums, err := k.AddDrives(ctx, disk.ID{}, added); err != nil || !slices.Equal(nums, []uint16{2}) {
				t.Fatalf("AddDrives returned %v, %v; want drive 2", nums, err)
			}
		}
	})
}

// A server with three voters shrinks to one or two drives. Each drive closes as soon as it has left the
// layout, so its voter cannot help to remove the next one.
func TestDrainedServerKeepsItsLeader(t *testing.T) {
	for _, leaving := range [][]uint16{{2}, {2, 3}, {3, 2}} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			kvs := mem(3)
			k := openOn(t, kvs[0])
			defer k.Close()
			nums, err := k.AddDrives(ctx, disk.ID{}, []NewDrive{{ID: disk.ID{2}}, {ID: disk.ID{3}}})
			if err != nil {
				t.Fatal(err)
			}
			for _, num := range nums {
				k.DriveReturned(DriveStore{num, kvs[num-1]})
			}
			time.Sleep(10 * time.Second)
			if on := votersOn(t, k); len(on) != 3 {
				t.Fatalf("with three drives, the voters are on %v", on)
			}

			id, err := k.ApplyPlan(ctx, k.State().Layout().Number(), nil, leaving, placement.Profiles{})
			if err != nil {
				t.Fatal(err)
			}
			for _, num := range leaving {
				if err := k.ReleaseDrive(ctx, id, 0, num); err != nil {
					t.Fatalf("draining %v: ReleaseDrive(%d): %v", leaving, num, err)
				}
				k.DriveLost(num)
			}
			time.Sleep(10 * time.Second)
			createWithin(t, k, 5*time.Second, "aaa")
			if on := votersOn(t, k); !slices.Equal(on, []uint16{1}) {
				t.Errorf("after draining %v, the voters are on %v, want only drive 1", leaving, on)
			}
		})
	}
}

// While the only voter moves, there are two. The background loop must not take the new one for a surplus.
func TestOnlyVoterMovesToASlowDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		takes := new(atomic.Int64)
		k := openOn(t, slowKV{newMemKV(), takes}, slowKV{newMemKV(), takes})
		defer k.Close()
		takes.Store(int64(300 * time.Millisecond))
		begin(t, k, 1, newDrive(1))
		if on := votersOn(t, k); slices.Contains(on, 1) {
			t.Errorf("the voters are on %v, which includes the replaced drive", on)
		}
	})
}
