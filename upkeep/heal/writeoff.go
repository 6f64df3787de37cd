package heal

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// This file decides whether lost chunks count as a loss, and keeps write-offs up to date. A
// write-off is a mark on a version, by which an operator has accepted that its data is lost.

// lostChunks maps each data ID of a register that has lost chunks to the evidence for one of them.
type lostChunks map[erasure.DataID]loss.Chunk

// classify returns the state of v, which must have been read after the chunks were examined. Unless
// it is Readable, it also returns the lost data.
func (l lostChunks) classify(v *metadata.Version) (loss.State, erasure.DataID) {
	for id, chunk := range l {
		if v.References(id) {
			return loss.Classify(loss.Facts{Worst: chunk, StillReferenced: true, WrittenOff: v.IsWrittenOff()}), id
		}
	}
	return loss.Readable, erasure.DataID{}
}

// affects reports whether the released data has a lost chunk.
func (l lostChunks) affects(dead metadata.DeadData) bool {
	_, ok := l[dead.Data.ID]
	return ok
}

// classifyRegister reads a register again after its shards were examined. It returns Lost if any
// version is lost and not written off, and WrittenOff if all lost versions are. It removes the
// write-offs of versions that are readable again.
func (r *Repairs) classifyRegister(
	ctx context.Context, group placement.Group, addr metadata.Address, chunks lostChunks,
) (state loss.State, err error) {
	if addr.Kind == metadata.KindPart && len(chunks) > 0 {
		// Replaced data that the object does not use is no loss. After a re-encoding, it may have no parity.
		if err := r.Buckets.ClearPart(ctx, addr); err != nil {
			r.Logger.Debug("failed to release the replaced data of a part", "bucket", addr.Bucket, "err", err)
		}
	}
	view, err := r.readForRepair(ctx, group, addr)
	if err != nil || view.State == nil || view.State.Current == nil {
		return state, err
	}
	if addr.Kind != metadata.KindObject {
		return r.classifyPart(ctx, group, addr, view.State, chunks)
	}

	err = r.Versions(group, addr, view, work.ExistingThroughout).EachOwner(ctx, func(v *metadata.Version) (err error) {
		versionState, _ := chunks.classify(v)
		if versionState == loss.Readable {
			versionState, err = r.recheckWriteOff(ctx, addr, v)
		}
		if versionState == loss.WrittenOff {
			r.lostRecords.setWrittenOff(addr, true)
		}
		if versionState != loss.Readable && state != loss.Lost {
			state = versionState
		}
		return err
	})
	return state, err
}

// recheckWriteOff returns WrittenOff if v has a write-off that still applies, and otherwise
// Readable.
func (r *Repairs) recheckWriteOff(ctx context.Context, addr metadata.Address, v *metadata.Version) (loss.State, error) {
	if v.WriteOff == nil {
		return loss.Readable, nil
	}
	writtenOff, err := r.WriteOffs.Recheck(ctx, addr, v)
	return loss.Classify(loss.Facts{WrittenOff: writtenOff}), err
}

// classifyPart is classifyRegister for a part or an upload. Once the upload is completed, the
// write-offs of its owners apply. The owners are the object versions that consist of its parts.
func (r *Repairs) classifyPart(
	ctx context.Context, group placement.Group, addr metadata.Address, part *metadata.State, chunks lostChunks,
) (loss.State, error) {
	// Read the upload before the object. In the other order, a completion between the two reads
	// would make it seem that the part has neither an owner nor an open upload.
	uploadAddr := metadata.Address{Kind: metadata.KindUpload, Bucket: addr.Bucket, Key: addr.Key, Upload: addr.Upload}
	upload, err := r.readForRepair(ctx, group, uploadAddr)
	if err != nil {
		return loss.Readable, err
	}
	objectAddr := objectAddressOf(addr)
	owners, err := r.versionsFromUpload(ctx, group, objectAddr, addr.Upload)
	if err != nil {
		return loss.Readable, err
	}

	if len(chunks) == 0 {
		// Nothing is lost any more. Remove the part's write-off last: if this repair fails, only
		// that write-off makes the next one check the owners again.
		for i := range owners {
			if _, err := r.recheckWriteOff(ctx, objectAddr, &owners[i]); err != nil {
				return loss.Readable, err
			}
		}
		return r.recheckWriteOff(ctx, addr, part.Current)
	}

	state, lostData := chunks.classify(part.Current)
	if len(owners) == 0 {
		uploadIsOpen := upload.State != nil && upload.State.Current.IsIncompleteUpload()
		if !uploadIsOpen {
			return loss.Readable, nil // The data awaits garbage collection.
		}
		r.lostRecords.setWrittenOff(addr, state == loss.WrittenOff)
		return state, nil
	}

	hasNoWriteOff := func(v metadata.Version) bool { return !v.IsWrittenOff() }
	if slices.ContainsFunc(owners, hasNoWriteOff) {
		// If the part number was uploaded more than once, the manifest may reference the replaced
		// data, which is in State.Dead.
		if state != loss.Readable || slices.ContainsFunc(part.Dead, chunks.affects) {
			return loss.Lost, nil
		}
		return loss.Readable, nil
	}

	// All owners are written off, so the part inherits their write-off.
	if state == loss.Lost {
		writeOff := metadata.WriteOff{Data: lostData, Time: owners[0].WriteOff.Time}
		err = r.WriteOffs.MarkDependent(ctx, addr, part.Current, writeOff)
	}
	return loss.WrittenOff, err
}

// versionsFromUpload returns the versions of an object that consist of the parts of an upload.
func (r *Repairs) versionsFromUpload(
	ctx context.Context, group placement.Group, objectAddr metadata.Address, upload metadata.UploadID,
) ([]metadata.Version, error) {
	view, err := r.readForRepair(ctx, group, objectAddr)
	if err != nil {
		return nil, err
	}
	var versions []metadata.Version
	err = r.Versions(group, objectAddr, view, work.ExistingThroughout).EachOwner(ctx, func(v *metadata.Version) error {
		if v.Manifest != nil && v.Upload == upload {
			versions = append(versions, *v)
		}
		return nil
	})
	return versions, err
}

// objectAddressOf returns the address of the object that a register belongs to.
func objectAddressOf(addr metadata.Address) metadata.Address {
	return metadata.Address{Kind: metadata.KindObject, Bucket: addr.Bucket, Key: addr.Key}
}

// readRepairTasksOfKey returns one task for each register of a key that the online members have
// queued.
func (l *Lists) readRepairTasksOfKey(
	ctx context.Context, group placement.Group, key metadata.Address, kinds ...metadata.RegisterKind,
) (tasks map[string]*repairTask, err error) {
	tasks = map[string]*repairTask{}
	for _, driveNum := range group.Drives {
		drive, online := l.Drive(driveNum)
		if !online {
			continue
		}
		addRowOfKey := func(row *metadata.RepairRow) (more bool) {
			if row.Address.Bucket != key.Bucket || !bytes.Equal(row.Address.Key, key.Key) {
				return false
			}
			getOrAddTask(tasks, row.Address).addRow(driveNum, row)
			return true
		}
		for _, kind := range kinds {
			readErr := object.EachRepair(ctx, drive, kind, key.Bucket, key.Key, keyRepairRowsPageSize, addRowOfKey)
			err = errors.Join(err, readErr)
		}
	}
	return tasks, err
}

// keyRepairRowsPageSize is small, because most keys have at most one repair row of each kind.
const keyRepairRowsPageSize = 16

// AfterWriteOff repairs the registers of a key, so that their repair rows are removed from all
// members immediately. If it fails, the repair passes of the members do that later.
func (p *Passes) AfterWriteOff(ctx context.Context, bucket uint64, key []byte) error {
	defer p.workLists.Nudge()
	layout := p.Layout()
	group := layout.Group(layout.PartitionOf(bucket, key))
	addr := metadata.Address{Kind: metadata.KindObject, Bucket: bucket, Key: key}
	tasks, err := p.workLists.readRepairTasksOfKey(ctx, group, addr, metadata.KindObject, metadata.KindUpload, metadata.KindPart)
	getOrAddTask(tasks, addr) // Repair the object even if it has no repair row.

	for _, task := range tasks {
		_, repairErr := p.Repairs.repairRegister(ctx, task)
		if !errors.Is(repairErr, ErrLost) { // Other versions of the key may still be lost.
			err = errors.Join(err, repairErr)
			p.mu.Lock()
			delete(p.backoffs, task.Key)
			p.mu.Unlock()
		}
	}
	return err
}

// recheckListedLosses reads the registers in p.Lost again, because another process may have
// deleted, overwritten or written off their versions.
//
//   - For a lost register, it adds a task, because the repair rows may all be on other nodes.
//   - A written-off register is no longer listed as such if none of its versions has a write-off.
func (p *Passes) recheckListedLosses(ctx context.Context, tasks map[string]*repairTask) {
	layout := p.Layout()
	lost, _ := p.Lost.Addresses()
	work.Each(p.Concurrency, slices.Concat(lost, p.Lost.WrittenOff()), func(addr metadata.Address) {
		group := layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
		view, err := p.Repairs.readForRepair(ctx, group, addr)
		if indexOf(lost, addr) >= 0 {
			p.mu.Lock()
			defer p.mu.Unlock()
			task := getOrAddTask(tasks, addr)
			if err == nil {
				task.lostStateID = work.StateOf(view)
			}
			return
		}

		if err == nil && p.hasNoWriteOff(ctx, group, addr, view) {
			p.Lost.setWrittenOff(addr, false)
		}
	})
}

// errWriteOffFound ends the search of hasNoWriteOff.
var errWriteOffFound = errors.New("stopped the search: found an object version whose loss is written off")

// hasNoWriteOff reports whether all versions of a register could be read, and none is written off.
func (p *Passes) hasNoWriteOff(ctx context.Context, group placement.Group, addr metadata.Address, view *metadata.View) bool {
	err := p.EachVersion(ctx, group, addr, view, func(v *metadata.Version) error {
		if v.IsWrittenOff() {
			return errWriteOffFound
		}
		return nil
	})
	return err == nil
}

// refillLostList adds to p.Lost, whose size is limited, the lost registers that did not fit
// earlier. The argument complete means that every register on the work lists has been attempted.
func (p *Passes) refillLostList(complete bool) {
	var lost []metadata.Address
	p.mu.Lock()
	for _, retryState := range p.backoffs {
		if retryState.lostAddr != nil && len(lost) <= MaxLost {
			lost = append(lost, *retryState.lostAddr)
		}
	}
	p.mu.Unlock()

	if complete {
		p.Lost.resetTruncated()
	}
	for _, addr := range lost {
		p.Lost.add(addr)
	}
}
