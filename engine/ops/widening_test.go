package ops

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// Each case widens a store whose drives have 1,600 MiB of shards, and a margin of 200 MiB.
func TestWideningNeedsSpaceForNewShardsLessOldOnes(t *testing.T) {
	const mib = 1 << 20
	const offline = -1
	for _, c := range []struct {
		from, to string
		free     []int // MiB, by drive
		want     string
	}{
		{"1+0", "2+1", []int{0, 1001, 1001}, ""},
		{"1+0", "2+1", []int{0, 1001, 990}, "drive 3 needs about 1001 MiB of free space, but has 990 MiB"},
		{"1+0", "1+1", []int{0, 1700}, "drive 2 needs about 1801 MiB"},
		{"1+0", "1+1", []int{0, offline}, "drive 2 has not reported"},
		{"2+1", "2+2", []int{0, 0, 0, 1801}, ""},
		{"2+0", "1+2", []int{1700, 1800, 3401}, "drive 1 needs about 1800 MiB"},
	} {
		from, _ := erasure.ParseProfile(c.from)
		to, _ := erasure.ParseProfile(c.to)
		goal := placement.Goal{Profile: to}
		var drives []placement.Drive
		for i := range c.free {
			drives = append(drives, placement.Drive{Num: uint16(i + 1), ID: [16]byte{byte(i + 1)}, Capacity: 10_000 * mib})
			goal.Drives = append(goal.Drives, placement.GoalDrive{Drive: drives[i]})
		}
		before, err := placement.NewLayout(drives[:from.N()], from, 4)
		for _, d := range drives[from.N():] {
			if err == nil {
				before, err = before.WithDrive(d)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		plan, err := placement.NewPlan(before, goal)
		if err != nil {
			t.Fatal(err)
		}
		after, err := plan.Apply(before)
		if err != nil {
			t.Fatal(err)
		}

		surveys := make(map[uint16]*driveSurvey)
		for i, d := range drives {
			if c.free[i] == offline {
				continue
			}
			survey := &driveSurvey{space: disk.Space{Total: d.Capacity, Avail: uint64(c.free[i]) * mib}, partitions: map[uint32]shardBytes{}}
			for _, partition := range before.PartitionsOf(d.Num) {
				size := recodedSize(&disk.ShardRow{Size: 100 * mib}, before.ProfilesOf(partition), plan.Profiles)
				survey.partitions[partition] = shardBytes{before: 100 * mib, after: size, shards: 1}
			}
			surveys[d.Num] = survey
		}
		problems := wideningShortages(plan.Changes, wideningGrowth(before, after, surveys, true), surveys)
		if got := strings.Join(problems, "; "); len(problems) != min(len(c.want), 1) || !strings.HasPrefix(got, c.want) {
			t.Errorf("from %s to %s with %v MiB: got %q, want %q", c.from, c.to, c.free, got, c.want)
		}
	}
}
