package verify

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/work"
)

// After its walk, a full check waits until each drive has finished a scrub round with the check's
// ID. Each node runs the rounds of its own drives. A node learns the ID only after the check has
// started, so no clocks are compared.

// checkLease is how long rounds run at the full background rate after the check last confirmed that
// it can proceed. It expires if this node or the coordinator is busy with a rebuild or unreachable.
const checkLease = 2 * time.Minute

// stalledAfter is how long rounds can make no progress before the check's status reports it.
const stalledAfter = 15 * time.Minute

// checkRound is the part of a drive's scrub state that belongs to the last full check.
type checkRound struct {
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
func (c *Check) UseScrubs(scrubs *Scrubs, features upgrade.Gate) {
	c.scrubs, c.features, scrubs.repairs = scrubs, features, c.repairs
}

// requestRounds makes the local drives run the rounds of the check with the given ID. If the ID is
// 0, unfinished rounds return to the scrub's schedule. It reports whether the ID has changed.
func (sc *Scrubs) requestRounds(ctx context.Context, id uint64) (changed bool) {
	changed = id != sc.requestedRound()
	sc.mu.Lock()
	sc.checkID, sc.checkConfirmed = id, sc.Now()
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
		for err == nil && scrub.State.needsRound(sc.requestedRound()) {
			_, err = sc.scrubStep(ctx, drive, scrub) // After an error, the next request continues.
		}
	}
	return changed
}

// requestedRound returns the ID of the check that is waiting for rounds, or 0 if there is none.
func (sc *Scrubs) requestedRound() uint64 {
	paused := sc.Paused()
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if paused || work.Passed(sc.Now(), sc.checkConfirmed, checkLease) {
		return 0
	}
	return sc.checkID
}

// needsRound reports whether the drive has yet to finish the round of the check with the given ID.
func (s *scrubState) needsRound(id uint64) bool {
	return id != 0 && (s.Check.ID != id || !s.Check.Done)
}

// pollRounds requests the running check's rounds, and sums up their progress on the given drives.
func (c *Check) pollRounds(ctx context.Context, drives []node.Drive) (err error) {
	id := c.state.Round
	if c.scrubs.requestRounds(ctx, id) {
		c.roundsRequested, c.roundsAdvanced, c.meter = c.Now(), c.Now(), work.Meter{}
		if waker, ok := c.Checks.(Waker); ok {
			waker.Broadcast(ctx, []byte(`{"Wake":true}`))
		}
	}
	total := checkRound{ID: id}
	c.unfinished = nil
	var mu sync.Mutex // guards total, err and c.unfinished
	work.Each(len(drives), drives, func(drive node.Drive) {
		var scrub scrubState
		loadErr := c.Load(ctx, drive, work.JobScrub, &scrub)
		mu.Lock()
		defer mu.Unlock()
		if loadErr != nil {
			err = loadErr
		}
		if scrub.needsRound(id) {
			c.unfinished = append(c.unfinished, drive.Num())
		}
		if round := scrub.Check; round.ID == id {
			total.Shards, total.Bytes = total.Shards+round.Shards, total.Bytes+round.Bytes
			total.Found, total.Queued = total.Found+round.Found, total.Queued || round.Queued
		}
	})
	slices.Sort(c.unfinished)
	if total.Done = len(c.unfinished) == 0; total != c.rounds {
		c.rounds, c.roundsAdvanced = total, c.Now()
	}
	if !total.Done && !work.Passed(c.Now(), c.roundsRequested, time.Minute) {
		c.AskJobs.Kick() // Poll more often at first, because small stores finish within seconds.
	}
	return err
}
