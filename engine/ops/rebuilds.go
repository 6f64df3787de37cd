package ops

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/node"
)

// rebuildPoll is the interval at which Rebuilds looks for damaged drives, which needs no I/O. After a
// refusal, it doubles up to spareRetry.
const rebuildPoll = 2 * time.Second

// RebuildsConfig configures Rebuilds. All fields are required.
type RebuildsConfig struct {
	Spares *Spares // provides the control plane and the cluster-wide claim
	Set    *node.Set
	Drives *Drives
	// IfReplaceable is admin.Handler.IfReplaceable.
	IfReplaceable func(ctx context.Context, drive uint16, start func(context.Context) error) error
}

// Rebuilds replaces each local drive that has damaged records with a new drive on the same disk. It
// follows the rules of Spares, but without their delay.
type Rebuilds struct {
	RebuildsConfig

	mu        sync.Mutex          // guards the field below
	obstacles map[uint16]Obstacle // by drive
}

// Obstacle is the reason why the last attempt to rebuild a drive has failed.
type Obstacle struct {
	Reason string
	Unsafe bool // The other drives cannot make up for the drive.
}

// NewRebuilds returns a Rebuilds. Call Run to start it.
func NewRebuilds(c RebuildsConfig) *Rebuilds {
	return &Rebuilds{RebuildsConfig: c, obstacles: map[uint16]Obstacle{}}
}

// Obstacle returns why a damaged drive has not been rebuilt. It is zero before the first attempt.
func (r *Rebuilds) Obstacle(drive uint16) Obstacle {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.obstacles[drive]
}

// Run rebuilds damaged drives until ctx is done.
func (r *Rebuilds) Run(ctx context.Context) {
	for delay := rebuildPoll; retry.Sleep(ctx, tick.Next(delay)); {
		damaged := r.Set.Damaged()
		r.mu.Lock()
		maps.DeleteFunc(r.obstacles, func(num uint16, _ Obstacle) bool {
			return !slices.ContainsFunc(damaged, func(x node.DamagedDrive) bool { return x.Identity.Num == num })
		})
		r.mu.Unlock()

		delay = retry.Backoff{Max: spareRetry}.Next(delay)
		if len(damaged) == 0 {
			delay = rebuildPoll
		}
		for _, x := range damaged {
			unsafe, err := r.rebuild(ctx, x)
			if err == nil || ctx.Err() != nil {
				break
			}
			r.postpone(x.Identity.Num, Obstacle{Reason: errs.Public(err), Unsafe: unsafe})
		}
	}
}

func (r *Rebuilds) postpone(num uint16, obstacle Obstacle) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.obstacles[num] != obstacle {
		r.obstacles[num] = obstacle
		r.Spares.Logger.Warn("cannot rebuild a damaged metadata database yet; will retry", "drive", num, "reason", obstacle.Reason)
	}
}

// rebuild starts the rebuild of a drive, or returns the reason why it must wait.
func (r *Rebuilds) rebuild(ctx context.Context, x node.DamagedDrive) (unsafe bool, _ error) {
	s := r.Spares
	num := x.Identity.Num
	if layout := s.Control.State().Layout(); layout != nil && len(layout.Drives()) == 1 {
		return true, notYet("the server has no other drive")
	}
	if err := r.IfReplaceable(ctx, num, nil); err != nil {
		return true, err
	}
	if err := r.Set.CheckRebuild(ctx, x); err != nil {
		return false, err
	}
	revision, err := s.checkTurn(ctx, num)
	if err != nil {
		return false, err
	}

	starting, cancel := context.WithTimeout(ctx, spareClaimTTL/2)
	defer cancel()
	claim := &spareClaim{Node: s.Self.String(), Expires: time.Now().Add(spareClaimTTL).UTC()}
	if revision, err = spareClaims.Put(starting, s.Control, spareClaimKey, revision, claim); err != nil {
		return false, err
	}
	err = r.IfReplaceable(starting, num, func(checked context.Context) error { return r.start(checked, x) })
	_, released := spareClaims.Put(starting, s.Control, spareClaimKey, revision, new(spareClaim))
	return false, errors.Join(err, released)
}

// start replaces a drive with its successor, unless the damage has gone during the safety check.
func (r *Rebuilds) start(ctx context.Context, x node.DamagedDrive) error {
	num := x.Identity.Num
	if !slices.ContainsFunc(r.Set.Damaged(), func(now node.DamagedDrive) bool { return now.Identity.Num == num }) {
		return notYet("the drive is no longer damaged")
	}
	successor := disk.NewID()
	if err := r.Set.PrepareRebuild(ctx, num, successor); err != nil {
		return err
	}
	if _, err := r.Drives.begin(ctx, num, x.Path, successor); err != nil {
		return err
	}
	r.Spares.Logger.Warn("rebuilding a damaged metadata database in place", "drive", num, "path", x.Path, "cause", x.Cause)
	return nil
}
