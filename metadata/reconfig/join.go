package reconfig

import (
	"context"
	"errors"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// Join installs on a drive the epochs that started while the drive was offline. Join skips groups
// in which too few members respond, and then returns an error of kind Unavailable. The groups must be
// from the given layout.
//
// If the drive has not served a partition since it joined, it first discards its rows of that
// partition; see leave.go. Otherwise it keeps them, and repair updates them later. That is safe for
// two reasons. Each new epoch has a lower bound for ballots (its floor), and all of the old rows are
// below it. In addition, the drive's undecided rows get void ballots, which rank below all others.
func (m *Mover) Join(ctx context.Context, layout *placement.Layout, drive uint16, groups []placement.Group) error {
	const op = "metadata.Join"
	replica, err := m.Drive(drive)
	if err != nil {
		return errs.Wrap(op, err)
	}
	var tooFewDrivesErr error
	for len(groups) > 0 {
		batchLen := min(len(groups), record.MaxBatch)
		err := m.joinBatch(ctx, layout, drive, replica, groups[:batchLen])
		if err != nil && !errors.Is(err, errTooFewDrives) {
			return errs.Wrap(op, err)
		}
		if err != nil {
			tooFewDrivesErr = err
		}
		groups = groups[batchLen:]
	}
	return errs.Wrap(op, tooFewDrivesErr)
}

var errTooFewDrives = errs.E("metadata.Join", errs.Unavailable, "cannot rejoin a partition: too few of the partition's drives responded")

func (m *Mover) joinBatch(
	ctx context.Context, layout *placement.Layout, drive uint16, replica Membership, groups []placement.Group,
) error {
	var partitions []uint32
	for _, group := range groups {
		partitions = append(partitions, group.Partition)
	}
	callCtx, cancel := stall.WithTimeout(ctx, m.CallTimeout)
	installedEpochs, err := replica.Installed(callCtx, partitions)
	cancel()
	if err != nil || len(installedEpochs) != len(groups) {
		return errors.Join(err, ctx.Err())
	}
	requests := map[uint16]*record.WedgeRequest{}
	var peerDrives []uint16
	for i, group := range groups {
		if group.Position(drive) < 0 || group.Epoch < 2 || installedEpochs[i] >= group.Epoch {
			continue
		}
		for _, driveNum := range group.Drives {
			if driveNum == drive {
				continue
			}
			if requests[driveNum] == nil {
				requests[driveNum] = &record.WedgeRequest{Drive: driveNum}
				peerDrives = append(peerDrives, driveNum)
			}
			requests[driveNum].Partitions, requests[driveNum].Epochs = append(requests[driveNum].Partitions,
				group.Partition), append(requests[driveNum].Epochs, group.Epoch)
		}
	}
	type epochReports struct {
		membersInNewEpoch int
		floor             record.Ballot
	}
	reportsByPartition := map[uint32]*epochReports{}
	fences := map[uint64]uint64{}
	for _, driveNum := range peerDrives {
		peer, err := m.Drive(driveNum)
		if err != nil {
			continue
		}
		request := requests[driveNum]
		callCtx, cancel := stall.WithTimeout(ctx, m.CallTimeout)
		reply, err := peer.Wedge(callCtx, request)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil || len(reply.Floors) != len(request.Partitions) || len(reply.Installed) != len(request.Partitions) {
			continue
		}
		for i, partition := range request.Partitions {
			reports := reportsByPartition[partition]
			if reports == nil {
				reports = new(epochReports)
				reportsByPartition[partition] = reports
			}
			if reply.Installed[i] >= request.Epochs[i] {
				reports.membersInNewEpoch++
				reports.floor = record.MaxBallot(reports.floor, reply.Floors[i])
			}
		}
		for _, fence := range reply.Fences {
			fences[fence.Bucket] = max(fences[fence.Bucket], fence.Epoch)
		}
	}
	installRequest := &record.InstallEpochRequest{Drive: drive}
	var neverServed []uint32
	var tooFewDrivesErr error
	for i, group := range groups {
		if group.Position(drive) < 0 || group.Epoch < 2 || installedEpochs[i] >= group.Epoch {
			continue
		}
		reports := reportsByPartition[group.Partition]
		if reports == nil || reports.membersInNewEpoch < group.Quorum.N-group.Quorum.W+1 {
			tooFewDrivesErr = errTooFewDrives
			continue
		}
		if installedEpochs[i] < layout.JoinEpoch(group.Partition, drive) {
			neverServed = append(neverServed, group.Partition)
		}
		installRequest.Partitions, installRequest.Epochs, installRequest.Floors = append(installRequest.Partitions,
			group.Partition),
			append(installRequest.Epochs, group.Epoch), append(installRequest.Floors, reports.floor)
	}
	if len(installRequest.Partitions) == 0 {
		return tooFewDrivesErr
	}
	if len(neverServed) > 0 {
		if err := m.discardOldRows(ctx, layout, drive, neverServed); err != nil {
			return err
		}
	}
	for bucket, epoch := range fences {
		installRequest.Fences = append(installRequest.Fences, record.Fence{Bucket: bucket, Epoch: epoch})
	}
	callCtx, cancel = stall.WithTimeout(ctx, m.CallTimeout)
	defer cancel()
	if err := replica.InstallEpoch(callCtx, installRequest); err != nil {
		return err
	}
	return tooFewDrivesErr
}
