package reconfig

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

const (
	copyBatchRows       = 256     // registers evaluated together, and rows per transfer
	copyBatchBytes      = 1 << 20 // approximate size of the version rows in one transfer
	maxPageRows         = 10000   // rows requested from a drive at a time
	maxWedgeAttempts    = 8       // attempts to find a ballot above all promised ballots (see swapRun.wedge)
	maxRememberedCopies = 100_000 // copied registers that one Swap remembers
	// These constants limit how long partitions stay blocked waiting for a slow drive after the
	// other drives have responded. The constant optionalDriveTimeout is the wait for a drive that
	// is not needed. The constant requiredDriveTimeout is the minimum wait for a required drive. If
	// a required drive times out, the next term tries it again (see Swap.Patience).
	optionalDriveTimeout, requiredDriveTimeout = time.Second, 2 * time.Second
	// placeholder in swapPartition.drives for a drive that is not contacted
	noDrive = ^uint16(0)
)

// Swap replaces a drive or widens partitions. Groups with too few drives are left unchanged and
// reported. If that applies to all groups, the error is Unavailable.
//
// Any other error, or a crash, may leave partitions blocked between two epochs (wedged). Such
// partitions reject messages as Stale until another Swap succeeds under a higher term of the same
// transition, or lists this attempt in Superseded. No data is lost in either case.
func (m *Mover) Swap(ctx context.Context, swap Swap) (SwapReport, error) {
	run, err := m.newSwapRun(&swap)
	if err != nil {
		return SwapReport{}, err
	}
	return run.run(ctx)
}

// swapRun is one run of Swap.
type swapRun struct {
	mover             *Mover
	swap              *Swap
	partitions        []*swapPartition
	drives            []*swapDrive
	activePartitions  map[uint32]*swapPartition // the partitions that are still in progress
	floor             record.Ballot
	fences            map[uint64]uint64
	copiedRegisters   map[string]bool
	report            SwapReport
	wedgeStarted      bool          // this term may have stopped the old epoch on some members
	partitionsBlocked atomic.Bool   // partitions are blocked
	wedgeDone         bool          // the phase that stops the old epoch on the drives is complete
	slowestResponse   time.Duration // longest response time so far
}

// swapPartition is the state of one partition in a Swap.
type swapPartition struct {
	*Change
	group  placement.Group
	drives []uint16 // drive numbers, by their index in the Change
	// indexed like drives: the drive has no rows from an earlier membership; see leave.go
	hasNoOldRows []bool
	// restartsFromSource is true if the source drive of a move supplies the only remaining records.
	restartsFromSource bool
}

// swapDrive is the state of one drive in a Swap, including its index in each partition.
type swapDrive struct {
	driveNum    uint16
	replica     Membership
	memberships []driveMembership
	digests     []record.Digest
	err         error // error of the last step
}

type driveMembership struct {
	partition *swapPartition
	index     int
}

func (m *Mover) newSwapRun(swap *Swap) (*swapRun, error) {
	const op = "metadata.Swap"
	if swap.Transition == 0 || swap.Term == 0 || swap.Layout == nil || swap.Publish == nil ||
		len(swap.Groups) > record.MaxBatch ||
		(swap.Old == swap.New) != (swap.Join != nil) || swap.Next != nil && len(swap.Next) != len(swap.Groups) ||
		swap.Join != nil && len(swap.Join) != len(swap.Next) {
		return nil, errs.E(op, errs.Invalid, "internal error: invalid request to change a partition's drives")
	}
	run := &swapRun{mover: m, swap: swap, fences: map[uint64]uint64{}, copiedRegisters: map[string]bool{}}
	for _, fence := range swap.Fences {
		run.fences[fence.Bucket] = max(run.fences[fence.Bucket], fence.Epoch)
	}
	drivesByNumber := map[uint16]*swapDrive{}
	for i := range swap.Groups {
		partition, err := swap.newPartition(i, m.Broken)
		if err != nil {
			return nil, err
		}
		partition.hasNoOldRows, partition.resumeOnly = make([]bool, len(partition.drives)), swap.Yield != nil &&
			swap.Yield(partition.group)
		run.partitions = append(run.partitions, partition)
		for index, driveNum := range partition.drives {
			if !partition.IsContacted(index) {
				partition.drives[index] = noDrive
				continue
			}
			drive := drivesByNumber[driveNum]
			if drive == nil {
				drive = &swapDrive{driveNum: driveNum}
				drive.replica, drive.err = m.Drive(driveNum)
				drivesByNumber[driveNum] = drive
				run.drives = append(run.drives, drive)
			}
			drive.memberships = append(drive.memberships, driveMembership{partition, index})
		}
	}
	return run, nil
}

// newPartition builds the swapPartition for group i. It gives each participating drive an index.
func (s *Swap) newPartition(i int, disabledRules Broken) (*swapPartition, error) {
	const op = "metadata.Swap"
	group := s.Groups[i]
	partition := &swapPartition{group: group, drives: slices.Clone(group.Drives)}
	if s.Join != nil {
		partition.drives = append(partition.drives, s.Join[i]...)
		if len(group.Drives) != group.Quorum.N || len(partition.drives) != s.Next[i].N ||
			len(slices.Compact(slices.Sorted(slices.Values(partition.drives)))) != len(partition.drives) {
			return nil, errs.E(op, errs.Invalid, "cannot add drives to the partition: it already uses one of them, or the drive count does not match the erasure profile")
		}
		partition.Change = NewWidening(group.Quorum, s.Next[i], disabledRules)
		return partition, nil
	}
	oldIndex := group.Position(s.Old)
	if oldIndex < 0 || group.Position(s.New) >= 0 || len(group.Drives) != group.Quorum.N {
		return nil, errs.E(op, errs.Invalid, "a partition does not contain the drive to be replaced, or already contains its replacement")
	}
	partition.drives = append(partition.drives, s.New)
	partition.Change = NewChange(group.Quorum, oldIndex, s.OldGone, disabledRules)
	nextQuorum := group.Quorum
	if s.Next != nil {
		nextQuorum = s.Next[i]
	}
	partition.requiredCopies = max(partition.requiredCopies, nextQuorum.W)
	if s.Lost == nil || !s.OldGone {
		return partition, nil
	}
	var retiredIndexes []int
	for _, driveNum := range s.Lost(group) {
		retiredIndexes = append(retiredIndexes, group.Position(driveNum))
	}
	if slices.Contains(retiredIndexes, oldIndex) && !Ends(group.Quorum, nextQuorum, group.Quorum.N-len(retiredIndexes), true) {
		partition.forceWithoutQuorum(retiredIndexes)
		s.useSourceIfNoSurvivor(partition)
	}
	return partition, nil
}

func (r *swapRun) run(ctx context.Context) (SwapReport, error) {
	const op = "metadata.Swap"
	if err := r.probeDrives(ctx); err != nil {
		return r.report, errs.Wrap(op, err)
	}
	if len(r.partitions) == 0 && len(r.report.Skipped) == 0 {
		return r.report, nil // no groups were given
	}
	if len(r.partitions) == 0 {
		return r.report, errs.E(op, errs.Unavailable, "too few drives responded to change the partition's members")
	}
	if err := r.clearOldRows(ctx); err != nil {
		return r.report, errs.Wrap(op, err)
	}
	if len(r.partitions) == 0 {
		return r.report, errs.E(op, errs.Unavailable, "failed to clear old metadata from a drive that is joining a partition")
	}
	started := r.mover.Now()
	r.wedgeStarted = true
	r.partitionsBlocked.Store(true)
	err := r.switchEpochs(ctx)
	r.report.Pause = r.mover.Now().Sub(started)
	r.updateKeyList()
	if err == nil && len(r.report.Swapped) == 0 {
		err = errs.E(op, errs.Unavailable, "too few drives responded to change the partition's members")
	}
	return r.report, errs.Wrap(op, err)
}

// switchEpochs stops the old epochs on the drives, copies the rows, and then installs and publishes
// the next epochs.
func (r *swapRun) switchEpochs(ctx context.Context) error {
	if err := r.wedge(ctx); err != nil {
		return err
	}
	if err := r.copyUnsettledRegisters(ctx); err != nil {
		return err
	}
	if err := r.copyListedRegisters(ctx); err != nil {
		return err
	}
	if err := r.pruneReturningDrive(ctx); err != nil {
		return err
	}
	if err := r.copyDifferingRows(ctx); err != nil {
		return err
	}
	if err := r.installEpochs(ctx); err != nil {
		return err
	}
	readyPartitions := r.retainPartitions((*Change).Ready)
	if len(readyPartitions) == 0 {
		return nil
	}
	// Commit point: from here on, the installed drives serve the next epoch.
	if err := r.swap.Publish(ctx, readyPartitions); err != nil {
		return err
	}
	r.report.Swapped = readyPartitions
	return nil
}

// retainPartitions retains the partitions for which keep returns true and reports the others as
// skipped.
func (r *swapRun) retainPartitions(keep func(*Change) bool) (kept []uint32) {
	var remaining []*swapPartition
	r.activePartitions = map[uint32]*swapPartition{}
	for _, partition := range r.partitions {
		if !keep(partition.Change) {
			r.report.Skipped = append(r.report.Skipped, partition.group.Partition)
			if r.wedgeStarted || partition.oldEpochStopped {
				r.report.Wedged = append(r.report.Wedged, partition.group.Partition)
			}
			continue
		}
		remaining = append(remaining, partition)
		kept = append(kept, partition.group.Partition)
		r.activePartitions[partition.group.Partition] = partition
	}
	r.partitions = remaining
	for _, drive := range r.drives {
		drive.memberships = slices.DeleteFunc(drive.memberships,
			func(membership driveMembership) bool {
				return r.activePartitions[membership.partition.group.Partition] != membership.partition
			})
	}
	return kept
}

// forEachDrive runs a call concurrently for all drives that have not failed. It marks drives as
// failed if they fail or exceed CallTimeout. It returns only ctx's error.
func (r *swapRun) forEachDrive(ctx context.Context, call func(context.Context, *swapDrive) error) error {
	return r.forEachDriveWithin(ctx, r.mover.CallTimeout, call)
}

func (r *swapRun) forEachDriveWithin(
	ctx context.Context, timeout time.Duration, call func(context.Context, *swapDrive) error,
) error {
	pendingCalls := map[*swapDrive]context.CancelFunc{}
	finishedDrives := make(chan *swapDrive, len(r.drives))
	started := time.Now()
	for _, drive := range r.drives {
		if drive.err != nil || len(drive.memberships) == 0 {
			continue
		}
		callCtx, cancel := stall.WithTimeout(ctx, timeout)
		pendingCalls[drive] = cancel
		go func() { // the loop below waits for this goroutine
			drive.err = call(callCtx, drive)
			finishedDrives <- drive
		}()
	}
	// While requests are blocked, drives get less time, even if a slow link delays them.
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	if !r.partitionsBlocked.Load() {
		timer.Stop()
	}
	for len(pendingCalls) > 0 {
		select {
		case drive := <-finishedDrives:
			pendingCalls[drive]()
			delete(pendingCalls, drive)
			if drive.err == nil {
				r.slowestResponse = max(r.slowestResponse, time.Since(started))
			}
			switch {
			case !r.partitionsBlocked.Load():
			case r.canProceedWithout(pendingCalls):
				timer.Reset(min(timeout, r.scaleTimeout(optionalDriveTimeout)))
			case 2*len(pendingCalls) <= len(r.drives):
				timer.Reset(min(timeout, r.requiredTimeout()))
			}
		case <-timer.C:
			for _, cancel := range pendingCalls {
				cancel()
			}
		}
	}
	for _, drive := range r.drives {
		if drive.err != nil {
			r.markFailed(drive)
		}
	}
	return ctx.Err()
}

// scaleTimeout returns the given limit or three times the slowest response time so far, whichever
// is longer. This extends timeouts on slow machines.
func (r *swapRun) scaleTimeout(timeout time.Duration) time.Duration {
	return max(timeout, 3*r.slowestResponse)
}

// requiredTimeout returns how long to wait for a required drive while partitions are blocked.
func (r *swapRun) requiredTimeout() time.Duration {
	return r.scaleTimeout(min(max(requiredDriveTimeout, r.swap.Patience), r.mover.CallTimeout))
}

// canProceedWithout reports whether every partition can continue without the drives that have
// failed or have not responded yet. The argument holds the drives that have not responded yet.
func (r *swapRun) canProceedWithout(pendingCalls map[*swapDrive]context.CancelFunc) bool {
	unavailable := map[uint16]bool{}
	for _, drive := range r.drives {
		_, pending := pendingCalls[drive]
		unavailable[drive.driveNum] = pending || drive.err != nil
	}
	return !slices.ContainsFunc(r.partitions, func(partition *swapPartition) bool {
		return !partition.CanProceedWithout(r.wedgeDone, func(index int) bool { return unavailable[partition.drives[index]] })
	})
}

func (r *swapRun) markFailed(drive *swapDrive) {
	if len(drive.memberships) > 0 {
		r.mover.Logger.Debug("a request to a drive failed during a layout change", "drive", drive.driveNum, "err", drive.err)
	}
	for _, membership := range drive.memberships {
		membership.partition.MarkFailed(membership.index)
	}
	drive.memberships = nil
}

func (r *swapRun) wedgeRequest(drive *swapDrive, floor record.Ballot) *record.WedgeRequest {
	request := &record.WedgeRequest{Drive: drive.driveNum, Transition: r.swap.Transition, Term: r.swap.Term,
		Floor: floor, Superseded: r.swap.Superseded}
	for _, membership := range drive.memberships {
		request.Partitions, request.Epochs = append(request.Partitions, membership.partition.group.Partition),
			append(request.Epochs, membership.partition.group.Epoch)
	}
	return request
}

// probeDrives probes which drives are reachable. It changes nothing on the drives.
func (r *swapRun) probeDrives(ctx context.Context) error {
	var mu sync.Mutex // guards r.floor and the Changes
	err := r.forEachDrive(ctx, func(ctx context.Context, drive *swapDrive) error {
		reply, err := drive.replica.Wedge(ctx, r.wedgeRequest(drive, record.Ballot{}))
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		r.floor = record.MaxBallot(r.floor, reply.Hint)
		r.markCurrentMembers(drive, reply)
		for _, membership := range drive.memberships {
			if !slices.Contains(reply.Refused, membership.partition.group.Partition) {
				membership.partition.MarkReachable(membership.index)
			}
			if slices.Contains(reply.Begun, membership.partition.group.Partition) {
				r.partitionsBlocked.Store(true)
				membership.partition.MarkStarted()
				membership.partition.hasNoOldRows[membership.index] = true
			}
		}
		return nil
	})
	r.retainPartitions((*Change).CanStart)
	return err
}

// wedge stops the drives from serving the old epochs. It also gives them a lower bound for future
// ballots (the floor), which must be above every ballot that they have promised.
func (r *swapRun) wedge(ctx context.Context) error {
	for range maxWedgeAttempts {
		r.floor = r.mover.Ballot(r.floor)
		replies := map[*swapDrive]*record.WedgeReply{}
		var mu sync.Mutex // guards replies
		err := r.forEachDrive(ctx, func(ctx context.Context, drive *swapDrive) error {
			reply, err := drive.replica.Wedge(ctx, r.wedgeRequest(drive, r.floor))
			if err == nil {
				mu.Lock()
				replies[drive] = reply
				mu.Unlock()
			}
			return err
		})
		if err != nil {
			return err
		}
		needsRetry := false
		for drive, reply := range replies {
			needsRetry = needsRetry || !reply.Done
			r.floor = record.MaxBallot(r.floor, reply.Hint)
			for _, fence := range reply.Fences {
				r.fences[fence.Bucket] = max(r.fences[fence.Bucket], fence.Epoch)
			}
			for _, membership := range drive.memberships {
				if reply.Done && !slices.Contains(reply.Refused, membership.partition.group.Partition) {
					membership.partition.Wedge(membership.index)
				} else {
					membership.partition.MarkFailed(membership.index)
				}
			}
		}
		if !needsRetry {
			r.retainPartitions((*Change).Wedged)
			r.wedgeDone = true
			return nil
		}
	}
	return errs.E("metadata.wedge", errs.Busy, "failed to pause partitions for a layout change: newer writes interrupted every attempt")
}

// copyUnsettledRegisters copies the registers that have an unsettled mark, which flags a write that
// may be missing on other members. Every undecided register has such a mark.
func (r *swapRun) copyUnsettledRegisters(ctx context.Context) error {
	keySlices := make([][]uint16, len(r.drives))
	for i, drive := range r.drives {
		keySlices[i] = r.digestSlicesOf(drive, func(*swapPartition) bool { return true })
	}
	requests, firstPages := map[*swapDrive]*record.RowsRequest{}, map[*swapDrive]*record.RowsReply{}
	for i, drive := range r.drives {
		requests[drive] = &record.RowsRequest{Slices: keySlices[i], Limit: copyBatchRows, Marked: true}
	}
	var mu sync.Mutex // guards firstPages
	// Request the first page from all drives concurrently. It is usually the only page.
	err := r.forEachDrive(ctx, func(ctx context.Context, drive *swapDrive) error {
		if len(requests[drive].Slices) == 0 {
			return nil
		}
		reply, err := drive.replica.Rows(ctx, requests[drive])
		if err == nil {
			mu.Lock()
			firstPages[drive] = reply
			mu.Unlock()
		}
		return err
	})
	for _, drive := range r.drives {
		reply := firstPages[drive]
		if err != nil || reply == nil {
			continue
		}
		if err = r.copyRegisters(ctx, reply.Rows); err == nil && reply.More && reply.Next != nil {
			nextRequest := *requests[drive]
			nextRequest.After = reply.Next
			err = r.copyPages(ctx, drive, &nextRequest)
		}
	}
	return err
}

// copyPages pages through the registers that a drive returns for a request, and copies each of them
// to the drives that need it.
func (r *swapRun) copyPages(ctx context.Context, drive *swapDrive, request *record.RowsRequest) error {
	for drive.err == nil && len(drive.memberships) > 0 && len(request.Slices) > 0 {
		callCtx, cancel := stall.WithTimeout(ctx, min(r.mover.CallTimeout, r.requiredTimeout()))
		reply, err := drive.replica.Rows(callCtx, request)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			drive.err = err
			r.markFailed(drive)
			return nil
		}
		if err := r.copyRegisters(ctx, reply.Rows); err != nil {
			return err
		}
		if !reply.More || reply.Next == nil {
			return nil
		}
		nextRequest := *request
		nextRequest.After = reply.Next
		request = &nextRequest
	}
	return nil
}

// digestSlicesOf returns, in ascending order, the digest slices that cover a drive's partitions. It
// includes only the partitions that the callback selects.
func (r *swapRun) digestSlicesOf(drive *swapDrive, includesPartition func(*swapPartition) bool) (keySlices []uint16) {
	for _, membership := range drive.memberships {
		if includesPartition(membership.partition) {
			firstSlice, sliceCount := r.sliceRange(membership.partition.group.Partition)
			for i := range sliceCount {
				keySlices = append(keySlices, firstSlice+uint16(i))
			}
		}
	}
	slices.Sort(keySlices)
	return slices.Compact(keySlices)
}

// sliceRange returns the range of digest slices that covers a partition.
func (r *swapRun) sliceRange(partition uint32) (firstSlice uint16, sliceCount int) {
	return sliceRange(r.swap.Layout, partition)
}

func sliceRange(layout *placement.Layout, partition uint32) (firstSlice uint16, sliceCount int) {
	bits := int(layout.Bits())
	if bits > placement.SliceBits {
		return uint16(partition >> (bits - placement.SliceBits)), 1
	}
	sliceCount = 1 << (placement.SliceBits - bits)
	return uint16(int(partition) * sliceCount), sliceCount
}

// copyRegisters copies registers to the drives that need them. It first rereads their rows from all
// drives.
func (r *swapRun) copyRegisters(ctx context.Context, rows []record.RegisterRow) error {
	type pendingRegister struct {
		addr      record.Address
		partition *swapPartition
		rows      []*record.Row // indexed like swapPartition.drives
	}
	var batch []*pendingRegister
	requests := map[*swapDrive]*record.LookupRequest{}
	registersByDrive := map[*swapDrive][]*pendingRegister{}
	flush := func() error {
		defer func() {
			batch, requests, registersByDrive = nil, map[*swapDrive]*record.LookupRequest{}, map[*swapDrive][]*pendingRegister{}
		}()
		err := r.forEachDrive(ctx, func(ctx context.Context, drive *swapDrive) error {
			request := requests[drive]
			if request == nil {
				return nil
			}
			reply, err := drive.replica.Lookup(ctx, request)
			if err != nil {
				return err
			}
			if len(reply.Rows) != len(request.Addresses) {
				return errs.E("metadata.copyRegisters", errs.Internal,
					"internal error: a drive returned the wrong number of metadata records")
			}
			for i, register := range registersByDrive[drive] {
				register.rows[slices.Index(register.partition.drives, drive.driveNum)] = reply.Rows[i].Row
			}
			return nil
		})
		if err != nil {
			return err
		}
		batcher := r.newTransferBatcher()
		for _, register := range batch {
			newest, decided, source, targets := register.partition.CompareRows(register.rows, r.floor)
			if len(targets) == 0 {
				continue
			}
			r.report.Rows += len(targets)
			row := record.TransferRow{Address: register.addr, Partition: register.partition.group.Partition, Decided: decided,
				State: newest.State}
			if err := batcher.add(ctx, register.partition, source, targets, row); err != nil {
				return err
			}
		}
		return batcher.flush(ctx)
	}
	for i := range rows {
		addr := rows[i].Address
		partition := r.activePartitions[r.swap.Layout.PartitionOf(addr.Bucket, addr.Key)]
		if partition == nil {
			continue
		}
		if key := string(addr.AppendTo(nil)); r.copiedRegisters[key] {
			continue
		} else if len(r.copiedRegisters) < maxRememberedCopies {
			r.copiedRegisters[key] = true
		}
		register := &pendingRegister{addr: addr, partition: partition, rows: make([]*record.Row, len(partition.drives))}
		batch = append(batch, register)
		for _, drive := range r.drives {
			index := slices.Index(partition.drives, drive.driveNum)
			if drive.err != nil || index < 0 || !partition.wedged[index] {
				continue
			}
			if requests[drive] == nil {
				requests[drive] = new(record.LookupRequest)
			}
			requests[drive].Addresses, registersByDrive[drive] = append(requests[drive].Addresses, addr),
				append(registersByDrive[drive], register)
		}
		if len(batch) == copyBatchRows {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	if len(batch) == 0 {
		return nil
	}
	return flush()
}

// transferBatcher queues the rows to be copied to each drive, so that they can be sent in batches.
type transferBatcher struct {
	run           *swapRun
	queuesByDrive map[*swapDrive]*transferQueue
}

type transferQueue struct {
	rows         []record.TransferRow
	sourceDrives []*swapDrive      // by row: a drive that has the version rows
	targets      []driveMembership // by row
}

func (r *swapRun) newTransferBatcher() *transferBatcher {
	return &transferBatcher{r, map[*swapDrive]*transferQueue{}}
}

func (r *swapRun) driveByNumber(driveNum uint16) *swapDrive {
	for _, drive := range r.drives {
		if drive.driveNum == driveNum {
			return drive
		}
	}
	return nil
}

func (b *transferBatcher) add(
	ctx context.Context, partition *swapPartition, source int, targets []int, row record.TransferRow,
) error {
	for _, index := range targets {
		drive := b.run.driveByNumber(partition.drives[index])
		driveQueue := b.queuesByDrive[drive]
		if driveQueue == nil {
			driveQueue = new(transferQueue)
			b.queuesByDrive[drive] = driveQueue
		}
		driveQueue.rows, driveQueue.sourceDrives, driveQueue.targets = append(driveQueue.rows, row),
			append(driveQueue.sourceDrives, b.run.driveByNumber(partition.drives[source])),
			append(driveQueue.targets, driveMembership{partition, index})
		if len(driveQueue.rows) >= copyBatchRows {
			if err := b.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush sends the queued rows. If a drive is too far behind to apply a row, flush sends that row
// again together with its version rows.
func (b *transferBatcher) flush(ctx context.Context) error {
	queuesByDrive := b.queuesByDrive
	b.queuesByDrive = map[*swapDrive]*transferQueue{}
	return b.run.forEachDriveWithin(ctx, b.run.mover.PersistTimeout, func(ctx context.Context, drive *swapDrive) error {
		driveQueue := queuesByDrive[drive]
		if driveQueue == nil {
			return nil
		}
		reply, err := drive.replica.Transfer(ctx, b.run.transferRequest(drive, driveQueue.rows))
		if err != nil {
			return err
		}
		var rowsWithVersions []record.TransferRow
		batchBytes := 0
		send := func() error {
			err := b.run.sendWithVersions(ctx, drive, rowsWithVersions)
			rowsWithVersions, batchBytes = nil, 0
			return err
		}
		for _, i := range reply.Behind {
			if int(i) >= len(driveQueue.rows) {
				return errs.E("metadata.flush", errs.Internal,
					"internal error: a drive's response refers to a metadata record that was not in the request")
			}
			row := driveQueue.rows[i]
			if err = b.run.addVersions(ctx, driveQueue.sourceDrives[i], &row, driveQueue.targets[i]); err != nil {
				return err
			}
			if row.Body != nil {
				batchBytes += len(row.Body.Inline)
			}
			for j := range row.Full {
				batchBytes += 256 + len(row.Full[j].Headers)*32 + len(row.Full[j].Annotations)*512
			}
			rowsWithVersions = append(rowsWithVersions, row)
			if batchBytes > copyBatchBytes {
				if err := send(); err != nil {
					return err
				}
			}
		}
		return send()
	})
}

// sendWithVersions sends rows that include their version rows. In a partition whose loss was
// accepted, a damaged copy of inline data is treated like a missing one, so that it cannot block
// the restart. Elsewhere, that could replace an intact version with an unacknowledged one that has
// no data.
func (r *swapRun) sendWithVersions(ctx context.Context, drive *swapDrive, rows []record.TransferRow) error {
	if len(rows) == 0 {
		return nil
	}
	reply, err := drive.replica.Transfer(ctx, r.transferRequest(drive, rows))
	switch damaged := errs.Is(err, errs.Corrupt); {
	case damaged && len(rows) > 1:
		if err = r.sendWithVersions(ctx, drive, rows[:len(rows)/2]); err == nil {
			err = r.sendWithVersions(ctx, drive, rows[len(rows)/2:])
		}
	case damaged && rows[0].Body != nil && r.activePartitions[rows[0].Partition].retiredIndexes != nil:
		withoutData := rows[0]
		withoutData.Body = nil
		err = r.sendWithVersions(ctx, drive, []record.TransferRow{withoutData})
	case err == nil && len(reply.Behind) > 0:
		err = errs.E("metadata.sendWithVersions", errs.Behind,
			"failed to copy a metadata record: the drive reports missing versions, although all were sent")
	}
	return err
}

func (r *swapRun) transferRequest(drive *swapDrive, rows []record.TransferRow) *record.TransferRequest {
	return &record.TransferRequest{Drive: drive.driveNum, Transition: r.swap.Transition, Term: r.swap.Term,
		Floor: r.floor, Rows: rows}
}

// addVersions completes a transfer row with the version rows of its state, which it reads from the
// given drive. If the state is not known to be chosen, it also adds the inline copy of the object
// data. The partition is stopped (wedged), so neither can change concurrently.
func (r *swapRun) addVersions(ctx context.Context, drive *swapDrive, row *record.TransferRow, target driveMembership) error {
	if row.State.Older > record.MaxVersions {
		return record.TooManyVersions("metadata.addVersions", &row.Address, &row.State)
	}
	request := &record.VersionsRequest{Header: record.Header{Drive: drive.driveNum, Partition: row.Partition},
		Address: row.Address, Below: ^uint64(0), Limit: maxPageRows,
		Body: !row.Decided && row.State.WithBody}
	for row.Whole = true; ; {
		reply, err := drive.replica.Copy(ctx, request)
		if err != nil {
			return err
		}
		if reply.Row == nil || reply.Row.State.ID != row.State.ID {
			return errs.E("metadata.addVersions", errs.Stale, "failed to copy a metadata record's versions: the record changed concurrently")
		}
		if reply.Body != nil {
			row.Body = target.inlineCopy(row.State.Current.Data, reply.Body)
		}
		row.Full = append(row.Full, reply.Versions...)
		if !reply.More || len(reply.Versions) == 0 {
			return nil
		}
		nextRequest := *request
		nextRequest.Below, nextRequest.Body = reply.Versions[len(reply.Versions)-1].Seq, false
		request = &nextRequest
	}
}

// inlineCopy builds the Persist that stores inline data on the drive that p refers to. The argument
// content is another member's copy of the data. inlineCopy returns nil if the drive is not supposed
// to store a copy.
func (p driveMembership) inlineCopy(data *record.Data, content []byte) *record.Persist {
	shardIndex := slices.Index(p.partition.group.Places(data.Profile, data.Width, data.ID), p.partition.Position(p.index))
	if shardIndex < 0 {
		return nil
	}
	return &record.Persist{Data: *data, Index: uint8(shardIndex), Inline: content}
}

// copyDifferingRows copies the remaining rows that differ between drives. Afterward, all drives
// that must have the next epoch's rows have the same digests. If several partitions share one
// digest slice, it compares all rows instead of the digests.
func (r *swapRun) copyDifferingRows(ctx context.Context) error {
	digestsPerPartition := r.swap.Layout.Bits() <= placement.SliceBits
	r.copiedRegisters = map[string]bool{}
	digestsFresh := false // nothing was copied since the digests were read; there is no other writer
	for _, drive := range r.drives {
		if digestsPerPartition && !digestsFresh {
			if err := r.readDigests(ctx); err != nil {
				return err
			}
			digestsFresh = true
		}
		keySlices := r.digestSlicesOf(drive, func(partition *swapPartition) bool { return !digestsPerPartition || !r.digestsMatch(partition, true) })
		if len(keySlices) == 0 {
			continue
		}
		digestsFresh = false
		r.report.Scanned = true
		if err := r.copyPages(ctx, drive, &record.RowsRequest{Slices: keySlices, Limit: maxPageRows}); err != nil {
			return err
		}
	}
	if !digestsPerPartition {
		r.retainPartitions((*Change).HasEnoughCopies)
		return nil
	}
	if !digestsFresh {
		if err := r.readDigests(ctx); err != nil {
			return err
		}
	}
	hasEqualDigests := map[*Change]bool{}
	for _, partition := range r.partitions {
		hasEqualDigests[partition.Change] = r.digestsMatch(partition, false)
	}
	r.retainPartitions(func(change *Change) bool { return change.HasEnoughCopies() && hasEqualDigests[change] })
	return nil
}

func (r *swapRun) readDigests(ctx context.Context) error {
	return r.forEachDrive(ctx, func(ctx context.Context, drive *swapDrive) (err error) {
		if drive.digests, err = drive.replica.Digests(ctx); err == nil && len(drive.digests) != placement.Slices {
			err = errs.E("metadata.readDigests", errs.Internal,
				"internal error: a drive returned the wrong number of metadata checksums")
		}
		return err
	})
}

// digestsMatch reports whether the drives that must have the next epoch's rows all have the same
// states in a partition. If the argument includeLeavingDrive is true, the leaving drive is compared
// too.
func (r *swapRun) digestsMatch(partition *swapPartition, includeLeavingDrive bool) bool {
	firstSlice, sliceCount := r.sliceRange(partition.group.Partition)
	var previousDigests []record.Digest
	for _, drive := range r.drives {
		index := slices.Index(partition.drives, drive.driveNum)
		if drive.err != nil || index < 0 ||
			!partition.WillHaveAllRows(index) && !(includeLeavingDrive && partition.wedged[index] && !partition.Target(index)) {
			continue
		}
		driveDigests := drive.digests[firstSlice : int(firstSlice)+sliceCount]
		if previousDigests != nil && !slices.Equal(driveDigests, previousDigests) {
			return false
		}
		previousDigests = driveDigests
	}
	return true
}

// installEpochs installs the next epochs on the drives that have all rows of those epochs, and on
// reachable joining drives.
func (r *swapRun) installEpochs(ctx context.Context) error {
	fences := make([]record.Fence, 0, len(r.fences))
	for bucket, epoch := range r.fences {
		fences = append(fences, record.Fence{Bucket: bucket, Epoch: epoch})
	}
	var mu sync.Mutex // guards the Changes
	return r.forEachDrive(ctx, func(ctx context.Context, drive *swapDrive) error {
		request := &record.InstallEpochRequest{Drive: drive.driveNum, Transition: r.swap.Transition, Term: r.swap.Term,
			Fences: fences}
		var toInstall []driveMembership
		for _, membership := range drive.memberships {
			if !membership.partition.NeedsInstall(membership.index) {
				continue
			}
			toInstall = append(toInstall, membership)
			request.Partitions, request.Epochs = append(request.Partitions, membership.partition.group.Partition),
				append(request.Epochs, membership.partition.group.Epoch+1)
			request.Floors = append(request.Floors, r.floor)
		}
		if len(toInstall) == 0 {
			return nil
		}
		if err := drive.replica.InstallEpoch(ctx, request); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, membership := range toInstall {
			membership.partition.MarkInstalled(membership.index)
		}
		return nil
	})
}
