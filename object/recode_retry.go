package object

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
)

// Re-encoding moves a multipart object to a new upload, and the client's upload is then removed. This
// file lets a retried completion find its result anyway: the two upload IDs have the same lineage.

// maxGatewaySkew exceeds any expected clock skew between gateways.
const maxGatewaySkew = 24 * time.Hour

// lineagePage is the number of versions per read in the search for a lineage.
const lineagePage = 256

// lineageOf returns the bytes of an upload ID that re-encoding preserves. In a client's upload, they
// are the low half of the start time and the random bytes (see newUploadID).
func lineageOf(id *metadata.UploadID) *[8]byte { return (*[8]byte)(id[4:12]) }

// isRecent reports whether a client may still retry a completion that took effect at modTime.
func (s *Store) isRecent(modTime int64) bool {
	// A time in the future comes from a skewed clock. Treat it as recent unless it is far ahead.
	age := s.now().Sub(time.Unix(0, modTime))
	return age < s.c.RecodeAfter && age > -maxGatewaySkew
}

// checkRetryable returns a Busy error if a retried completion could fail after the re-encoding of the
// multipart version v. Nodes of the previous release do not search for the lineage, and a version that
// was appended to no longer has the ETag of its completion.
func (s *Store) checkRetryable(op string, v *metadata.Version) error {
	completed := firstModTime(v)
	if !s.isRecent(completed) || len(v.Tail) == 0 && s.c.Features.Supports(upgrade.UploadLineage) {
		return nil
	}
	until := time.Unix(0, completed).Add(s.c.RecodeAfter).UTC().Format(time.DateTime)
	return errs.E("object."+op, errs.Busy,
		"re-encoding is postponed until "+until+" UTC, because a client may still retry the completion of a multipart upload")
}

// readForClient is like read, but also finds a completed upload that re-encoding has removed. The
// state of such an upload has only its status, its conditions and its result.
func (u multipartUpload) readForClient(ctx context.Context) (*metadata.State, error) {
	st, err := u.read(ctx)
	if err != nil || st != nil {
		return st, err
	}
	v, err := u.findReencoded(ctx)
	if err != nil || v == nil {
		return nil, err
	}
	successor, err := u.s.multipart(u.op, u.loc, v.Upload).read(ctx)
	if err != nil {
		return nil, err
	}

	upload := &metadata.Version{Kind: metadata.VersionUpload, Status: metadata.UploadCompleted, Completed: asUploaded(v)}
	if successor != nil {
		upload.Conditions = successor.Current.Conditions
		// Prefer the version as it was re-encoded, because it may have been appended to since.
		if done := successor.Current.Completed; done != nil && done.Upload == v.Upload && done.Seq == v.Seq {
			upload.Completed = done
		}
	}
	return &metadata.State{Current: upload}, nil
}

// findReencoded returns the version that the upload created and that has since been re-encoded, or
// nil. It may miss a version that is not recent.
func (u multipartUpload) findReencoded(ctx context.Context) (found *metadata.Version, err error) {
	if uploadKeyHash(u.id, u.loc.key) != [4]byte(u.id[12:]) {
		return nil, nil // CreateUpload has not issued this ID for the key.
	}
	examine := func(v *metadata.Version) {
		// A copy onto itself shares the upload of an older version.
		isOldest := found == nil || v.Seq < found.Seq
		if isOldest && v.Upload != u.id && *lineageOf(&v.Upload) == *lineageOf(&u.id) {
			found = v
		}
	}

	q := metadata.Query{Below: ^uint64(0), Page: lineagePage}
	for {
		view, err := u.s.read(ctx, u.op, u.loc, u.loc.objectAddress(), metadata.ReadOptions{Query: q})
		if err != nil {
			return nil, err
		}
		if current := currentOf(view.State); current != nil {
			examine(current)
		}
		var last *metadata.Version
		for i := range view.Versions {
			v := &view.Versions[i]
			examine(v)
			if v.Seq < q.Below {
				last = v
				q.Below = v.Seq
			}
		}
		if last == nil || !u.s.isRecent(last.ModTime) {
			return found, nil
		}
	}
}
