package heal

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/work"
)

// freeSpaceState tracks full drives. Registers that are blocked by a full drive back off
// exponentially, and are retried immediately once the drive has free space.
type freeSpaceState struct {
	repairFoundDriveFull bool            // a repair has failed with errs.Full since the last poll
	fullDrives           map[uint16]bool // local drives that were full at the last poll
	retryDue             bool            // a drive has free space again, and the retries have not been triggered
	lastRetry            time.Time
}

// freeSpaceRetryInterval is the minimum interval between two retries that are triggered by a drive
// having free space again. The limit is needed because the full drive may belong to another
// process, and only local drives are polled.
const freeSpaceRetryInterval = time.Minute

// pollFreeSpace detects local drives that are no longer full. It queries the drives only while
// repairs are waiting for free space.
func (p *Passes) pollFreeSpace(ctx context.Context, localDrives []node.Drive) {
	p.mu.Lock()
	needsPoll := p.freeSpace.repairFoundDriveFull || len(p.freeSpace.fullDrives) > 0
	p.mu.Unlock()
	fullDrives := make(map[uint16]bool)
	for i := 0; needsPoll && i < len(localDrives); i++ {
		if p.IsFull(ctx, localDrives[i]) {
			fullDrives[localDrives[i].Num()] = true
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	freeSpace := &p.freeSpace
	freeSpace.retryDue = freeSpace.retryDue || freeSpace.repairFoundDriveFull && len(fullDrives) == 0
	for driveNum := range freeSpace.fullDrives {
		freeSpace.retryDue = freeSpace.retryDue || !fullDrives[driveNum]
	}
	freeSpace.repairFoundDriveFull, freeSpace.fullDrives = freeSpace.repairFoundDriveFull && ctx.Err() != nil, fullDrives
	now := p.Now()
	if !freeSpace.retryDue || !freeSpace.lastRetry.IsZero() && !work.Passed(now, freeSpace.lastRetry, freeSpaceRetryInterval) {
		return
	}
	freeSpace.retryDue, freeSpace.lastRetry = false, now
	for _, retryState := range p.backoffs {
		if retryState.driveFull {
			retryState.until, retryState.delay = time.Time{}, minBackoff/2
		}
	}
}
