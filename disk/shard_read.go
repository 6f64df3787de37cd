package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// InlineShard returns the inline shard for a data ID, or errs.NotFound if there is none.
func (d *Drive) InlineShard(ctx context.Context, id erasure.DataID) ([]byte, error) {
	return call(ctx, d, "disk.InlineShard", func(context.Context) ([]byte, error) {
		row, err := d.row(shardChunk{id, 0})
		if err != nil {
			return nil, err
		}
		if row == nil || row.Inline == nil {
			return nil, errs.E("disk.InlineShard", errs.NotFound, "no such shard")
		}
		return row.Inline, nil
	})
}

// OpenShard opens a shard file for reading. It stays readable after the shard was deleted. The
// error is errs.NotFound when the file is absent. Unreadable blocks read as damaged ones; see
// damage_badsectors.go.
//
// A shard that clients have recently read is read through the page cache; see shard_rereads.go.
// Background work, such as a repair, always reads the disk, and does not count as a read.
func (d *Drive) OpenShard(ctx context.Context, id erasure.ShardID) (erasure.Source, error) {
	forClient := rpc.MetaOf(ctx).Priority < rpc.Background
	if forClient {
		d.resizeRereads()
	}
	if forClient && d.rereads.shouldCache(id) {
		hot, err := d.openHot(ctx, id)
		if err != nil {
			return nil, err
		}
		return hot, nil
	}

	src, err := d.openShard(ctx, id, d.files.Open)
	if err != nil {
		return nil, err
	}
	src.forClient = forClient
	return src, nil
}

// openShard opens a shard file with the given open function. Callers that verify the shard must
// pass d.files.Open, so that they read from the disk instead of the page cache.
func (d *Drive) openShard(ctx context.Context, id erasure.ShardID, open func(name string) (vfsx.Reader, error)) (*shardSource, error) {
	return callOr(ctx, d, "disk.OpenShard", func(context.Context) (*shardSource, error) {
		r, name, err := d.openGuarded(id, open)
		if vfsx.IsNotExist(err) {
			return nil, d.missingFileError(name, errs.E("disk.OpenShard", errs.NotFound, "no such shard"))
		}
		if err != nil {
			return nil, d.readFailed(name, err)
		}
		return &shardSource{d: d, r: r, name: name, id: id}, nil
	}, func(s *shardSource) { _ = s.Close() })
}

// missingFileError chooses the error to report for a shard file that does not exist. If the drive's
// directory is still present, it returns the error that the caller passed in. Otherwise the disk
// has been unmounted and the shard's state is unknown, so it returns a read error.
func (d *Drive) missingFileError(name string, missing error) error {
	if err := d.Present(); err != nil {
		return d.readFailed(name, err)
	}
	for _, path := range []string{name, d.fs.PathDir(name)} {
		if d.isDanglingLink(path) {
			return d.readFailed(name, fmt.Errorf("%s is a dangling link", path))
		}
	}
	return missing
}

// readFailed counts a failed read and returns the error for the caller.
func (d *Drive) readFailed(name string, err error) error {
	if k := errs.KindOf(err); k == errs.Canceled || k == errs.Timeout || errors.Is(err, errUnreadableFile) {
		return err
	}
	if vfsx.Exhausted(err) {
		// A resource limit is not a drive fault; see Drive.failed.
		return &errs.Error{Op: "disk.Read", Kind: errs.Busy, Err: err}
	}
	d.onReadFailed("read", name, err)
	d.stats.failedShardReads.Add(1)
	d.stats.needsReadTest.Store(true)
	if f := d.faultError(); f != nil {
		return f
	}
	return &errs.Error{Op: "disk.Read", Kind: errs.Drive, Msg: "shard cannot be read", Err: err}
}

// shardSource implements erasure.Source.
type shardSource struct {
	d    *Drive
	r    vfsx.Reader
	name string
	id   erasure.ShardID

	forClient bool // Close adds the blocks that were read to the shard's history.
	cached    bool // read through the page cache
	read      blockSet
}

// ReadAt implements erasure.Source. Because the caller owns p, ReadAt blocks until the kernel
// returns, even if ctx is done.
func (s *shardSource) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	if err := ctx.Err(); err != nil {
		return 0, errs.Wrap("disk.ReadAt", err)
	}
	if err := s.d.faultError(); err != nil {
		return 0, err
	}

	start := time.Now()
	n, err := s.r.ReadAt(p, off)
	s.recordRead(off, n, start)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return n, s.d.readFailed(s.name, err)
	}
	if !s.cached {
		s.d.ClearReadProblem()
	}
	return n, err
}

// recordRead counts a read of n bytes at off that has just finished.
func (s *shardSource) recordRead(off int64, n int, start time.Time) {
	s.read.add(off, n)
	s.d.stats.reads.record(start)
	if !s.cached {
		s.d.stats.uncachedReads.record(start)
	}
}

func (s *shardSource) Close() error {
	if s.forClient {
		s.d.rereads.recordRead(s.id, &s.read, s.r.Size())
	}
	return s.r.Close()
}
