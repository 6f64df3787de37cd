package admin

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// hosts returns a layout with two drives per node, numbered from 1, with the given drive
// capacities.
func hosts(t *testing.T, profile erasure.Profile, capacities ...uint64) *placement.Layout {
	t.Helper()
	var list []placement.Drive
	for i, c := range capacities {
		list = append(list, placement.Drive{Num: uint16(i + 1), ID: [16]byte{byte(i + 1)}, Node: [16]byte{byte(i/2 + 1)}, Capacity: c})
	}
	l, err := placement.NewLayout(list, profile, 4)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// serving returns a status list in which every drive of the layout is online.
func serving(l *placement.Layout) (list []node.PathStatus) {
	for _, d := range l.Drives() {
		list = append(list, node.PathStatus{Path: "/d", Num: d.Num, Known: true, Open: true})
	}
	return list
}

// The reported usable capacity must not exceed the capacity that the layout planner computes for
// the same drives.
func TestUsableCapacityStaysWithinThePlannersLimit(t *testing.T) {
	const mib = 1 << 20
	for name, free := range map[string][]uint64{
		"alike":              {100 * mib, 100 * mib, 100 * mib, 100 * mib, 100 * mib, 100 * mib},
		"one node is small":  {1024 * mib, 1024 * mib, 1024 * mib, 1024 * mib, 40 * mib, 40 * mib},
		"more than a row":    {1024 * mib, 1024 * mib, 1024 * mib, 1024 * mib, 900 * mib, 900 * mib, 10 * mib, 500 * mib},
		"one is nearly full": {1024 * mib, 1024 * mib, 1024 * mib, 1024 * mib, 1024 * mib, 1 * mib},
	} {
		l := hosts(t, erasure.Profile{Data: 4, Parity: 2}, free...)
		var goal placement.Goal
		infos := map[uint16]func() disk.DriveInfo{}
		for i, d := range l.Drives() {
			goal.Drives = append(goal.Drives, placement.GoalDrive{Drive: d})
			infos[d.Num] = func() disk.DriveInfo {
				return disk.DriveInfo{State: disk.Online, Total: 1024 * mib, Avail: free[i] + mib, Reserve: mib}
			}
		}
		plan, err := placement.NewPlan(l, goal)
		if err != nil {
			t.Fatal(err)
		}
		f := newFake()
		f.paths = serving(l)
		h := f.handlerOf(l, func(c *Config) {
			c.Samples = NewSampler(func() map[uint16]func() disk.DriveInfo { return infos })
		})
		_, body := ask(t, h, http.MethodGet, "/-/admin/v1/info")
		var i adminapi.Info
		if err := json.Unmarshal([]byte(body), &i); err != nil {
			t.Fatal(err)
		}
		limit := plan.Limit / 6 * 4
		if i.Usable > limit+6 || i.Usable == 0 {
			t.Errorf("%s: the usable capacity is %d bytes, want more than 0 and at most about %d", name, i.Usable, limit)
		}
		// A small drive fills up first only if it is a member of every partition, as it is with six
		// drives. With more drives, the small drive is assigned few partitions.
		if small := len(free) == 6 && slices.Min(free) < slices.Max(free)/2; (i.FullFirst != 0) != small {
			t.Errorf("%s: FullFirst is %d, want a drive only if one is much smaller than the others", name, i.FullFirst)
		}
	}
}

// If one drive of a partition has no usable free space, the usable capacity must be zero, however
// much space the other drives have.
func TestUsableCapacityIsZeroIfADriveIsFull(t *testing.T) {
	l := hosts(t, erasure.Profile{Data: 2, Parity: 2}, 100, 100, 100, 100)
	if room, first, ok := usableCapacity(l, map[uint16]uint64{1: 100, 2: 100, 3: 0, 4: 100}); room != 0 || first != 3 || !ok {
		t.Errorf("usableCapacity = %d, drive %d, %v; want 0, drive 3, true", room, first, ok)
	}
}

// Some records need repair, but it is not known which drives are missing their shards. These
// records must be reported as doubtful (possibly unreadable) if the number of offline drives
// exceeds the number of spare shards that a write is guaranteed to have when it is acknowledged.
// That number is zero if one node holds as many of a partition's drives as there are parity shards.
func TestDoubtfulRecordsAreNotReportedAsReadable(t *testing.T) {
	all := func(uint16) bool { return true }
	o := health.Outstanding{Wants: []health.Want{{Partition: 1, Registers: 342}}}
	p := erasure.Profile{Data: 4, Parity: 2}
	for _, c := range []struct {
		name     string
		l        *placement.Layout
		away     []uint16
		doubtful int
	}{
		{"three nodes, all here", hosts(t, p, 1, 1, 1, 1, 1, 1), nil, 0},
		{"three nodes, one drive offline", hosts(t, p, 1, 1, 1, 1, 1, 1), []uint16{1}, 342},
		{"one machine, one drive offline", layoutOf(t, p, 6), []uint16{1}, 0},
		{"one machine, two drives offline", layoutOf(t, p, 6), []uint16{1, 4}, 342},
	} {
		r := assessRedundancy(c.l, func(num uint16) bool { return !slices.Contains(c.away, num) }, all, o)
		if r.Doubtful != c.doubtful || (c.doubtful > 0) == strings.Contains(r.String(), "all data can be read") ||
			(c.doubtful > 0) != strings.Contains(r.String(), "342 records might be unreadable now") {
			t.Errorf("%s: %q", c.name, r)
		}
	}
}

// If too few drives have free space, the store must not be reported as writable, either before or
// after a drive is quarantined.
func TestTooFewDrivesWithFreeSpaceIsReported(t *testing.T) {
	l := hosts(t, erasure.Profile{Data: 4, Parity: 3}, 1, 1, 1, 1, 1, 1, 1)
	infos := map[uint16]func() disk.DriveInfo{}
	for _, d := range l.Drives() {
		state := disk.Online
		if d.Num > 5 {
			state = disk.StateFull
		}
		infos[d.Num] = func() disk.DriveInfo { return disk.DriveInfo{State: state, Total: 100, Avail: 5} }
	}
	f := newFake()
	f.paths = serving(l)
	h := f.handlerOf(l, func(c *Config) {
		c.Samples = NewSampler(func() map[uint16]func() disk.DriveInfo { return infos })
	})
	if _, body := ask(t, h, http.MethodGet, "/-/admin/v1/drives"); !strings.Contains(body, `"writable": true`) {
		t.Errorf("with free space on five of seven drives, got %s, want a writable cluster", body)
	}
	code, body := send(t, h, http.MethodPost, "/-/admin/v1/drives/quarantine", `{"drive":1}`)
	if code != http.StatusPreconditionFailed || !strings.Contains(body, "uploads fail with 507 in 16 partitions") {
		t.Errorf("quarantining returned %d %s, want 412 and a warning that uploads will fail", code, body)
	}
}

func TestPlanReportsDrivesWithoutEnoughFreeSpace(t *testing.T) {
	const mib = 1 << 20
	list := []adminapi.DriveChange{{Drive: 1, BytesIn: 40 * mib}, {Drive: 2, BytesIn: 40 * mib}, {Drive: 3, BytesIn: 40 * mib, BytesOut: 30 * mib}, {Drive: 4, BytesOut: mib}, {Drive: 5, BytesIn: mib}}
	got := tooFull(list, map[uint16]uint64{1: 50 * mib, 2: 30 * mib, 3: 20 * mib, 4: 0})
	if want := []string{"drive 2 has 30 MiB of free space but would receive about 40 MiB: moves to it will wait until there is enough space"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
