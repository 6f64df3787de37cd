package object

import (
	"cmp"
	"time"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
)

// Reason is the cause of a rejected request, in S3's terms. Reasons are compared by identity:
// errors.Is(err, ErrNoSuchKey).
type Reason struct {
	name string
	kind errs.Kind
	text string
}

// Error returns the public text.
func (r *Reason) Error() string { return r.text }

// Name returns the closest S3 error code.
func (r *Reason) Name() string { return r.name }

// The reasons for which a request can be rejected.
var (
	ErrNoSuchBucket       = &Reason{"NoSuchBucket", errs.NotFound, "The specified bucket does not exist"}
	ErrBucketExists       = &Reason{"BucketAlreadyExists", errs.Exists, "The requested bucket name is not available"}
	ErrBucketOwned        = &Reason{"BucketAlreadyOwnedByYou", errs.Exists, "The bucket already exists and is owned by you"}
	ErrBucketDeleting     = &Reason{"OperationAborted", errs.Conflict, "A bucket with this name is being deleted; try again later"}
	ErrBucketNotEmpty     = &Reason{"BucketNotEmpty", errs.Precondition, "The bucket you tried to delete is not empty"}
	ErrInvalidBucketName  = &Reason{"InvalidBucketName", errs.Invalid, "The specified bucket is not valid"}
	ErrInvalidBucketState = &Reason{"InvalidBucketState", errs.Precondition, "The request is not valid for the current state of the bucket"}
	ErrNoSuchKey          = &Reason{"NoSuchKey", errs.NotFound, "The specified key does not exist"}
	ErrNoSuchVersion      = &Reason{"NoSuchVersion", errs.NotFound, "The specified version does not exist"}
	ErrNoSuchUpload       = &Reason{"NoSuchUpload", errs.NotFound, "The specified multipart upload does not exist"}
	ErrConditionTooLong   = &Reason{"InvalidArgument", errs.Invalid, "The condition of a multipart upload can have at most 1,024 bytes"}
	ErrUploadMarker       = &Reason{"InvalidArgument", errs.Invalid, "Invalid uploadId marker"}
	ErrMethodNotAllowed   = &Reason{"MethodNotAllowed", errs.Invalid, "The specified method is not allowed against a delete marker"}
	ErrKeyTooLong         = &Reason{"KeyTooLongError", errs.Invalid, "Your key is too long"}
	ErrInvalidKey         = &Reason{"InvalidArgument", errs.Invalid, "Object keys must not be empty"}
	ErrInvalidVersionID   = &Reason{"InvalidArgument", errs.Invalid, "Invalid version id specified"}
	ErrInvalidRange       = &Reason{"InvalidRange", errs.Invalid, "The requested range is not satisfiable"}
	ErrInvalidPartNumber  = &Reason{"InvalidPartNumber", errs.Invalid, "The requested partnumber is not satisfiable"}
	ErrPartNumber         = &Reason{"InvalidArgument", errs.Invalid, "Part number must be an integer between 1 and 10000, inclusive"}
	ErrPrecondition       = &Reason{"PreconditionFailed", errs.Precondition, "At least one of the pre-conditions you specified did not hold"}
	ErrNotModified        = &Reason{"NotModified", errs.Precondition, "Not Modified"}
	ErrEntityTooLarge     = &Reason{"EntityTooLarge", errs.Invalid, "Your proposed upload exceeds the maximum allowed size"}
	ErrEntityTooSmall     = &Reason{"EntityTooSmall", errs.Invalid, "Your proposed upload is smaller than the minimum allowed size"}
	ErrIncompleteBody     = &Reason{"IncompleteBody", errs.Incomplete, "The body does not have the number of bytes specified by the Content-Length header"}
	ErrInvalidPart        = &Reason{"InvalidPart", errs.Invalid,
		"One or more of the specified parts could not be found. The part may not have been uploaded, or the " +
			"specified entity tag may not match the part's entity tag"}
	ErrInvalidPartOrder   = &Reason{"InvalidPartOrder", errs.Invalid, "The list of parts was not in ascending order. Parts must be ordered by part number"}
	ErrNoPartChecksum     = &Reason{"InvalidRequest", errs.Invalid, "The complete request must include the checksum for each part"}
	ErrPartDigest         = &Reason{"BadDigest", errs.Invalid, "The checksum you specified for a part did not match what was received"}
	ErrChecksumMode       = &Reason{"InvalidRequest", errs.Invalid, "The complete request must use the checksum mode of the upload"}
	ErrWrittenSinceUpload = &Reason{"ConditionalRequestConflict", errs.Conflict, "The key was written or deleted after the upload started"}
	ErrBadDigest          = &Reason{"BadDigest", errs.Invalid, "The checksum you specified did not match what was calculated"}
	ErrChecksumType       = &Reason{"InvalidRequest", errs.Invalid, "The checksum algorithm or type does not match the upload"}
	ErrObjectSize         = &Reason{"InvalidRequest", errs.Invalid, "The provided object size does not match the sum of the parts"}
	ErrCopySelf           = &Reason{"InvalidRequest", errs.Invalid,
		"This copy request is illegal because it is trying to copy an object to itself without changing the " +
			"object's metadata, storage class, website redirect location or encryption attributes"}
	ErrCopySource       = &Reason{"InvalidRequest", errs.Invalid, "The specified copy source is larger than the maximum allowable size for a copy source"}
	ErrCopyMarker       = &Reason{"InvalidRequest", errs.Invalid, "The source of a copy request may not specifically refer to a delete marker by version id"}
	ErrStorageClass     = &Reason{"InvalidStorageClass", errs.Invalid, "The storage class you specified is not valid"}
	ErrQuotaExceeded    = &Reason{"QuotaExceeded", errs.Invalid, "The request would exceed the bucket's quota"}
	ErrAccountQuota     = &Reason{"QuotaExceeded", errs.Invalid, "The request would exceed the account's quota"}
	ErrWriteOffset      = &Reason{"InvalidWriteOffset", errs.Precondition, "The write offset value that you specified does not match the current object size"}
	ErrTooManyParts     = &Reason{"TooManyParts", errs.Invalid, "The object has reached the maximum number of appends; copy it, and append to the copy"}
	ErrTooManyVersions  = &Reason{"InvalidRequest", errs.Invalid, "The key has reached the maximum number of versions; delete old versions, or use another key"}
	ErrEncryptionType   = &Reason{"EncryptionTypeMismatch", errs.Invalid, "The object's encryption does not match the encryption in this request"}
	ErrAppendVersions   = &Reason{"InvalidRequest", errs.Invalid, "Appending is not supported in a versioned bucket"}
	ErrAppendChanges    = &Reason{"InvalidRequest", errs.Invalid, "Metadata, tags, ACL and storage class cannot be changed by appending to an object"}
	ErrAppendOwner      = &Reason{"AccessDenied", errs.Denied, "Only the account that owns an object can append to it"}
	ErrPartReplaced     = &Reason{"InvalidRequest", errs.Invalid, "A part can be replaced at most 256 times; complete or abort the upload"}
	ErrNoSuchAnnotation = &Reason{"NoSuchAnnotation", errs.NotFound, "The specified annotation does not exist"}
	ErrAnnotationLimit  = &Reason{"AnnotationLimitExceeded", errs.Invalid, "The object has reached the maximum number of annotations"}
	ErrAnnotationText   = &Reason{"UnsupportedMediaType", errs.Invalid, "The text of an annotation must be UTF-8"}
	ErrPastRetention    = &Reason{"InvalidArgument", errs.Invalid, "The retain until date must be in the future"}
	ErrNeighborsChanged = &Reason{"OperationAborted", errs.Conflict, "The versions of the key changed while a version was being imported"}
	ErrReplicaExists    = &Reason{"ReplicaExists", errs.Exists, "The destination already has this version"}
	ErrReplicaConflict  = &Reason{"ReplicaConflict", errs.Precondition, "The replica conflicts with a different version that the destination already has"}
	ErrReplicaTooNew    = &Reason{"ReplicaClockSkew", errs.Busy, "The replica is dated in the future; check both sites for clock skew"}
	ErrWrongClock       = &Reason{"ServiceUnavailable", errs.Unavailable, "The request would store a wrong time"}
	ErrLocked           = &Reason{"AccessDenied", errs.Denied, "Access Denied because object protected by object lock"}
)

// Failure is a Reason with details about the request. Use errors.As to get it.
type Failure struct {
	Reason    *Reason
	Bucket    string
	Key       string
	VersionID string // the requested version, or the delete marker that was found
	UploadID  string
	Completed bool // for ErrNoSuchUpload from an abort: the upload was completed
	// UploadIf is set if the conditions that failed are those of the upload, and not of the request.
	UploadIf     *Conditions
	DeleteMarker bool      // the failure was caused by a delete marker
	ModTime      time.Time // of the delete marker
	Info         *Info     // for ErrNotModified and ErrPrecondition from a read: the object
	// Size is the object size for ErrInvalidRange, the part size for ErrEntityTooSmall, and the
	// quota for ErrQuotaExceeded.
	Size int64
	// PartNumber identifies the part for ErrInvalidPart and ErrEntityTooSmall. It is the number of
	// parts for ErrInvalidPartNumber.
	PartNumber int
	ETag       string // the ETag of that part
	// Algorithm identifies the checksum for ErrNoPartChecksum and ErrPartDigest. It is the upload's
	// algorithm for ErrBadDigest of a completion.
	Algorithm    checksum.Algorithm
	ChecksumType checksum.Type // ErrChecksumMode: the upload's checksum type
	RetainUntil  time.Time     // ErrLocked caused by retention: the retain-until date
	// LockTime is the current time on the Object Lock clock. It is set for ErrLocked caused by
	// retention.
	LockTime time.Time
	Message  string // If set, it replaces the reason's text.
}

// Error returns the message, or else the reason's text.
func (f *Failure) Error() string { return cmp.Or(f.Message, f.Reason.text) }

// Is makes errors.Is(err, reason) true.
func (f *Failure) Is(target error) bool { return target == error(f.Reason) }

// fail wraps f in the error that this package returns.
func fail(op string, f *Failure) error {
	return &errs.Error{Op: "object." + op, Kind: f.Reason.kind, Msg: f.Error(), Err: f}
}
