package upkeep

import (
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Status returns a snapshot of the health state. It does not query the drives.
func (r *Runner) Status() health.Status {
	var offline []uint16
	if l := r.Config.Layout(); l != nil {
		for _, d := range l.Drives() {
			if _, ok := r.Drive(d.Num); !ok && work.Placed(l, d.Num) {
				offline = append(offline, d.Num)
			}
		}
	}
	// First read the components that find work, and then the work lists to which they add it. Work
	// that moves from a component to a list in the meantime is then seen at least once.
	set := r.Settings()
	unsavedReason, _ := r.Parts.Doubts.UnsavedReason()
	behind := r.Parts.Returned.Pending()
	rebuilds := r.Parts.Rebuilds.Running()
	move, moves := r.Parts.Moves.Running()
	recode, recodes := r.Parts.Recoding.Running()
	c, check, survey := r.Parts.Check.CurrentStatus()
	lost, moreLost := r.Parts.Check.Lost()
	at := r.Parts.Passes.CurrentStatus()
	s := health.Status{Verified: c.Verified, VerifiedRegisters: c.VerifiedRegisters, VerifiedShards: c.VerifiedShards, VerifiedBytes: c.VerifiedBytes,
		VerifiedFrom: c.VerifiedFrom, Since: survey.Since, Read: survey.Read,
		Backlog: at.Backlog, Blocked: at.Blocked + r.Parts.Orphans.SetAside(), Active: at.Active, Failed: at.Failed, LastErr: at.LastErr, Settings: set,
		Failing: at.Failing, MoreBacklog: at.MoreBacklog}
	if c.Read.Equal(c.VerifiedFrom) && c.Read.After(s.Read) { // The survey predates a full check.
		s.Read = c.Read
	}
	s.WindowWarnings = r.WindowWarnings()
	s.AwaitsRecoding = r.Config.Recoder != nil && !r.Recoded()
	s.Shortages = slices.Concat(r.Parts.Moves.Shortages(), r.Parts.Recoding.Shortages())
	s.Jobs = append(s.Jobs, rebuilds...)
	if moves {
		s.Jobs = append(s.Jobs, move)
	}
	if !c.Begun.IsZero() {
		s.Jobs = append(s.Jobs, check)
	}
	if recodes {
		s.Jobs = append(s.Jobs, recode)
	}
	running := len(s.Jobs) > 0
	s.Jobs = append(s.Jobs, r.Parts.Check.EndedJobs()...)
	addReason := func(format string, args ...any) { s.Why = append(s.Why, fmt.Sprintf(format, args...)) }
	for _, num := range offline {
		if r.Config.Retired(num) {
			addReason("drive %d was replaced or force-removed, and its data has not been fully rebuilt on other drives yet", num)
		} else if _, online := r.Config.Drives.Shards(num); online {
			addReason("drive %d is online, but has not responded to background work in time", num)
		} else {
			addReason("drive %d is offline", num)
		}
	}
	s.Damaged = r.Damaged()
	for _, num := range s.Damaged {
		addReason("%s", health.DescribeDamage(num))
	}
	blockedPartitions := r.Parts.Blocked.Count()
	if blockedPartitions > 0 {
		addReason("%s", health.DescribeBlockedPartitions(blockedPartitions))
	}
	if at.Failing > 0 {
		addReason("%s", health.DescribeFailing(at.Failing))
	}
	if s.Blocked > 0 {
		addReason("%s", health.DescribeBlocked(s.Blocked))
	}
	for i := range lost {
		a := &lost[i]
		addReason("bucket %s, key %q: data is lost, too few intact shards remain", r.BucketName(a.Bucket), a.Key)
	}
	for _, a := range r.Parts.Passes.Lost.WrittenOff() {
		s.AddWrittenOff(health.Key{Bucket: a.Bucket, Name: string(a.Key)}, heal.MaxLost)
	}
	if moreLost {
		addReason("more objects have lost data than are listed here")
	}
	keys := c.KeyFindings()
	s.MissingKeys, s.Why = keys.Missing, append(s.Why, keys.Describe()...)
	if len(rebuilds) > 0 {
		addReason("a drive is being rebuilt")
	}
	if moves {
		addReason("data is moving to other drives")
	}
	if recodes {
		addReason("objects are being re-encoded to their storage class's erasure profile")
	} else if s.AwaitsRecoding {
		addReason(health.AwaitingRecoding)
	}
	if s.Backlog > 0 {
		addReason("%s", s.DescribeBacklog())
	}
	if at.Unread {
		addReason("the repair queues have not been read yet")
	}
	if behind {
		addReason("drives that came back online have not been checked for missed writes yet")
	}
	invalidReason := c.Tainted
	if invalidReason == "" {
		invalidReason = unsavedReason
	}
	if c.Verified.IsZero() {
		addReason("no integrity check has finished yet")
	} else if invalidReason == heal.ReasonDriveOffline {
		if len(offline) == 0 { // Otherwise the offline drives are the reason.
			addReason("drives were offline, and their contents have not been checked yet")
		}
	} else if invalidReason != "" {
		addReason("%s, and no integrity check has finished since", invalidReason)
	}
	now, period := r.Config.Now(), set.ScrubPeriod
	if !c.Verified.IsZero() && now.Sub(c.Verified) > period {
		addReason("the last integrity check finished on %s, more than one scrub period ago", day(c.Verified))
	}
	if !s.Read.IsZero() && now.Sub(s.Read) > 5*period/2 {
		addReason("a drive was last fully read on %s, more than 2.5 scrub periods ago", day(s.Read))
	}
	c.Tainted = invalidReason // A reason that is not saved yet also leads to a partial check.
	switch {
	case len(offline)+len(s.Damaged) > 0 || blockedPartitions > 0 || at.Failing > 0 || s.Blocked > 0 || len(lost) > 0 || moreLost || keys.Missing > 0:
		s.State = health.StateDegraded
	case len(s.Why) == 0:
		s.State = health.StateHealthy
	case running || s.AwaitsRecoding || s.Backlog > 0 || behind || at.Passes > 0 && at.Unread || r.Parts.Check.PartialCheckDue(&c):
		s.State = health.StateWorking
	default:
		s.State = health.StateUnknown
	}
	return s
}

// Damaged returns the local drives that have damaged records.
func (r *Runner) Damaged() (list []uint16) {
	for _, d := range r.Open() {
		if node.DamageOf(d).Records != "" {
			list = append(list, d.Num())
		}
	}
	return list
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }
