package heal

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Returned brings a drive that was offline up to date by finding its differences from the other
// drives. The keys are divided into slices, and the drives compare one digest per slice. If no
// digest differs, nothing is scanned. If one does, the drives that share the slice must scan all of
// their head rows to find the slice's rows, because rows are stored in key order and not by slice.
//
// Missing rows are already on the work lists of the other drives. Every Accept leaves an unsettled
// mark on the accepting drives. The mark is removed only when all members have responded, or a
// repair row lists those that did not. The digests confirm that the lists are complete: one
// exchange compares all slices, and only the rows of differing slices are compared.
//
// Shards need no separate comparison. The drive still has the shards that it had before it went
// offline, unless they were damaged, which the scrub detects. Repair rows already cover the shards
// that were written while it was offline. Persist and Accept go to the same drives, so a write's
// repair row lists every member that did not respond or responded without its shard. If a chunk
// after the first is incomplete (Operation.Lacking), the repair row lists all members. The repair
// row remains until every shard has been read back from its drive.
type Returned struct {
	*work.Env
	workLists       *Lists
	Passes          *Passes
	orphanCollector *Orphans
	// Doubts collects the reasons why the last integrity check is no longer valid. Returned reports
	// drive outages to it.
	Doubts *Invalidations
	// JoinEpochs installs the epochs that began while a member was offline.
	JoinEpochs func(ctx context.Context, layout *placement.Layout, drive uint16, groups []placement.Group) error

	mu                 sync.Mutex      // guards the fields below
	localDrives        map[uint16]bool // the local drives at the last poll
	awaitingComparison map[uint16]bool // drives that returned and have not been compared since
	// returnCounts counts the returns of each drive. A comparison is invalid if the drive returns
	// again during it.
	returnCounts map[uint16]uint64
	offline      map[uint16]bool // drives of any process that were offline at the last poll
	// lastLayoutWithAllEpochs is the number of a layout. All epochs of that layout are known to be
	// installed on all local drives. It is 0 if the drives must be checked.
	lastLayoutWithAllEpochs uint64
}

// NewReturned returns a Returned. The last argument is a function that installs the epochs that
// began while a member was offline.
func NewReturned(
	repairScheduler *Passes, orphanCollector *Orphans, checkInvalidations *Invalidations,
	joinEpochs func(ctx context.Context, layout *placement.Layout, drive uint16, groups []placement.Group) error,
) *Returned {
	return &Returned{
		Env:                repairScheduler.Env,
		workLists:          repairScheduler.workLists,
		Passes:             repairScheduler,
		orphanCollector:    orphanCollector,
		Doubts:             checkInvalidations,
		JoinEpochs:         joinEpochs,
		localDrives:        make(map[uint16]bool),
		awaitingComparison: make(map[uint16]bool),
		returnCounts:       make(map[uint16]uint64),
	}
}

// recordReturn records that a drive has returned. The caller must hold r.mu.
func (r *Returned) recordReturn(driveNum uint16) {
	r.awaitingComparison[driveNum] = true
	r.returnCounts[driveNum]++
	r.Came.Store(true) // This flag makes long scans yield to the comparison.
}

// MarkReturned records that a local drive has returned after being offline.
func (r *Returned) MarkReturned(driveNum uint16) {
	r.mu.Lock()
	r.recordReturn(driveNum)
	r.mu.Unlock()
	r.Passes.prioritizeRepairsOf(driveNum)
	r.orphanCollector.ScheduleRetry()
	if layout := r.Layout(); layout != nil && work.Placed(layout, driveNum) {
		// A drive without partitions was newly added, and cannot have missed anything.
		r.Doubts.RecordOffline(driveNum)
	}
}

// Returns counts how often a drive has come back online since this process started.
func (r *Returned) Returns(driveNum uint16) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.returnCounts[driveNum]
}

// Pending reports whether any returned drive has not yet been compared with the others.
func (r *Returned) Pending() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.awaitingComparison) > 0
}

// Behind returns those of the given local drives that have not been compared with the other drives
// yet. The result is sorted.
func (r *Returned) Behind(local []uint16) (uncomparedDrives []uint16) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, driveNum := range local {
		if !r.localDrives[driveNum] || r.awaitingComparison[driveNum] {
			uncomparedDrives = append(uncomparedDrives, driveNum)
		}
	}
	slices.Sort(uncomparedDrives)
	return uncomparedDrives
}

// PollDrives detects drives that have gone offline or returned.
func (r *Returned) PollDrives(ctx context.Context) {
	local := r.Open()
	r.Passes.pollFreeSpace(ctx, local)
	localNums := r.detectLocalReturns(local)

	layout := r.Layout()
	r.orphanCollector.pruneSkipped(layout, localNums)
	r.updateOfflineDrives(layout)
}

// detectLocalReturns records the return of each open local drive that the last poll did not find.
// It returns the numbers of the open drives.
func (r *Returned) detectLocalReturns(local []node.Drive) map[uint16]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	localNums := make(map[uint16]bool, len(local))
	for _, drive := range local {
		localNums[drive.Num()] = true
		if !r.localDrives[drive.Num()] {
			r.recordReturn(drive.Num())
			r.orphanCollector.ScheduleRetry()
			r.Passes.RetryAll() // Most retries are waiting for drives.
			r.AskUpkeep.Kick()
		}
	}
	r.localDrives = localNums
	return localNums
}

// updateOfflineDrives records which drives of the whole cluster are offline. An offline drive
// invalidates the last integrity check. When it returns, skipped orphans are examined again.
func (r *Returned) updateOfflineDrives(layout *placement.Layout) {
	offline := make(map[uint16]bool)
	for _, member := range layout.Drives() {
		if !r.InService(member.Num) && work.Placed(layout, member.Num) {
			offline[member.Num] = true
		}
	}
	if len(offline) > 0 {
		r.Doubts.RecordOffline(slices.Collect(maps.Keys(offline))...)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for driveNum := range r.offline {
		if !offline[driveNum] {
			r.orphanCollector.ScheduleRetry()
		}
	}
	r.offline = offline
}

// Compare compares the returned drives with the others and queues the necessary repairs.
func (r *Returned) Compare(ctx context.Context) error {
	// Clear the flag before reading r.awaitingComparison, so that a drive that returns later
	// triggers another run.
	r.Came.Store(false)
	r.mu.Lock()
	var awaitingComparison []uint16
	returnCounts := make(map[uint16]uint64)
	for driveNum := range r.awaitingComparison {
		awaitingComparison = append(awaitingComparison, driveNum)
		returnCounts[driveNum] = r.returnCounts[driveNum]
	}
	r.mu.Unlock()
	slices.Sort(awaitingComparison)

	layout := r.Layout()
	failures := []error{r.installMissedEpochs(ctx, layout, awaitingComparison)}
	for _, driveNum := range awaitingComparison {
		if _, inLayout := layout.Drive(driveNum); inLayout {
			drive, ok := r.Drive(driveNum)
			if !ok {
				continue
			}
			if err := r.compareDrive(ctx, layout, drive); err != nil {
				failures = append(failures, err)
				continue
			}
		}

		r.mu.Lock()
		if r.returnCounts[driveNum] == returnCounts[driveNum] {
			delete(r.awaitingComparison, driveNum)
		} else {
			r.AskUpkeep.Kick() // The drive returned again during the comparison.
		}
		r.mu.Unlock()
	}
	return errors.Join(failures...)
}

// installMissedEpochs installs the epochs of partitions that changed members while a drive was
// offline or unresponsive. It checks all local drives if the layout is new, and otherwise only the
// returned ones.
func (r *Returned) installMissedEpochs(ctx context.Context, layout *placement.Layout, returnedDrives []uint16) error {
	r.mu.Lock()
	layoutChanged := r.lastLayoutWithAllEpochs != layout.Number()
	r.mu.Unlock()

	var failures []error
	responsive := make(map[uint16]bool)
	for _, drive := range r.Local() {
		responsive[drive.Num()] = true
		_, inLayout := layout.Drive(drive.Num())
		mayHaveMissedEpochs := layoutChanged || slices.Contains(returnedDrives, drive.Num())
		if inLayout && mayHaveMissedEpochs {
			failures = append(failures, r.installEpochsOn(ctx, layout, drive))
		}
	}
	err := errors.Join(failures...)

	// An unresponsive drive was skipped above. That drive never went offline, so nothing will
	// report that it is back.
	anyUnresponsive := slices.ContainsFunc(r.Open(), func(drive node.Drive) bool { return !responsive[drive.Num()] })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastLayoutWithAllEpochs = layout.Number()
	if err != nil || anyUnresponsive {
		// Check again, because a drive cannot serve a partition until its epoch is installed.
		r.lastLayoutWithAllEpochs = 0
	}
	return err
}

// installEpochsOn installs the current epoch of each partition for which a drive has an older one.
// A partition's epoch starts at 1, and increases whenever its members change.
func (r *Returned) installEpochsOn(ctx context.Context, layout *placement.Layout, drive node.Drive) error {
	neverChanged := func(partition uint32) bool { return layout.Group(partition).Epoch <= 1 }
	partitions := slices.DeleteFunc(layout.PartitionsOf(drive.Num()), neverChanged)
	if len(partitions) == 0 {
		return nil
	}
	installed, err := drive.Installed(ctx, partitions)
	if err != nil {
		return err
	}

	var outdated []placement.Group
	for i, epoch := range installed {
		if group := layout.Group(partitions[i]); epoch < group.Epoch {
			outdated = append(outdated, group)
		}
	}
	if len(outdated) == 0 {
		return nil
	}
	return r.JoinEpochs(ctx, layout, drive.Num(), outdated)
}

// compareDrive finds the rows that a drive is missing and queues repairs for them.
func (r *Returned) compareDrive(ctx context.Context, layout *placement.Layout, drive node.Drive) error {
	members, _ := r.Members(layout)
	err := r.compareWith(ctx, layout, drive, members)
	if !errs.Is(err, errs.Drive) || len(members) <= 2 {
		return err
	}

	// A member with damaged records is left out like an offline one. Its rebuild waits for this result.
	for i, member := range members {
		if member.Num() != drive.Num() && r.compareWith(ctx, layout, drive, slices.Delete(slices.Clone(members), i, i+1)) == nil {
			return nil
		}
	}
	return err
}

func (r *Returned) compareWith(ctx context.Context, layout *placement.Layout, drive node.Drive, members []node.Drive) error {
	var comparedDrives []node.Drive
	for _, memberDrive := range members {
		rebuilding, err := r.Incomplete(ctx, memberDrive)
		switch {
		case err != nil:
			return err
		case !rebuilding:
			comparedDrives = append(comparedDrives, memberDrive)
		case memberDrive.Num() == drive.Num():
			return nil // The drive's rebuild brings it up to date.
		}
	}

	differingSlices, err := sweep.Differing(ctx, layout, drive, comparedDrives)
	if err != nil || len(differingSlices) == 0 {
		return err
	}

	missedRecords := 0
	queuedRepairs := r.Passes.readQueuedRepairs(ctx, comparedDrives)
	queueRepairs := func(registers []sweep.Register) error {
		for i := range registers {
			register := &registers[i]
			positions := positionsToRepair(register, comparedDrives, drive.Num())
			if len(positions) == 0 {
				continue
			}
			missedRecords++

			queued := queuedRepairs[string(register.Addr.AppendTo(nil))]
			if queued != nil && queued.listsMemberIndexes(positions) {
				continue // Another repair row would make the running repair start over.
			}
			task := &repairTask{Addr: register.Addr}
			if err := r.workLists.queueForPositions(ctx, task, register.Group, positions); err != nil {
				return err
			}
		}
		return nil
	}
	// The drive has not caught up until it has been compared, so the comparison has priority too.
	err = sweep.ReadSlices(work.WithPriority(ctx), r.Env, layout, comparedDrives, differingSlices, queueRepairs)

	if missedRecords > 0 {
		r.Logger.Info("a drive missed writes while it was offline; repairing", "drive", drive.Num(),
			"key_ranges", len(differingSlices), "records", missedRecords)
		r.Passes.prioritizeRepairsOf(drive.Num())
		r.workLists.Nudge()
	}
	return err
}

// positionsToRepair returns the indexes of the members that a new repair row for the register must
// list, or nil if the return of the drive requires no repair row.
func positionsToRepair(register *sweep.Register, comparedDrives []node.Drive, returnedDrive uint16) []uint8 {
	if register.Unsettled {
		return nil // The register is already on a work list.
	}

	// If a member is the destination of an unfinished move, the move job copies its rows.
	isMoveDestination := func(driveNum uint16) bool {
		_, ok := register.Group.SourceAt(register.Group.Position(driveNum))
		return ok
	}
	isMember := register.Group.Position(returnedDrive) >= 0
	if !isMember || isMoveDestination(returnedDrive) {
		return nil
	}

	isCompared := func(driveNum uint16) bool {
		hasNumber := func(drive node.Drive) bool { return drive.Num() == driveNum }
		return !isMoveDestination(driveNum) && slices.ContainsFunc(comparedDrives, hasNumber)
	}
	if register.Equal(isCompared) {
		return nil
	}
	return outdatedPositions(register, isCompared, returnedDrive)
}

// outdatedPositions returns the indexes of the compared members that do not have the register's
// newest row. The repair row lists only these members, so that the status can tell which drives are
// catching up. If the rows only need to be marked as decided, the result is the index of the drive
// that came back online.
func outdatedPositions(
	register *sweep.Register, isCompared func(driveNum uint16) bool, returnedDrive uint16,
) (positions []uint8) {
	newest, _ := register.Top()
	for pos, row := range register.Rows {
		if isCompared(register.Group.Drives[pos]) && (row == nil || row.State.ID != newest.State.ID) {
			positions = append(positions, uint8(pos))
		}
	}
	if positions == nil {
		return []uint8{uint8(register.Group.Position(returnedDrive))}
	}
	return positions
}
