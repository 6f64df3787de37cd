package reconfig

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

const (
	copyBatchRows       = 256     // registers evaluated together, and rows per transfer
	copyBatchBytes      = 1 << 20 // approximate size of the version rows in one transfer
	maxPageRows         = 10000   // rows requested from a drive at a time
	maxWedgeAttempts    = 8       // attempts to find a ballot above all promised ballots (see swapRun.wedge)
	maxTrackedRegisters = 100_000 // copied registers that one Swap remembers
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
	mover        *Mover
	swap         *Swap
	partitions   []*swapPartition
	drives       []*swapDrive
	active       map[uint32]*swapPartition // the partitions that are still in progress
	floor        record.Ballot
	fences       map[uint64]uint64
	copied       map[string]bool
	report       SwapReport
	wedgeStarted bool          // this term may have stopped the old epoch on some members
	blocked      atomic.Bool   // partitions are blocked
	wedgeDone    bool          // the phase that stops the old epoch on the drives is complete
	slowest      time.Duration // longest response time so far
}

// swapPartition is the state of one partition in a Swap.
type swapPartition struct {
	*Change
	group  placement.Group
	drives []uint16 // drive numbers, by their index in the Change
	// indexed like drives: the transition already wedged this joining drive, so it has no old rows
	emptied []bool
}

// swapDrive is the state of one drive in a Swap, including its index in each partition.
type swapDrive struct {
	driveNum    uint16
	replica     Membership
	memberships []participant
	digests     []record.Digest
	err         error // error of the last step
}

type participant struct {
	part  *swapPartition
	index int
}

func (m *Mover) newSwapRun(swap *Swap) (*swapRun, error) {
	const op = "metadata.Swap"
	if swap.Transition == 0 || swap.Term == 0 || swap.Layout == nil || swap.Publish == nil ||
		len(swap.Groups) > record.MaxBatch ||
		(swap.Old == swap.New) != (swap.Join != nil) || swap.Next != nil && len(swap.Next) != len(swap.Groups) ||
		swap.Join != nil && len(swap.Join) != len(swap.Next) {
		return nil, errs.E(op, errs.Invalid, "internal error: invalid request to change a partition's drives")
	}
	run := &swapRun{mover: m, swap: swap, fences: map[uint64]uint64{}, copied: map[string]bool{}}
	for _, fence := range swap.Fences {
		run.fences[fence.Bucket] = max(run.fences[fence.Bucket], fence.Epoch)
	}
	byNumber := map[uint16]*swapDrive{}
	for i := range swap.Groups {
		part, err := swap.newPartition(i, m.Broken)
		if err != nil {
			return nil, err
		}
		part.emptied, part.resumeOnly = make([]bool, len(part.drives)), swap.Yield != nil && swap.Yield(part.group)
		run.partitions = append(run.partitions, part)
		for index, driveNum := range part.drives {
			if !part.Asks(index) {
				part.drives[index] = noDrive
				continue
			}
			drive := byNumber[driveNum]
			if drive == nil {
				drive = &swapDrive{driveNum: driveNum}
				drive.replica, drive.err = m.Drive(driveNum)
				byNumber[driveNum] = drive
				run.drives = append(run.drives, drive)
			}
			drive.memberships = append(drive.memberships, participant{part, index})
		}
	}
	return run, nil
}

// newPartition builds the swapPartition for group i. It gives each participating drive an index.
func (s *Swap) newPartition(i int, broken Broken) (*swapPartition, error) {
	const op = "metadata.Swap"
	group := s.Groups[i]
	part := &swapPartition{group: group, drives: slices.Clone(group.Drives)}
	if s.Join != nil {
		part.drives = append(part.drives, s.Join[i]...)
		if len(group.Drives) != group.Quorum.N || len(s.Join[i]) == 0 || len(part.drives) != s.Next[i].N ||
			len(slices.Compact(slices.Sorted(slices.Values(part.drives)))) != len(part.drives) {
			return nil, errs.E(op, errs.Invalid, "cannot add drives to the partition: it already uses one of them, or the drive count does not match the erasure profile")
		}
		part.Change = NewWidening(group.Quorum, s.Next[i], broken)
		return part, nil
	}
	oldIndex := group.Position(s.Old)
	if oldIndex < 0 || group.Position(s.New) >= 0 || len(group.Drives) != group.Quorum.N {
		return nil, errs.E(op, errs.Invalid, "a partition does not contain the drive to be replaced, or already contains its replacement")
	}
	part.drives = append(part.drives, s.New)
	part.Change = NewChange(group.Quorum, oldIndex, s.OldGone, broken)
	next := group.Quorum
	if s.Next != nil {
		next = s.Next[i]
	}
	part.requiredCopies = max(part.requiredCopies, next.W)
	if s.Lost == nil || !s.OldGone {
		return part, nil
	}
	var retired []int
	for _, driveNum := range s.Lost(group) {
		retired = append(retired, group.Position(driveNum))
	}
	if slices.Contains(retired, oldIndex) && !Ends(group.Quorum, next, group.Quorum.N-len(retired), true) {
		part.force(retired)
	}
	return part, nil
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
	if err := r.clearJoiningDrives(ctx); err != nil {
		return r.report, errs.Wrap(op, err)
	}
	if len(r.partitions) == 0 {
		return r.report, errs.E(op, errs.Unavailable, "failed to clear old metadata from a drive that is joining a partition")
	}
	started := r.mover.Now()
	r.wedgeStarted = true
	r.blocked.Store(true)
	err := r.switchEpochs(ctx)
	r.report.Pause = r.mover.Now().Sub(started)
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
	if err := r.copyUnsettled(ctx); err != nil {
		return err
	}
	if err := r.copyDiffering(ctx); err != nil {
		return err
	}
	if err := r.installEpochs(ctx); err != nil {
		return err
	}
	ready := r.retainPartitions((*Change).Ready)
	if len(ready) == 0 {
		return nil
	}
	// Commit point: from here on, the installed drives serve the next epoch.
	if err := r.swap.Publish(ctx, ready); err != nil {
		return err
	}
	r.report.Swapped = ready
	return nil
}

// retainPartitions retains the partitions for which keep returns true and reports the others as
// skipped.
func (r *swapRun) retainPartitions(keep func(*Change) bool) (kept []uint32) {
	var remaining []*swapPartition
	r.active = map[uint32]*swapPartition{}
	for _, part := range r.partitions {
		if !keep(part.Change) {
			r.report.Skipped = append(r.report.Skipped, part.group.Partition)
			if r.wedgeStarted || part.started {
				r.report.Wedged = append(r.report.Wedged, part.group.Partition)
			}
			continue
		}
		remaining = append(remaining, part)
		kept = append(kept, part.group.Partition)
		r.active[part.group.Partition] = part
	}
	r.partitions = remaining
	for _, drive := range r.drives {
		drive.memberships = slices.DeleteFunc(drive.memberships,
			func(member participant) bool { return r.active[member.part.group.Partition] != member.part })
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
	waiting := map[*swapDrive]context.CancelFunc{}
	finished := make(chan *swapDrive, len(r.drives))
	started := time.Now()
	for _, drive := range r.drives {
		if drive.err != nil || len(drive.memberships) == 0 {
			continue
		}
		callCtx, cancel := context.WithTimeout(ctx, timeout)
		waiting[drive] = cancel
		go func() { // the loop below waits for this goroutine
			drive.err = call(callCtx, drive)
			finished <- drive
		}()
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for len(waiting) > 0 {
		select {
		case drive := <-finished:
			waiting[drive]()
			delete(waiting, drive)
			if drive.err == nil {
				r.slowest = max(r.slowest, time.Since(started))
			}
			switch {
			case !r.blocked.Load():
			case r.canProceedWithout(waiting):
				timer.Reset(min(timeout, r.scaleTimeout(optionalDriveTimeout)))
			case 2*len(waiting) <= len(r.drives):
				timer.Reset(min(timeout, r.requiredTimeout()))
			}
		case <-timer.C:
			for _, cancel := range waiting {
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
func (r *swapRun) scaleTimeout(timeout time.Duration) time.Duration { return max(timeout, 3*r.slowest) }

// requiredTimeout returns how long to wait for a required drive while partitions are blocked.
func (r *swapRun) requiredTimeout() time.Duration {
	return r.scaleTimeout(min(max(requiredDriveTimeout, r.swap.Patience), r.mover.CallTimeout))
}

// canProceedWithout reports whether every partition can continue without the drives that have
// failed or have not responded yet. The argument holds the drives that have not responded yet.
func (r *swapRun) canProceedWithout(waiting map[*swapDrive]context.CancelFunc) bool {
	unavailable := map[uint16]bool{}
	for _, drive := range r.drives {
		_, pending := waiting[drive]
		unavailable[drive.driveNum] = pending || drive.err != nil
	}
	return !slices.ContainsFunc(r.partitions, func(part *swapPartition) bool {
		return !part.Spares(r.wedgeDone, func(index int) bool { return unavailable[part.drives[index]] })
	})
}

func (r *swapRun) markFailed(drive *swapDrive) {
	if len(drive.memberships) > 0 {
		r.mover.Logger.Debug("a request to a drive failed during a layout change", "drive", drive.driveNum, "err", drive.err)
	}
	for _, member := range drive.memberships {
		member.part.Lose(member.index)
	}
	drive.memberships = nil
}

func (r *swapRun) wedgeRequest(drive *swapDrive, floor record.Ballot) *record.WedgeRequest {
	request := &record.WedgeRequest{Drive: drive.driveNum, Transition: r.swap.Transition, Term: r.swap.Term,
		Floor: floor, Superseded: r.swap.Superseded}
	for _, member := range drive.memberships {
		request.Partitions, request.Epochs = append(request.Partitions, member.part.group.Partition),
			append(request.Epochs, member.part.group.Epoch)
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
		for _, member := range drive.memberships {
			if !slices.Contains(reply.Refused, member.part.group.Partition) {
				member.part.Here(member.index)
			}
			if slices.Contains(reply.Begun, member.part.group.Partition) {
				r.blocked.Store(true)
				member.part.Began()
				member.part.emptied[member.index] = true
			}
		}
		return nil
	})
	r.retainPartitions((*Change).Enough)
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
			for _, member := range drive.memberships {
				if reply.Done && !slices.Contains(reply.Refused, member.part.group.Partition) {
					member.part.Wedge(member.index)
				} else {
					member.part.Lose(member.index)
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

// copyUnsettled copies the registers that have an unsettled mark, which flags a write that may be
// missing on other members. Every undecided register has such a mark.
func (r *swapRun) copyUnsettled(ctx context.Context) error {
	keySlices := make([][]uint16, len(r.drives))
	for i, drive := range r.drives {
		keySlices[i] = r.slicesOf(drive, func(*swapPartition) bool { return true })
	}
	requests, firstPages := map[*swapDrive]*record.RowsRequest{}, map[*swapDrive]*record.RowsReply{}
	for i, drive := range r.drives {
		requests[drive] = &record.RowsRequest{Slices: keySlices[i], Limit: copyBatchRows, Marked: true}
	}
	var mu sync.Mutex // guards first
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
			next := *requests[drive]
			next.After = reply.Next
			err = r.copyPages(ctx, drive, &next)
		}
	}
	return err
}

// copyPages pages through the registers that a drive returns for a request, and copies each of them
// to the drives that need it.
func (r *swapRun) copyPages(ctx context.Context, drive *swapDrive, request *record.RowsRequest) error {
	for drive.err == nil && len(drive.memberships) > 0 && len(request.Slices) > 0 {
		callCtx, cancel := context.WithTimeout(ctx, min(r.mover.CallTimeout, r.requiredTimeout()))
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
		next := *request
		next.After = reply.Next
		request = &next
	}
	return nil
}

// slicesOf returns, in ascending order, the digest slices that cover a drive's partitions. It
// includes only the partitions that the callback selects.
func (r *swapRun) slicesOf(drive *swapDrive, includes func(*swapPartition) bool) (keySlices []uint16) {
	for _, member := range drive.memberships {
		if includes(member.part) {
			first, count := r.sliceRange(member.part.group.Partition)
			for i := range count {
				keySlices = append(keySlices, first+uint16(i))
			}
		}
	}
	slices.Sort(keySlices)
	return slices.Compact(keySlices)
}

// sliceRange returns the range of digest slices that covers a partition.
func (r *swapRun) sliceRange(partition uint32) (first uint16, count int) {
	return sliceRange(r.swap.Layout, partition)
}

func sliceRange(layout *placement.Layout, partition uint32) (first uint16, count int) {
	bits := int(layout.Bits())
	if bits > placement.SliceBits {
		return uint16(partition >> (bits - placement.SliceBits)), 1
	}
	count = 1 << (placement.SliceBits - bits)
	return uint16(int(partition) * count), count
}

// copyRegisters copies registers to the drives that need them. It first rereads their rows from all
// drives.
func (r *swapRun) copyRegisters(ctx context.Context, rows []record.RegisterRow) error {
	type pendingRegister struct {
		addr record.Address
		part *swapPartition
		rows []*record.Row // indexed like swapPartition.drives
	}
	var batch []*pendingRegister
	requests := map[*swapDrive]*record.LookupRequest{}
	entriesByDrive := map[*swapDrive][]*pendingRegister{}
	flush := func() error {
		defer func() {
			batch, requests, entriesByDrive = nil, map[*swapDrive]*record.LookupRequest{}, map[*swapDrive][]*pendingRegister{}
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
				return errs.E("metadata.copyRows", errs.Internal, "internal error: a drive returned the wrong number of metadata records")
			}
			for i, entry := range entriesByDrive[drive] {
				entry.rows[slices.Index(entry.part.drives, drive.driveNum)] = reply.Rows[i].Row
			}
			return nil
		})
		if err != nil {
			return err
		}
		batcher := r.newTransferBatcher()
		for _, entry := range batch {
			newest, decided, source, targets := entry.part.Judge(entry.rows, r.floor)
			if len(targets) == 0 {
				continue
			}
			r.report.Rows += len(targets)
			row := record.TransferRow{Address: entry.addr, Partition: entry.part.group.Partition, Decided: decided,
				State: newest.State}
			if err := batcher.add(ctx, entry.part, source, targets, row); err != nil {
				return err
			}
		}
		return batcher.flush(ctx)
	}
	for i := range rows {
		addr := rows[i].Address
		part := r.active[r.swap.Layout.PartitionOf(addr.Bucket, addr.Key)]
		if part == nil {
			continue
		}
		if key := string(addr.AppendTo(nil)); r.copied[key] {
			continue
		} else if len(r.copied) < maxTrackedRegisters {
			r.copied[key] = true
		}
		entry := &pendingRegister{addr: addr, part: part, rows: make([]*record.Row, len(part.drives))}
		batch = append(batch, entry)
		for _, drive := range r.drives {
			index := slices.Index(part.drives, drive.driveNum)
			if drive.err != nil || index < 0 || !part.wedged[index] {
				continue
			}
			if requests[drive] == nil {
				requests[drive] = new(record.LookupRequest)
			}
			requests[drive].Addresses, entriesByDrive[drive] = append(requests[drive].Addresses, addr),
				append(entriesByDrive[drive], entry)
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
	run   *swapRun
	queue map[*swapDrive]*transferQueue
}

type transferQueue struct {
	rows    []record.TransferRow
	sources []*swapDrive  // by row: a drive that has the version rows
	targets []participant // by row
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

func (b *transferBatcher) add(ctx context.Context, part *swapPartition, source int, targets []int, row record.TransferRow) error {
	for _, index := range targets {
		drive := b.run.driveByNumber(part.drives[index])
		pending := b.queue[drive]
		if pending == nil {
			pending = new(transferQueue)
			b.queue[drive] = pending
		}
		pending.rows, pending.sources, pending.targets = append(pending.rows, row),
			append(pending.sources, b.run.driveByNumber(part.drives[source])), append(pending.targets, participant{part, index})
		if len(pending.rows) >= copyBatchRows {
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
	queue := b.queue
	b.queue = map[*swapDrive]*transferQueue{}
	return b.run.forEachDriveWithin(ctx, b.run.mover.PersistTimeout, func(ctx context.Context, drive *swapDrive) error {
		pending := queue[drive]
		if pending == nil {
			return nil
		}
		reply, err := drive.replica.Transfer(ctx, b.run.transferRequest(drive, pending.rows))
		if err != nil {
			return err
		}
		var withVersions []record.TransferRow
		size := 0
		send := func() error {
			err := b.run.sendWithVersions(ctx, drive, withVersions)
			withVersions, size = nil, 0
			return err
		}
		for _, i := range reply.Behind {
			if int(i) >= len(pending.rows) {
				return errs.E("metadata.copyRows", errs.Internal, "internal error: a drive's response refers to a metadata record that was not in the request")
			}
			row := pending.rows[i]
			if err = b.run.addVersions(ctx, pending.sources[i], &row, pending.targets[i]); err != nil {
				return err
			}
			if row.Body != nil {
				size += len(row.Body.Inline)
			}
			for j := range row.Full {
				size += 256 + len(row.Full[j].Headers)*32 + len(row.Full[j].Annotations)*512
			}
			withVersions = append(withVersions, row)
			if size > copyBatchBytes {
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
	case damaged && rows[0].Body != nil && r.active[rows[0].Partition].retired != nil:
		withoutData := rows[0]
		withoutData.Body = nil
		err = r.sendWithVersions(ctx, drive, []record.TransferRow{withoutData})
	case err == nil && len(reply.Behind) > 0:
		err = errs.E("metadata.copyRows", errs.Behind, "a drive reported missing versions in a copied metadata record, although all versions were sent")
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
func (r *swapRun) addVersions(ctx context.Context, drive *swapDrive, row *record.TransferRow, target participant) error {
	if row.State.Older > record.MaxVersions {
		return record.TooManyVersions("metadata.copyRows", &row.Address, &row.State)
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
			return errs.E("metadata.copyRows", errs.Stale, "the record changed concurrently")
		}
		if reply.Body != nil {
			row.Body = target.inlineCopy(row.State.Current.Data, reply.Body)
		}
		row.Full = append(row.Full, reply.Versions...)
		if !reply.More || len(reply.Versions) == 0 {
			return nil
		}
		next := *request
		next.Below, next.Body = reply.Versions[len(reply.Versions)-1].Seq, false
		request = &next
	}
}

// inlineCopy builds the Persist that stores inline data on the drive that p refers to. The argument
// copied is another member's copy of the data. inlineCopy returns nil if the drive is not supposed
// to store a copy.
func (p participant) inlineCopy(data *record.Data, copied []byte) *record.Persist {
	shardIndex := slices.Index(p.part.group.Places(data.Profile, data.Width, data.ID), p.part.Position(p.index))
	if shardIndex < 0 {
		return nil
	}
	return &record.Persist{Data: *data, Index: uint8(shardIndex), Inline: copied}
}

// copyDiffering copies the remaining rows that differ between drives. Afterward, all drives that
// must have the next epoch's rows have the same digests. If several partitions share one digest
// slice, it compares all rows instead of the digests.
func (r *swapRun) copyDiffering(ctx context.Context) error {
	digestsPerPartition := r.swap.Layout.Bits() <= placement.SliceBits
	r.copied = map[string]bool{}
	digestsFresh := false // nothing was copied since the digests were read; there is no other writer
	for _, drive := range r.drives {
		if digestsPerPartition && !digestsFresh {
			if err := r.readDigests(ctx); err != nil {
				return err
			}
			digestsFresh = true
		}
		keySlices := r.slicesOf(drive, func(part *swapPartition) bool { return !digestsPerPartition || !r.digestsMatch(part, true) })
		if len(keySlices) == 0 {
			continue
		}
		digestsFresh = false
		if err := r.copyPages(ctx, drive, &record.RowsRequest{Slices: keySlices, Limit: maxPageRows}); err != nil {
			return err
		}
	}
	if !digestsPerPartition {
		r.retainPartitions((*Change).Carried)
		return nil
	}
	if !digestsFresh {
		if err := r.readDigests(ctx); err != nil {
			return err
		}
	}
	matching := map[*Change]bool{}
	for _, part := range r.partitions {
		matching[part.Change] = r.digestsMatch(part, false)
	}
	r.retainPartitions(func(change *Change) bool { return change.Carried() && matching[change] })
	return nil
}

func (r *swapRun) readDigests(ctx context.Context) error {
	return r.forEachDrive(ctx, func(ctx context.Context, drive *swapDrive) (err error) {
		if drive.digests, err = drive.replica.Digests(ctx); err == nil && len(drive.digests) != placement.Slices {
			err = errs.E("metadata.copyRows", errs.Internal, "internal error: a drive returned the wrong number of metadata checksums")
		}
		return err
	})
}

// digestsMatch reports whether the drives that must have the next epoch's rows all have the same
// states in a partition. If the argument includeLeaving is true, the leaving drive is compared too.
func (r *swapRun) digestsMatch(part *swapPartition, includeLeaving bool) bool {
	first, count := r.sliceRange(part.group.Partition)
	var want []record.Digest
	for _, drive := range r.drives {
		index := slices.Index(part.drives, drive.driveNum)
		if drive.err != nil || index < 0 ||
			!part.Counts(index) && !(includeLeaving && part.wedged[index] && !part.Target(index)) {
			continue
		}
		got := drive.digests[first : int(first)+count]
		if want != nil && !slices.Equal(got, want) {
			return false
		}
		want = got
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
		var members []participant
		for _, member := range drive.memberships {
			if !member.part.Begins(member.index) {
				continue
			}
			members = append(members, member)
			request.Partitions, request.Epochs = append(request.Partitions, member.part.group.Partition),
				append(request.Epochs, member.part.group.Epoch+1)
			request.Floors = append(request.Floors, r.floor)
		}
		if len(members) == 0 {
			return nil
		}
		if err := drive.replica.InstallEpoch(ctx, request); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, member := range members {
			member.part.Begin(member.index)
		}
		return nil
	})
}
