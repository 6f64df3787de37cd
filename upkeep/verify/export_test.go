package verify

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/sweep"
)

// These declarations export internals for this package's tests.

const DueRequested = dueRequested

const DuePresenceOnly = duePresenceOnly

const ScrubStepShards = scrubStepShards

func (c *Check) PartialState() *partialCheckState { return &c.partialCheck }

func (c *Check) StartCheckFor(ctx context.Context, reason checkReason) { c.startCheck(ctx, reason) }

func (c *Check) CheckPage(ctx context.Context) error { return c.checkPage(ctx) }

func (c *Check) FinishCheck(ctx context.Context) error { return c.finishCheck(ctx) }

func (c *Check) PersistTaint(ctx context.Context) error { return c.persistInvalidation(ctx) }

func (c *Check) LoadState(ctx context.Context) error { return c.loadState(ctx) }

func (c *Check) SaveState(ctx context.Context) error { return c.saveState(ctx) }

func (c *Check) State() *checkState { return &c.state }

// MarkRunning returns the scrub state of a drive and marks the scrub as running, without starting
// its goroutine.
func (sc *Scrubs) MarkRunning(driveNum uint16) *driveScrub {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	scrub := sc.scrubOf(driveNum)
	scrub.Running = true
	return scrub
}

func (sc *Scrubs) ScrubStep(ctx context.Context, drive node.Drive, scrub *driveScrub) (time.Duration, error) {
	return sc.scrubStep(ctx, drive, scrub)
}

// FailsInspection reports whether a register fails the inspection at each depth, in ascending order.
func (c *Check) FailsInspection(ctx context.Context, register sweep.Register) (failed [3]bool) {
	for _, depth := range []inspectionDepth{confirmPresence, matchShardRows, readContents} {
		results, _, _ := c.inspectRegisters(ctx, c.Layout(), []sweep.Register{register}, depth, nil)
		failed[depth] = results[0].failed
	}
	return failed
}

func (c *Check) RunPartialCheck(ctx context.Context) error { return c.runPartialCheck(ctx) }
