// Package bucket defines a bucket: its identity, its state and its parsed configuration. The
// control plane, the object store and the S3 API share this one type.
//
// The package performs no I/O. The control plane (package cluster) changes buckets, and every
// change produces a new value, called a revision.
//
// Invariants:
//
//   - A Bucket and the data that it points to are immutable. Callers may retain and share it.
//   - A configuration is parsed once, when a revision is created, and not on each request.
//   - An ID is never reused, even for a bucket with the same name. A request that was authorized
//     for one bucket therefore cannot reach a later bucket with that name.
package bucket

import "time"

// Versioning is the S3 versioning state of a bucket.
type Versioning uint8

// A bucket starts as Unversioned and can never return to that state.
const (
	Unversioned Versioning = iota
	Enabled
	Suspended
)

// Bucket is one revision of a bucket. It is also the handle that identifies the bucket in calls to
// the object store.
type Bucket struct {
	ID         uint64
	Name       string
	Owner      string // canonical ID of the account; never empty
	Region     string // as given at creation; empty means the server's region
	Created    time.Time
	Epoch      uint64 // incremented by every change that the drives must enforce against outdated writers
	Deleting   bool
	Versioning Versioning
	ObjectLock bool
	Config     *Config // nil if nothing is configured
}
