package heal

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// catchUpPeriod is how long after a drive's return the writes that it missed are repaired with
// priority. The limit keeps the backlog of a long absence from slowing down requests for hours.
const catchUpPeriod = 15 * time.Minute

// prioritizeRepairsOf gives priority to the repairs of a drive that has just returned. A running
// pass ends early, so that the next one starts with these repairs.
func (p *Passes) prioritizeRepairsOf(driveNum uint16) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.returnedAt[driveNum] = p.Now()
	p.driveReturnCount.Add(1)
}

// catchingUpDrives returns the online drives that came back no more than catchUpPeriod ago. The
// caller must hold p.mu.
func (p *Passes) catchingUpDrives(now time.Time, online map[uint16]bool) (drives []uint16) {
	for driveNum, returnedAt := range p.returnedAt {
		switch {
		case now.Sub(returnedAt) > catchUpPeriod:
			delete(p.returnedAt, driveNum)
		case online[driveNum]:
			drives = append(drives, driveNum)
		}
	}
	return drives
}

// wasMissedByAny reports whether the task's repair rows list one of the given drives.
func (task *repairTask) wasMissedByAny(layout *placement.Layout, drives []uint16) bool {
	if len(drives) == 0 {
		return false
	}
	group := layout.Group(layout.PartitionOf(task.Addr.Bucket, task.Addr.Key))
	return slices.ContainsFunc(task.positions, func(pos uint8) bool {
		return int(pos) < len(group.Drives) && slices.Contains(drives, group.Drives[pos])
	})
}

// listsMemberIndexes reports whether the task's repair rows list all of the given member indexes.
func (task *repairTask) listsMemberIndexes(positions []uint8) bool {
	return !slices.ContainsFunc(positions, func(pos uint8) bool { return !slices.Contains(task.positions, pos) })
}

// readQueuedRepairs returns the registers that have repair rows on the given drives, by key. The
// result can be incomplete.
func (p *Passes) readQueuedRepairs(ctx context.Context, drives []node.Drive) map[string]*repairTask {
	tasks := map[string]*repairTask{}
	for _, drive := range drives {
		// If this misses a register, the caller just queues that register again.
		_ = p.readAllRepairRows(ctx, drive, tasks)
	}
	return tasks
}

// priorityClass returns the primary sort key of a task; remaining redundancy is the secondary key.
// Registers that have no redundancy left come first. Other writes that a returned drive missed come
// second.
func (task *repairTask) priorityClass() int {
	switch {
	case task.redundancy <= 0:
		return 0
	case task.missedByReturnedDrive:
		return 1
	}
	return 2
}
