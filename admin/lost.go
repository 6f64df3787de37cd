package admin

import "time"

// LostEntry is a version or key that a loss of drives has affected.
type LostEntry struct {
	// State is "lost" (too few shards exist), "unavailable" (needs an offline drive, or the restart
	// of its partition), "uncertain" (the record may be outdated) or "unrecorded" (shards without a
	// record).
	State     string    `json:"state"`
	Bucket    string    `json:"bucket"`
	Key       string    `json:"key"`
	VersionID string    `json:"version_id,omitempty"`
	Deleted   bool      `json:"deleted,omitempty"` // a delete marker, or a deleted key
	Size      int64     `json:"size,omitempty"`
	Modified  time.Time `json:"modified,omitzero"`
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
