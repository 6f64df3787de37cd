// Package replicate sends the changes of buckets with replication rules to their destinations, and
// proves how far it has come.
//
// A change is marked in the record of its key, atomically with the change (see
// object/replication_marking.go). Each process sends the marks of the partitions whose first online
// member is a local drive, through one lane per bucket and destination (lane.go), which exists only
// while the bucket has marks. The leader marks existing objects (backfill.go), checks the
// destinations' IDs (identity.go), and surveys the marks of all partitions to compute the watermark
// (survey.go), the time before which every acknowledged change has been delivered, or is listed as
// lost or withheld.
package replicate

import (
	"context"
	"errors"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
)

// Destinations provides the destinations of replication rules.
type Destinations interface {
	// Open returns the destination of a rule of the bucket source. It is called for every key, so it
	// must cache connections and probes. Its errors are temporary.
	Open(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (Destination, error)
	// Identify probes the destination without using a cached result. If the remote reports that the
	// bucket does not exist, the error is ErrNoBucket.
	Identify(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (Identity, error)
}

// Identity describes a destination bucket.
type Identity struct {
	ID       string // changes if the bucket is recreated; "" if the store has no such IDs
	HasRules bool   // the bucket has replication rules of its own
}

// ErrNoBucket means that the destination bucket does not exist.
var ErrNoBucket = errors.New("the destination bucket does not exist")

// Difference is the way in which the copy of a key differs from what was delivered.
type Difference uint8

// The results of Destination.Verify.
const (
	Same            Difference = iota
	OtherAttributes            // a delayed request has changed only the tags or the lock
	OtherData                  // a delayed request has replaced or deleted the copy
	ClientChange               // no delayed request can have caused the difference
	Ambiguous                  // either a delayed request or a client has caused the difference
)

// Destination is a bucket in another store. Its methods must be safe for concurrent use, and must
// fail if the transfer stalls. Any call may be repeated, for example if its response was lost.
type Destination interface {
	// Identity returns the result of the last probe.
	Identity() Identity
	// Ordered reports whether the destination puts versions in their original order, in whatever order
	// they arrive. If not, the versions of a key are sent oldest first.
	Ordered() bool
	// LatestOnly reports whether the destination keeps only one version per key. If so, it receives only
	// the newest marked version.
	LatestOnly() bool
	// CheckLock returns an error if the version has a lock that the destination cannot store. The
	// version then stays pending, and is not passed to Send. CheckLock sends no request.
	CheckLock(t *Transfer) error
	// Send stores the version, or updates its tags and lock if Transfer.Mark.Delivered shows that the
	// destination has it. It returns the note to keep with the version. If the version was deleted or
	// overwritten in the source, Send must return ErrChanged.
	Send(ctx context.Context, t *Transfer) (note string, err error)
	// Delete deletes the key that was deleted in an unversioned source.
	Delete(ctx context.Context, t *Transfer) error
	// Has reports whether the destination has a version that this site has not sent. It changes nothing.
	Has(ctx context.Context, t *Transfer) (bool, error)
	// Verify compares the key's current state at the destination with a version or deletion that was
	// delivered. If Ordered is true, it examines only the copy of that version, and is called only after
	// Transfer.Announce. It changes nothing, and attributes a difference to a delayed request only if the
	// copy matches an element of Transfer.Delayed or Transfer.Requests.
	Verify(ctx context.Context, t *Transfer) (Difference, error)
}

// Transfer describes one delivery.
type Transfer struct {
	Source  object.Bucket
	Rule    *bucket.ReplicationRule
	Key     string
	Version *object.MarkedVersion // nil for a deletion
	Mark    object.Mark
	// Throttle waits until n more bytes may be sent.
	Throttle func(ctx context.Context, n int) error
	// SaveNote durably replaces the mark's note, so that an interrupted transfer can be resumed. A
	// note has at most object.MaxMarkNote bytes.
	SaveNote func(ctx context.Context, note string) error
	// Announce must succeed before an ordered destination receives a request that does harm if it arrives
	// late or twice. The version is then verified for some time. Repeated calls cost nothing.
	Announce func(ctx context.Context) error
	// Superseded means that the destination keeps only one version per key, and has received a newer
	// one. Send must then only clean up after earlier attempts.
	Superseded bool
	// AttributesOnly means that the version must not be created if the destination is missing it.
	AttributesOnly bool
	// Pacer spaces the requests to the destination. It may be nil.
	Pacer *retry.Pacer
	// Delayed holds the states that a delayed request can produce.
	Delayed []object.Content
	// Requests replaces Delayed at an ordered destination. It includes those for other versions of the key.
	Requests []object.VersionRequest
	// Copy is the stored knowledge about the destination's current object.
	Copy object.CopyState
	// Now returns the time of the source's clock.
	Now func() time.Time

	// The Destination sets the fields below, whether or not it returns an error.

	// Unanswered means that a request that changes the key has an unknown outcome, and may still take effect.
	Unanswered bool
	// TagsDropped means that the destination has not stored the version's tags.
	TagsDropped bool
	// Written is set if a plain S3 request has changed the key's current object, or if a conflict is over.
	Written *object.WrittenCopy

	isRetry    bool          // the previous attempt has failed
	latestOnly bool          // as reported by Destination.LatestOnly
	conflict   object.CopyID // set by Conflict
}

// ErrChanged means that the source no longer has the version of a Transfer. The key is read again,
// and the error does not count as a failure of the destination.
var ErrChanged = errors.New("the object changed during its replication")

type sourceError struct{ error }

// Unreadable returns the temporary error for an object that cannot be read in the source. It delays only
// that object, because it says nothing about the destination.
func Unreadable(err error) error { return &sourceError{err} }

// IsUnreadable reports whether err comes from Unreadable.
func IsUnreadable(err error) bool {
	_, ok := errors.AsType[*sourceError](err)
	return ok
}

type permanentError struct{ reason string }

func (e *permanentError) Error() string { return e.reason }

// Permanent returns the error for an object that cannot be delivered until an operator intervenes.
// The object stays in the backlog with the reason, and is not sent again until it changes or is
// retried. Errors that concern the whole destination, such as invalid credentials, must not be
// permanent.
func Permanent(reason string) error { return &permanentError{reason} }

// IsPermanent reports whether err comes from Permanent.
func IsPermanent(err error) bool {
	_, ok := errors.AsType[*permanentError](err)
	return ok
}
