package transport

import (
	"errors"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// This file decides when a destination needs Object Lock. The source's Object Lock alone is no reason,
// because an undo window requires it, but locks no version.

const (
	missingLock      = "but the destination has no Object Lock: enable Object Lock on the destination bucket"
	bucketNeedsLock  = "the source bucket has a default retention, " + missingLock
	versionNeedsLock = "a version has a retention or legal hold, " + missingLock
)

// hasDefaultRetention reports whether a bucket locks every new version.
func hasDefaultRetention(b *object.Bucket) bool { return b.Config.Retention().Mode != 0 }

// CheckLock implements replicate.Destination.
func (d *destination) CheckLock(of *replicate.Transfer) error {
	t := &transfer{destination: d, Transfer: of}
	if !d.site.noLock || !t.isLocked() {
		return nil
	}
	d.site.outdated.Store(true) // The retry must notice if Object Lock has been enabled.
	return errors.New(versionNeedsLock)
}

// isLocked reports whether the version has a lock that its copy must have too.
func (t *transfer) isLocked() bool { return t.Version.LegalHold || t.hasRetention() }

// omitsLock reports whether requests must not mention Object Lock. A bucket without it can reject even
// the release of a legal hold or the removal of a retention.
func (t *transfer) omitsLock() bool { return t.site.noLock && !t.isLocked() }
