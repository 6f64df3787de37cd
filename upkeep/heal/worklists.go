package heal

import (
	"context"
	"errors"
	"math/big"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Lists adds repair rows to the drives' work lists and removes them.
type Lists struct {
	*work.Env
	passRequests atomic.Uint64 // number of calls to Nudge

	mu            sync.Mutex         // guards the list below
	damageReports []metadata.Address // registers in which damage was noticed
}

// NewLists returns a Lists.
func NewLists(env *work.Env) *Lists { return &Lists{Env: env} }

// Nudge requests a repair pass after a request or scrub has queued a repair. It is cheap and may be
// called at any rate, because passes are at least a second apart.
func (l *Lists) Nudge() {
	l.passRequests.Add(1)
	l.AskPass.Kick()
}

// repairRowRef is a snapshot of a repair row on one drive, taken when the row was read or written.
type repairRowRef struct {
	drive     uint16
	requestID uint64  // metadata.RepairRow.Asked
	positions []uint8 // indexes of the members that the row lists for repair
}

func (r repairRowRef) reportsDamage(parity uint8) bool {
	return object.ReportsDamage(&metadata.RepairRow{Positions: r.positions, Asked: r.requestID}, parity)
}

// repairTask is a register that needs repair.
type repairTask struct {
	Addr       metadata.Address
	Key        string
	positions  []uint8        // indexes of the members that its repair rows list
	repairRows []repairRowRef // its repair rows
	// drives that have flagged a write to the register as possibly missing on other members
	drivesWithUnsettledMark []uint16
	// markBallots holds the ballots of these marks, in the same order. Only passes set it.
	markBallots []metadata.Ballot
	// redundancy is the number of further shards that can be lost without losing data. It is an
	// estimate until the shards have been counted.
	redundancy int
	own        bool          // This process repairs the register first; see Passes.markOwnTasks.
	small      bool          // The register is known to have at most smallTaskBytes of data.
	verified   *verification // nil unless the register was verified
	// earlier is a previous verification that was valid when the pass began, or nil. Its data is not
	// read again in the same layout.
	earlier *verification
	// If the verified state lists released data, one of these is set by the attempt to delete it.
	deadDataRemains, deadDataDeleted bool
	// missedByReturnedDrive is set if a drive that recently came back online may be missing the
	// register.
	missedByReturnedDrive bool
	// lostStateID is the register's present state if it is on the list of lost registers.
	lostStateID metadata.Ballot
	writtenOff  bool // The last attempt found that all of the register's lost data is written off.
}

// getOrAddTask returns the task of a register, and adds it to the map if necessary.
func getOrAddTask(tasks map[string]*repairTask, addr metadata.Address) *repairTask {
	key := string(addr.AppendTo(nil))
	if tasks[key] == nil {
		tasks[key] = &repairTask{Addr: addr, Key: key}
	}
	return tasks[key]
}

// addRow adds a drive's repair row to the task.
func (t *repairTask) addRow(driveNum uint16, row *metadata.RepairRow) {
	t.repairRows = append(t.repairRows, repairRowRef{driveNum, row.Asked, row.Positions})
	for _, pos := range row.Positions {
		if !slices.Contains(t.positions, pos) {
			t.positions = append(t.positions, pos)
		}
	}
}

// readRepairRow returns a drive's repair row for a register, or nil if there is none.
func readRepairRow(ctx context.Context, drive node.Drive, addr metadata.Address) (found *metadata.RepairRow, err error) {
	keepIfEqual := func(row *metadata.RepairRow) (more bool) {
		if sweep.Compare(&row.Address, &addr) == 0 {
			found = row
		}
		return false
	}
	if addr.Kind == metadata.KindObject {
		err = object.EachRepair(ctx, drive, addr.Kind, addr.Bucket, addr.Key, 1, keepIfEqual)
		return found, err
	}

	// A key can have many uploads, so start directly before the address.
	before := addr
	if addr.Kind == metadata.KindPart {
		before.Part--
	} else {
		id := new(big.Int).SetBytes(addr.Upload[:])
		id.Sub(id, big.NewInt(1)).FillBytes(before.Upload[:])
	}
	rows, err := drive.Repairs(ctx, &before, 1)
	if len(rows) > 0 {
		keepIfEqual(&rows[0])
	}
	return found, err
}

// queueForAllMembers queues a repair of the register. It adds a repair row that lists all members
// to each online member.
func (l *Lists) queueForAllMembers(ctx context.Context, task *repairTask, group placement.Group) error {
	var positions []uint8
	for pos := range group.Drives {
		positions = append(positions, uint8(pos))
	}
	return l.queueForPositions(ctx, task, group, positions)
}

// queueForPositions is like Lists.queueForAllMembers, but the repair row lists only the members
// with the given indexes.
func (l *Lists) queueForPositions(ctx context.Context, task *repairTask, group placement.Group, positions []uint8) error {
	row := metadata.RepairRow{Address: task.Addr, Partition: group.Partition, Positions: positions, Asked: metadata.NewRepairToken()}
	var failures []error
	for _, driveNum := range group.Drives {
		drive, ok := l.Drive(driveNum)
		if !ok {
			continue
		}
		if err := drive.AddRepair(ctx, row); err != nil {
			failures = append(failures, err)
			continue
		}
		task.repairRows = append(task.repairRows, repairRowRef{driveNum, row.Asked, row.Positions})
	}
	if len(task.repairRows) > 0 {
		task.positions = row.Positions
		return nil
	}
	return errors.Join(append(failures, errs.E("heal.queueForPositions", errs.Unavailable,
		"failed to queue a repair: no drive could store it"))...)
}

// QueueRepair queues a repair of a register. It adds a repair row that lists all members to each
// online member.
func (l *Lists) QueueRepair(ctx context.Context, addr metadata.Address) error {
	layout := l.Layout()
	return l.QueueRepairOnMembers(ctx, layout.Group(layout.PartitionOf(addr.Bucket, addr.Key)), addr)
}

// QueueRepairOnMembers is like QueueRepair for the members of a given group.
func (l *Lists) QueueRepairOnMembers(ctx context.Context, group placement.Group, addr metadata.Address) error {
	return l.queueForAllMembers(ctx, &repairTask{Addr: addr}, group)
}

// clearEntries removes the register from the work lists of the drives that listed it. Repairs that
// were requested after the lists were read stay on the lists. If the view is nil, the entries are
// cleared regardless of which state the drives' rows hold.
func (l *Lists) clearEntries(
	ctx context.Context, task *repairTask, group placement.Group, view *metadata.View, positions []uint8,
) error {
	failures := []error{l.clearRepairRows(ctx, task, group, view, positions, false)}
	for _, driveNum := range task.drivesWithUnsettledMark {
		drive, ok := l.Drive(driveNum)
		if !ok {
			continue
		}
		// Resync has already cleared the unsettled mark for the current row. The mark may also list
		// earlier writes whose data the row still references. Only the ClearUnsettled call below
		// clears those.
		mark := metadata.UnsettledRow{Address: task.Addr, Partition: group.Partition}
		if view != nil && view.State != nil {
			mark.State = view.State.ID
		}
		failures = append(failures, drive.ClearUnsettled(ctx, mark))
	}
	return errors.Join(failures...)
}

// clearRepairRows is like Lists.clearEntries, but clears only repair rows. If the argument
// keepListed is true, each repair row continues to list at least one member (any one), so that the
// register stays on the work list.
func (l *Lists) clearRepairRows(
	ctx context.Context, task *repairTask, group placement.Group, view *metadata.View, positions []uint8,
	keepListed bool,
) error {
	var failures []error
	for _, repairRow := range task.repairRows {
		driveNum := repairRow.drive
		drive, ok := l.Drive(driveNum)
		if !ok {
			continue
		}
		positionsToClear := positions
		if keepListed && !slices.ContainsFunc(repairRow.positions,
			func(pos uint8) bool { return !slices.Contains(positionsToClear, pos) }) && len(repairRow.positions) > 0 {
			positionsToClear = slices.DeleteFunc(slices.Clone(positionsToClear),
				func(pos uint8) bool { return pos == repairRow.positions[0] })
		}
		if len(positionsToClear) == 0 {
			continue // The drive would mark the row as verified.
		}
		row := metadata.RepairRow{Address: task.Addr, Partition: group.Partition, Positions: positionsToClear,
			Asked: repairRow.requestID}
		if view != nil && view.State != nil {
			row.State = view.State.ID
		}
		if group.Position(driveNum) < 0 {
			row.State = metadata.Ballot{} // the drive is no longer a member, so its row is irrelevant
		}
		failures = append(failures, drive.ClearRepair(ctx, row))
	}
	return errors.Join(failures...)
}

// Note remembers a damaged register so that QueueNoted can queue a repair. It never blocks.
func (l *Lists) Note(addr metadata.Address) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.damageReports) < maxDamageReports {
		l.damageReports = append(l.damageReports, addr)
	}
}

const maxDamageReports = 4096

// QueueNoted adds repair rows for the registers passed to Note.
func (l *Lists) QueueNoted(ctx context.Context) {
	l.mu.Lock()
	reports := l.damageReports
	l.damageReports = nil
	l.mu.Unlock()
	queuedKeys := make(map[string]bool)
	for _, addr := range reports {
		if key := string(addr.AppendTo(nil)); !queuedKeys[key] {
			queuedKeys[key] = true
			if err := l.QueueRepair(ctx, addr); err != nil {
				l.Note(addr)
			}
		}
	}
	if len(queuedKeys) > 0 {
		l.Nudge()
	}
}
