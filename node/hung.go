package node

import (
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// This file detects drives that hang. The watcher of a path cannot do that, because it accesses the
// disk, and may block itself.

// hungAfter is how long a call must have waited, while no call of its kind has completed. It is twice
// the time that Linux allows a SCSI or SATA command, which includes spinning up.
const hungAfter = time.Minute

// errHung is the cause of the fault of a drive that hangs.
var errHung = errors.New("its disk does not respond")

// SetOnline sets the function that reports whether a drive of another node is online; see IsNeeded.
func (s *Set) SetOnline(f func(num uint16) bool) { s.online.Store(&f) }

// IsNeeded reports whether a partition of drive num has no write quorum without that drive. Reads can
// then depend on the drive too, because a write quorum is all that is certain to have an object's shards.
// It does no I/O.
func (s *Set) IsNeeded(num uint16) bool {
	l := s.currentLayout()
	if l == nil {
		return false
	}
	working := map[uint16]bool{}
	for _, d := range l.Drives() {
		working[d.Num] = d.Num != num && s.isWorking(d.Num)
	}
	for p := range l.Partitions() {
		group := l.Group(p)
		others := 0
		for _, member := range group.Drives {
			if working[member] {
				others++
			}
		}
		if others < group.Quorum.W && slices.Contains(group.Drives, num) {
			return true
		}
	}
	return false
}

// isWorking reports whether a drive of any node is online, and is not known to be stalled.
func (s *Set) isWorking(num uint16) bool {
	if sl := s.claimant(num); sl != nil {
		_, open := s.Local(num)
		// The drives of one controller or file system stall within moments of each other.
		return open && sl.currentStall().Longest() < hungAfter/2
	}
	online := s.online.Load()
	return online != nil && (*online)(num)
}

// detectHangs periodically checks the progress of all drives, until the Set is closed. It does no I/O.
func (s *Set) detectHangs() {
	timer := time.NewTimer(s.o.WatchEvery)
	defer timer.Stop()
	for {
		timer.Reset(tick.Next(s.o.WatchEvery))
		select {
		case <-s.ctx.Done():
			return
		case <-timer.C:
		}
		for _, sl := range s.slots {
			sl.pollCalls(s.o.WatchEvery)
		}
		for _, sl := range s.slots {
			s.checkProgress(sl)
		}
	}
}

// checkProgress takes the slot's drive out of service if it hangs. If only its writes hang and a quorum
// needs it, the drive continues to serve reads instead.
func (s *Set) checkProgress(sl *slot) {
	d := sl.current()
	if d == nil {
		return
	}
	stall := sl.currentStall()
	writesHung := stall.Writes >= hungAfter
	if stall.Reads >= hungAfter {
		d.Quarantine("its disk has not completed a read for a minute", errHung)
	} else if writesHung {
		s.quarantineUnlessNeeded(d, writesHungReason, errHung)
	}
	if f := d.Fault(); f != nil {
		if stall.Longest() > 0 { // The watcher may be blocked, and would never close the drive.
			s.closers.Go(func() { s.closeLostDrive(sl, d, f, nil) })
		}
		return
	}

	sl.mu.Lock()
	changed := sl.writesHung != writesHung
	sl.writesHung = writesHung
	sl.mu.Unlock()
	if !changed {
		return
	}
	d.SetWritesHung(writesHung)
	if writesHung {
		s.log.Error("drive is hung; it continues to serve reads, because a quorum needs it", "path", sl.path, "drive", d.Num())
	} else {
		s.log.Info("drive is back online", "path", sl.path, "drive", d.Num())
	}
}

const writesHungReason = "its disk has not completed a write for a minute"

// pollCalls updates the slot's stall. It must be called once per interval, by one goroutine.
func (sl *slot) pollCalls(interval time.Duration) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.calls != nil {
		sl.stall = sl.calls.Poll(interval)
	}
}

func (sl *slot) currentStall() vfsx.Stall {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.stall
}

// newCalls returns the counters for the next attempt to use the slot's path.
func (sl *slot) newCalls() *vfsx.Calls {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.calls = vfsx.NewCalls(sl.path)
	sl.stall = vfsx.Stall{}
	return sl.calls
}

// isBusy reports whether the slot's previous drive is still closing, or has calls that are blocked. Such
// a call could modify the files of the next drive at the path.
func (sl *slot) isBusy() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.closing || sl.calls != nil && sl.calls.Pending() > 0
}

// checkIdle returns an error if the slot, which has no open drive, stays busy for a second.
func (sl *slot) checkIdle() error {
	const attempts = 50
	for range attempts {
		if !sl.isBusy() {
			return nil
		}
		time.Sleep(time.Second / attempts)
	}
	return errs.E("node", errs.Unavailable, "calls to the disk at "+sl.path+" are still blocked; the path cannot be used until "+
		"they return. Reset or disconnect the disk, or restart the machine")
}
