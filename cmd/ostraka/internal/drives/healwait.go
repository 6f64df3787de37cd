package drives

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// begun detects, from successive heal status responses, whether a requested check has started.
type begun struct {
	former []time.Time // Start times of checks that were already running or finished.
	seen   bool
}

// before records the checks that started before the new one was requested.
func (b *begun) before(h *adminapi.HealStatus) {
	for _, j := range h.Jobs {
		if j.Kind == "check" && j.Begun != nil {
			b.former = append(b.former, *j.Begun)
		}
	}
}

// observe reports whether the requested check is running or has run.
func (b *begun) observe(h *adminapi.HealStatus) bool {
	for _, j := range h.Jobs {
		former := func(at time.Time) bool { return j.Begun != nil && j.Begun.Equal(at) }
		b.seen = b.seen || j.Kind == "check" && !slices.ContainsFunc(b.former, former)
	}
	return b.seen
}

// followHealing follows all healing jobs until none remains. If check is not nil, it also waits for that
// check to start.
func followHealing(ctx context.Context, f *cli.Follower, check *begun) error {
	var h adminapi.HealStatus
	idleSince := time.Now()
	err := f.Follow(ctx, healContinues, func(ctx context.Context) (bool, error) {
		h = adminapi.HealStatus{}
		if err := f.Poll(ctx, "heal", f.Node, &h); err != nil {
			return false, err
		}
		var drives adminapi.DriveList
		if _, err := f.Endpoint.Send(ctx, cli.Request{Method: http.MethodGet, Path: "drives", Query: cli.NodeQuery(f.Node)}, &drives); err != nil {
			return false, err
		}
		var todo []adminapi.Job
		for _, j := range h.Jobs {
			if j.State != "done" {
				todo = append(todo, j)
			}
		}
		if len(todo) > 0 { // The requested check may have to wait for these jobs.
			idleSince = time.Now()
		}
		if check != nil && !check.observe(&h) && len(todo) == 0 && time.Since(idleSince) >= f.RetryTimeout {
			return false, errs.E("admin", errs.Internal, "the integrity check did not start; see the server log, and run the command again")
		}
		waiting := check != nil && !check.seen
		behind := f.CatchUp && drives.Redundancy.Behind > 0 && h.State != "degraded"
		// Some work, such as the check after a rebuild, is not a job.
		working := !f.CatchUp && h.State == "working" && !h.Paused
		switch {
		case len(todo) > 0:
			f.Job(&todo[0], len(todo)-1)
		case len(drives.Replacements) > 0: // Healing is about to start the rebuild.
			r := drives.Replacements[0]
			text := fmt.Sprintf("drive %d is replacing drive %d: waiting for healing to start", r.New, r.Old)
			if r.Problem != "" {
				text = fmt.Sprintf("drive %d cannot replace drive %d yet: %s", r.New, r.Old, r.Problem)
			}
			f.Line(text, text)
		case h.Backlog > 0:
			f.Line("repairs: "+pendingRepairs(&h), "repairs")
		case waiting:
			f.Line("check: waiting to start", "check")
		case behind:
			f.Line("waiting for drives to catch up", "behind")
		case working:
			f.Line(cli.OneLine(cli.Health(h.State, h.Why)), "working")
		}
		hopeless := max(len(h.Lost), h.LostCount)
		// A repair that has waited for a drive counts as blocked until its next attempt.
		allOnline := drives.Redundancy.Members > 0 && drives.Redundancy.Here == drives.Redundancy.Members
		if !allOnline || f.CatchUp || time.Since(idleSince) >= f.RetryTimeout {
			hopeless += h.Blocked
		}
		if h.MoreLost {
			hopeless = h.Backlog
		}
		return !waiting && !behind && !working && len(todo)+len(drives.Replacements) == 0 && (h.Backlog == 0 || hopeless >= h.Backlog && h.Active == 0), nil
	})
	if err != nil {
		return err
	}
	if !f.AsJSON {
		if err := printHeal(f.Process.Stdout, &h); err != nil {
			return err
		}
	}
	if h.State == "degraded" || h.Backlog > 0 || len(h.Lost) > 0 {
		return errs.E("admin", errs.Unavailable, "some work cannot be completed now: "+cli.Health(h.State, h.Why))
	}
	return nil
}

// healContinues is the message for an interrupted command that follows healing.
const healContinues = "stopped watching; the work continues on the server; follow it with: ostraka admin heal status --watch"
