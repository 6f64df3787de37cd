package s3api

import (
	"cmp"
	"errors"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

// This file authorizes the source of a copy.

// source is the source object of a copy.
type source struct {
	copySource
	bucket    bucket.Bucket
	view      *view  // set if the source is in a view of the bucket
	undecided string // action whose authorization depends on the object's record
	allowed   bool   // that action has been allowed for a record

	annotations bool // whether annotations are copied
}

// target returns the source as the resource of an action. record is nil if it has not been read.
func (s *source) target(record *object.Info) target {
	return target{
		bucket:       &s.bucket,
		key:          s.key,
		version:      versionOrEmpty(s.versionID),
		object:       record,
		view:         s.view,
		readsRecord:  true,
		isCopySource: true,
	}
}

// allowSource checks that the caller may read a copy's source, and that the source bucket has the
// expected owner.
func (c *call) allowSource(from copySource) (*source, error) {
	if c.viewSource != nil {
		return c.viewSource, nil
	}
	b, err := c.findBucket(from.bucket)
	if err != nil {
		return nil, err
	}
	return c.allowFoundSource(&source{copySource: from, bucket: b})
}

// allowFoundSource is like allowSource for a source whose bucket has been looked up.
func (c *call) allowFoundSource(s *source) (*source, error) {
	action := "s3:GetObject"
	if s.versionID != nil {
		action = "s3:GetObjectVersion"
	}
	err := c.allow(action, s.target(nil))
	if errors.Is(err, auth.ErrUndecided) {
		s.undecided = action
	} else if err != nil {
		return nil, err
	}

	if err := c.checkExpectedOwner("X-Amz-Source-Expected-Bucket-Owner", &s.bucket); err != nil {
		return nil, err
	}
	return s, nil
}

// check completes authorization with the source's record, before any data is copied. tags is true
// if the tags are copied too.
func (s *source) check(c *call, record *object.Info, tags bool) error {
	// A copy onto itself can start over with a different record, so every call decides again.
	if s.undecided != "" {
		if err := s.allowRecord(c, record); err != nil {
			return c.hideReason(err, &s.bucket, s.key)
		}
		if !s.allowed { // Later calls may come from the goroutine that reads the source.
			s.allowed = true
		}
	}
	if err := s.checkAnnotations(c, record); err != nil {
		return err
	}
	if !tags || len(record.Tags) == 0 {
		return nil
	}

	// MinIO copies tags without permission to read them. Allow that only within one account, and
	// not from a view, which MinIO does not have.
	account := c.auth.Identity.AccountID
	if c.auth.Identity.Anonymous {
		account = c.info.Owner // An anonymous upload belongs to the bucket's owner.
	}
	if s.bucket.Owner != account || !c.h.minioMode() || s.view != nil {
		if err := c.allow(readTagsAction(s.versionID != nil), s.target(record)); err != nil {
			return err
		}
	}
	return c.allowTagsOnUpload(target{bucket: &c.info, key: c.key})
}

// allowRecord decides the action that depends on the source's record. MinIO decides it as if the
// source had no tags, so the mode also requires that of the users of the bucket's account.
func (s *source) allowRecord(c *call, record *object.Info) error {
	on := s.target(record)
	err := c.allow(s.undecided, on)
	if err != nil || s.bucket.Owner != c.auth.Identity.AccountID || !c.h.minioMode() {
		return err
	}
	on.hidesTags = true
	return c.allow(s.undecided, on)
}

// publicError converts a failed copy's error into the one that the client sees, which reveals no
// more about the source object than a read of it would.
func (s *source) publicError(c *call, err error) error {
	var f *object.Failure
	ontoItself := s.key == c.key && s.bucket.ID == c.info.ID
	if errors.As(err, &f) && f.Bucket == c.bucket && f.Key == c.key && !ontoItself {
		return err // The error concerns the destination.
	}

	record, known := recordOf(err)
	// If the source was allowed, only a later attempt can have found it different or missing.
	undecided := s.undecided != "" && (!s.allowed || record != nil)
	if known && undecided {
		// An error without a record, such as an invalid version ID, is treated like a missing
		// object.
		if denied := c.allow(s.undecided, s.target(cmp.Or(record, new(object.Info)))); denied != nil {
			return c.hideReason(denied, &s.bucket, s.key)
		}
	}
	return c.hideMissing(err, &s.bucket, s.key, undecided)
}

// versionOrEmpty returns *version, or "" if version is nil.
func versionOrEmpty(version *string) string {
	if version == nil {
		return ""
	}
	return *version
}
