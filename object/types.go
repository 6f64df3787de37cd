package object

import (
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// Limits that AWS documents for general purpose buckets.
const (
	MaxKeyLen     = 1024
	MaxPutSize    = 5 << 30 // a single PUT, a part, a copy
	MaxParts      = 10000
	MaxObjectSize = MaxParts * MaxPutSize // 48.8 TiB, which AWS calls 50 TB
	MinPartSize   = 5 << 20               // every part but the last
	MaxListKeys   = 1000
	// MaxListUploads is the size limit of a page of ListUploads.
	MaxListUploads = 10_000
	MaxDeleteKeys  = 1000
	NullVersion    = "null" // the ID of the null version in the S3 API
	ClassStandard  = placement.ClassStandard
	ClassReduced   = placement.ClassReduced
	// maxDeadOfUpload is the maximum number of superseded uploads of one part that are kept while
	// the multipart upload is open.
	maxDeadOfUpload = 256
)

// Aliases for types of package bucket.
type (
	Bucket     = bucket.Bucket
	Versioning = bucket.Versioning
)

// The versioning states.
const (
	Unversioned = bucket.Unversioned
	Enabled     = bucket.Enabled
	Suspended   = bucket.Suspended
)

// CreateBucketOptions are the properties of a new bucket.
type CreateBucketOptions struct {
	Owner      string
	Region     string
	ObjectLock bool // also enables versioning, as on AWS
	// Documents holds the initial configuration documents by name. As in SetBucketConfig, the
	// cluster must support their features.
	Documents map[string][]byte
	// AllowReservedName accepts a name with a prefix or a suffix that AWS reserves, as MinIO does.
	AllowReservedName bool
}

// Info describes one version of an object.
type Info struct {
	Bucket    string
	Key       string
	VersionID string // NullVersion, 32 hex digits, or the ID that an imported version had in its source
	// Versioning is the bucket's state when the request started. It decides whether to show
	// VersionID.
	Versioning   Versioning
	IsLatest     bool
	DeleteMarker bool
	Size         int64
	ETag         string // without quotes
	ModTime      time.Time
	ImportedTime bool   // ModTime came from another store's listing, so listings show its milliseconds
	Class        string // "" is STANDARD
	Owner        string
	Headers      []metadata.Field
	Meta         []metadata.Field
	Tags         []metadata.Field
	Checksums    []metadata.Checksum
	PartCount    int       // number of parts; 0 if the object is not multipart
	Upload       bool      // created by a multipart upload
	Part         *PartInfo // the part selected by GetOptions.PartNumber
	Lock
	ACL        []byte // encoded by package bucket; empty grants access only to the owner
	Encryption []byte // encoded by package sse; empty if the object is not encrypted
	// Annotations is the number of annotations. It is reliable only in CopyOptions.CheckSource,
	// because other reads do not load them.
	Annotations int
	Replication string // one of the Replication* constants, or "" if replication does not apply
}

// Sums holds the size and digests of a complete body.
type Sums struct {
	Size      int64
	MD5       []byte              // nil if not requested
	Checksums []metadata.Checksum // in the order of PutOptions.Checksums

	etagHash [16]byte // XXH3 hash for an ETag without MD5
}

// Conditions holds the preconditions of a request. ETags are unquoted, and "*" matches any. The
// zero value has no conditions. For a write, they are evaluated linearizably against the record
// that the write replaces.
type Conditions struct {
	IfMatch           []string
	IfNoneMatch       []string
	IfModifiedSince   time.Time // reads and copy sources only
	IfUnmodifiedSince time.Time // reads and copy sources only
	MatchModTime      time.Time // deletes: x-amz-if-match-last-modified-time, to the second
	MatchSize         *int64    // deletes: x-amz-if-match-size
	// AlwaysCheckDates evaluates the dates even if an ETag condition would take precedence.
	AlwaysCheckDates bool

	currentSeq uint64 // if not 0, the sequence number that the current version must have; see Rewind
}

// PutOptions holds the options of Put.
type PutOptions struct {
	Size      int64 // required; a body of a different length causes an Incomplete error
	Oversized bool  // Size may exceed MaxPutSize, except in an append
	// Guessed means that Size is an estimate. The body may be up to MaxShorter bytes shorter, or up
	// to MaxLonger bytes longer.
	Guessed   bool
	Headers   []metadata.Field
	Meta      []metadata.Field
	Tags      []metadata.Field
	Class     string // "" is STANDARD; any class of AWS's general purpose buckets
	Owner     string
	ACL       []byte               // as in Info
	Checksums []checksum.Algorithm // computed while streaming, stored and returned
	NoMD5     bool                 // use a faster hash than MD5 for the ETag, as <32hex>-1
	// DrawnETag gives the object a random ETag instead of a digest, so that the ETag reveals
	// nothing about encrypted content.
	DrawnETag bool
	// Verify, if set, is called after the last byte is read and before the commit. An error fails
	// the PUT.
	Verify func(Sums) error
	// Transforms are applied in order before the data is stored. All other fields refer to the
	// client's bytes.
	Transforms []Transform
	Encryption []byte // as in Info
	// OwnEncryption means that Encryption does not depend on the bucket's default. Otherwise the write
	// fails with errs.Unavailable if that default differs from the one in the bucket handle.
	OwnEncryption bool
	If            Conditions
	Lock
	Origin *Origin // set for a version imported from another store; not allowed for copies
	// Append, if set, appends the body to the object at this offset, which must equal the object's
	// size. Info.Part of the result then describes the appended data.
	Append *int64

	annotationCopy *annotationCopy // the annotations of a copy's source
	selfSource     *selfSource     // set for a copy of an object onto itself
	sourceSums     *Sums           // the digests that a copy takes from its source, or nil
}

// Range is an HTTP byte range.
type Range struct {
	First, Last int64 // inclusive; a negative Last means the end of the object
	Suffix      int64 // if positive, selects the last Suffix bytes, and First and Last are ignored
}

// GetOptions holds the options of Get and Head.
type GetOptions struct {
	VersionID  *string   // nil selects the current version
	At         time.Time // if set, selects the version of the view at this time instead; see view.go
	Range      *Range
	PartNumber int // position of a part, from 1, or 0 for none; mutually exclusive with Range
	If         Conditions
	// IfRange, if set, applies Range only if the version has this ETag. Otherwise the whole version
	// is returned.
	IfRange string
	// IfRangeTime is like IfRange for the modification time, compared to the second.
	IfRangeTime time.Time
	// MatchPart sets Info.Part if Range covers exactly one part of a multipart upload.
	MatchPart bool
	// Invert reverses encryption and compression. If nil, reading data with such transforms fails.
	Invert Inverter

	annotations bool // also read the annotation list
}

// DeleteOptions holds the options of Delete.
type DeleteOptions struct {
	VersionID *string // nil requests S3's "simple" delete
	If        Conditions
	Owner     string // owner of a new delete marker
	// KeepHiddenNull makes a simple delete do nothing if versioning is suspended and the current version
	// is a delete marker with an ID. A new marker would replace a null version behind that one.
	KeepHiddenNull bool
	// BypassGovernance allows removing a version under governance retention. The caller must have
	// checked the permission.
	BypassGovernance bool
	Origin           *Origin // if set, Delete stores a delete marker imported from another store
}

// DeleteResult describes the effect of a delete.
type DeleteResult struct {
	Versioning   Versioning
	DeleteMarker bool   // the created or removed version is a delete marker
	VersionID    string // ID of the created or removed version; "" in unversioned buckets
}

// DeleteRequest is one entry of DeleteMany.
type DeleteRequest struct {
	Key string
	DeleteOptions
}

// DeleteOutcome is the result of one DeleteRequest.
type DeleteOutcome struct {
	DeleteResult
	Err error
}

// CopyOptions holds the options of Copy and CopyPart. Source conditions are evaluated when the
// source's record is read.
type CopyOptions struct {
	SourceVersionID *string
	SourceAt        time.Time // GetOptions.At of the source
	SourceIf        Conditions
	SourceInvert    Inverter // GetOptions.Invert of the source
	ReplaceMeta     bool     // x-amz-metadata-directive: REPLACE; use Put.Headers and Put.Meta
	ReplaceTags     bool     // x-amz-tagging-directive: REPLACE
	// KeepHiddenNull gives the copy of a current version onto itself an ID if versioning is suspended,
	// and the copy would otherwise replace a noncurrent null version.
	KeepHiddenNull bool
	// DefaultTags are the copy's tags if ReplaceTags is false and the source has none.
	DefaultTags []metadata.Field
	// Put holds the destination's headers, metadata, tags, class, owner, checksums, transforms,
	// encryption, conditions and lock. Size and Verify are ignored.
	Put PutOptions
	// ForceChange allows a copy of an object onto itself because the request changes something that
	// the Store does not compare, such as the website redirect or encryption.
	ForceChange bool
	// CheckSource, if set, is called with the source before any data is copied, for example to
	// authorize by tag or check an SSE-C key. If a copy onto itself starts over, CheckSource is called
	// again and must repeat all of its checks.
	CheckSource func(Info) error
	// Annotations, if set, copies the source's annotations and determines how they are stored.
	Annotations AnnotationForm
	// Begun, if set, is called once on the caller's goroutine before the data is copied.
	Begun func(*PendingWrite)
}

// CopyResult is the result of Copy and CopyPart.
type CopyResult struct {
	// Info describes the destination. CopyPart sets only Bucket, Key, ETag, ModTime, Size and
	// Checksums.
	Info            Info
	SourceVersionID string // "" when the source bucket is unversioned
}

// ListOptions holds the options of List.
type ListOptions struct {
	Prefix, Delimiter string
	// After is the exclusive start: a marker, start-after or ListResult.Next. A common prefix also
	// excludes all keys under it.
	After string
	Limit int // keys and common prefixes together, 0..1000
	// AllowShort lets a page among deleted keys end before it is full, without the usual delay.
	AllowShort bool
	// Attributes includes the Headers, Meta, Tags, ACL and Encryption of each object.
	Attributes bool
	// At, if set, lists the view at this time.
	At time.Time
}

// ListResult is one page.
type ListResult struct {
	Bucket    Bucket
	Objects   []Info // See ListOptions.Attributes.
	Prefixes  []string
	Truncated bool
	Next      string // ListOptions.After for the next page
}

// ListVersionsOptions holds the options of ListVersions.
type ListVersionsOptions struct {
	Prefix, Delimiter string
	KeyMarker         string
	VersionMarker     string // continue after this version of KeyMarker, or after the key if empty
	Limit             int
	Attributes        bool // include the Headers, Meta, Tags, ACL and Encryption of each version
}

// ListVersionsResult is one page of a version listing. Each entry in Versions has its DeleteMarker
// and IsLatest fields filled in.
type ListVersionsResult struct {
	Bucket            Bucket
	Versions          []Info
	Prefixes          []string
	Truncated         bool
	NextKeyMarker     string
	NextVersionMarker string
}

// UploadOptions holds the options of CreateUpload.
type UploadOptions struct {
	Headers           []metadata.Field
	Meta              []metadata.Field
	Tags              []metadata.Field
	Class             string
	Owner             string             // owner of the resulting object
	ACL               []byte             // ACL of the resulting object, as in Info
	Encryption        []byte             // encryption of the parts, as in Info
	ChecksumAlgorithm checksum.Algorithm // zero if none was requested
	ChecksumType      checksum.Type      // Unset selects the algorithm's default
	// If is evaluated at the start of the upload. If the cluster supports upgrade.UploadConditions,
	// it is also stored, and evaluated atomically at the completion.
	If Conditions
	Lock
}

// Upload describes a multipart upload.
type Upload struct {
	Bucket            string
	Key               string
	UploadID          string // 32 hex digits
	Initiated         time.Time
	Class             string
	Owner             string
	ChecksumAlgorithm checksum.Algorithm
	ChecksumType      checksum.Type
	Encryption        []byte // as in Info
	Locked            bool   // the upload has Object Lock settings
}

// PartOptions holds the options of PutPart.
type PartOptions struct {
	If         Conditions // evaluated against the key's current version before the part is stored
	Size       int64
	Checksums  []checksum.Algorithm
	Verify     func(Sums) error
	Transforms []Transform // as in PutOptions; each part has its own
	NoMD5      bool        // skip MD5; takes effect only with a random ETag
	DrawnETag  bool        // use a random ETag; see PutOptions.DrawnETag
	// Upload, if set, is the result of HeadUpload for the same upload in the same request. It saves
	// reading the upload again before the body.
	Upload *Upload

	sourceSums *Sums // as in PutOptions
}

// PartInfo describes a part.
type PartInfo struct {
	Number    int
	Offset    int64 // within a completed object
	Size      int64
	ETag      string
	ModTime   time.Time // zero for parts of completed objects
	Checksums []metadata.Checksum
}

// ListPartsResult is one page.
type ListPartsResult struct {
	Upload    Upload
	Parts     []PartInfo
	Truncated bool
	Next      int // part number marker of the next page
}

// ListUploadsOptions holds the options of ListUploads.
type ListUploadsOptions struct {
	Prefix, Delimiter string
	KeyMarker         string
	UploadMarker      string // continue after this upload of KeyMarker, or after the key if empty
	Limit             int
}

// ListUploadsResult is one page.
type ListUploadsResult struct {
	Uploads          []Upload
	Prefixes         []string
	Truncated        bool
	NextKeyMarker    string
	NextUploadMarker string
}

// CompletedPart is one entry of a CompleteMultipartUpload's list.
type CompletedPart struct {
	Number    int
	ETag      string              // without quotes
	Checksums []metadata.Checksum // each must match the stored checksum
}

// CompleteOptions holds the options of CompleteUpload.
type CompleteOptions struct {
	If           Conditions
	Check        func(Upload) error // if set, validates the upload before any change
	Size         *int64             // x-amz-mp-object-size: must equal the sum of the parts
	Checksum     *metadata.Checksum // of the whole object, as the client computed it
	ChecksumType checksum.Type      // must be Unset or equal to the upload's
	// Origin is set for a version imported from another store. Parts may then have any size. If the
	// completion fails, the caller must abort the upload.
	Origin *Origin
	// Begun, if set, is called once on the caller's goroutine after the parts and conditions have
	// been validated.
	Begun func(*PendingWrite)
}

// ShardStatus is the status of one shard of a chunk.
type ShardStatus uint8

// The states of a shard.
const (
	ShardVerified ShardStatus = iota + 1 // present, and all checksums match
	ShardPresent                         // present, not verified
	ShardMissing
	ShardCorrupt
	ShardOffline // its drive is unreachable
)

var shardStatusNames = [...]string{"", "verified", "present", "missing", "corrupt", "drive offline"}

// String returns a human-readable name for the status.
func (s ShardStatus) String() string { return shardStatusNames[s] }

// ShardLocation is one shard of an Inspection.
type ShardLocation struct {
	Part   int // 0 for single-part data, a manifest or an annotation
	Chunk  int
	Index  int
	Drive  uint16
	Status ShardStatus
	Bytes  int64
	Err    string

	Annotation string // the annotation's name, or "" for object data
}

// RowLocation is the status of the object's record on one drive, as reported in an Inspection.
type RowLocation struct {
	Drive   uint16
	Present bool // the row matches the chosen state
	Behind  bool
	Offline bool
}

// Inspection describes where an object's record and shards are stored.
type Inspection struct {
	Info      Info
	Partition uint32
	Ballot    string
	DataID    string
	Profile   string
	Rows      []RowLocation
	Shards    []ShardLocation
}
