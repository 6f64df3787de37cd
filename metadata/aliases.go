package metadata

import (
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/metadata/record"
)

// Aliases for the types of metadata/record and metadata/reconfig, so that users of registers need
// to import only this package.
type (
	AcceptAnswer        = record.AcceptAnswer
	AcceptReplies       = record.AcceptReplies
	AcceptReply         = record.AcceptReply
	AcceptRequest       = record.AcceptRequest
	Accepts             = record.Accepts
	Address             = record.Address
	Ballot              = record.Ballot
	Checksum            = record.Checksum
	Data                = record.Data
	DeadData            = record.DeadData
	Decision            = record.Decision
	Decisions           = record.Decisions
	Delta               = record.Delta
	Digest              = record.Digest
	DropRequest         = record.DropRequest
	EndedEpoch          = record.EndedEpoch
	Fence               = record.Fence
	FenceRequest        = record.FenceRequest
	Field               = record.Field
	Header              = record.Header
	Event               = record.Event
	WriteConditions     = record.WriteConditions
	Held                = record.Held
	WriteOff            = record.WriteOff
	InstallEpochRequest = record.InstallEpochRequest
	InstallRequest      = record.InstallRequest
	LookupRequest       = record.LookupRequest
	OpID                = record.OpID
	PinReply            = record.PinReply
	PinRequest          = record.PinRequest
	PrepareAnswer       = record.PrepareAnswer
	PrepareReplies      = record.PrepareReplies
	PrepareReply        = record.PrepareReply
	PrepareRequest      = record.PrepareRequest
	Prepares            = record.Prepares
	Query               = record.Query
	Backlog             = record.Backlog
	ReadReply           = record.ReadReply
	ReadRequest         = record.ReadRequest
	RegisterKind        = record.RegisterKind
	RegisterRow         = record.RegisterRow
	RingEntry           = record.RingEntry
	Row                 = record.Row
	RowsReply           = record.RowsReply
	RowsRequest         = record.RowsRequest
	ScanEntry           = record.ScanEntry
	ScanReply           = record.ScanReply
	ScanRequest         = record.ScanRequest
	Persist             = record.Persist
	SharedData          = record.SharedData
	Appended            = record.Appended
	Annotation          = record.Annotation
	State               = record.State
	TransferReply       = record.TransferReply
	TransferRequest     = record.TransferRequest
	TransferRow         = record.TransferRow
	Transform           = record.Transform
	Undo                = record.Undo
	BucketUsage         = record.BucketUsage
	UploadID            = record.UploadID
	UploadStatus        = record.UploadStatus
	Usage               = record.Usage
	UsageItem           = record.UsageItem
	UsageKind           = record.UsageKind
	UsageReply          = record.UsageReply
	UsageRequest        = record.UsageRequest
	Version             = record.Version
	VersionID           = record.VersionID
	VersionKind         = record.VersionKind
	VersionsReply       = record.VersionsReply
	VersionsRequest     = record.VersionsRequest
	WedgeReply          = record.WedgeReply
	Superseded          = record.Superseded
	WedgeRequest        = record.WedgeRequest

	Membership = reconfig.Membership
	Swap       = reconfig.Swap
	SwapReport = reconfig.SwapReport

	KeyList     = reconfig.KeyList
	Preparation = reconfig.Preparation
)

// Constants from metadata/record.
const (
	KindObject          = record.KindObject
	KindPart            = record.KindPart
	KindUpload          = record.KindUpload
	MaxBatch            = record.MaxBatch
	MaxKey              = record.MaxKey
	MaxRows             = record.MaxRows
	UploadAborted       = record.UploadAborted
	UploadAborting      = record.UploadAborting
	UploadCompleted     = record.UploadCompleted
	UploadCompleting    = record.UploadCompleting
	UploadOpen          = record.UploadOpen
	UsageCurrent        = record.UsageCurrent
	UsageMarkers        = record.UsageMarkers
	UsageNoncurrent     = record.UsageNoncurrent
	UsageUploads        = record.UsageUploads
	VersionDeleteMarker = record.VersionDeleteMarker
	VersionObject       = record.VersionObject
	VersionPart         = record.VersionPart
	VersionUpload       = record.VersionUpload
)

// HeldBy calls record.HeldBy for the state s. A nil state represents an absent register.
func HeldBy(s *State) Held { return record.HeldBy(s) }
