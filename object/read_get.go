package object

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file opens an object version for GET and HEAD. A read has three steps: open reads the record
// and evaluates the request against it, Object.plan divides the response into pieces
// (read_plan.go), and Object.WriteTo sends the pieces (read_stream.go).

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
		v, view, err := s.lookupSelected(ctx, op, loc, o, withData)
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
	options := loc.lookupOptions(withInline)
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

// lookupOptions returns the options with which lookup reads the record.
func (loc *keyLocation) lookupOptions(withInline bool) metadata.ReadOptions {
	options := metadata.ReadOptions{Inline: withInline, Unannotated: !loc.annotations}
	if withInline {
		options.Ask = int(loc.group.Profile.Data) // Query enough drives to decode the data.
	}
	return options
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
		v, missingSeq := findVersion(view.State, versionRows(view.Versions), id)
		if missingSeq == 0 || slices.Contains(ro.Query.Seqs, missingSeq) {
			return v, view, nil
		}
		if i == maxAttempts {
			return nil, nil, errs.E("object."+op, errs.Busy, "the null version was replaced during every attempt to read it")
		}
		ro.Query.Seqs = []uint64{missingSeq}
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
	case o.rangeApplies(v):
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
