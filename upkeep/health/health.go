// Package health defines the status and settings of background work, as exposed by the admin API.
// It contains only data types.
package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
)

// Settings controls all background work. The zero value has no rate limit and pauses nothing.
type Settings struct {
	Paused      bool  // pauses repairs, rebuilds, checks and garbage collection, but not scrubs
	Rate        int64 // limit on background reads and writes in bytes per second; 0 means none
	ScrubPaused bool  // pauses scrubs
	// ScrubPeriod is the time in which each shard is verified once. Zero means DefaultScrubPeriod.
	ScrubPeriod time.Duration
	// Window is the daily maintenance window, such as "22:00-04:00 UTC". If it is empty, periodic
	// work runs at any time.
	Window string `json:",omitempty"`
}

// DefaultScrubPeriod is the default value of Settings.ScrubPeriod.
const DefaultScrubPeriod = 30 * 24 * time.Hour

// The health states, as seen by this process.
const (
	// StateHealthy means that all of the following hold:
	//
	//   - An integrity check verified every register on all drives within the scrub period.
	//   - Every older shard was read within 2.5 scrub periods.
	//   - No work is pending. This process has read all work lists, and the rows and shards of
	//     drives that came back online have been checked.
	//
	// The state does not cover data written after Status.VerifiedFrom; see Status.Since.
	StateHealthy = "healthy"
	// StateWorking means that all drives are online and a repair, rebuild or check is in progress.
	StateWorking = "working"
	// StateDegraded means that drives are offline or that damage could not be repaired.
	StateDegraded = "degraded"
	// StateUnknown means that no problem is known, but there is no sufficiently recent integrity
	// check.
	StateUnknown = "unknown"
)

// Status is a snapshot of the health of the stored data.
type Status struct {
	State string   // StateHealthy, StateWorking, StateDegraded or StateUnknown
	Why   []string // human-readable reasons; empty when healthy
	// Verified is when the last integrity check finished, or zero if none has. The
	// next three fields count the data that it verified.
	Verified                                         time.Time
	VerifiedRegisters, VerifiedShards, VerifiedBytes int64
	// VerifiedFrom is when that check started. The Since field counts the
	// shards on the local drives that were written after that time. The count is exact up to 1,000
	// per drive and estimated above that. It is at most a minute old.
	VerifiedFrom time.Time
	Since        int64
	// Read tells how current the verification of local shards is. Every local shard that existed at
	// this time has since been read by a scrub or check. Read is the latest such time, or zero if
	// unknown.
	Read        time.Time
	Backlog     int    // registers that need repair
	MoreBacklog bool   // Backlog is a lower bound, because the work lists exceed one pass
	Blocked     int    // registers and possible orphans that wait for offline drives or for a retry
	Active      int    // registers being repaired now
	Failed      uint64 // attempts since startup that failed with all drives online
	LastErr     string // the last failure since startup, if any
	Jobs        []Job  // running jobs, then those finished since startup, newest first
	Settings    Settings
	// MissingKeys is the number of object versions and parts whose encryption key the check did not
	// find.
	MissingKeys int64
	// AwaitsRecoding is true after the erasure profile was widened, until the objects are re-encoded.
	AwaitsRecoding bool `json:",omitempty"`
	// Shortages lists the free space that moves and re-encoding are waiting for.
	Shortages []Shortage `json:",omitempty"`
	// Failing is the number of registers that could not be repaired although their drives are online.
	Failing int
	// WrittenOff lists the first few keys whose lost data an operator has written off.
	WrittenOff []Key `json:",omitempty"`
	// Damaged lists the local drives that have damaged records in their databases.
	Damaged []uint16 `json:",omitempty"`
	// WindowWarnings lists the reasons why the maintenance window is too short.
	WindowWarnings []string `json:",omitempty"`
}

// NamesKey reports whether an entry of Status.Why names an object key. In all releases, exactly these
// entries start with the name of their bucket.
func NamesKey(why string) bool { return strings.HasPrefix(why, "bucket ") }

// Key identifies an object key.
type Key struct {
	Bucket uint64
	Name   string
}

// AddWrittenOff adds a key to WrittenOff, unless it is listed or the list has limit entries.
func (s *Status) AddWrittenOff(key Key, limit int) {
	if len(s.WrittenOff) < limit && !slices.Contains(s.WrittenOff, key) {
		s.WrittenOff = append(slices.Clip(s.WrittenOff), key) // Copies of s share the slice.
	}
}

// AwaitingRecoding is the entry of Why that reports AwaitsRecoding.
const AwaitingRecoding = "objects may have the failure tolerance of the previous erasure profile until they are re-encoded"

// DescribeDamage returns the entry of Why that reports a drive in Damaged.
func DescribeDamage(drive uint16) string {
	return fmt.Sprintf("drive %d has damaged records in its metadata database", drive)
}

// DescribeBacklog returns the entry of Why that reports the backlog.
func (s *Status) DescribeBacklog() string {
	if s.MoreBacklog {
		return fmt.Sprintf("%d or more records are waiting for repair", s.Backlog)
	}
	return english.Plural(s.Backlog, "record is", "records are") + " waiting for repair"
}

// DescribeFailing returns the entry of Why that reports n records in Failing.
func DescribeFailing(n int) string {
	if n == 1 {
		return "1 record could not be repaired although its drives are online"
	}
	return fmt.Sprintf("%d records could not be repaired although their drives are online", n)
}

// DescribeBlocked returns the entry of Why that reports n records or shards in Blocked.
func DescribeBlocked(n int) string {
	return english.Plural(n, "record or shard is", "records or shards are") + " waiting for offline drives or for a retry"
}

// DescribeBlockedPartitions returns the entry of Why that reports n blocked partitions.
func DescribeBlockedPartitions(n int) string {
	return english.Plural(n, "partition is", "partitions are") + " blocked while switching to new drives"
}

// DescribeMissingKeys returns the entry of Why that reports n versions or parts in MissingKeys.
func DescribeMissingKeys(n int64) string { return encryptionKeyOf(n) + " is missing" }

// DescribeUncheckedKeys returns the entry of Why that reports n versions or parts whose encryption key
// could not be checked.
func DescribeUncheckedKeys(n int64, cause string) string {
	return encryptionKeyOf(n) + " could not be checked: " + cause
}

func encryptionKeyOf(n int64) string {
	return "the encryption key of " + english.Plural(int(n), "object version or part", "object versions or parts")
}

// ScrubStatus is the scrub progress of one local drive.
type ScrubStatus struct {
	Drive uint16
	// JobRunning, JobPaused or JobWaiting (the drive is offline or not due)
	State              string
	Begun              time.Time // start of the current round; zero if none is in progress
	LastDone           time.Time // zero if no round has finished
	Done               float64   // estimated fraction of the current round, from 0 to 1
	Shards, Bytes, Bad int64     // for the current round, or the last one if none is in progress
	Period             time.Duration
	// DamagedRounds counts the finished rounds that found damage since the last one that found none, or
	// else the integrity checks that did, if they are more.
	DamagedRounds int
	// LastErr is why the last step failed, or empty if it succeeded.
	LastErr string `json:",omitempty"`
}

// Outstanding describes the data that may be missing from some of its drives.
type Outstanding struct {
	// Behind lists, in order, the local drives that have not been compared with the others since
	// they returned or since startup. Their missing data may not be on the work lists yet. It also
	// lists the drives with damaged records, which may be missing any data.
	Behind []uint16
	// Damaged lists the drives with damaged records again, because waiting does not bring them up to
	// date. It is set only for a decision about a removal.
	Damaged []uint16 `json:",omitempty"`
	// Silent lists, in order, the local drives whose work lists could not be read in time.
	Silent []uint16
	Wants  []Want
	More   bool // the list in Wants is incomplete
	// OldProfiles means that data in widened partitions may still have the previous profile.
	OldProfiles bool
	// RecodedWidth limits OldProfiles: no data has the profile of a partition with fewer members. It is 0
	// if that is unknown.
	RecodedWidth int `json:",omitempty"`
}

// Want counts the registers of one partition that need the same repair.
type Want struct {
	Partition uint32
	// Drives lists, in order, the drives that may be missing a row or shard. It is nil if they are
	// unknown.
	Drives    []uint16
	Registers int
	Checked   Readability `json:",omitempty"`
}

// Readability is the result of counting a register's shards on the online drives.
type Readability string

// These are the values of Readability.
const (
	Unchecked  Readability = ""
	Readable   Readability = "readable"
	Unreadable Readability = "unreadable"
)

// Survey selects how the pending repairs are determined.
type Survey struct {
	// Strict makes the result suitable for a safety decision: it covers every write that was
	// acknowledged before the survey began. A strict survey takes longer.
	Strict bool
}

// Progress is a snapshot of the repair counters.
type Progress struct {
	Pending  int    // registers remaining in the current pass
	Active   int    // registers being repaired now
	Blocked  int    // registers repaired as far as the online drives allow
	Repaired uint64 // registers that were verified on every drive
	Failed   uint64 // attempts that failed although the drives were online
	Shards   int64  // shards rewritten and verified
	Bytes    int64  // their total size
	Removed  uint64 // dead data IDs deleted from every drive
	Dropped  uint64 // tombstones dropped
	Passes   uint64
	LastErr  string
}

// The kinds, states and phases of a Job.
const (
	KindRebuild = "rebuild" // fills the replacement for a lost drive
	// moves partition memberships and their data from live drives to other drives
	KindMove   = "move"
	KindCheck  = "check"  // verifies every register on all drives
	KindRecode = "recode" // re-encodes data with the current profile of its storage class
	KindMerge  = "merge"  // deduplicates identical versions

	JobRunning = "running"
	JobPaused  = "paused"
	JobWaiting = "waiting" // for drives to return, or after a failure
	JobDone    = "done"

	PhaseMembership = "membership" // partitions are being reassigned to the replacement drive
	PhaseShards     = "shards"     // the replacement drive is receiving rows and shards
	PhaseVerify     = "verify"     // rows are being compared and remaining damage repaired

	// PhasePresence is the phase of a check that verifies only the existence and length of shards.
	PhasePresence = "presence"
)

// Job describes a long-running background job. Its counts persist across restarts.
type Job struct {
	Kind string // KindRebuild, KindMove, KindCheck, KindRecode or KindMerge
	// Drive is the replacement drive of a rebuild, or the scanned drive of a merge. It is 0 for a
	// check.
	Drive uint16
	State string // JobRunning, JobPaused, JobWaiting or JobDone
	Phase string // rebuild: PhaseMembership, PhaseShards or PhaseVerify; check: empty, PhasePresence or PhaseShards
	Begun time.Time
	Ended time.Time // zero until the job has finished
	// Done is the number of registers processed, and Total is the number to process. Total is an
	// estimate until the job has finished, and 0 while it is unknown.
	Done, Total int64
	// The meaning of Shards and Bytes depends on Kind. A rebuild counts shards written and read
	// back, and a check counts verified shards. A recode counts data IDs and their size. A merge
	// counts versions and the bytes freed. For a recode or a merge, Bytes excludes parity.
	Shards, Bytes      int64
	BytesPerSecond     float64
	RegistersPerSecond float64
	Remaining          time.Duration // an estimate; 0 if unknown
	// Bad counts the problems found, and Repaired the problems repaired. For a recode, Bad counts
	// data that is not yet re-encoded.
	Bad, Repaired int64
	Lost          int64 `json:",omitempty"` // the problems of a check whose data is lost
	LastErr       string
	// The remaining fields apply to moves. Moves and MovesDone count the planned and finished
	// moves. Swaps counts membership changes, each of which blocks a batch of partitions. Pause is
	// the total time that partitions were blocked, and LongestPause the maximum.
	Moves, MovesDone    int
	Swaps               int
	Pause, LongestPause time.Duration
	// Transferred counts the pending repairs that this process has passed from source drives to the
	// current members.
	Transferred int64 `json:",omitempty"`
}
