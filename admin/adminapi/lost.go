package adminapi

import (
	"crypto/sha256"
	"fmt"
	"time"
)

// These values of LostEntry.State describe data that cannot be recovered from the drives.
const (
	LostStateLost       = "lost"
	LostStateWrittenOff = "written-off"
)

// LostEntry is a version, key or upload part that is affected by missing drives or damaged shards.
type LostEntry struct {
	// State is "lost" (too few intact shards exist), "written-off" (an operator has acknowledged the
	// loss), "unavailable" (needs an offline drive, or the restart of its partition), "uncertain"
	// (the record may be outdated) or "unrecorded" (shards without a record).
	State     string    `json:"state"`
	Bucket    string    `json:"bucket"`
	Key       string    `json:"key"`
	VersionID string    `json:"version_id,omitempty"`
	Deleted   bool      `json:"deleted,omitempty"` // a delete marker, or a deleted key
	Size      int64     `json:"size,omitempty"`
	Modified  time.Time `json:"modified,omitzero"`
	// UploadID and Part identify a part of an incomplete multipart upload. Part is omitted if the
	// list of parts of an interrupted completion is affected.
	UploadID string `json:"upload_id,omitempty"`
	Part     int    `json:"part,omitempty"`
	// DataID identifies the unreadable data of an entry that is lost or written off.
	DataID     string    `json:"data_id,omitempty"`
	WrittenOff time.Time `json:"written_off,omitzero"` // when the entry was written off
}

// MaxWriteOffEntries is the maximum number of entries in a WriteOffRequest.
const MaxWriteOffEntries = 16

// WriteOffRequest is the body of POST lost/write-off.
type WriteOffRequest struct {
	// Entries holds 1 to 16 entries as GET lost returned them. Each data ID confirms the exact data
	// that the operator has seen, so an object that was overwritten since is not written off.
	Entries []LostEntry `json:"entries"`
}

// WriteOffResult is the response of POST lost/write-off.
type WriteOffResult struct {
	WrittenOff int               `json:"written_off"` // includes entries that were already written off
	Skipped    []SkippedWriteOff `json:"skipped,omitempty"`
}

// SkippedWriteOff is an entry that was not written off.
type SkippedWriteOff struct {
	Entry  LostEntry `json:"entry"`
	Reason string    `json:"reason"`
}

// WriteOffPlan returns the plan number that identifies exactly this list of entries.
func WriteOffPlan(entries []LostEntry) string {
	var list []byte
	for _, e := range entries {
		list = fmt.Appendf(list, "%q %q %q %q %d %q\n", e.Bucket, e.Key, e.VersionID, e.UploadID, e.Part, e.DataID)
	}
	sum := sha256.Sum256(list)
	return fmt.Sprintf("w-%x", sum[:6])
}

// LostPage is the response of GET lost. A page can be empty although more pages follow.
type LostPage struct {
	Entries []LostEntry `json:"entries"`
	// Unknown describes what the listing cannot know.
	Unknown []string `json:"unknown,omitempty"`
	Next    string   `json:"next,omitempty"` // the cursor of the next page; omitted on the last page
}

// LossPlan is the response of GET lost/plan. It describes what accepting the loss would do.
type LossPlan struct {
	// Number identifies exactly this plan. It is omitted if the plan cannot be accepted, and
	// Problem then gives the reason.
	Number     string   `json:"plan_number,omitempty"`
	Problem    string   `json:"problem,omitempty"`
	Drives     []uint16 `json:"drives,omitempty"` // the retired drives
	Partitions int      `json:"partitions"`       // partitions that restart
	Uncertain  int      `json:"uncertain"`        // those whose surviving records may be outdated
	Empty      int      `json:"empty"`            // those without a surviving drive
	Total      uint32   `json:"total"`            // all partitions
	Warnings   []string `json:"warnings,omitempty"`
}

// AcceptLossRequest is the body of POST lost/accept.
type AcceptLossRequest struct {
	Number string `json:"plan_number"` // from GET lost/plan
}

// ReleaseLossRequest is the body of POST lost/release.
type ReleaseLossRequest struct {
	ID uint64 `json:"id"`
}

// LossReport describes an accepted loss.
type LossReport struct {
	ID         uint64    `json:"id"`
	Number     string    `json:"plan_number"`
	Accepted   time.Time `json:"accepted"`
	Drives     []uint16  `json:"drives,omitempty"`
	Partitions []uint32  `json:"partitions,omitempty"` // the restarted partitions
	Uncertain  []uint32  `json:"uncertain,omitempty"`  // those whose surviving records may have been outdated
	Buckets    int       `json:"paused_buckets"`       // buckets that were paused at the time
	// Restarting is the number of partitions that still have one of the drives as a member.
	Restarting int `json:"restarting"`
	// Released is the time since which unreferenced shards may be deleted. It is omitted while they
	// are kept.
	Released time.Time `json:"released,omitzero"`
}

// LossReports is the response of GET lost/reports.
type LossReports struct {
	Losses []LossReport `json:"losses"` // oldest first
}
