package ops

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	sparePoll  = time.Second // interval between checks of the local drives
	spareRetry = time.Minute // longest interval between attempts to replace a failed drive
	// spareClaimTTL is how long the claim of a node that has crashed keeps other nodes from using a spare.
	spareClaimTTL = 10 * time.Minute
)

// spareClaim is the exclusive right to start an automatic replacement. It changes by compare-and-swap
// against the revision at which no rebuild was running. The zero value claims nothing.
type spareClaim struct {
	Node    string    `json:"node,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
}

const spareClaimKey = "cluster"

var spareClaims = &docstore.Collection[spareClaim]{Name: "spare-claim", Noun: "hot spare claim", Restore: docstore.Local}

// SpareCollection declares the control plane collection that holds the claim.
func SpareCollection() docstore.Declaration { return spareClaims }

// SparesConfig configures Spares. All fields are required.
type SparesConfig struct {
	After   time.Duration // how long a drive must have failed
	Self    disk.ID       // this node; zero in a standalone server
	Control *controlplane.Control
	Paths   func() []node.PathStatus // returns the local drives and spares
	Healing func() health.Status     // returns the jobs of the whole cluster
	Replace func(context.Context, *adminapi.ReplaceRequest) (*adminapi.ReplaceAnswer, error)
	Logger  *slog.Logger
}

// Spares replaces this node's failed drives with its hot spares, in the same way as an operator who
// never uses force. It considers only local drives, so an unreachable node never causes a replacement.
type Spares struct {
	SparesConfig

	mu       sync.Mutex // guards the fields below
	failures map[uint16]*driveFailure
}

// driveFailure is a failure of a drive, as observed by this process. Brief returns do not end it.
type driveFailure struct {
	since    time.Time
	returned time.Time // when the drive last came back; zero while it is offline
	problem  string    // why the last attempt to replace the drive failed
}

// NewSpares returns a Spares. Call Run to start it.
func NewSpares(c SparesConfig) *Spares {
	return &Spares{SparesConfig: c, failures: map[uint16]*driveFailure{}}
}

// Run replaces failed drives until ctx is done. It returns immediately if the node has no spares.
func (s *Spares) Run(ctx context.Context) {
	if !slices.ContainsFunc(s.Paths(), func(p node.PathStatus) bool { return p.Spare }) {
		return
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { // A safety check can take minutes, and must not hide that a drive returned.
		for retry.Sleep(ctx, sparePoll) {
			if st := s.Control.State(); st.Layout() != nil {
				s.observe(failedDrives(st.Layout(), s.Self, st.Retired, s.Paths()), time.Now())
			}
		}
	})
	for retry.Sleep(ctx, min(s.After, spareRetry)) {
		for _, num := range s.due(time.Now()) {
			err := s.replace(ctx, num)
			if err == nil || ctx.Err() != nil {
				break
			}
			s.postpone(num, errs.Public(err))
		}
	}
}

// failedDrives returns the drives of the node self that hold data and are out of service, unless they
// are full or an operator has quarantined them.
func failedDrives(l *placement.Layout, self disk.ID, retired func(uint16) bool, paths []node.PathStatus) (list []uint16) {
	for _, d := range l.Drives() {
		intact := func(p node.PathStatus) bool {
			// If the drive at a path is not identified, it may be any drive.
			return (p.Num == d.Num || !p.Known) && (p.Open || p.By == node.ByOperator || p.State == node.PathFull)
		}
		if d.Node == self && !retired(d.Num) && !slices.ContainsFunc(paths, intact) && work.Placed(l, d.Num) {
			list = append(list, d.Num)
		}
	}
	return list
}

// observe records which drives have failed. The delay of a drive starts again only after it has been
// back for node.BriefReturn.
func (s *Spares) observe(failed []uint16, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for num, f := range s.failures {
		switch {
		case slices.Contains(failed, num):
			f.returned = time.Time{}
		case f.returned.IsZero():
			f.returned = now
		case now.Sub(f.returned) >= node.BriefReturn:
			delete(s.failures, num)
		}
	}
	for _, num := range failed {
		if s.failures[num] == nil {
			s.failures[num] = &driveFailure{since: now}
		}
	}
}

// offline returns the failed drives that have not come back, in ascending order. The caller must hold mu.
func (s *Spares) offline() []uint16 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.failures)), func(num uint16) bool { return !s.failures[num].returned.IsZero() })
}

// due returns the offline drives that have failed for long enough, in ascending order.
func (s *Spares) due(now time.Time) []uint16 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(s.offline(), func(num uint16) bool { return now.Sub(s.failures[num].since) < s.After })
}

func (s *Spares) postpone(num uint16, problem string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.failures[num]; f != nil && f.problem != problem {
		f.problem = problem
		s.Logger.Warn("cannot replace a failed drive with a hot spare yet; will retry", "drive", num, "reason", problem)
	}
}

// Warnings describes the local drives that wait for a spare.
func (s *Spares) Warnings() (list []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, num := range s.offline() {
		if f := s.failures[num]; f.problem != "" {
			list = append(list, fmt.Sprintf("drive %d has failed, and cannot be replaced with a hot spare yet: %s", num, f.problem))
		} else {
			list = append(list, fmt.Sprintf("drive %d has failed, and is due for a hot spare at %s UTC", num, f.since.Add(s.After).UTC().Format(time.DateTime)))
		}
	}
	return list
}

func notYet(why string) error { return errs.E("server.Spares", errs.Precondition, why) }

// replace starts the replacement of a failed drive, or returns the reason why it must wait.
func (s *Spares) replace(ctx context.Context, num uint16) error {
	revision, err := s.checkTurn(ctx, num)
	if err != nil {
		return err
	}
	plan, err := s.plan(ctx, num)
	if err != nil {
		return err
	}
	if plan.OldState == string(disk.Online) || !slices.Contains(s.due(time.Now()), num) {
		return notYet("the drive came back online")
	}
	starting, cancel := context.WithTimeout(ctx, spareClaimTTL/2)
	defer cancel()
	claim := &spareClaim{Node: s.Self.String(), Expires: time.Now().Add(spareClaimTTL).UTC()}
	if revision, err = spareClaims.Put(starting, s.Control, spareClaimKey, revision, claim); err != nil {
		return err
	}
	// The plan's token makes the request fail if any drive has changed its state since the dry run.
	if _, err = s.Replace(starting, &adminapi.ReplaceRequest{Path: plan.Path, Old: num, Plan: plan.Plan}); err == nil {
		s.Logger.Warn("replacing a failed drive with a hot spare; keep the old disk until the rebuild is verified", "drive", num, "spare", plan.Path)
	}
	_, released := spareClaims.Put(starting, s.Control, spareClaimKey, revision, new(spareClaim))
	return errors.Join(err, released)
}

// checkTurn returns the claim's revision if a replacement of drive num may start now.
func (s *Spares) checkTurn(ctx context.Context, num uint16) (revision uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	if s.Control.Refresh(ctx) != nil {
		return 0, notYet("the control plane has no leader")
	}
	st := s.Control.State()
	claim, revision, _ := spareClaims.Get(st, spareClaimKey) // A damaged claim claims nothing.
	switch {
	case st.Settings().HealPaused:
		return 0, notYet("healing is paused")
	case claim != nil && claim.Node != s.Self.String() && claim.isValid(time.Now()):
		return 0, notYet("another node is starting a replacement")
	case rebuildsAnother(st.Replacements(), s.Healing().Jobs, num):
		return 0, notYet("another drive is being rebuilt")
	}
	return revision, nil
}

// isValid reports whether the claim has neither expired nor been dated by a fast clock.
func (c *spareClaim) isValid(now time.Time) bool {
	return now.Before(c.Expires) && !wallclock.IsFuture(c.Expires, now.Add(spareClaimTTL))
}

// rebuildsAnother reports whether a drive other than num is still receiving its shards. The last phase
// of a replacement does not count, because it waits for the other failed drives to be replaced.
func rebuildsAnother(replacements []cluster.Replacement, jobs []health.Job, num uint16) bool {
	return slices.ContainsFunc(replacements, func(r cluster.Replacement) bool {
		return r.New != num && !slices.ContainsFunc(jobs, func(j health.Job) bool {
			return j.Kind == health.KindRebuild && j.Drive == r.New && j.Phase == health.PhaseVerify
		})
	})
}

// plan returns the dry run for the first spare that can replace drive num.
func (s *Spares) plan(ctx context.Context, num uint16) (*adminapi.ReplaceAnswer, error) {
	old, _ := s.Control.State().Layout().Drive(num)
	problem := notYet("this node has no empty spare")
	for _, p := range s.Paths() {
		if !p.Spare || p.State != node.PathEmpty || p.Known && !s.Control.State().Retired(p.Num) {
			continue
		}
		// Disks of the same nominal size differ slightly.
		if size, err := vfs.Default.GetDiskUsage(p.Path); err == nil && size.TotalBytes < old.Capacity-old.Capacity/20 {
			problem = notYet("the spare " + p.Path + " is smaller than the drive")
			continue
		}
		switch a, err := s.Replace(ctx, &adminapi.ReplaceRequest{Path: p.Path, Old: num, DryRun: true}); {
		case err != nil:
			problem = err
		case a.Refused != "":
			problem = notYet(a.Refused)
		default:
			return a, nil
		}
	}
	return nil, problem
}
