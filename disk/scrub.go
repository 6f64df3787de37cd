package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// maxScrub is the maximum number of shards that one call to Scrub verifies.
	maxScrub = 1024
	// maxSkipped is the maximum number of rows of packed shards that one call to Scrub steps over.
	maxSkipped = 32 * maxScrub
)

// ScrubReport is the result of one call to Scrub.
type ScrubReport struct {
	Next   erasure.ShardID // opaque cursor for the next call, whose Index is unused
	More   bool            // there may be more rows after Next
	Shards int             // shards verified, including those in Bad
	Bytes  int64           // stored bytes of these shards
	Bad    []ScrubFinding
}

// ScrubFinding is a shard that is missing, damaged or inconsistent with its row.
type ScrubFinding struct {
	Row ShardRow // without the inline shard
	// Err has kind errs.Corrupt if the shard is damaged, missing or on a bad sector, errs.Unsupported
	// if it has a newer format, and errs.Drive if the drive is online but returns no shard data at all.
	Err error
}

// Scrub verifies up to limit shards: first files and inline shards in ID order, then packed shards in
// disk order. It then verifies the files of the database, whose damage Drive.Damage reports. Pass the
// zero ID to start, and ScrubReport.Next to continue. The throttle callback, if not nil, is called
// before each read with the number of bytes to be read.
//
// Each shard is verified on its own. For a file, Scrub checks the row, the header, every block
// checksum and the footer. The header must have the right shard ID and owner, and an erasure
// profile that implies the size in the row. For an inline shard, Scrub checks the row and the
// checksum. A row whose file is missing is reported in ScrubReport.Bad. A shard that is deleted or
// replaced concurrently is not reported.
//
// Scrub fails if ctx is done, the throttle callback fails, or the drive is out of service. The
// report then covers the shards verified so far, and ScrubReport.Next resumes after them.
func (d *Drive) Scrub(ctx context.Context, after erasure.ShardID, limit int, throttle func(context.Context, int) error) (ScrubReport, error) {
	r := ScrubReport{Next: after, More: true}
	limit = min(max(limit, 1), maxScrub)
	var err error
	if r.Next.Chunk < databaseCursor {
		err = d.scrubRows(ctx, &r, limit, throttle)
	}
	if err == nil && r.Next.Chunk == packCursor {
		err = d.scrubPacks(ctx, &r, limit-r.Shards, throttle)
	}
	if err == nil && r.Next.Chunk == databaseCursor {
		err = d.scrubDatabase(ctx, &r, throttle)
	}
	return r, err
}

// scrubRows continues a scrub with the files and inline shards. It skips unreadable rows.
func (d *Drive) scrubRows(ctx context.Context, r *ScrubReport, limit int, throttle func(context.Context, int) error) error {
	for skipped, more := 0, true; more; {
		page := limit - r.Shards
		if skipped > 0 {
			page = maxScrub
		}
		rows, readErr := d.ShardRows(ctx, r.Next.Data, r.Next.Chunk, page)
		if readErr != nil && damageIn(readErr) == nil {
			return readErr
		}
		for i := range rows {
			if rows[i].isPacked() {
				skipped++
			} else if err := d.scrubRow(ctx, r, &rows[i], throttle); err != nil && damageIn(err) == nil {
				return err
			}
			r.Next = rows[i].ID
			if r.Shards == limit || skipped == maxSkipped {
				return nil
			}
		}

		more = len(rows) == page
		if readErr != nil {
			next, found, err := skipDamage(r.Next.Data, func(id erasure.DataID) error {
				_, err := d.ShardRows(ctx, id, 0, 1)
				return err
			})
			if err != nil {
				return err
			}
			r.Next = erasure.ShardID{Data: next}
			more = found
		}
	}

	r.Next = startOfDatabase
	if slices.Contains(d.Identity().Features.Mandatory, featurePacks) {
		r.Next = erasure.ShardID{Chunk: packCursor}
	}
	return nil
}

// scrubPacks continues a scrub with the packs. If their rows are unreadable, it skips to a later pack.
func (d *Drive) scrubPacks(ctx context.Context, r *ScrubReport, limit int, throttle func(context.Context, int) error) error {
	err := d.packs.scrub(ctx, r, limit, throttle)
	if damageIn(err) != nil {
		r.Next.Data, r.More, err = skipDamage(r.Next.Data, func(id erasure.DataID) error {
			return d.run(ctx, "disk.Scrub", func(context.Context) error {
				return d.packs.eachExtent(packKey(nsExtent, id.Prefix()), []byte{nsExtent + 1}, func(extentRow) bool { return false })
			})
		})
	}
	if !r.More && err == nil {
		r.Next = startOfDatabase
	}
	r.More = true
	return err
}

// scrubRow verifies one shard, and adds it to r.
func (d *Drive) scrubRow(ctx context.Context, r *ScrubReport, row *ShardRow, throttle func(context.Context, int) error) error {
	finding, err := d.scrub(ctx, row, d.packs.coders, throttle)
	if err != nil {
		return err
	}
	r.Shards++
	r.Bytes += row.Size
	if finding != nil {
		row.Inline = nil
		r.Bad = append(r.Bad, ScrubFinding{Row: *row, Err: finding})
	}
	return nil
}

// scrub verifies one shard. The first result describes the problem with the shard, if there is one.
// The second is set if the shard's state could not be determined.
func (d *Drive) scrub(ctx context.Context, row *ShardRow, coders *erasure.Coders, throttle func(context.Context, int) error) (finding, err error) {
	// asked is set if the throttle callback failed. Such an error does not mean that the shard is
	// damaged.
	throttleFailed := false
	throttleRead := func(ctx context.Context, n int) error {
		if throttle == nil {
			return nil
		}
		err := throttle(ctx, n)
		throttleFailed = throttleFailed || err != nil
		return err
	}
	found := d.verifyRow(ctx, row, coders, throttleRead)
	switch {
	case found == nil:
		return nil, nil
	case ctx.Err() != nil || throttleFailed:
		return nil, found
	}
	switch errs.KindOf(found) {
	case errs.Corrupt, errs.Unsupported, errs.NotFound, errs.Drive:
	default:
		return nil, found // for example errs.Busy at a resource limit
	}
	// A shard that was deleted or replaced during the read is not damaged. If the drive has failed,
	// this call fails too.
	same, err := call(ctx, d, "disk.Scrub", func(context.Context) (bool, error) {
		c := shardChunk{row.ID.Data, row.ID.Chunk}
		defer d.lockShard(c).Unlock()
		now, err := d.intactRow(c)
		return err == nil && now != nil && now.ID == row.ID && now.Size == row.Size && now.at == row.at && now.Persisted.Equal(row.Persisted) &&
			(now.Inline != nil) == (row.Inline != nil), err
	})
	if err != nil || !same {
		return nil, err
	}
	return found, nil
}

// verifyRow verifies the shard that a row describes. For an inline shard, the given row does not
// include the payload.
func (d *Drive) verifyRow(ctx context.Context, row *ShardRow, coders *erasure.Coders, throttleRead func(context.Context, int) error) error {
	const op = "disk.Scrub"
	if row.Inline != nil {
		if err := throttleRead(ctx, int(row.Size)); err != nil {
			return err
		}
		b, err := d.InlineShard(ctx, row.ID.Data)
		if errs.Is(err, errs.NotFound) {
			// The shard may also have been replaced concurrently. The caller checks for that.
			return errs.E(op, errs.Corrupt, "the shard is missing")
		}
		if err != nil {
			return err
		}
		if int64(len(b)) != row.Size {
			return errs.E(op, errs.Corrupt, fmt.Sprintf("the inline shard has %d bytes, expected %d", len(b), row.Size))
		}
		err = erasure.VerifyInline(row.Profile, row.ID.Data, row.BodySize, int(row.ID.Index), b)
		if errs.Is(err, errs.Invalid) {
			return errs.As(op, errs.Corrupt, err) // The row's own fields are out of range.
		}
		return errs.Wrap(op, err)
	}
	if _, err := d.StatShard(ctx, row.ID); err != nil {
		if errs.Is(err, errs.NotFound) {
			// The shard was deleted, or replaced by one with another index.
			return errs.As(op, errs.Corrupt, err)
		}
		return err
	}
	file, err := d.openShard(ctx, row.ID, d.files.Open)
	if err != nil {
		if errs.Is(err, errs.NotFound) {
			return errs.E(op, errs.Corrupt, "the shard file is missing")
		}
		return err
	}
	var src erasure.Source = throttled{d.bounded(file), throttleRead}
	defer src.Close()
	if row.Size <= maxPacked { // Read a small shard at once.
		whole := make([]byte, row.Size)
		n, err := src.ReadAt(ctx, whole, 0)
		if n < len(whole) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return errs.Wrap(op, err)
		}
		src = plainSource{ReaderAt: bytes.NewReader(whole[:n])}
	}
	h, err := erasure.ReadHeader(ctx, src)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if err := matches(&h, row); err != nil {
		return err
	}
	return errs.Wrap(op, erasure.VerifyShard(ctx, src, h.Chunk, int(row.ID.Index), coders))
}

// matches returns errs.Corrupt if the header of a shard file disagrees with the shard's row.
func matches(h *erasure.Header, row *ShardRow) error {
	const op = "disk.Scrub"
	o, a := &h.Chunk.Owner, &row.Address
	switch {
	case h.ID() != row.ID:
		return errs.E(op, errs.Corrupt, fmt.Sprintf("the file contains a different shard, %s", h.ID()))
	case row.Profile.Valid() && h.Chunk.Profile != row.Profile:
		return errs.E(op, errs.Corrupt, fmt.Sprintf("the shard file has erasure profile %s, but its metadata specifies %s", h.Chunk.Profile, row.Profile))
	case erasure.ShardFileSize(h.Chunk.Profile, h.Chunk.Size) != row.Size:
		return errs.E(op, errs.Corrupt, fmt.Sprintf("the shard file's header implies a size of %d bytes, but the shard's metadata specifies %d", erasure.ShardFileSize(h.Chunk.Profile, h.Chunk.Size), row.Size))
	case o.Bucket != a.Bucket || !bytes.Equal(o.Key, a.Key) || o.Upload != [16]byte(a.Upload) || o.Part != a.Part:
		return errs.E(op, errs.Corrupt, "the shard file's header and the metadata database disagree on which object the shard belongs to")
	}
	return nil
}

// bounded wraps src so that reads return when their context is done, even if the drive hangs. Scrub
// and verification need this because they have no other drive to fall back on. An abandoned read
// occupies one of the drive's operation slots and keeps the file open until it finishes.
func (d *Drive) bounded(src erasure.Source) erasure.Source { return &boundedSource{d: d, src: src} }

type boundedSource struct {
	d   *Drive
	src erasure.Source

	// mu guards the fields below.
	mu      sync.Mutex
	buf     []byte // reused across reads
	reading int
	closed  bool
}

// ReadAt implements erasure.Source. It reads into a private buffer, so that the caller can reuse p
// as soon as ctx is done.
func (s *boundedSource) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	s.mu.Lock()
	buf := s.buf
	s.buf = nil
	s.mu.Unlock()
	if cap(buf) < len(p) {
		buf = make([]byte, len(p))
	}
	type result struct {
		n   int
		err error
	}
	r, err := call(ctx, s.d, "disk.ReadAt", func(ctx context.Context) (result, error) {
		if !s.begin() {
			return result{}, errs.E("disk.ReadAt", errs.Canceled, "the shard was closed")
		}
		defer s.end()
		n, err := s.src.ReadAt(ctx, buf[:len(p)], off)
		return result{n, err}, nil
	})
	if err != nil {
		return 0, err // The read may still write to buf, so do not reuse it.
	}
	s.mu.Lock()
	s.buf = buf
	s.mu.Unlock()
	return copy(p, buf[:r.n]), r.err
}

func (s *boundedSource) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.reading++
	return true
}

func (s *boundedSource) end() {
	s.mu.Lock()
	s.reading--
	last := s.closed && s.reading == 0
	s.mu.Unlock()
	if last {
		_ = s.src.Close() // The file was opened read-only.
	}
}

// Close closes the file. If reads are in flight, the last one closes it instead.
func (s *boundedSource) Close() error {
	s.mu.Lock()
	again := s.closed
	s.closed = true
	busy := s.reading > 0
	s.mu.Unlock()
	if busy || again {
		return nil
	}
	return s.src.Close()
}
