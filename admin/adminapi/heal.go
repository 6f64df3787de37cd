package adminapi

import (
	"time"

	"github.com/ostraka/ostraka/internal/bytesize"
)

// HealStatus is the response of all routes under /-/admin/v1/heal.
type HealStatus struct {
	State string   `json:"state"`         // healthy, working, degraded or unknown
	Why   []string `json:"why,omitempty"` // human-readable reasons for State
	// end of the last complete integrity check; null if none
	Verified          *time.Time `json:"verified"`
	VerifiedRegisters int64      `json:"verified_registers"`
	VerifiedShards    int64      `json:"verified_shards"`
	VerifiedBytes     int64      `json:"verified_bytes"`
	VerifiedFrom      *time.Time `json:"verified_from"` // start of that check; null if none
	// WrittenSince is the number of local shards written since that check started. Above 1024
	// shards per drive, it is an estimate.
	WrittenSince int64 `json:"written_since_shards"`
	// ReadFrom is a time since which every local shard has been verified by a scrub or an integrity
	// check. It is null if unknown.
	ReadFrom *time.Time `json:"read_from"`
	Backlog  int        `json:"backlog"` // records that need repair; the largest count of any node, at most 100,000
	Blocked  int        `json:"blocked"` // the records in Backlog, and the possibly orphaned shards, that are waiting for drives or for a retry
	Active   int        `json:"active"`  // records being repaired now
	// MoreBacklog is true if too many records need repair to count them, so that Backlog is a lower bound.
	MoreBacklog bool `json:"more_backlog"`
	// Failures counts the repair attempts since startup that failed although all drives were
	// online.
	Failures  uint64 `json:"failures"`
	LastError string `json:"last_error,omitempty"`
	// running jobs, then the jobs that have finished since startup
	Jobs   []Job `json:"jobs"`
	Paused bool  `json:"paused"`
	// AwaitsRecoding is true after the erasure profile was widened, until the existing objects are re-encoded.
	AwaitsRecoding bool `json:"awaits_recoding,omitempty"`
	// rate limit of background work; 0 if unlimited
	Rate     int64      `json:"rate_bytes_per_second"`
	Lost     []LostData `json:"lost"`      // the first few records with lost data
	MoreLost bool       `json:"more_lost"` // true if Lost is incomplete
	// WrittenOff lists the first few keys whose lost data an operator has written off.
	WrittenOff []LostData `json:"written_off,omitempty"`
	// LostCount and WrittenOffCount are the lengths of Lost and WrittenOff. Those lists are empty unless
	// the caller has `admin:ListLost`.
	LostCount       int `json:"lost_count"`
	WrittenOffCount int `json:"written_off_count,omitempty"`
}

// LostData identifies a record that has too few intact shards, not counting shards on removed
// drives.
type LostData struct {
	Bucket     uint64 `json:"bucket_id"`
	BucketName string `json:"bucket,omitempty"` // omitted if the bucket has been deleted
	Key        string `json:"key"`
}

// Job is a long-running background task.
type Job struct {
	Kind string `json:"kind"` // rebuild, move, check, recode or merge
	// the replacement drive of a rebuild, or the drive that a merge scans
	Drive uint16     `json:"drive,omitempty"`
	Path  string     `json:"path,omitempty"`  // path of Drive
	State string     `json:"state"`           // running, paused, waiting or done
	Phase string     `json:"phase,omitempty"` // rebuild: membership, shards or verify; check: presence or shards
	Begun *time.Time `json:"begun"`           // null until the job starts
	Ended *time.Time `json:"ended"`           // null until the job ends
	Done  int64      `json:"done_registers"`  // records processed
	Total int64      `json:"total_registers"` // estimated; 0 if unknown
	// Shards is the number of shards that were rebuilt or verified. A recode job counts items of
	// object data instead, and a merge job counts versions.
	Shards           int64    `json:"shards"`
	Bytes            int64    `json:"bytes"` // size of the items counted in Shards
	BytesPerSecond   float64  `json:"bytes_per_second"`
	RecordsPerSecond float64  `json:"registers_per_second"`
	Remaining        *float64 `json:"remaining_seconds"` // estimated; null if unknown
	// Bad is the number of problems found. For a recode job, it is the number of items that are not
	// re-encoded yet.
	Bad       int64  `json:"findings"`
	Repaired  int64  `json:"repaired"`       // findings that were repaired
	Lost      int64  `json:"lost,omitempty"` // findings of a check whose data is lost
	LastError string `json:"last_error,omitempty"`

	// The following fields describe a job of kind move. Moves is the number of partition slots to
	// reassign, and MovesDone is how many of them are done. Swaps is the number of membership
	// changes. Pause and LongestPause are the total and the longest time, in seconds, for which
	// these changes blocked a partition.
	Moves        int     `json:"moves,omitempty"`
	MovesDone    int     `json:"moves_done,omitempty"`
	Swaps        int     `json:"swaps,omitempty"`
	Pause        float64 `json:"pause_seconds,omitempty"`
	LongestPause float64 `json:"longest_pause_seconds,omitempty"`
	// Transferred is the number of pending repairs that a move has passed from the source drives to
	// the partitions' current members.
	Transferred int64 `json:"transferred_repairs,omitempty"`
}

// HealSettings is the body of POST heal/settings.
type HealSettings struct {
	// Rate limits the I/O of background work, in bytes per second. It is a number or a size such as
	// "64MiB". Zero removes the limit.
	Rate *bytesize.Size `json:"rate_bytes_per_second"`
}

// These are the valid ranges of the settings.
const (
	MinRate        = 64 << 10 // bytes per second; 0 is no limit
	MaxRate        = 1 << 40
	MinScrubPeriod = time.Hour
	MaxScrubPeriod = 366 * 24 * time.Hour
)

// ScrubReport is the response of all routes under /-/admin/v1/scrub.
type ScrubReport struct {
	Paused   bool     `json:"paused"`
	Period   float64  `json:"period_seconds"` // Every shard is verified once per period.
	Drives   []Scrub  `json:"drives"`
	Window   string   `json:"window,omitempty"`   // the daily maintenance window, if any
	Warnings []string `json:"warnings,omitempty"` // reasons why the window is too short
}

// Scrub is the scrub progress of one drive.
type Scrub struct {
	Drive    uint16     `json:"drive"`
	Path     string     `json:"path,omitempty"`
	State    string     `json:"state"`     // running, paused or waiting
	Begun    *time.Time `json:"begun"`     // start of the current round; null if none is running
	LastDone *time.Time `json:"last_done"` // null if no round has finished
	Done     float64    `json:"done"`      // estimated progress of the round, from 0 to 1
	Shards   int64      `json:"shards"`    // verified in the current or most recent round
	Bytes    int64      `json:"bytes"`
	Bad      int64      `json:"findings"`
}

// ScrubStart is the body of POST scrub/start. It selects one drive by number or path, or all drives
// if it is empty.
type ScrubStart struct {
	Drive uint16 `json:"drive,omitempty"`
	Path  string `json:"path,omitempty"`
	Node  string `json:"node,omitempty"` // name or ID of the only node whose drives are considered
}

// ScrubSettings is the body of POST scrub/settings. Omitted settings stay unchanged.
type ScrubSettings struct {
	Paused *bool    `json:"paused,omitempty"`
	Period *float64 `json:"period_seconds,omitempty"` // 0 selects the default of 30 days
	// Window is the daily maintenance window, such as "22:00-04:00 Europe/Berlin", or "off".
	Window *string `json:"window,omitempty"`
}
