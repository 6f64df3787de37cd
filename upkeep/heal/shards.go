package heal

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/node/probe"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Shards verifies shards and rewrites those that are missing or damaged.
type Shards struct {
	*work.Env
	OldDrives      OldDrives // optional
	workLists      *Lists
	copyBuffers    *bufpool.Pool
	Written, Bytes atomic.Int64 // shards written and read back, and total bytes written
}

// NewShards returns a Shards.
func NewShards(env *work.Env, workLists *Lists) *Shards {
	return &Shards{Env: env, workLists: workLists, copyBuffers: bufpool.New(bufpool.Options{})}
}

// ShardState is the result of checking one shard.
type ShardState struct {
	Num   uint16
	Drive node.Drive // nil if offline
	Good  bool
	// damaged means that the shard exists but failed verification. It may still have the only
	// intact copy of some blocks.
	damaged bool
	// Presumed means that the shard is assumed to be good and was not checked.
	Presumed bool
	// Former is the source drive if the shard is being moved to Drive. It is nil if there is no
	// move or the source drive is offline.
	Former node.Drive
}

// shardProblems summarizes the shards that are not known to be intact.
type shardProblems struct {
	offline []uint16 // offline drives that should have a shard
	damaged int      // shards on online drives that could not be repaired
	// lossEvidence is the result of examining a chunk that could not be rebuilt.
	lossEvidence loss.Chunk
	// pendingMoveErr is set if a lost chunk has shards that a move must still copy to their new
	// drives.
	pendingMoveErr error
	// unreadable means that damage prevents reading the data, although that proves no loss.
	unreadable bool
}

var (
	// errTooFewShards means that too few of the reachable shards are intact.
	errTooFewShards = errs.E("heal.Chunk", errs.Unavailable, "too few intact shards were found")
	// errOtherWriter means that the shard is already being written. That is normal, because the node
	// of every member repairs a register.
	errOtherWriter = errs.E("heal.createShard", errs.Exists, "the shard is already being written, probably by another node's repair")
	// ErrLost means that package loss classifies the data as lost.
	ErrLost = errs.E("heal.Chunk", errs.Corrupt, "data is lost: all drives are online, but too few intact shards remain")
)

// Chunk verifies every shard of one chunk and rewrites those that are missing or damaged. It
// returns the shards that remain bad.
func (s *Shards) Chunk(
	ctx context.Context, layout *placement.Layout, group placement.Group, addr metadata.Address, data *metadata.Data,
	chunkIndex uint32,
) (problems shardProblems, err error) {
	chunkGroup := work.ChunkGroup(layout, group, data, chunkIndex)
	chunk := work.ChunkOf(addr, data, chunkIndex)
	holders, err := probe.Locate(chunkGroup, data)
	if err != nil {
		return problems, err
	}
	prober := probe.Prober{Drive: s.Drive, Check: probe.Verify(s.Pace.Take)}
	shards := make([]ShardState, len(holders))
	var toRebuild []int
	for shardIndex := range shards {
		shard := &shards[shardIndex]
		if source := holders[shardIndex].Source; source != 0 {
			shard.Former, _ = s.Drive(source)
		}
		result := prober.On(ctx, holders[shardIndex].Member, chunk, shardIndex)
		shard.Num = result.Num
		shard.Drive = result.Drive
		switch evidence := result.Evidence; {
		case evidence == probe.Intact:
			shard.Good = true
		case evidence == probe.Damaged:
			s.Logger.Warn("found a damaged shard", "drive", shard.Num, "shard", chunk.Shard(shardIndex).String(), "err", result.Err)
			shard.damaged = true
			toRebuild = append(toRebuild, shardIndex)
		case evidence == probe.Missing:
			toRebuild = append(toRebuild, shardIndex)
		case evidence == probe.Offline, evidence == probe.Slow && ctx.Err() == nil:
			shard.Drive = nil
			problems.offline = append(problems.offline, shard.Num)
		case evidence == probe.Unreadable && !data.Inline() && isResponsive(ctx, shard.Drive, chunk):
			// The drive has no other shard with which to show that it works.
			// A new file may help, although the error is no evidence of loss.
			s.Logger.Warn("found an unreadable shard", "drive", shard.Num, "shard", chunk.Shard(shardIndex).String(), "err", result.Err)
			shard.damaged = true
			toRebuild = append(toRebuild, shardIndex)
		default: // the drive is not healthy enough to write to
			problems.damaged++
		}
	}
	if len(toRebuild) == 0 {
		return problems, nil
	}
	err = s.rebuild(ctx, addr, data, chunk, shards, toRebuild)
	hasTooFewShards := err != nil && countIntactShards(shards) < int(data.Profile.Data)
	if hasTooFewShards && s.copyFromReplacedDrives(ctx, addr, data, chunk, shards, toRebuild) {
		toRebuild = slices.DeleteFunc(toRebuild, func(shardIndex int) bool { return shards[shardIndex].Good })
		err = s.rebuild(ctx, addr, data, chunk, shards, toRebuild)
	}
	if err != nil && countIntactShards(shards) < int(data.Profile.Data) && s.Pace.Take(ctx, work.NominalBytes) == nil {
		examiner := object.ShardExaminer{Drive: s.Drive, Layout: s.Layout, Retired: s.Retired, Coders: s.Coders, Timeout: s.Bound(chunk.Size)}
		if problems.lossEvidence = examiner.Chunk(ctx, group.Partition, data, chunkIndex, true); problems.lossEvidence.State() == loss.Lost {
			problems.pendingMoveErr = s.copySurvivingShards(ctx, addr, data, chunk, shards)
			return problems, errors.Join(ErrLost, err)
		}
		problems.unreadable = problems.lossEvidence.State() == loss.Unavailable &&
			slices.ContainsFunc(shards, func(shard ShardState) bool { return shard.damaged })
	}
	for _, shardIndex := range toRebuild {
		if !shards[shardIndex].Good {
			problems.damaged++
		}
	}
	return problems, err
}

// rebuild rewrites the shards with the indexes in toRebuild.
func (s *Shards) rebuild(
	ctx context.Context, addr metadata.Address, data *metadata.Data, chunk erasure.Chunk, shards []ShardState, toRebuild []int,
) error {
	if data.Inline() {
		return s.rebuildInline(ctx, addr, data, shards, toRebuild)
	}
	return s.RebuildFiles(ctx, addr, data, chunk, shards, toRebuild)
}

// copySurvivingShards returns nil if the source drives of moves have nothing left that could help
// to recover a lost chunk. It copies damaged files too, because they can have intact blocks.
func (s *Shards) copySurvivingShards(ctx context.Context, addr metadata.Address, data *metadata.Data, chunk erasure.Chunk, shards []ShardState) error {
	for shardIndex := range shards {
		shard := &shards[shardIndex]
		if shard.Former == nil || shard.Good {
			continue
		}
		err := s.VerifyShard(ctx, shard.Former, chunk, shardIndex)
		if errs.Is(err, errs.Corrupt) && !data.Inline() && !shard.damaged && shard.Drive != nil {
			err = s.copyShard(ctx, addr, data, chunk, shardIndex, shard, func(ctx context.Context, id erasure.ShardID) (erasure.Source, error) {
				src, err := shard.Former.OpenShard(ctx, id)
				return zeroPadded{src}, err
			})
		}
		if !errs.Is(err, errs.NotFound) && !errs.Is(err, errs.Corrupt) {
			return errors.Join(errs.E("heal.copySurvivingShards", errs.Unavailable, "a surviving shard of a lost object could not be copied to its new drive yet"), err)
		}
	}
	return nil
}

// zeroPadded extends a truncated file with zeros, which fail verification like any other damage.
type zeroPadded struct{ erasure.Source }

func (z zeroPadded) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	n, err := z.Source.ReadAt(ctx, p, off)
	if !isEndOfFile(err) {
		return n, err
	}
	clear(p[n:])
	return len(p), nil
}

func isEndOfFile(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// isResponsive reports whether a drive that failed to read a shard is otherwise working. A failed
// drive rejects every call.
func isResponsive(ctx context.Context, drive node.Drive, chunk erasure.Chunk) bool {
	_, err := drive.ShardRows(ctx, chunk.Data, chunk.Index, 1)
	return err == nil
}

// rebuildInline rewrites inline shards.
func (s *Shards) rebuildInline(
	ctx context.Context, addr metadata.Address, data *metadata.Data, shards []ShardState, toRebuild []int,
) error {
	rows := make([][]byte, len(shards))
	sourceCount := 0
	for shardIndex := range shards {
		shard := &shards[shardIndex]
		if shard.Good {
			sourceCount++
			row, err := shard.Drive.InlineShard(ctx, data.ID)
			if err != nil {
				continue // RebuildInline fails if too few sources remain
			}
			rows[shardIndex] = row
		} else if shard.Former != nil {
			if row, err := shard.Former.InlineShard(ctx, data.ID); err == nil && row != nil &&
				erasure.VerifyInline(data.Profile, data.ID, data.Size, shardIndex, row) == nil {
				rows[shardIndex] = row
				sourceCount++
			}
		}
	}
	repairedShards := make([][]byte, len(shards))
	var toReconstruct []int // shards that cannot be copied from a source drive
	for _, shardIndex := range toRebuild {
		if repairedShards[shardIndex] = rows[shardIndex]; repairedShards[shardIndex] == nil {
			toReconstruct = append(toReconstruct, shardIndex)
		}
	}
	var failures []error
	if len(toReconstruct) > 0 {
		rebuilt, err := s.Coders.RebuildInline(data.Profile, data.ID, data.Size, rows, toReconstruct)
		if sourceCount < int(data.Profile.Data) {
			err = errors.Join(errTooFewShards, err)
		}
		failures = append(failures, err)
		for _, shardIndex := range toReconstruct {
			if err == nil {
				repairedShards[shardIndex] = rebuilt[shardIndex]
			}
		}
	}
	for _, shardIndex := range toRebuild {
		shard := &shards[shardIndex]
		if repairedShards[shardIndex] == nil {
			continue
		}
		if err := shard.Drive.PersistShard(ctx, addr,
			&metadata.Persist{Data: *data, Index: uint8(shardIndex), Inline: repairedShards[shardIndex]}); err != nil {
			failures = append(failures, err)
			continue
		}
		failures = append(failures, s.verifyWritten(ctx,
			erasure.Chunk{Data: data.ID, Profile: data.Profile, Size: data.Size}, shardIndex, shard))
		s.Bytes.Add(int64(len(repairedShards[shardIndex])))
	}
	return errors.Join(failures...)
}

// RebuildFiles rewrites the shard files with the indexes in toRebuild.
//
// A drive keeps a damaged file until its replacement is durable, but releases up to 9f32b127 remove
// the file first, which destroys its intact blocks. A damaged file is therefore replaced only if the
// sources are known to be sufficient. That is the case if k shards are good. Otherwise the damaged
// shards are handled one at a time, each after a trial run has reconstructed every stripe. Once no
// node can run such a release, the sources include the damaged file itself.
func (s *Shards) RebuildFiles(
	ctx context.Context, addr metadata.Address, data *metadata.Data, chunk erasure.Chunk, shards []ShardState,
	toRebuild []int,
) error {
	var missing, damaged []int
	for _, shardIndex := range toRebuild {
		// If the shard is being moved, copy it from its source drive. If the copy would replace a
		// damaged shard, verify the source first.
		if shard := &shards[shardIndex]; shard.Former != nil &&
			(!shard.damaged || s.VerifyShard(ctx, shard.Former, chunk, shardIndex) == nil) {
			if s.copyShard(ctx, addr, data, chunk, shardIndex, shard, shard.Former.OpenShard) == nil {
				continue
			}
		}
		if shards[shardIndex].damaged {
			damaged = append(damaged, shardIndex)
		} else {
			missing = append(missing, shardIndex)
		}
	}
	var failures []error
	if len(missing) > 0 {
		err := s.writeFiles(ctx, addr, data, chunk, shards, missing)
		// If no shard was unreachable, the failure means that too few intact shards remain.
		if shardsErr := (*erasure.ShardsError)(nil); errors.As(err, &shardsErr) && len(shardsErr.Unreachable) == 0 {
			err = errors.Join(errTooFewShards, err)
		}
		failures = append(failures, err)
	}
	for len(damaged) > 0 {
		if countIntactShards(shards) >= int(chunk.Profile.Data) {
			failures = append(failures, s.writeFiles(ctx, addr, data, chunk, shards, damaged))
			break
		}
		shardIndex := damaged[0]
		damaged = damaged[1:]
		err := s.dryRunRebuild(ctx, chunk, shards, shardIndex)
		if err == nil {
			err = s.writeFiles(ctx, addr, data, chunk, shards, []int{shardIndex})
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

func countIntactShards(shards []ShardState) (count int) {
	for i := range shards {
		if shards[i].Good {
			count++
		}
	}
	return count
}

// discardSink is the sink of a trial run.
type discardSink struct{}

func (discardSink) Write(context.Context, []byte) error { return nil }

// sourceOpener returns a function that opens the existing shards. Every block read from them is
// verified.
func sourceOpener(chunk erasure.Chunk, shards []ShardState) func(context.Context, int) (erasure.Source, error) {
	return func(ctx context.Context, shardIndex int) (erasure.Source, error) {
		ctx = probe.Uncached(ctx)
		shard := &shards[shardIndex]
		err := errs.E("heal.sourceOpener", errs.NotFound, "the shard is unavailable and cannot be used for the rebuild")
		if shard.Good || shard.damaged {
			var src erasure.Source
			if src, err = shard.Drive.OpenShard(ctx, chunk.Shard(shardIndex)); err == nil {
				return src, nil
			}
		}
		if shard.Former != nil {
			// A shard is missing only if both drives report that. Its own drive may just be busy.
			if src, sourceDriveErr := shard.Former.OpenShard(ctx, chunk.Shard(shardIndex)); !errs.Is(sourceDriveErr, errs.NotFound) {
				return src, sourceDriveErr
			}
		}
		return nil, err
	}
}

// persistFile makes a shard file durable and records its existence.
func persistFile(
	ctx context.Context, addr metadata.Address, data *metadata.Data, chunk erasure.Chunk, shardIndex int,
	dest node.Drive,
) error {
	if chunk.Index == 0 {
		return dest.PersistShard(ctx, addr, &metadata.Persist{Data: *data, Index: uint8(shardIndex)})
	}
	return dest.PersistChunk(ctx, data.ID, chunk.Index)
}

// createShard creates the file for a missing or damaged shard. For a damaged shard, the caller must have
// checked that it can be rewritten.
//
// A shard that was missing may exist by now, for example as a copy from a retired drive, and the
// object may depend on it. It is replaced only if confirmRebuildable reports that it can be
// rewritten.
func createShard(
	ctx context.Context, shard *ShardState, chunk erasure.Chunk, shardIndex int, confirmRebuildable func() error,
) (disk.ShardWriter, error) {
	spec := disk.ShardSpec{ID: chunk.Shard(shardIndex), FileSize: erasure.ShardFileSize(chunk.Profile, chunk.Size),
		Owner: chunk.Owner, Replace: shard.damaged}
	writer, err := shard.Drive.CreateShard(ctx, spec)
	if !spec.Replace && errs.Is(err, errs.Exists) {
		if err := confirmRebuildable(); err != nil {
			return nil, err
		}
		spec.Replace = true
		writer, err = shard.Drive.CreateShard(ctx, spec)
	}
	if errs.Is(err, errs.Exists) {
		return nil, errOtherWriter
	}
	return writer, err
}

// dryRunRebuild reconstructs a shard without writing it.
func (s *Shards) dryRunRebuild(ctx context.Context, chunk erasure.Chunk, shards []ShardState, shardIndex int) error {
	return s.rebuildWithTimeout(ctx, chunk, shards, map[int]erasure.Sink{shardIndex: discardSink{}}, nil)
}

// writeFiles replaces the shards with the indexes in toRebuild. Each file is complete and synced
// before a database row records its existence.
func (s *Shards) writeFiles(
	ctx context.Context, addr metadata.Address, data *metadata.Data, chunk erasure.Chunk, shards []ShardState,
	toRebuild []int,
) error {
	sinks := map[int]erasure.Sink{}
	abortFuncs := map[int]func(){}
	defer func() {
		for _, abort := range abortFuncs {
			abort()
		}
	}()
	var failures []error
	size := erasure.ShardFileSize(chunk.Profile, chunk.Size)
	for _, shardIndex := range toRebuild {
		writer, err := createShard(ctx, &shards[shardIndex], chunk, shardIndex,
			func() error { return s.dryRunRebuild(ctx, chunk, shards, shardIndex) })
		if err != nil {
			failures = append(failures, err)
			continue
		}
		sinks[shardIndex], abortFuncs[shardIndex] = writer, func() { writer.Abort() }
	}
	if len(sinks) == 0 {
		return errors.Join(failures...)
	}
	err := s.rebuildWithTimeout(ctx, chunk, shards, sinks, func(shardIndex int, err error) {
		if shards[shardIndex].Presumed {
			s.workLists.Note(addr)
		}
	})
	var partialErr *erasure.RebuildError
	if err != nil && !errors.As(err, &partialErr) {
		return errors.Join(append(failures, err)...)
	}
	for _, shardIndex := range slices.Sorted(maps.Keys(sinks)) {
		if partialErr != nil && partialErr.Failed[shardIndex] != nil {
			failures = append(failures, partialErr.Failed[shardIndex])
			continue
		}
		shard := &shards[shardIndex]
		if err = persistFile(ctx, addr, data, chunk, shardIndex, shard.Drive); err != nil {
			failures = append(failures, err)
			continue
		}
		delete(abortFuncs, shardIndex)
		failures = append(failures, s.verifyWritten(ctx, chunk, shardIndex, shard))
		s.Bytes.Add(size)
	}
	return errors.Join(failures...)
}

// copyShard copies a shard file from another drive, such as the source drive of a move. It does not
// verify the source. It reads the copy back instead, and marks it as damaged if verification fails.
func (s *Shards) copyShard(ctx context.Context, addr metadata.Address, data *metadata.Data, chunk erasure.Chunk, shardIndex int, shard *ShardState,
	open func(context.Context, erasure.ShardID) (erasure.Source, error),
) error {
	src, err := open(probe.Uncached(ctx), chunk.Shard(shardIndex))
	if err != nil {
		return err
	}
	defer src.Close()
	size := erasure.ShardFileSize(chunk.Profile, chunk.Size)
	writer, err := createShard(ctx, shard, chunk, shardIndex,
		func() error { return erasure.VerifyShard(ctx, src, chunk, shardIndex, s.Coders) })
	if err != nil {
		return err
	}
	if err := s.copyFile(ctx, src, writer, size); err != nil {
		writer.Abort()
		return err
	}
	if err := persistFile(ctx, addr, data, chunk, shardIndex, shard.Drive); err != nil {
		writer.Abort()
		return err
	}
	s.Bytes.Add(size)
	err = s.verifyWritten(ctx, chunk, shardIndex, shard)
	shard.damaged = errs.Is(err, errs.Corrupt)
	return err
}

func (s *Shards) copyFile(ctx context.Context, src erasure.Source, dest erasure.Sink, size int64) error {
	buf := s.copyBuffers.Get(copyBufferSize)
	defer buf.Release()
	for offset := int64(0); offset < size; {
		piece := buf.Bytes()[:min(copyBufferSize, size-offset)]
		if err := s.Pace.Take(ctx, 2*len(piece)); err != nil {
			return err
		}
		bytesRead, err := src.ReadAt(ctx, piece, offset)
		if bytesRead < len(piece) && err != nil && !isEndOfFile(err) { // The rest of the file may be intact.
			return errs.As("heal.copyFile", errs.Unavailable, err)
		} else if bytesRead < len(piece) {
			return errs.As("heal.copyFile", errs.Corrupt, errors.Join(err, errs.E("heal.copyFile", errs.Corrupt, "failed to copy a shard: the source file is shorter than expected")))
		}
		if err := dest.Write(ctx, piece); err != nil {
			return err
		}
		offset += int64(bytesRead)
	}
	return nil
}

// copyBufferSize is the number of bytes copied at a time.
const copyBufferSize = 1 << 20

// rebuildWithTimeout runs erasure.Rebuild with a timeout and the background rate limit. timedSink
// reports a stalled write, and the erasure reader replaces a stalled source with another shard. The
// timeout covers all other delays, except those of slow links.
//
// The callback may be nil. Otherwise it is called for each missing or corrupt source, from any
// goroutine.
func (s *Shards) rebuildWithTimeout(
	ctx context.Context, chunk erasure.Chunk, shards []ShardState, sinks map[int]erasure.Sink,
	onDamage func(shardIndex int, err error),
) error {
	size := erasure.ShardFileSize(chunk.Profile, chunk.Size)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	throttledTime := new(work.Stopwatch)
	limit := s.Bound(size * int64(int(chunk.Profile.Data)+len(sinks)))
	ctx, stop := throttledTime.StartTimeout(ctx, limit, func() { cancel(context.DeadlineExceeded) })
	defer stop()
	timedSinks := make(map[int]erasure.Sink, len(sinks))
	reuseIntactBlocks := countIntactShards(shards) < int(chunk.Profile.Data)
	for shardIndex, sink := range sinks {
		reuseIntactBlocks = reuseIntactBlocks && shards[shardIndex].damaged
		// Charge the reads to the rate limit together with the writes that they produce.
		timedSinks[shardIndex] = timedSink{sink, s.BoundedDrives, shards[shardIndex].Num,
			throttledTime.Pausing(s.Pace.Take), 1 + int(chunk.Profile.Data)/len(sinks)}
	}
	return erasure.Rebuild(ctx, chunk, sourceOpener(chunk, shards), timedSinks,
		erasure.ReadOptions{Coders: s.Coders, OnDamage: onDamage, ReuseBlocks: reuseIntactBlocks})
}

// timedSink reports writes that take too long. It cannot abandon them, because the buffer belongs
// to the caller.
type timedSink struct {
	erasure.Sink
	drivesWithTimeout     *work.BoundedDrives
	drive                 uint16
	throttle              func(context.Context, int) error
	ioBytesPerByteWritten int // bytes of I/O charged per byte written
}

func (s timedSink) Write(ctx context.Context, p []byte) error {
	if err := s.throttle(ctx, len(p)*s.ioBytesPerByteWritten); err != nil {
		return err
	}
	timer := new(stall.Timer)
	ctx = timer.Attach(ctx)
	timer.AfterFunc(s.drivesWithTimeout.Bound(int64(len(p))), func() { s.drivesWithTimeout.Late(s.drive) })
	defer timer.Stop()
	return s.Sink.Write(ctx, p)
}

// verifyWritten reads a written shard back. Only then does the shard count as repaired.
func (s *Shards) verifyWritten(ctx context.Context, chunk erasure.Chunk, shardIndex int, shard *ShardState) error {
	if err := s.VerifyShard(ctx, shard.Drive, chunk, shardIndex); err != nil {
		return err
	}
	shard.Good = true
	s.Written.Add(1)
	return nil
}
