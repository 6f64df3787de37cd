package heal

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Shards verifies shards and rewrites those that are missing or damaged.
type Shards struct {
	*work.Env
	lists          *Lists
	features       upgrade.Gate
	copies         *bufpool.Pool
	Written, Bytes atomic.Int64 // shards written and read back, and total bytes written
}

// NewShards returns a Shards.
func NewShards(e *work.Env, lists *Lists, features upgrade.Gate) *Shards {
	return &Shards{Env: e, lists: lists, features: features, copies: bufpool.New(bufpool.Options{})}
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

// bad summarizes the shards that are not known to be intact.
type bad struct {
	away    []uint16 // offline drives that should have a shard
	damaged int      // shards on online drives that could not be repaired
}

var (
	// errShort means that too few of the reachable shards are intact.
	errShort = errs.E("heal.chunk", errs.Unavailable, "too few intact shards were found")
	// ErrLost means that too few shards are intact although all of them were reachable.
	ErrLost = errs.E("heal.chunk", errs.Corrupt, "data is lost: all drives are online, but too few intact shards remain")
)

// Chunk verifies every shard of one chunk and rewrites those that are missing or damaged. It
// returns the shards that remain bad.
func (h *Shards) Chunk(ctx context.Context, l *placement.Layout, g placement.Group, a metadata.Address, d *metadata.Data, i uint32) (b bad, err error) {
	cg := work.ChunkGroup(l, g, d, i)
	c := work.ChunkOf(a, d, i)
	places, err := work.PlacesOf(cg, d)
	if err != nil {
		return b, err
	}
	shards := make([]ShardState, d.Profile.N())
	var todo []int
	known := true // the state of every shard is known, except on permanently lost drives
	for j := range shards {
		s := &shards[j]
		s.Num = cg.Drives[places[j]]
		s.Former = h.Former(cg, places[j])
		if num, ok := cg.FormerAt(places[j]); ok && s.Former == nil {
			_, there := l.Drive(num)
			// the source drive of the move may have the shard, unless that drive is permanently
			// lost
			known = known && (!there || h.Retired(num))
		}
		if s.Drive, _ = h.Drive(s.Num); s.Drive == nil {
			b.away = append(b.away, s.Num)
			known = known && h.Retired(s.Num)
			continue
		}
		err := h.VerifyShard(ctx, s.Drive, c, j)
		switch {
		case err == nil:
			s.Good = true
		case errs.Is(err, errs.Corrupt):
			h.Logger.Warn("found a damaged shard", "drive", s.Num, "shard", c.Shard(j).String(), "err", err)
			s.damaged = true
			todo = append(todo, j)
		case errs.Is(err, errs.NotFound):
			todo = append(todo, j)
		case errs.Is(err, errs.Timeout) && ctx.Err() == nil:
			s.Drive = nil
			b.away = append(b.away, s.Num)
			known = false
		case !d.Inline() && errs.Is(err, errs.Drive) && isResponsive(ctx, s.Drive, c):
			// An unreadable sector can be repaired only by writing a new file. The readable blocks
			// are still usable as a source.
			h.Logger.Warn("found an unreadable shard", "drive", s.Num, "shard", c.Shard(j).String(), "err", err)
			s.damaged = true
			todo = append(todo, j)
		default: // the drive is not healthy enough to write to
			b.damaged++
			known = false
		}
	}
	if len(todo) == 0 {
		return b, nil
	}
	if d.Inline() {
		err = h.rebuildInline(ctx, a, d, shards, todo)
	} else {
		err = h.RebuildFiles(ctx, a, d, c, shards, todo)
	}
	if known && errors.Is(err, errShort) {
		err = errors.Join(ErrLost, err)
	}
	for _, j := range todo {
		if !shards[j].Good {
			b.damaged++
		}
	}
	return b, err
}

// isResponsive reports whether a drive that failed to read a shard is otherwise working. A failed
// drive rejects every call.
func isResponsive(ctx context.Context, d node.Drive, c erasure.Chunk) bool {
	_, err := d.ShardRows(ctx, c.Data, c.Index, 1)
	return err == nil
}

// rebuildInline rewrites inline shards.
func (h *Shards) rebuildInline(ctx context.Context, a metadata.Address, d *metadata.Data, shards []ShardState, todo []int) error {
	rows := make([][]byte, len(shards))
	sources := 0
	for j := range shards {
		s := &shards[j]
		if s.Good {
			sources++
			row, err := s.Drive.InlineShard(ctx, d.ID)
			if err != nil {
				continue // RebuildInline fails if too few sources remain
			}
			rows[j] = row
		} else if s.Former != nil {
			if row, err := s.Former.InlineShard(ctx, d.ID); err == nil && row != nil && erasure.VerifyInline(d.Profile, d.ID, d.Size, j, row) == nil {
				rows[j] = row
				sources++
			}
		}
	}
	made := make([][]byte, len(shards))
	var lacking []int // shards that cannot be copied from a source drive
	for _, j := range todo {
		if made[j] = rows[j]; made[j] == nil {
			lacking = append(lacking, j)
		}
	}
	var fails []error
	if len(lacking) > 0 {
		rebuilt, err := h.Coders.RebuildInline(d.Profile, d.ID, d.Size, rows, lacking)
		if sources < int(d.Profile.Data) {
			err = errors.Join(errShort, err)
		}
		fails = append(fails, err)
		for _, j := range lacking {
			if err == nil {
				made[j] = rebuilt[j]
			}
		}
	}
	for _, j := range todo {
		s := &shards[j]
		if made[j] == nil {
			continue
		}
		if err := s.Drive.PersistShard(ctx, a, &metadata.Persist{Data: *d, Index: uint8(j), Inline: made[j]}); err != nil {
			fails = append(fails, err)
			continue
		}
		fails = append(fails, h.verifyWritten(ctx, erasure.Chunk{Data: d.ID, Profile: d.Profile, Size: d.Size}, j, s))
		h.Bytes.Add(int64(len(made[j])))
	}
	return errors.Join(fails...)
}

// RebuildFiles rewrites the shard files with the indexes in todo.
//
// A drive keeps a damaged file until its replacement is durable, but releases up to 9f32b127 remove
// the file first, which destroys its intact blocks. A damaged file is therefore replaced only if the
// sources are known to be sufficient. That is the case if k shards are good. Otherwise the damaged
// shards are handled one at a time, each after a trial run has reconstructed every stripe. Once no
// node can run such a release, the sources include the damaged file itself.
func (h *Shards) RebuildFiles(ctx context.Context, a metadata.Address, d *metadata.Data, c erasure.Chunk, shards []ShardState, todo []int) error {
	var missing, damaged []int
	for _, j := range todo {
		// If the shard is being moved, copy it from its source drive. If the copy would replace a
		// damaged shard, verify the source first.
		if s := &shards[j]; s.Former != nil && (!s.damaged || h.VerifyShard(ctx, s.Former, c, j) == nil) {
			if h.copyShard(ctx, a, d, c, j, s, s.Former.OpenShard) == nil {
				continue
			}
		}
		if shards[j].damaged {
			damaged = append(damaged, j)
		} else {
			missing = append(missing, j)
		}
	}
	var fails []error
	if len(missing) > 0 {
		err := h.writeFiles(ctx, a, d, c, shards, missing)
		// If no shard was unreachable, the failure means that too few intact shards remain.
		if few := (*erasure.ShardsError)(nil); errors.As(err, &few) && len(few.Unreachable) == 0 {
			err = errors.Join(errShort, err)
		}
		fails = append(fails, err)
	}
	for len(damaged) > 0 {
		if countGood(shards) >= int(c.Profile.Data) {
			fails = append(fails, h.writeFiles(ctx, a, d, c, shards, damaged))
			break
		}
		j := damaged[0]
		damaged = damaged[1:]
		err := h.tryRebuild(ctx, c, shards, j)
		if err == nil {
			err = h.writeFiles(ctx, a, d, c, shards, []int{j})
		}
		fails = append(fails, err)
	}
	return errors.Join(fails...)
}

func countGood(shards []ShardState) (n int) {
	for i := range shards {
		if shards[i].Good {
			n++
		}
	}
	return n
}

// discard is the sink of a trial run.
type discard struct{}

func (discard) Write(context.Context, []byte) error { return nil }

// sources returns a function that opens the existing shards. Every block read from them is
// verified.
func sources(c erasure.Chunk, shards []ShardState) func(context.Context, int) (erasure.Source, error) {
	return func(ctx context.Context, j int) (erasure.Source, error) {
		s := &shards[j]
		err := errs.E("heal.open", errs.NotFound, "the shard is unavailable and cannot be used for the rebuild")
		if s.Good || s.damaged {
			var src erasure.Source
			if src, err = s.Drive.OpenShard(ctx, c.Shard(j)); err == nil {
				return src, nil
			}
		}
		if s.Former != nil {
			return s.Former.OpenShard(ctx, c.Shard(j))
		}
		return nil, err
	}
}

// persistFile makes a shard file durable and records its existence.
func persistFile(ctx context.Context, a metadata.Address, d *metadata.Data, c erasure.Chunk, j int, to node.Drive) error {
	if c.Index == 0 {
		return to.PersistShard(ctx, a, &metadata.Persist{Data: *d, Index: uint8(j)})
	}
	return to.PersistChunk(ctx, d.ID, c.Index)
}

// createShard creates the file for a missing or damaged shard. For a damaged shard, the caller must have
// checked that it can be rewritten.
//
// A shard that was missing may exist by now, for example as a copy from a retired drive, and the
// object may depend on it. It is replaced only if checkSources confirms that it can be rewritten.
func createShard(ctx context.Context, s *ShardState, c erasure.Chunk, j int, checkSources func() error) (disk.ShardWriter, error) {
	spec := disk.ShardSpec{ID: c.Shard(j), FileSize: erasure.ShardFileSize(c.Profile, c.Size), Owner: c.Owner, Replace: s.damaged}
	w, err := s.Drive.CreateShard(ctx, spec)
	if spec.Replace || !errs.Is(err, errs.Exists) {
		return w, err
	}
	if err := checkSources(); err != nil {
		return nil, err
	}
	spec.Replace = true
	return s.Drive.CreateShard(ctx, spec)
}

// tryRebuild reconstructs a shard without writing it.
func (h *Shards) tryRebuild(ctx context.Context, c erasure.Chunk, shards []ShardState, j int) error {
	return h.rebuild(ctx, c, shards, map[int]erasure.Sink{j: discard{}}, nil)
}

// writeFiles replaces the shards with the indexes in todo. Each file is complete and synced before
// a database row records its existence.
func (h *Shards) writeFiles(ctx context.Context, a metadata.Address, d *metadata.Data, c erasure.Chunk, shards []ShardState, todo []int) error {
	sinks := map[int]erasure.Sink{}
	aborts := map[int]func(){}
	defer func() {
		for _, abort := range aborts {
			abort()
		}
	}()
	var fails []error
	size := erasure.ShardFileSize(c.Profile, c.Size)
	for _, j := range todo {
		w, err := createShard(ctx, &shards[j], c, j, func() error { return h.tryRebuild(ctx, c, shards, j) })
		if err != nil {
			fails = append(fails, err)
			continue
		}
		sinks[j], aborts[j] = w, func() { w.Abort() }
	}
	if len(sinks) == 0 {
		return errors.Join(fails...)
	}
	err := h.rebuild(ctx, c, shards, sinks, func(j int, err error) {
		if shards[j].Presumed {
			h.lists.Note(a)
		}
	})
	var partly *erasure.RebuildError
	if err != nil && !errors.As(err, &partly) {
		return errors.Join(append(fails, err)...)
	}
	for _, j := range slices.Sorted(mapKeys(sinks)) {
		if partly != nil && partly.Failed[j] != nil {
			fails = append(fails, partly.Failed[j])
			continue
		}
		s := &shards[j]
		if err = persistFile(ctx, a, d, c, j, s.Drive); err != nil {
			fails = append(fails, err)
			continue
		}
		delete(aborts, j)
		fails = append(fails, h.verifyWritten(ctx, c, j, s))
		h.Bytes.Add(size)
	}
	return errors.Join(fails...)
}

// copyShard copies a shard file from another drive, such as the source drive of a move. It does not
// verify the source. It reads the copy back instead, and marks it as damaged if verification fails.
func (h *Shards) copyShard(ctx context.Context, a metadata.Address, d *metadata.Data, c erasure.Chunk, j int, s *ShardState,
	open func(context.Context, erasure.ShardID) (erasure.Source, error),
) error {
	src, err := open(ctx, c.Shard(j))
	if err != nil {
		return err
	}
	defer src.Close() //nolint:errcheck // a file that was only read
	size := erasure.ShardFileSize(c.Profile, c.Size)
	w, err := createShard(ctx, s, c, j, func() error { return erasure.VerifyShard(ctx, src, c, j, h.Coders) })
	if err != nil {
		return err
	}
	if err := h.copyFile(ctx, src, w, size); err != nil {
		w.Abort()
		return err
	}
	if err := persistFile(ctx, a, d, c, j, s.Drive); err != nil {
		w.Abort()
		return err
	}
	h.Bytes.Add(size)
	err = h.verifyWritten(ctx, c, j, s)
	s.damaged = errs.Is(err, errs.Corrupt)
	return err
}

func (h *Shards) copyFile(ctx context.Context, src erasure.Source, to erasure.Sink, size int64) error {
	buf := h.copies.Get(copyPiece)
	defer buf.Release()
	for off := int64(0); off < size; {
		p := buf.Bytes()[:min(copyPiece, size-off)]
		if err := h.Pace.Take(ctx, 2*len(p)); err != nil {
			return err
		}
		n, err := src.ReadAt(ctx, p, off)
		if n < len(p) {
			return errs.As("heal.copyFile", errs.Corrupt, errors.Join(err, errs.E("heal.copyFile", errs.Corrupt, "the shard is shorter than expected")))
		}
		if err := to.Write(ctx, p); err != nil {
			return err
		}
		off += int64(n)
	}
	return nil
}

// copyPiece is the number of bytes copied at a time.
const copyPiece = 1 << 20

// rebuild runs erasure.Rebuild with a timeout and the background rate limit. timedSink reports a
// stalled write, and the erasure reader replaces a stalled source with another shard. The timeout
// covers all other delays.
//
// The callback may be nil. Otherwise it is called for each missing or corrupt source, from any
// goroutine.
func (h *Shards) rebuild(ctx context.Context, c erasure.Chunk, shards []ShardState, sinks map[int]erasure.Sink, damaged func(j int, err error)) error {
	size := erasure.ShardFileSize(c.Profile, c.Size)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w := new(work.Stopwatch)
	var mu sync.Mutex // guards the timer, whose callback resets it
	mu.Lock()
	var timer *time.Timer
	timer = time.AfterFunc(h.Bound(size*int64(int(c.Profile.Data)+len(sinks))), func() {
		mu.Lock()
		defer mu.Unlock()
		if more := w.Take(); more > 0 {
			timer.Reset(more)
			return
		}
		cancel(context.DeadlineExceeded)
	})
	mu.Unlock()
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
	}()
	timed := make(map[int]erasure.Sink, len(sinks))
	reuse := h.features.Supports(upgrade.BlockRepair) && countGood(shards) < int(c.Profile.Data)
	for j, s := range sinks {
		reuse = reuse && shards[j].damaged
		// Charge the reads to the rate limit together with the writes that they produce.
		timed[j] = timedSink{s, h.BoundedDrives, shards[j].Num, w.Pausing(h.Pace.Take), 1 + int(c.Profile.Data)/len(sinks)}
	}
	return erasure.Rebuild(ctx, c, sources(c, shards), timed, erasure.ReadOptions{Coders: h.Coders, OnDamage: damaged, ReuseBlocks: reuse})
}

// timedSink reports writes that take too long. It cannot abandon them, because the buffer belongs
// to the caller.
type timedSink struct {
	erasure.Sink
	h      *work.BoundedDrives
	num    uint16
	pace   func(context.Context, int) error
	factor int // bytes of I/O charged per byte written
}

func (s timedSink) Write(ctx context.Context, p []byte) error {
	if err := s.pace(ctx, len(p)*s.factor); err != nil {
		return err
	}
	timer := time.AfterFunc(s.h.Bound(int64(len(p))), func() { s.h.Late(s.num) })
	defer timer.Stop()
	return s.Sink.Write(ctx, p)
}

// verifyWritten reads a written shard back. Only then does the shard count as repaired.
func (h *Shards) verifyWritten(ctx context.Context, c erasure.Chunk, j int, s *ShardState) error {
	if err := h.VerifyShard(ctx, s.Drive, c, j); err != nil {
		return err
	}
	s.Good = true
	h.Written.Add(1)
	return nil
}

func mapKeys[V any](m map[int]V) iter.Seq[int] { return maps.Keys(m) }
