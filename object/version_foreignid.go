package object

import (
	"context"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file resolves the version IDs that clients send. An ID issued by this store contains the
// version's sequence number. The foreign ID of an imported version does not, so it is found by
// searching the key's versions. See docs/internals/decisions/0027-version-identity.md.

const (
	maxForeignID = 1024 // the limit of Amazon S3
	firstPage    = 16   // version rows in the first request of a search
	searchPage   = 1000 // version rows in each further request
)

// validForeignID reports whether id can be stored, and sent in headers and XML as it is.
func validForeignID(id string) bool {
	return id != "" && len(id) <= maxForeignID && !strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r >= 0x7f })
}

// mayHaveImports reports whether the record may contain a version with a foreign ID.
func mayHaveImports(st *metadata.State) bool { return st != nil && st.HasForeignIDs }

// knownAs returns v if clients know it by the ID text, and otherwise nil. The internal ID of an
// imported version must not select it, or a policy condition on s3:VersionId could be evaded.
func knownAs(v *metadata.Version, text string) *metadata.Version {
	if v == nil || v.ForeignID != "" && v.ForeignID != text {
		return nil
	}
	return v
}

// withVersionID calls use with the internal ID of the version that a client calls text. use reports
// whether it found the version, and the state in which it looked. If the version does not exist,
// withVersionID returns nil, unless text could not be the ID of a version of this key.
//
// Some stores issue IDs that look like ours, so use may be called a second time after a miss.
func (s *Store) withVersionID(
	ctx context.Context, op string, loc *keyLocation, text string, use func(metadata.VersionID) (bool, *metadata.State, error),
) error {
	id, native := parseVersionID(text)
	if native {
		if found, st, err := use(id); found || err != nil || text == NullVersion || !mayHaveImports(st) {
			return err
		}
	}
	v, st, err := s.findImported(ctx, op, loc, text)
	switch {
	case err != nil:
		return err
	case v != nil:
		_, _, err = use(v.ID)
		return err
	case native || validForeignID(text) && mayHaveImports(st):
		return nil
	}
	return fail(op, &Failure{Reason: ErrInvalidVersionID, Bucket: loc.bucket.Name, Key: string(loc.key), VersionID: text})
}

// resolveVersion returns the version that a client calls text or nil, and the last view that it
// read, which is nil if text is not an internal ID and no imported version has it.
func (s *Store) resolveVersion(
	ctx context.Context, op string, loc *keyLocation, text string, ro metadata.ReadOptions,
) (v *metadata.Version, view *metadata.View, err error) {
	err = s.withVersionID(ctx, op, loc, text, func(id metadata.VersionID) (bool, *metadata.State, error) {
		var err error
		if v, view, err = s.readVersion(ctx, op, loc, id, ro); err != nil {
			return false, nil, err
		}
		v = knownAs(v, text)
		return v != nil, view.State, nil
	})
	return v, view, err
}

// findImported returns the version with the given foreign ID or nil, and the state that it
// searched. Only the fields that listings need are set.
func (s *Store) findImported(ctx context.Context, op string, loc *keyLocation, text string) (*metadata.Version, *metadata.State, error) {
	if !validForeignID(text) {
		return nil, nil, nil
	}
	for attempt := 1; ; attempt++ {
		view, err := s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{Unannotated: true})
		if err != nil {
			return nil, nil, err
		}
		st := view.State
		switch {
		case !mayHaveImports(st) || st.Current == nil:
			return nil, st, nil
		case st.Current.ForeignID == text:
			return st.Current, st, nil
		case st.Older == 0:
			return nil, st, nil
		}
		var v *metadata.Version
		err = s.eachOlder(ctx, loc, st, func(row *metadata.Version) (bool, error) {
			if row.ForeignID == text {
				v = row
			}
			return v == nil, nil
		})
		switch {
		case err == nil:
			return v, st, nil
		case attempt == maxAttempts || !s.isStaleLocation(loc, err): // Otherwise the next read follows the partition.
			return nil, nil, errs.Wrap("object."+op, err)
		}
	}
}

// eachOlder calls f for the noncurrent versions of st, newest first, until it returns false. They
// may come from a later state, and have only the fields that listings need. No version that exists
// throughout is missed, even if it becomes current.
func (s *Store) eachOlder(ctx context.Context, loc *keyLocation, st *metadata.State, f func(*metadata.Version) (bool, error)) error {
	addr := loc.objectAddress()
	o := metadata.ReadOptions{BucketEpoch: loc.bucket.Epoch, Turn: loc.turn}
	for below, size := st.Current.Seq, firstPage; ; size = searchPage {
		page, more, err := s.meta.OlderVersions(ctx, loc.group, o, &addr, st, below, size)
		for i := range page {
			if more, err := f(&page[i]); !more || err != nil {
				return err
			}
			below = page[i].Seq
		}
		if err != nil || !more || len(page) == 0 {
			return err
		}
	}
}
