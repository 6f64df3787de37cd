package object

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file opens an object version for GET and HEAD. A read has three steps: open reads the record
// and evaluates the request against it, Object.plan divides the response into pieces (getplan.go),
// and Object.WriteTo sends the pieces (getstream.go).

// Object is an object version that is open for reading. It is not safe for concurrent use.
type Object struct {
	Info    Info
	Offset  int64 // offset of the response within the object
	Length  int64 // length of the response in bytes
	Partial bool  // a range or a part was requested

	ctx    context.Context
	invert Inverter // from GetOptions
	s      *Store
	loc    *keyLocation

	// version is the version being read. It is nil if the read is not of a version's content.
	version *metadata.Version
	// seq is the version's sequence number. It is 0 for internal reads, which do not resume if the
	// version is re-encoded.
	seq    uint64
	pieces []piece // the ranges that WriteTo writes, in order

	inlineShards [][]byte       // shards of the data or manifest that came with the record, by position
	inlineData   []byte         // the bytes of the first piece, if it is inline
	inlinePieces inlinePrefetch // the bytes of further inline pieces
	nextChunk    *chunkReader   // the next chunk to write, if it is already open
	stream       readStream     // the read's share of the memory and file budget

	verifyChecksums bool           // verify block checksums even if a transform authenticates the data
	missing         *atomic.Uint64 // the shards that were not found; see missingTally
}

// piece is a byte range within the data of one data ID. A response has one piece for each part or
// append that it overlaps.
type piece struct {
	data *metadata.Data
	addr metadata.Address // the register that owns the data
	off  int64            // offset within the stored bytes
	n    int64            // number of stored bytes
	// inverses converts stored bytes to client bytes. It is nil if they are the same.
	inverses *inverseChain
	// authenticated is set if the transforms authenticate every byte, so that block checksums need
	// not be verified.
	authenticated bool
}

// Get opens a version for reading. It reads the record, evaluates the conditions and the range, and
// opens the first chunk, so that these errors are reported before the response starts. ctx must
// remain valid until Close.
func (s *Store) Get(ctx context.Context, bucket Bucket, key string, o GetOptions) (*Object, error) {
	return s.open(ctx, "Get", bucket, key, &o, true)
}

// Head is like Get but does not open the data. The result need not be closed.
func (s *Store) Head(ctx context.Context, bucket Bucket, key string, o GetOptions) (*Object, error) {
	return s.open(ctx, "Head", bucket, key, &o, false)
}

// open implements Get and, if withData is false, Head. If shards are missing, the version may have
// just been replaced or re-encoded, so open starts over with the current record.
func (s *Store) open(ctx context.Context, op string, bucket Bucket, key string, o *GetOptions, withData bool) (*Object, error) {
	loc, err := s.locate(ctx, op, bucket, key, false)
	if err != nil {
		return nil, err
	}
	loc.annotations = o.annotations

	var previous erasure.DataID // the data that the previous attempt could not read
	for attempt := 0; ; attempt++ {
		v, view, err := s.lookup(ctx, op, loc, o.VersionID, withData)
		if err != nil {
			return nil, err
		}
		obj, err := s.prepareResponse(ctx, op, loc, v, view, o)
		if err == nil && (!withData || obj.Length == 0) {
			return obj, nil
		}
		if err == nil {
			err = obj.plan(op, v)
		}

		var unreadable erasure.DataID
		switch {
		case err == nil:
			err = obj.openFirst(view)
			if err == nil {
				return obj, nil
			}
			unreadable = obj.pieces[0].data.ID
			obj.countMissing()
		case v.Manifest != nil && hasMissingShards(err):
			unreadable = v.Manifest.ID
		default:
			return nil, err
		}

		// If the record still references the same data after two rereads, that data is damaged.
		damaged := attempt > 1 && unreadable == previous
		if !isDataMissing(err) || attempt == maxAttempts || damaged {
			return nil, errs.Wrap("object."+op, err)
		}
		previous = unreadable
		s.stats.rereads.Add(1)

		// The shards may also have moved in a layout that this process has not seen yet.
		if err := s.refresh(ctx, op, loc, false); err != nil {
			return nil, err
		}
	}
}

// isDataMissing reports whether err was caused by missing shards rather than by unavailable drives.
func isDataMissing(err error) bool { return hasMissingShards(err) || errs.Is(err, errs.NotFound) }

// hasMissingShards reports whether err is a failed read during which a drive did not have its
// shard.
func hasMissingShards(err error) bool {
	var se *erasure.ShardsError
	return errors.As(err, &se) && len(se.Missing) > 0
}

// lookup reads the record and returns the requested version, or the current one if versionID is
// nil. For a delete marker or a missing version, it returns the corresponding S3 error. If
// withInline is set, the drives send their inline shards together with the record.
func (s *Store) lookup(
	ctx context.Context, op string, loc *keyLocation, versionID *string, withInline bool,
) (v *metadata.Version, view *metadata.View, err error) {
	options := metadata.ReadOptions{Inline: withInline, Unannotated: !loc.annotations}
	if withInline {
		options.Ask = int(loc.group.Profile.Data) // Query enough drives to decode the data.
	}

	if versionID == nil {
		view, err = s.read(ctx, op, loc, loc.objectAddress(), options)
		if err == nil {
			v = currentOf(view.State)
		}
	} else {
		v, view, err = s.resolveVersion(ctx, op, loc, *versionID, options)
	}
	if err != nil {
		return nil, nil, err
	}

	if !v.IsLive() {
		return nil, nil, fail(op, missingVersionFailure(loc.bucket.Name, string(loc.key), versionID, v))
	}
	return v, view, nil
}

// readVersion reads the record and returns the version with the given ID, or nil. The null
// version can take a second read, because only the record shows its sequence number.
func (s *Store) readVersion(
	ctx context.Context, op string, loc *keyLocation, id metadata.VersionID, ro metadata.ReadOptions,
) (*metadata.Version, *metadata.View, error) {
	if id != (metadata.VersionID{}) {
		ro.Query.Seqs = []uint64{seqOf(id)}
	}
	for i := 0; ; i++ {
		view, err := s.read(ctx, op, loc, loc.objectAddress(), ro)
		if err != nil {
			return nil, nil, err
		}
		v, need := findVersion(view.State, versionRows(view.Versions), id)
		if need == 0 || slices.Contains(ro.Query.Seqs, need) {
			return v, view, nil
		}
		if i == maxAttempts {
			return nil, nil, errs.E("object."+op, errs.Busy, "the null version was replaced during every attempt to read it")
		}
		ro.Query.Seqs = []uint64{need}
	}
}

// prepareResponse evaluates the conditions and range, and returns an Object for the response.
func (s *Store) prepareResponse(
	ctx context.Context, op string, loc *keyLocation, v *metadata.Version, view *metadata.View, o *GetOptions,
) (*Object, error) {
	current := currentOf(view.State)
	isLatest := current != nil && current.Seq == v.Seq
	obj := &Object{
		Info:         infoOf(loc.bucket, string(loc.key), v, isLatest),
		Length:       v.Size,
		ctx:          ctx,
		invert:       o.Invert,
		s:            s,
		loc:          loc,
		version:      v,
		seq:          v.Seq,
		inlineShards: view.Inline,
	}
	if reason := o.If.checkRead(v); reason != nil {
		return nil, fail(op, obj.failure(reason))
	}

	var err error
	switch {
	case o.PartNumber != 0:
		err = obj.selectPart(op, v, o.PartNumber)
	case o.Range != nil && o.ifRangeMatches(v):
		err = obj.selectRange(op, v, o)
	}
	if err != nil {
		return nil, err
	}
	return obj, nil
}

// failure returns a Failure that describes the object.
func (o *Object) failure(reason *Reason) *Failure {
	return &Failure{Reason: reason, Bucket: o.Info.Bucket, Key: o.Info.Key, Info: &o.Info}
}

// selectRange restricts the response to the requested byte range.
func (o *Object) selectRange(op string, v *metadata.Version, options *GetOptions) error {
	offset, length, ok := options.Range.resolve(v.Size)
	if !ok {
		f := o.failure(ErrInvalidRange)
		f.Size = v.Size
		return fail(op, f)
	}
	o.Offset = offset
	o.Length = length
	o.Partial = true

	if options.MatchPart && v.Manifest != nil {
		return o.matchPart(op, v)
	}
	return nil
}

// matchPart sets Info.Part if the requested range is exactly one uploaded part.
func (o *Object) matchPart(op string, v *metadata.Version) error {
	parts, err := o.s.manifestOf(o.ctx, op, o.loc, v.Upload, v.Manifest, o.inlineShards)
	if err != nil {
		return err
	}
	i, ok := slices.BinarySearchFunc(parts, o.Offset, func(p manifestPart, off int64) int {
		return cmp.Compare(p.info.Offset, off)
	})
	if ok && parts[i].info.Size == o.Length {
		info := parts[i].info
		o.Info.Part = &info
	}
	return nil
}

// ifRangeMatches evaluates If-Range, which keeps a client from combining ranges of different
// versions.
func (o *GetOptions) ifRangeMatches(v *metadata.Version) bool {
	return (o.IfRange == "" || o.IfRange == v.ETag) &&
		(o.IfRangeTime.IsZero() || seconds(o.IfRangeTime) == seconds(time.Unix(0, v.ModTime)))
}

// resolve returns the offset and length of the range in an object of size bytes. ok is false if the
// range selects no byte.
func (r *Range) resolve(size int64) (off, n int64, ok bool) {
	if r.Suffix > 0 {
		n = min(r.Suffix, size)
		return size - n, n, n > 0
	}
	if r.First < 0 || r.First >= size || r.Last >= 0 && r.Last < r.First {
		return 0, 0, false
	}
	last := size - 1
	if r.Last >= 0 {
		last = min(last, r.Last)
	}
	return r.First, last - r.First + 1, true
}

// selectPart restricts the response to the nth part, whatever number that part was uploaded with.
// An object that is not multipart consists of part 1.
func (o *Object) selectPart(op string, v *metadata.Version, n int) error {
	invalidPart := func(count int) error {
		f := o.failure(ErrInvalidPartNumber)
		f.PartNumber = count
		return fail(op, f)
	}

	o.Partial = true
	if o.selectAppendedPart(v, n) {
		return nil
	}
	if v.Manifest == nil {
		if n != 1 {
			return invalidPart(max(partCount(v), 1))
		}
		o.Length -= v.TailSize()
		return nil
	}

	parts, err := o.s.manifestOf(o.ctx, op, o.loc, v.Upload, v.Manifest, o.inlineShards)
	if err != nil {
		return err
	}
	if n < 1 || n > len(parts) {
		return invalidPart(len(parts) + len(v.Tail))
	}
	part := parts[n-1].info
	o.Info.Part = &part
	o.Offset = part.Offset
	o.Length = part.Size
	return nil
}

// plan computes the pieces of the response.
func (o *Object) plan(op string, v *metadata.Version) error {
	if len(v.Tail) > 0 {
		return o.planAppended(op, v)
	}
	return o.planOriginal(op, v, o.Offset, o.Length, v.Size)
}

// planOriginal adds the pieces needed to read n bytes, starting at offset, from the version's
// original data (its data without any appends). size is the length of that original data.
func (o *Object) planOriginal(op string, v *metadata.Version, offset, n, size int64) error {
	if v.Manifest != nil {
		return o.planParts(op, v, offset, n)
	}
	if v.Data == nil {
		return errs.E("object."+op, errs.Unsupported, "the object is stored in a format that this version does not support")
	}
	p, err := o.pieceOf(op, v.Data, o.loc.objectAddress(), offset, n, size)
	o.pieces = []piece{p}
	return err
}

// planParts implements planOriginal for a multipart object. It adds one piece for each part that
// the range overlaps.
func (o *Object) planParts(op string, v *metadata.Version, offset, n int64) error {
	const damaged = "the object's part list is damaged: its parts do not add up to the object's size"
	parts, err := o.s.manifestOf(o.ctx, op, o.loc, v.Upload, v.Manifest, o.inlineShards)
	if err != nil {
		return err
	}
	first, ok := findPartAt(parts, offset)
	if !ok {
		return errs.E("object."+op, errs.Corrupt, damaged)
	}

	offsetInPart := offset - parts[first].info.Offset
	remaining := n
	for i := first; remaining > 0; i++ {
		if i == len(parts) {
			return errs.E("object."+op, errs.Corrupt, damaged)
		}
		part := &parts[i]
		length := min(remaining, part.info.Size-offsetInPart)
		if length > 0 {
			addr := o.loc.partAddress(v.Upload, part.info.Number)
			p, err := o.pieceOf(op, &part.data, addr, offsetInPart, length, part.info.Size)
			if err != nil {
				return err
			}
			o.pieces = append(o.pieces, p)
		}
		offsetInPart = 0
		remaining -= length
	}
	return nil
}

// findPartAt returns the index of the part that contains the byte at the given offset.
func findPartAt(parts []manifestPart, offset int64) (int, bool) {
	return slices.BinarySearchFunc(parts, offset, func(p manifestPart, off int64) int {
		switch {
		case p.info.Offset+p.info.Size <= off:
			return -1
		case p.info.Offset > off:
			return 1
		}
		return 0
	})
}

// openFirst waits until the budget admits the read, and opens the first piece, so that a failure is
// reported before the response starts. view is the result of reading the record, and may be nil.
func (o *Object) openFirst(view *metadata.View) (err error) {
	o.stream, err = admitRead(o)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			o.stream.lease.Release()
		}
	}()

	first := &o.pieces[0]
	if !first.data.Inline() {
		o.nextChunk, err = o.s.openAt(o.ctx, o.loc, first, o.Length, o.missingTally())
		return err
	}

	var shards [][]byte
	if view != nil && first.addr.Kind == metadata.KindObject { // The shards of a part do not come with the record.
		shards = view.Inline
	}
	o.inlineData, err = o.s.readInline(o.ctx, o.loc.group, first.addr, first.data, shards, &o.s.stats.damaged)
	return err
}

// WriteTo writes the response to w. It may be called only once. If it fails, the bytes already
// written are a correct prefix.
//
// It recovers mid-stream in two cases. If the version was re-encoded, it continues with the new
// data. If encrypted data fails authentication, it rereads the data with checksums to identify and
// skip the damaged shards. If the version and its data were removed, it fails with ErrReplaced.
func (o *Object) WriteTo(w io.Writer) (int64, error) {
	defer o.stream.lease.Release()
	sent := counter{w: w}
	for attempt := 0; ; attempt++ {
		err := o.writePieces(&sent)
		replaced := o.countMissing()
		if err == nil {
			return sent.n, nil
		}

		canRetry := attempt < maxAttempts
		if isDataMissing(err) {
			if canRetry && o.resumeIfReencoded("Get", sent.n) {
				continue
			}
			if replaced {
				return sent.n, replacedError("Get")
			}
		}

		if !canRetry || !o.enableChecksumsAfter(err) {
			return sent.n, err
		}
		if !o.resume(o.rest("Get", o.version, sent.n)) {
			return sent.n, err
		}
	}
}

// writePieces writes the planned pieces, and reverses their compression and encryption.
func (o *Object) writePieces(w io.Writer) error {
	for i := range o.pieces {
		var err error
		if inverses := o.pieces[i].inverses; inverses != nil {
			sized, done := o.stream.sized(w)
			err = inverses.write(sized, func(w io.Writer) error { return o.writePiece(w, i) })
			done()
		} else {
			err = o.writePiece(w, i)
		}
		if err != nil {
			return errs.Wrap("object.Get", err)
		}
	}
	return nil
}

// writePiece writes the stored bytes of piece i.
func (o *Object) writePiece(w io.Writer, i int) (err error) {
	p := &o.pieces[i]
	if !p.data.Inline() {
		return o.writeChunks(w, i)
	}

	data := o.inlineData
	o.inlineData = nil
	if data == nil {
		data, err = o.inlinePieces.at(o, i)
		if err != nil {
			return err
		}
	}

	_, err = w.Write(data[p.off : p.off+p.n])
	if p.inverses != nil {
		return err // The error comes from the transform or from the client.
	}
	return errs.As("object.Get", errs.Canceled, err)
}

// writeChunks writes one piece that is stored in shard files. While it writes a chunk to a fast
// client, it opens the next one, which may belong to the next piece.
func (o *Object) writeChunks(w io.Writer, i int) error {
	missing := o.missingTally()
	unsent := o.pieces[i]
	for unsent.n > 0 {
		chunk := o.nextChunk
		o.nextChunk = nil
		if chunk == nil {
			var err error
			chunk, err = o.s.openAt(o.ctx, o.loc, &unsent, o.Length, missing)
			if err != nil {
				return err
			}
		}

		length := min(unsent.n, chunk.end-unsent.off)
		afterChunk := unsent
		afterChunk.off += length
		afterChunk.n -= length

		var opening sync.WaitGroup
		var prefetched *chunkReader
		if next := o.pieceToPrefetch(i, &afterChunk); next != nil && o.stream.mayOpenAhead() {
			// If this open fails, it is repeated when the chunk is needed.
			opening.Go(func() { prefetched, _ = o.s.openAt(o.ctx, o.loc, next, o.Length, missing) })
		}

		err := chunk.r.WriteFlow(o.ctx, w, unsent.off-chunk.start, length, o.stream.flow)
		opening.Wait()
		chunk.close()
		o.nextChunk = prefetched
		if err != nil {
			return err
		}
		unsent = afterChunk
	}
	return nil
}

// pieceToPrefetch returns the range whose first chunk follows the current chunk of piece i, or nil
// if no chunk follows. rest is the remainder of piece i after the current chunk.
func (o *Object) pieceToPrefetch(i int, rest *piece) *piece {
	if rest.n > 0 {
		return rest
	}
	if i+1 < len(o.pieces) && !o.pieces[i+1].data.Inline() {
		return &o.pieces[i+1]
	}
	return nil
}

// Close releases the open readers and the read's part of the budget. Do not call WriteTo after
// Close.
func (o *Object) Close() error {
	o.closeReaders()
	o.stream.lease.Release()
	return nil
}

func (o *Object) closeReaders() {
	if o.nextChunk != nil {
		o.nextChunk.close()
		o.nextChunk = nil
	}
	o.inlineData = nil
}
