package ops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/errs"
)

// Drives that are permanently lost along with their node cannot be replaced on that node, so they
// are force-removed. Retiring their numbers is the commit point. A plan then reassigns their
// partitions.

const (
	probeTimeout = 2 * time.Second // how long to wait for a response from a node that appears dead
	// attempts to force-remove drives; a plan in progress can make an attempt stale
	forceRemoveAttempts = 5
)

// JudgeGiveUp implements admin.Planner.
func (p Planner) JudgeGiveUp(ctx context.Context, q adminapi.GiveUpRequest) (*adminapi.GiveUpAnswer, error) {
	const op = "server.GiveUp"
	st := p.Control.State()
	a := &adminapi.GiveUpAnswer{Drives: slices.Clone(q.Drives)}
	for _, name := range q.Nodes {
		n, err := findNode(st, name)
		if err != nil {
			return nil, err
		}
		for _, d := range st.DrivesOf(n.ID) {
			a.Drives = append(a.Drives, d.Num)
		}
	}
	slices.Sort(a.Drives)
	a.Drives = slices.Compact(a.Drives)
	if len(a.Drives) == 0 {
		return nil, errs.E(op, errs.Invalid, "the node has no drives in the layout: remove it with `ostraka admin node remove`")
	}
	knocked := map[disk.ID]bool{}
	for _, num := range a.Drives {
		d, ok := st.Layout().Drive(num)
		if !ok {
			return nil, errs.E(op, errs.NotFound, fmt.Sprintf("drive %d is not in the layout", num))
		}
		if p.Member == nil {
			if p.Online(num) {
				return nil, errs.E(op, errs.Precondition, fmt.Sprintf("drive %d is online: drain it without --dead", num))
			}
			continue
		}
		node, _ := st.Node(d.Node)
		if p.Online(num) {
			return nil, errs.E(op, errs.Precondition, fmt.Sprintf("drive %d of node %s is online: drain it normally, or shut it down permanently first", num, controlplane.NodeName(node)))
		}
		if p.Member.Nodes.Told(num) {
			_, why := p.Member.Reachable(d.Node)
			return nil, errs.E(
				op,
				errs.Precondition,
				fmt.Sprintf("node %s, with drive %d, is running but unreachable from this node (%s): restore connectivity, or shut it down permanently first", controlplane.NodeName(node), num, why),
			)
		}
		if d.Node == p.Member.Nodes.Self || p.Member.Nodes.Alive(d.Node) || knocked[d.Node] {
			continue // The node itself reports the drive as offline, or was already probed.
		}
		knocked[d.Node] = true
		knock, cancel := context.WithTimeout(ctx, probeTimeout)
		_, err := p.Member.Mesh().Call(knock, d.Node, uint16(peer.MethodDrives), nil)
		cancel()
		if err == nil {
			return nil, errs.E(
				op,
				errs.Precondition,
				fmt.Sprintf("node %s appears to have failed but still responds: drain its drives normally, or shut it down permanently first", controlplane.NodeName(node)),
			)
		}
	}
	x := st.LossesOf(a.Drives)
	if n := len(x.Stuck) + len(x.Begun); n > 0 {
		a.Losses = append(a.Losses, fmt.Sprintf("%d of %d partitions would have too few drives left to rebuild their metadata, "+
			"and stay unavailable until you run `ostraka admin lost accept`", n, st.Layout().Partitions()))
	}
	if _, err := st.Successors(a.Drives, p.Online); err != nil {
		return nil, err
	}
	if open, is := st.Plan(); is {
		leaving := st.LeavingAfter(a.Drives)
		staying := slices.DeleteFunc(slices.Clone(open.Leaving), func(num uint16) bool { return slices.Contains(leaving, num) })
		if len(staying) > 0 {
			a.Warnings = append(a.Warnings,
				fmt.Sprintf("the drain of %s will be canceled, because too few drives would remain", adminapi.Numbered(staying)))
		}
		a.Problem = fmt.Sprintf("plan %d is in progress; its started moves continue, and the others must be replanned", open.ID)
	} else if st.TakesOver(a.Drives) {
		a.Problem = "one of these drives is still replacing an older drive. The older drive's partitions move to other drives first"
	} else if _, report, err := p.planFrom(ctx, st, st.Layout(), adminapi.PlanRequest{DrainDrives: a.Drives}); err != nil {
		a.Problem = errs.Public(err)
	} else {
		a.Plan = report
	}
	return a, nil
}

// GiveUp implements admin.Planner.
func (p Planner) GiveUp(ctx context.Context, drives []uint16) (*adminapi.GiveUpAnswer, error) {
	leaving := p.Control.State().LeavingAfter(drives)
	for try := 1; ; try++ {
		successors, err := p.Control.State().Successors(drives, p.Online)
		if err == nil {
			// the commit point
			err = controlplane.Persist(ctx, func() error { return p.Control.ForceRemove(ctx, drives, successors) })
		}
		if err == nil {
			break
		}
		if !errs.Is(err, errs.Stale) || try == forceRemoveAttempts {
			return nil, err
		}
	}
	p.Logger.Warn("force-removed drives; they cannot return to service", "drives", drives)
	defer p.Engine.Healer.Trigger()
	report, err := p.reassign(ctx, leaving)
	if err == nil {
		return &adminapi.GiveUpAnswer{Plan: report}, nil
	}
	next := "repeat this command, or create a new plan"
	if open, is := p.Control.State().Plan(); is {
		next = fmt.Sprintf("repeat this command, or run `ostraka admin layout revert %d` and create a new plan", open.ID)
	}
	return &adminapi.GiveUpAnswer{Problem: "their partitions have not been reassigned yet (" + errs.Public(err) + "); " + next}, nil
}

// GivenUp implements admin.Planner.
func (p Planner) GivenUp() []uint16 { return p.Control.State().ForceRemoved() }
