package verify

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/work"
)

// After its walk, a full check waits until each drive has finished a scrub round with the check's
// ID. Each node runs the rounds of its own drives. A node learns the ID only after the check has
// started, so no clocks are compared.

// checkScrubLeaseDuration is how long rounds run at the full background rate after the check last
// confirmed that it can proceed. It expires if this node or the coordinator is busy with a rebuild
// or unreachable.
const checkScrubLeaseDuration = 2 * time.Minute

// scrubStallTimeout is how long rounds can make no progress before the check's status reports it.
const scrubStallTimeout = 15 * time.Minute

// checkScrubProgress is the part of a drive's scrub state that belongs to the last full check.
type checkScrubProgress struct {
	ID   uint64
	Done bool // If false, the round in progress belongs to the check.
	// Shards and Bytes count the verified shards.
	Shards, Bytes int64
	// Found counts the findings, except for those that are known to be lost or written off.
	Found int64
	// Queued means that some findings were left on the work lists.
	Queued bool
}

// Waker is an optional extension of Checks. Without it, the other processes learn of a check's rounds
// only at their next exchange.
type Waker interface {
	// Broadcast tries to send a message to the CheckAnswer method of all other storage nodes.
	Broadcast(ctx context.Context, message []byte)
}

// UseScrubs connects the check to the scrubs of the local drives. Call it once, before Work.
func (c *Check) UseScrubs(scrubber *Scrubs) {
	c.scrubber = scrubber
	scrubber.repairer = c.repairer
}

// requestScrubRounds makes the local drives run the rounds of the check with the given ID. If the
// ID is 0, unfinished rounds return to the scrub's schedule. It reports whether the ID has changed.
func (sc *Scrubs) requestScrubRounds(ctx context.Context, id uint64) (changed bool) {
	changed = id != sc.requestedCheckID()
	sc.mu.Lock()
	sc.checkID, sc.checkRequestedAt = id, sc.Now()
	sc.mu.Unlock()
	if changed {
		sc.Ask.Kick()
	}
	if id == 0 || sc.Background {
		return changed
	}
	for _, drive := range sc.Local() {
		sc.mu.Lock()
		scrub := sc.scrubOf(drive.Num())
		sc.mu.Unlock()
		err := sc.Load(ctx, drive, work.JobScrub, &scrub.State)
		for err == nil && scrub.State.needsScrubRound(sc.requestedCheckID()) {
			_, err = sc.scrubStep(ctx, drive, scrub) // After an error, the next request continues.
		}
	}
	return changed
}

// requestedCheckID returns the ID of the check that is waiting for rounds, or 0 if there is none.
func (sc *Scrubs) requestedCheckID() uint64 {
	paused := sc.Paused()
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if paused || work.Passed(sc.Now(), sc.checkRequestedAt, checkScrubLeaseDuration) {
		return 0
	}
	return sc.checkID
}

// needsScrubRound reports whether the drive has yet to finish the round of the check with the given
// ID.
func (s *scrubState) needsScrubRound(id uint64) bool {
	return id != 0 && (s.Check.ID != id || !s.Check.Done)
}

// pollScrubRounds requests the running check's rounds, and sums up their progress on the given
// drives.
func (c *Check) pollScrubRounds(ctx context.Context, drives []node.Drive) (err error) {
	id := c.state.Round
	if c.scrubber.requestScrubRounds(ctx, id) {
		c.scrubRoundsRequestedAt, c.scrubProgressChangedAt, c.rateMeter = c.Now(), c.Now(), work.Meter{}
		if waker, ok := c.Checks.(Waker); ok {
			waker.Broadcast(ctx, []byte(`{"Wake":true}`))
		}
	}
	total := checkScrubProgress{ID: id}
	c.drivesStillScrubbing = nil
	var mu sync.Mutex // guards total, err, c.drivesStillScrubbing and c.state.Damage
	work.Each(len(drives), drives, func(drive node.Drive) {
		var scrub scrubState
		loadErr := c.Load(ctx, drive, work.JobScrub, &scrub)
		mu.Lock()
		defer mu.Unlock()
		if loadErr != nil {
			err = loadErr
		}
		if scrub.needsScrubRound(id) {
			c.drivesStillScrubbing = append(c.drivesStillScrubbing, drive.Num())
		}
		if round := scrub.Check; round.ID == id {
			total.Shards, total.Bytes = total.Shards+round.Shards, total.Bytes+round.Bytes
			total.Found, total.Queued = total.Found+round.Found, total.Queued || round.Queued
			if round.Done && round.Found > 0 && !round.Queued {
				c.state.Damage = c.state.Damage.withFound(drive.Num())
			}
		}
	})
	slices.Sort(c.drivesStillScrubbing)
	if total.Done = len(c.drivesStillScrubbing) == 0; total != c.totalScrubProgress {
		c.totalScrubProgress, c.scrubProgressChangedAt = total, c.Now()
	}
	if !total.Done && !work.Passed(c.Now(), c.scrubRoundsRequestedAt, time.Minute) {
		c.AskJobs.Kick() // Poll more often at first, because small stores finish within seconds.
	}
	return err
}
