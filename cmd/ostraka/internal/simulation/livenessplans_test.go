//go:build linux || darwin

package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// This file has the layout plans of the liveness phase. A fault can strike any source, destination
// or bystander.

// prepareAddedNode adds a node, or a drive of a standalone server, and plans to move partitions to it.
func (l *liveness) prepareAddedNode() []string {
	l.joinNode()
	return l.preparePlan(erasure.Profile{}, nil)
}

// prepareDrain plans to empty a drive or a node.
func (l *liveness) prepareDrain() []string {
	if len(l.disks) == l.profile.N() {
		l.joinNode()
	}
	first := l.disks[l.rng.IntN(l.profile.N())]
	drained := []*simDisk{first}
	if all := l.disksOf(first.machine); l.rng.IntN(2) == 0 && len(l.disks)-len(all) >= l.profile.N() {
		drained = all
	}
	return l.preparePlan(erasure.Profile{}, drained)
}

// prepareWidening plans to add a parity shard, and possibly a data shard, to the profile.
func (l *liveness) prepareWidening() []string {
	wider := erasure.Profile{Data: l.profile.Data + uint8(l.rng.IntN(2)), Parity: l.profile.Parity + 1}
	for len(l.disks) < wider.N() && !l.failed() {
		l.joinNode()
	}
	return l.preparePlan(wider, nil)
}

// joinNode adds a node to a cluster, or one drive to a standalone server.
func (l *liveness) joinNode() {
	if l.clustered {
		l.start(l.addMachine(len(l.machines[0].paths)))
	} else {
		l.addDrive()
	}
	time.Sleep(12 * time.Second)
	l.learnDisks()
}

// addDrive restarts a standalone server with another path, and adds its drive.
func (x *disaster) addDrive() {
	m := x.machines[0]
	x.stop(m)
	for _, d := range x.disks {
		if d.dead && d.at == d.path { // The restart must not end its failure.
			x.unplug(d)
		}
	}
	x.addPath(m)
	x.start(m)
	x.mustRun("drive", "add", m.paths[len(m.paths)-1])
}

// countPaths returns the number of drive directories of all machines.
func (l *liveness) countPaths() (n int) {
	for _, m := range l.machines {
		n += len(m.paths)
	}
	return n
}

// preparePlan returns the command that applies a plan, and predicts its result.
func (l *liveness) preparePlan(wider erasure.Profile, drained []*simDisk) []string {
	l.layout = l.readLayout()
	var flags []string
	goal := placement.Goal{Profile: wider}
	if wider.Valid() {
		flags = []string{"--profile", wider.String()}
	}
	for _, d := range l.layout.Drives() {
		leaving := slices.Contains(drained, l.disk(d.Num))
		goal.Drives = append(goal.Drives, placement.GoalDrive{Drive: d, Leaving: leaving})
		if leaving {
			flags = append(flags, "--drain-drive", fmt.Sprint(d.Num))
		}
	}
	l.planned = must(must(placement.NewPlan(l.layout, goal)).Apply(l.layout))

	paths := l.countPaths()
	l.finished = func() bool {
		l.checkFinalLayout(l.countPaths() > paths)
		return true
	}
	return l.planLayout(flags...)
}

// checkFinalLayout checks the layout that the doctor is satisfied with.
func (l *liveness) checkFinalLayout(addedNodes bool) {
	final := l.readLayout()
	fresh := must(placement.NewLayout(final.Drives(), final.Profile(), final.Bits()))
	if lower := final.Tolerance().Shortfalls(fresh.Tolerance()); len(lower) > 0 || final.Widening() || len(final.Moving()) > 0 {
		l.failf("the final layout has %d narrow partitions, and compared with a new layout: %q", final.Narrow(), lower)
	}
	survivors := slices.DeleteFunc(slices.Clone(l.layout.Drives()), func(d placement.Drive) bool {
		_, remains := final.Drive(d.Num)
		return !remains
	})
	if l.full != nil {
		survivors = slices.DeleteFunc(survivors, func(d placement.Drive) bool { return d.Num == l.full.num })
	}
	if addedNodes && len(survivors) >= final.N() {
		l.failf("the operator had to add nodes, although %d drives remained", len(survivors))
	}
}

// toleratesDuringPlan is like tolerates, for every step of the plan. A slot that moves can depend
// on either of its drives.
func (l *liveness) toleratesDuringPlan(disks []*simDisk) bool {
	if l.planned == nil {
		return true
	}
	lost := func(num uint16) bool { return l.lost[num] || slices.Contains(disks, l.disk(num)) }
	for partition := range l.planned.Partitions() {
		before := l.layout.Group(partition).Drives
		slots := 0
		for pos, num := range l.planned.Group(partition).Drives {
			if lost(num) || pos < len(before) && lost(before[pos]) {
				slots++
			}
		}
		if slots > l.parity {
			return false
		}
	}
	return true
}

// FillDrive fills a drive. The operator frees the space only once the plan has ended, or if the
// drive has joined partitions, which cannot be undone.
func (l *liveness) FillDrive() *onset {
	if l.planned == nil || l.nodeFault {
		return nil
	}
	l.nodeFault = true // Only FailAndFillDrives adds a failure.
	return l.fillDisk(l.disks[l.rng.IntN(len(l.disks))])
}

// FailAndFillDrives makes one drive fail, and fills another. If the operator has no
// empty disk, the full drive can become a destination of the rebuild.
func (l *liveness) FailAndFillDrives() *onset {
	failure := l.FailDrive()
	if failure == nil {
		return nil
	}
	working := slices.DeleteFunc(slices.Clone(l.disks), func(d *simDisk) bool { return l.lost[d.num] || d == l.newDisk })
	filling := l.fillDisk(working[l.rng.IntN(len(working))])
	return &onset{
		strike: func() {
			failure.strike()
			filling.strike()
		},
		complete: func() {
			failure.complete()
			filling.complete()
		},
	}
}

// fillDisk implements FillDrive for the given disk.
func (l *liveness) fillDisk(d *simDisk) *onset {
	l.full = d
	widens := l.planned != nil && l.planned.N() > l.layout.N()
	freeLater := func() {
		for {
			select {
			case <-l.ended:
				return
			case <-time.After(time.Minute):
			}
			var layout adminapi.LayoutReport
			_, stdout, _ := l.command(d.machine, "admin", "layout", "show", "--json")
			if json.Unmarshal([]byte(stdout), &layout) == nil && (layout.Plan == nil || widens) {
				l.tracef("operator: frees space on drive %d", d.num)
				l.fs.fullDir.Store(nil)
				return
			}
		}
	}
	return &onset{
		strike: func() { l.fs.fullDir.Store(&d.path) },
		complete: func() {
			l.tracef("drive %d is full", d.num)
			l.background.Go(freeLater)
		},
	}
}
