package reconfig

import (
	"context"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// If too few members remain for a write quorum, the joining drives must receive all rows while the
// partition is stopped. This file keeps that pause short, and avoids it if the copy would fail. No row
// is sent before Wedge, because the key could still be deleted and its tombstone dropped.

const (
	// usualFullCopyRows is the number of rows in the partitions that are stopped together for a full copy.
	usualFullCopyRows = 1024
	// minFullCopyPartitions is the smallest batch, whatever usualFullCopyRows says. Each batch changes the
	// control plane and the epochs of the drives, and this limits that cost in a large store.
	minFullCopyPartitions = 16
	// maxFullCopyRows overrides minFullCopyPartitions to keep pauses short, unless each batch needs a scan.
	maxFullCopyRows = 4096
)

// Preparation is the result of PrepareSwap. A partition that is in neither list belongs in a later swap.
type Preparation struct {
	Ready []uint32
	// Unreadable lists the partitions that a swap would leave blocked, and Cause is one reason.
	Unreadable []uint32
	Cause      error
}

// PrepareSwap selects the groups with which to run a swap that has not started, and changes nothing on
// the drives. It lists the keys of those that need a full copy in swap.Keys, and reads their rows once,
// which also brings them into the drives' caches. upcoming returns the groups of later swaps in order,
// so that the same scan can list them. The error is that of ctx, or of kind Invalid.
func (m *Mover) PrepareSwap(ctx context.Context, swap Swap, upcoming func() []placement.Group) (Preparation, error) {
	run, err := m.newSwapRun(&swap)
	if err != nil {
		return Preparation{}, err
	}
	for _, drive := range run.drives {
		for _, membership := range drive.memberships {
			membership.partition.reachable[membership.index] = drive.err == nil
		}
	}
	var result Preparation
	var fullCopies []*swapPartition
	var groups []placement.Group
	for _, partition := range run.partitions {
		if partition.expectsFullCopy() {
			fullCopies = append(fullCopies, partition)
			groups = append(groups, partition.group)
		} else {
			result.Ready = append(result.Ready, partition.group.Partition)
		}
	}
	if len(fullCopies) == 0 {
		return result, nil
	}

	m.fetchNewKeys(ctx, swap.Keys)
	if swap.Keys.keysOf(groups[0]) == nil {
		if err := m.listKeys(ctx, swap.Keys, swap.Layout, append(groups, upcoming()...)); err != nil {
			return Preparation{}, err
		}
	}
	selected := run.selectFullCopies(fullCopies, &result)
	if err := run.readAhead(ctx, selected); err != nil {
		return Preparation{}, err
	}
	run.reportReadable(selected, &result)
	return result, nil
}

// expectsFullCopy reports whether the change can start with the reachable drives, and would then copy
// all rows from one of its members.
func (p *swapPartition) expectsFullCopy() bool {
	if p.restartsFromSource {
		return false // No member is left to list the keys.
	}
	if p.resumeOnly {
		return false // The swap skips the partition, unless it is blocked already.
	}
	return p.hasEnoughDrives(p.reachable) && p.countRemainingMembers(p.reachable) < p.requiredCopies &&
		slices.Contains(p.reachable[:p.FirstJoining()], true)
}

// selectFullCopies returns the first partitions, as far as they fit into one pause. It adds those that
// could not be listed to result.
func (r *swapRun) selectFullCopies(partitions []*swapPartition, result *Preparation) (selected []*swapPartition) {
	rows := 0
	for i, partition := range partitions {
		keys := r.swap.Keys.keysOf(partition.group)
		switch {
		case keys == nil && i == 0: // The drive has lost its log during the scan. The swap scans again.
			return partitions[:min(len(partitions), minFullCopyPartitions)]
		case keys == nil:
			return selected
		case keys.err != nil:
			result.Unreadable = append(result.Unreadable, partition.group.Partition)
			result.Cause = keys.err
			continue
		}
		rows += keys.count
		hasEnough := rows > usualFullCopyRows && len(selected) >= minFullCopyPartitions
		needsScan := keys.source.missesKeys || r.returnsToSource(partition)
		exceedsPause := rows > maxFullCopyRows && len(selected) > 0 && !needsScan
		if hasEnough || exceedsPause {
			break
		}
		selected = append(selected, partition)
	}
	return selected
}

// readAhead reads the listed rows of the partitions on their old members. Drives that fail get an error.
func (r *swapRun) readAhead(ctx context.Context, partitions []*swapPartition) error {
	addresses := map[uint16][]record.Address{}
	for _, partition := range partitions {
		keys := r.swap.Keys.keysOf(partition.group)
		if keys == nil {
			continue
		}
		for _, row := range keys.appendTo(nil) {
			for _, driveNum := range partition.group.Drives {
				addresses[driveNum] = append(addresses[driveNum], row.Address)
			}
		}
	}

	for len(addresses) > 0 {
		err := r.forEachDrive(ctx, func(ctx context.Context, drive *swapDrive) error {
			remaining := addresses[drive.driveNum]
			if len(remaining) == 0 {
				return nil
			}
			_, err := drive.replica.Lookup(ctx, &record.LookupRequest{Addresses: remaining[:min(len(remaining), copyBatchRows)]})
			return err
		})
		if err != nil {
			return errs.Wrap("metadata.PrepareSwap", err)
		}
		for driveNum, remaining := range addresses {
			if len(remaining) <= copyBatchRows {
				delete(addresses, driveNum)
			} else {
				addresses[driveNum] = remaining[copyBatchRows:]
			}
		}
	}
	return nil
}

// reportReadable adds each partition to result, depending on whether its copy can do without the drives
// that have failed.
func (r *swapRun) reportReadable(partitions []*swapPartition, result *Preparation) {
	for _, partition := range partitions {
		var cause error
		for index, driveNum := range partition.drives {
			if !partition.reachable[index] {
				continue
			}
			if err := r.driveByNumber(driveNum).err; err != nil {
				cause = err
			} else {
				partition.Wedge(index) // Only this run's state changes, and it is not used again.
			}
		}
		partition.copyAllRows = true
		if cause == nil || partition.HasEnoughCopies() {
			result.Ready = append(result.Ready, partition.group.Partition)
		} else {
			result.Unreadable = append(result.Unreadable, partition.group.Partition)
			result.Cause = cause
		}
	}
}

// copyListedRegisters copies the registers of the key list, including the keys that were created until
// the partitions stopped.
func (r *swapRun) copyListedRegisters(ctx context.Context) error {
	list := r.swap.Keys
	listed := map[*swapPartition]*partitionKeys{}
	sources := map[uint16]*keySource{}
	for _, partition := range r.partitions {
		if keys := list.keysOf(partition.group); keys != nil && keys.source != nil && partition.copyAllRows {
			listed[partition] = keys
			sources[keys.source.driveNum] = keys.source
		}
	}
	if len(listed) == 0 {
		return nil
	}

	replies := map[*swapDrive]*record.RowsReply{}
	var mu sync.Mutex // guards replies
	err := r.forEachDrive(ctx, func(ctx context.Context, drive *swapDrive) error {
		source := sources[drive.driveNum]
		if source == nil || source.position == 0 {
			return nil
		}
		reply, err := drive.replica.Rows(ctx, newKeysRequest(source.position))
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			replies[drive] = reply
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, drive := range r.drives {
		if reply := replies[drive]; reply != nil {
			list.addNewKeys(sources[drive.driveNum], reply)
		}
	}

	var rows []record.RegisterRow
	for _, partition := range r.partitions {
		if keys := listed[partition]; keys != nil {
			rows = keys.appendTo(rows)
		}
	}
	return r.copyRegisters(ctx, rows)
}

// updateKeyList evicts the partitions that a finished run has swapped.
func (r *swapRun) updateKeyList() {
	for _, partition := range r.partitions {
		keys := r.swap.Keys.keysOf(partition.group)
		if keys == nil || !slices.Contains(r.report.Swapped, partition.group.Partition) {
			continue
		}
		if r.report.Scanned && keys.source != nil && keys.source.position == 0 {
			keys.source.missesKeys = true
		}
		r.swap.Keys.evict(partition.group.Partition)
	}
}
