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

// Object is an object version that is open for reading. It is not safe for concurrent use.
type Object struct {
	Info    Info
	Offset  int64 // offset of the response within the object
	Length  int64 // length of the response in bytes
	Partial bool  // a range or a part was requested

	ctx             context.Context
	invert          Inverter // from GetOptions
	s               *Store
	loc             *keyLocation
	seq             uint64       // the version's sequence number; 0 for internal reads
	pieces          []piece      // the ranges that WriteTo writes, in order
	inlineData      []byte       // bytes of the first piece, when it is inline
	inlineShards    [][]byte     // inline shards of the data or manifest read with the record, by position
	early           *chunkReader // reader for the first chunk, if the first piece is not inline
	inlinePieces    inlinePrefetch
	stream          readStream
	verifyChecksums bool // verify block checksums even if a transform authenticates the data

	version *metadata.Version // the version being read; nil if the read is not of a version's content
	missing *atomic.Uint64    // see missingTally
}

// piece is a byte range within the data of one data ID.
type piece struct {
	data     *metadata.Data
	addr     metadata.Address // the register that owns the data
	off      int64            // offset within the stored bytes
	n        int64
	inverses *inverseChain // converts stored bytes to client bytes; nil if they are the same
	// authenticated is set if the view's transforms authenticate every byte, so that block checksums need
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

func (s *Store) open(ctx context.Context, op string, bucket Bucket, key string, o *GetOptions, body bool) (*Object, error) {
	loc, err := s.locate(ctx, op, bucket, key, false)
	if err != nil {
		return nil, err
	}
	loc.annotations = o.annotations
	var last erasure.DataID
	for i := 0; ; i++ {
		v, view, err := s.lookup(ctx, op, loc, o.VersionID, body)
		if err != nil {
			return nil, err
		}
		obj, err := s.prepareResponse(ctx, op, loc, v, view, o)
		if err == nil && (!body || obj.Length == 0) {
			return obj, nil
		}
		if err == nil {
			err = obj.plan(op, v)
		}
		var id erasure.DataID // of the data that could not be read
		switch {
		case err == nil:
			if err = obj.openFirst(view); err == nil {
				return obj, nil
			}
			id = obj.pieces[0].data.ID
			obj.countMissing()
		case v.Manifest != nil && hasMissingShards(err):
			id = v.Manifest.ID
		default:
			return nil, err
		}
		// The shards may be missing because the version was just replaced or re-encoded. Reread the
		// record.
		if !isDataMissing(err) || i == maxAttempts || i > 1 && id == last {
			return nil, errs.Wrap("object."+op, err)
		}
		last = id
		s.stats.rereads.Add(1)
		// The shards may also have moved in a layout that this process has not seen yet.
		if err := s.refresh(ctx, op, loc, false); err != nil {
			return nil, err
		}
	}
}

// isDataMissing reports whether err was caused by missing shards rather than by unavailable drives.
func isDataMissing(err error) bool { return hasMissingShards(err) || errs.Is(err, errs.NotFound) }

// hasMissingShards reports whether err is a failed read during which a drive did not have its shard.
func hasMissingShards(err error) bool {
	var se *erasure.ShardsError
	return errors.As(err, &se) && len(se.Missing) > 0
}

// lookup reads the record and returns the requested version. For a delete marker or a missing
// version, it returns the corresponding S3 error.
func (s *Store) lookup(ctx context.Context, op string, loc *keyLocation, versionID *string, inline bool) (*metadata.Version, *metadata.View, error) {
	ro := metadata.ReadOptions{Inline: inline, Unannotated: !loc.annotations}
	if inline {
		ro.Ask = int(loc.group.Profile.Data) // fetch inline data together with the record
	}
	var v *metadata.Version
	var view *metadata.View
	var err error
	if versionID == nil {
		if view, err = s.read(ctx, op, loc, loc.objectAddress(), ro); err == nil && view.State != nil {
			v = view.State.Current
		}
	} else {
		v, view, err = s.resolveVersion(ctx, op, loc, *versionID, ro)
	}
	switch {
	case err != nil:
		return nil, nil, err
	case !v.IsLive():
		return nil, nil, fail(op, missingVersionFailure(loc.bucket.Name, string(loc.key), versionID, v))
	}
	return v, view, nil
}

// readVersion reads the record and returns the version with the given ID, or nil.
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
func (s *Store) prepareResponse(ctx context.Context, op string, loc *keyLocation, v *metadata.Version, view *metadata.View, o *GetOptions) (*Object, error) {
	obj := &Object{ctx: ctx, invert: o.Invert, s: s, loc: loc, seq: v.Seq, Length: v.Size, inlineShards: view.Inline, version: v}
	obj.Info = infoOf(loc.bucket, string(loc.key), v, view.State != nil && view.State.Current != nil && view.State.Current.Seq == v.Seq)
	if r := o.If.checkRead(v); r != nil {
		return nil, fail(op, &Failure{Reason: r, Bucket: loc.bucket.Name, Key: string(loc.key), Info: &obj.Info})
	}
	switch {
	case o.PartNumber != 0:
		if err := obj.selectPart(op, v, o.PartNumber); err != nil {
			return nil, err
		}
	case o.Range != nil && o.ifRangeMatches(v):
		var ok bool
		if obj.Offset, obj.Length, ok = o.Range.resolve(v.Size); !ok {
			return nil, fail(op, &Failure{Reason: ErrInvalidRange, Bucket: loc.bucket.Name, Key: string(loc.key), Size: v.Size, Info: &obj.Info})
		}
		obj.Partial = true
		if o.MatchPart && v.Manifest != nil {
			if err := obj.matchPart(op, v); err != nil {
				return nil, err
			}
		}
	}
	return obj, nil
}

// matchPart sets Info.Part if the requested range is exactly one uploaded part.
func (o *Object) matchPart(op string, v *metadata.Version) error {
	parts, err := o.s.manifestOf(o.ctx, op, o.loc, v.Upload, v.Manifest, o.inlineShards)
	if err != nil {
		return err
	}
	i, ok := slices.BinarySearchFunc(parts, o.Offset, func(p manifestPart, off int64) int { return cmp.Compare(p.info.Offset, off) })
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

// resolve returns offset and length of a range of an object of size bytes.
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

// selectPart restricts the response to the nth part, whatever number that part was uploaded with. An
// object that is not multipart consists of part 1.
func (o *Object) selectPart(op string, v *metadata.Version, n int) error {
	o.Partial = true
	if o.selectAppendedPart(v, n) {
		return nil
	}
	if v.Manifest == nil {
		if n == 1 {
			o.Length -= v.TailSize()
			return nil
		}
		return fail(op, &Failure{Reason: ErrInvalidPartNumber, Bucket: o.Info.Bucket, Key: o.Info.Key, Info: &o.Info, PartNumber: max(partCount(v), 1)})
	}
	parts, err := o.s.manifestOf(o.ctx, op, o.loc, v.Upload, v.Manifest, o.inlineShards)
	if err != nil {
		return err
	}
	if n < 1 || n > len(parts) {
		return fail(op, &Failure{Reason: ErrInvalidPartNumber, Bucket: o.Info.Bucket, Key: o.Info.Key, Info: &o.Info, PartNumber: len(parts) + len(v.Tail)})
	}
	info := parts[n-1].info
	o.Info.Part = &info
	o.Offset, o.Length = info.Offset, info.Size
	return nil
}

// plan computes the pieces of the response.
func (o *Object) plan(op string, v *metadata.Version) error {
	if len(v.Tail) > 0 {
		return o.planAppended(op, v)
	}
	return o.planOriginal(op, v, o.Offset, o.Length, v.Size)
}

// planOriginal adds the pieces needed to read n bytes, starting at offset, from the version's original
// data (its data without any appends). size is the length of that original data.
func (o *Object) planOriginal(op string, v *metadata.Version, offset, n, size int64) error {
	if v.Manifest == nil {
		if v.Data == nil {
			return errs.E("object."+op, errs.Unsupported, "the object is stored in a format that this version does not support")
		}
		p, err := o.pieceOf(op, v.Data, o.loc.objectAddress(), offset, n, size)
		o.pieces = []piece{p}
		return err
	}
	parts, err := o.s.manifestOf(o.ctx, op, o.loc, v.Upload, v.Manifest, o.inlineShards)
	if err != nil {
		return err
	}
	i, ok := slices.BinarySearchFunc(parts, offset, func(p manifestPart, off int64) int {
		switch {
		case p.info.Offset+p.info.Size <= off:
			return -1
		case p.info.Offset > off:
			return 1
		}
		return 0
	})
	if !ok {
		return errs.E("object."+op, errs.Corrupt, "the object's part list is damaged: its parts do not add up to the object's size")
	}
	for off, left := offset-parts[i].info.Offset, n; left > 0; i++ {
		if i == len(parts) {
			return errs.E("object."+op, errs.Corrupt, "the object's part list is damaged: its parts do not add up to the object's size")
		}
		n := min(left, parts[i].info.Size-off)
		if n > 0 {
			p, err := o.pieceOf(op, &parts[i].data, o.loc.partAddress(v.Upload, parts[i].info.Number), off, n, parts[i].info.Size)
			if err != nil {
				return err
			}
			o.pieces = append(o.pieces, p)
		}
		off, left = 0, left-n
	}
	return nil
}

// openFirst admits the read and opens the first piece, so that a failure is reported before the
// response starts.
func (o *Object) openFirst(view *metadata.View) (err error) {
	if o.stream, err = admitRead(o); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			o.stream.lease.Release()
		}
	}()
	first := &o.pieces[0]
	if first.data.Inline() {
		var have [][]byte
		if view != nil && first.addr.Kind == metadata.KindObject {
			have = view.Inline
		}
		body, err := o.s.readInline(o.ctx, o.loc.group, first.addr, first.data, have, &o.s.stats.damaged)
		o.inlineData = body
		return err
	}
	a, err := o.s.openAt(o.ctx, o.loc, first, o.Length, o.missingTally())
	o.early = a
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
	c := counter{w: w}
	for i := 0; ; i++ {
		err := o.writePieces(&c)
		replaced := o.countMissing()
		switch {
		case err == nil:
			return c.n, nil
		case i < maxAttempts && isDataMissing(err) && o.resumeIfReencoded("Get", c.n):
		case replaced && isDataMissing(err):
			return c.n, replacedError("Get")
		case i == maxAttempts || !o.enableChecksumsAfter(err) || !o.resume(o.rest("Get", o.version, c.n)):
			return c.n, err
		}
	}
}

// writePieces writes the planned pieces.
func (o *Object) writePieces(w io.Writer) error {
	for i := range o.pieces {
		var err error
		if v := o.pieces[i].inverses; v != nil {
			sized, done := o.stream.sized(w)
			err = v.write(sized, func(w io.Writer) error { return o.writePiece(w, i) })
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

// writePiece writes the stored bytes of one piece.
func (o *Object) writePiece(w io.Writer, i int) error {
	p := &o.pieces[i]
	if !p.data.Inline() {
		return o.writeChunks(w, i)
	}
	body := o.inlineData
	o.inlineData = nil
	if body == nil {
		var err error
		if body, err = o.inlinePieces.at(o, i); err != nil {
			return err
		}
	}
	_, err := w.Write(body[p.off : p.off+p.n])
	if p.inverses != nil {
		return err // from the transform or the client
	}
	return errs.As("object.Get", errs.Canceled, err)
}

// writeChunks writes one piece that is stored in shard files. While it writes a chunk to a fast
// client, it opens the next one, which may belong to the next piece.
func (o *Object) writeChunks(w io.Writer, i int) error {
	p, missing := o.pieces[i], o.missingTally()
	for p.n > 0 {
		cur := o.early
		o.early = nil
		if cur == nil {
			var err error
			if cur, err = o.s.openAt(o.ctx, o.loc, &p, o.Length, missing); err != nil {
				return err
			}
		}
		next := p
		step := min(p.n, cur.end-p.off)
		next.off, next.n = p.off+step, p.n-step
		want := &next
		if next.n == 0 {
			want = nil
			if i+1 < len(o.pieces) && !o.pieces[i+1].data.Inline() {
				want = &o.pieces[i+1]
			}
		}
		var opening sync.WaitGroup
		var prefetched *chunkReader
		if want != nil && o.stream.mayOpenAhead() {
			// on failure, the open is retried when the chunk is needed
			opening.Go(func() { prefetched, _ = o.s.openAt(o.ctx, o.loc, want, o.Length, missing) })
		}
		err := cur.r.WriteFlow(o.ctx, w, p.off-cur.start, step, o.stream.flow)
		opening.Wait()
		cur.close()
		o.early = prefetched
		if err != nil {
			return err
		}
		p = next
	}
	return nil
}

// Close releases the open readers and the read's part of the budget. Do not call WriteTo after Close.
func (o *Object) Close() error {
	o.closeReaders()
	o.stream.lease.Release()
	return nil
}

func (o *Object) closeReaders() {
	if o.early != nil {
		o.early.close()
		o.early = nil
	}
	o.inlineData = nil
}
