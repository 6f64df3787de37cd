package object

import (
	"context"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
)

// A multipart upload can get conditions at its start, as from minio-go, and at its completion, as
// from the AWS SDKs. The completion must meet both.

// maxUploadConditions is the size limit in bytes of the ETags that are stored with an upload.
const maxUploadConditions = 1024

// admitUploadConditions evaluates the conditions of a new upload, and returns them in the form to
// store. It returns nil if there are none, or if some nodes may be too old to apply them.
func (s *Store) admitUploadConditions(ctx context.Context, op string, loc *keyLocation, c *Conditions) (*metadata.WriteConditions, error) {
	if c.zero() {
		return nil, nil
	}
	etags := strings.Join(slices.Concat(c.IfMatch, c.IfNoneMatch), ",")
	if len(etags) > maxUploadConditions {
		return nil, fail(op, &Failure{Reason: ErrConditionTooLong, Bucket: loc.bucket.Name, Key: string(loc.key)})
	}
	if _, err := s.precheckWrite(ctx, op, loc, c); err != nil {
		return nil, err
	}

	if !s.c.Features.Supports(upgrade.UploadConditions) {
		return nil, nil
	}
	return &metadata.WriteConditions{IfMatch: c.IfMatch, IfNoneMatch: c.IfNoneMatch}, nil
}

// UploadConditions returns the conditions that are stored with an upload. Unlike HeadUpload, it also
// finds an upload that is no longer open, because a client may repeat its completion.
func (s *Store) UploadConditions(ctx context.Context, bucket Bucket, key, uploadID string) (Conditions, error) {
	_, _, st, err := s.locateUpload(ctx, "UploadConditions", bucket, key, uploadID, false)
	if err != nil {
		return Conditions{}, err
	}
	return conditionsOf(st.Current), nil
}

// conditionsOf returns the conditions that are stored in an upload's record.
func conditionsOf(upload *metadata.Version) Conditions {
	if upload.Conditions == nil {
		return Conditions{}
	}
	return Conditions{IfMatch: upload.Conditions.IfMatch, IfNoneMatch: upload.Conditions.IfNoneMatch}
}

// checkCompletion evaluates the conditions c of a completion, and those of its upload, against the
// state base of the key's record.
//
// As on AWS, a completion with conditions of its own also fails if the key was written or deleted
// after the upload started. Uploads of older releases have no snapshot to detect that. The upload's
// conditions have the same result as in a PUT, because a client chooses between the two by size.
func checkCompletion(op string, loc *keyLocation, c *Conditions, upload *metadata.Version, base *metadata.State) error {
	if err := checkWrite(op, loc, c, base); err != nil {
		return err
	}
	stored := conditionsOf(upload)
	if reason := stored.checkWrite(currentOf(base)); reason != nil {
		return fail(op, &Failure{Reason: reason, Bucket: loc.bucket.Name, Key: string(loc.key), UploadIf: &stored})
	}

	if c.zero() || upload.Since == nil || !upload.Since.Changed(metadata.HeldBy(base)) {
		return nil
	}
	return fail(op, &Failure{Reason: ErrWrittenSinceUpload, Bucket: loc.bucket.Name, Key: string(loc.key)})
}
