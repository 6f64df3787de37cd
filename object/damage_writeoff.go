package object

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/metadata"
)

// Losses examines versions for lost data, and maintains their write-offs. A write-off changes only
// Version.WriteOff. It is not replicated and causes no event, so locks do not prevent it. Removing it
// also retries the version's failed replication.
type Losses struct{ s *Store }

// NewLosses returns the Losses of s.
func NewLosses(s *Store) *Losses { return &Losses{s} }

// Examine examines the shards of a version, part or upload of a key. It needs no quorum. If verify is
// set, it reads the shards, and counts only their intact blocks.
func (l *Losses) Examine(ctx context.Context, b Bucket, key []byte, v *metadata.Version, verify bool) Finding {
	depth := readNone
	if verify {
		depth = readAll
	}
	return l.s.examine(ctx, newKeyLocation(l.s.control.Layout(), b, key), v, depth)
}

// LostItem identifies a lost version, or the lost data of an incomplete upload.
type LostItem struct {
	Key, VersionID string
	UploadID       string // If set, VersionID is ignored.
	Part           int    // 0 selects the manifest of an interrupted completion.
	Data           erasure.DataID
}

// WriteOff verifies that an item is lost, and marks it as written off. It succeeds if the item is
// already written off. It fails with the kind Conflict if the item has changed or is readable, and
// with Unavailable if some drives did not respond.
func (l *Losses) WriteOff(ctx context.Context, b Bucket, item LostItem) error {
	const op = "WriteOff"
	loc, err := l.s.locate(ctx, op, b, item.Key, false)
	if err != nil {
		return err
	}
	a, v, err := l.resolve(ctx, op, loc, item)
	changed := errs.E("object."+op, errs.Conflict, "it has been deleted or changed since it was listed")
	switch {
	case err != nil:
		return err
	case !v.References(item.Data):
		return changed
	case v.IsWrittenOff():
		return nil
	}
	found := l.s.examine(ctx, loc, v, readAll)
	// The round is the second read of the record, and the commit point.
	return l.setMark(ctx, loc, a, v, func(at *metadata.Version) (*metadata.WriteOff, error) {
		if !at.References(item.Data) {
			return nil, changed
		}
		switch loss.Classify(loss.Facts{Worst: found.Worst, StillReferenced: at.References(found.Data)}) {
		case loss.Lost:
			return &metadata.WriteOff{Data: found.Data, Part: found.Part, Time: l.s.now().UnixNano()}, nil
		case loss.Readable:
			return nil, errs.E("object."+op, errs.Conflict, "its data is readable")
		}
		return nil, errs.E("object."+op, errs.Unavailable,
			"drives that may have its data are offline or cannot read it; bring them back or replace them")
	})
}

// resolve returns the register and the version of an item. The version is nil if it does not exist.
func (l *Losses) resolve(ctx context.Context, op string, loc *keyLocation, item LostItem) (metadata.Address, *metadata.Version, error) {
	if item.UploadID == "" {
		v, _, err := l.s.resolveVersion(ctx, op, loc, item.VersionID, metadata.ReadOptions{})
		if v != nil && err == nil {
			v, err = l.s.versionAt(ctx, op, loc, v.Seq) // includes the annotations
		}
		return loc.objectAddress(), v, err
	}
	id, ok := parseUploadID(item.UploadID)
	if !ok || item.Part < 0 || item.Part > MaxParts {
		return metadata.Address{}, nil, errs.E("object."+op, errs.Invalid, "the upload ID or part number is invalid")
	}
	upload, err := l.s.multipart(op, loc, id).read(ctx)
	switch {
	case err != nil || !currentOf(upload).IsIncompleteUpload():
		return metadata.Address{}, nil, err
	case item.Part == 0:
		return loc.uploadAddress(id), upload.Current, nil
	}
	view, err := l.s.read(ctx, op, loc, loc.partAddress(id, item.Part), metadata.ReadOptions{})
	if err != nil {
		return metadata.Address{}, nil, err
	}
	return loc.partAddress(id, item.Part), currentOf(view.State), nil
}

// Recheck reads the data of v, which has a mark and belongs to the register a. It removes the mark
// if the data is readable again or was replaced. It reports whether v is still written off.
func (l *Losses) Recheck(ctx context.Context, a metadata.Address, v *metadata.Version) (writtenOff bool, err error) {
	loc, err := l.s.locateByBucketID(ctx, "Recheck", a.Bucket, a.Key)
	if loc == nil || err != nil {
		return false, err
	}
	var next *metadata.WriteOff
	if v.IsWrittenOff() {
		switch found := l.s.examine(ctx, loc, v, readAll); {
		case found.Worst.State() == loss.Readable:
		case found.Worst.State() == loss.Lost && found.Data == v.WriteOff.Data && found.Part != v.WriteOff.Part:
			next = &metadata.WriteOff{Data: found.Data, Part: found.Part, Time: v.WriteOff.Time}
		default:
			return true, nil
		}
	}
	return next != nil, l.setMark(ctx, loc, a, v, func(at *metadata.Version) (*metadata.WriteOff, error) {
		if at == nil || at.WriteOff == nil || *at.WriteOff != *v.WriteOff {
			return nil, noChange{}
		}
		return next, nil
	})
}

// MarkDependent copies the write-off of a multipart object to v, which is one of its lost parts or
// its upload. The copy lets background work skip v without searching the object's versions.
func (l *Losses) MarkDependent(ctx context.Context, a metadata.Address, v *metadata.Version, mark metadata.WriteOff) error {
	loc, err := l.s.locateByBucketID(ctx, "MarkDependent", a.Bucket, a.Key)
	if loc == nil || err != nil {
		return err
	}
	return l.setMark(ctx, loc, a, v, func(at *metadata.Version) (*metadata.WriteOff, error) {
		if !at.References(mark.Data) || at.IsWrittenOff() {
			return nil, noChange{}
		}
		return &mark, nil
	})
}

// setMark replaces the mark of v with the result of mark. The callback receives the version as it
// is in each round, or nil if it has been removed.
func (l *Losses) setMark(
	ctx context.Context, loc *keyLocation, a metadata.Address, v *metadata.Version,
	mark func(at *metadata.Version) (*metadata.WriteOff, error),
) error {
	loc.unmarked = true
	_, err := l.s.update(ctx, "WriteOff", loc, a, metadata.Operation{Query: metadata.Query{Seqs: []uint64{v.Seq}}},
		func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
			at, err := round.version(base, r, v.Seq)
			if err != nil {
				return nil, err
			}
			next, err := mark(at)
			if err != nil {
				return nil, err
			}
			changed := *at
			changed.WriteOff = next
			if next == nil {
				retryRepaired(&changed, round.ballot, l.s.now())
			}
			return replaceInPlace(base, &changed), nil
		})
	return err
}

// isDataWrittenOff is like v.IsWrittenOff, but ignores annotations, which are not replicated.
func isDataWrittenOff(v *metadata.Version) bool {
	return v.IsWrittenOff() && !slices.ContainsFunc(v.Annotations, func(a metadata.Annotation) bool { return a.Data.ID == v.WriteOff.Data })
}

// retryRepaired makes the undelivered data of v due for replication again. It also changes the marks that
// have not failed yet, so that the failure of a running transfer is not stored.
func retryRepaired(v *metadata.Version, b metadata.Ballot, now time.Time) {
	s, err := parseReplication(v.Replication)
	if err != nil || !s.pending() { // The sender reports a damaged state.
		return
	}
	for _, m := range s.Marks {
		if m.Pending() && !m.Delivered && !protectsCopy(m) {
			s.mark(m.Destination, b, now)
		}
	}
	v.Replication = s.encode()
}
