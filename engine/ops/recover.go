package ops

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// recovery converts a recovery to its admin API form.
func (o *Drives) recovery(r cluster.Recovery, err error) (adminapi.Recovery, error) {
	out := adminapi.Recovery{Generation: r.Generation, Drives: r.Drives}
	for _, v := range r.Former {
		out.Former = append(out.Former, adminapi.Voter{Drive: v.Drive, Here: v.Here})
	}
	s := o.control.State()
	if !s.Initialized() {
		return out, err
	}
	out.Unreachable = uniqueNames(s, r.Unreachable)
	open := map[uint16]bool{}
	for _, p := range o.set.Status() {
		open[p.Num] = open[p.Num] || p.Known && p.Open
	}
	for _, d := range s.Layout().Drives() {
		onOtherNode := o.Online != nil && o.Online(d.Num)
		if !open[d.Num] && !onOtherNode && !s.Retired(d.Num) {
			out.Away = append(out.Away, d.Num)
		}
	}
	return out, err
}

func uniqueNames(s *cluster.State, nodes []cluster.Node) (names []string) {
	for _, n := range nodes {
		names = append(names, s.UniqueName(n))
	}
	slices.Sort(names)
	return names
}

// findLost returns the IDs of the nodes that the operator has declared lost.
func (o *Drives) findLost(names []string) (ids []disk.ID, err error) {
	for _, name := range names {
		n, err := findNode(o.control.State(), name)
		if err != nil {
			return nil, err
		}
		ids = append(ids, n.ID)
	}
	return ids, nil
}

// PlanRecovery implements admin.Operator.
func (o *Drives) PlanRecovery(ctx context.Context, q adminapi.RecoverRequest) (adminapi.Recovery, error) {
	lost, err := o.findLost(q.Lost)
	if err != nil {
		return adminapi.Recovery{}, err
	}
	if q.Rejoin {
		plan, err := o.control.PlanRejoin(ctx)
		return o.rejoined(plan, ""), err
	}
	plan, err := o.control.PlanRecovery()
	if err == nil {
		err = plan.CheckReachable(lost)
	}
	return o.recovery(plan, err)
}

// Recover implements admin.Operator.
func (o *Drives) Recover(ctx context.Context, q adminapi.RecoverRequest) (adminapi.Recovery, error) {
	lost, err := o.findLost(q.Lost)
	if err != nil {
		return adminapi.Recovery{}, err
	}
	if q.Rejoin {
		return o.rejoin(ctx, lost)
	}
	return o.recovery(o.control.Recover(ctx, lost...))
}

// rejoin discards this side's history. It saves the state first, which can have the only copy of an
// encryption key.
func (o *Drives) rejoin(ctx context.Context, lost []disk.ID) (adminapi.Recovery, error) {
	_, err := o.control.PlanRejoin(ctx)
	var backup string
	if err == nil && o.SaveState != nil {
		backup, err = o.SaveState(o.control.State())
	}
	if err != nil {
		return adminapi.Recovery{}, err
	}
	done, err := o.control.Rejoin(ctx, lost...)
	return o.rejoined(done, backup), err
}

// rejoined converts a rejoin to its admin API form.
func (o *Drives) rejoined(r cluster.Rejoin, backup string) adminapi.Recovery {
	s := o.control.State()
	return adminapi.Recovery{
		Generation: s.Revision().Generation,
		Rejoin:     &adminapi.Rejoin{Nodes: uniqueNames(s, r.Nodes), Forgotten: r.Forgotten, Backup: backup},
	}
}

const lostQuorum = "the control plane has lost its quorum: bring the drives that store it back online or, if they are permanently lost, run `ostraka admin recover` first"

// explainLostQuorum returns an error with recovery instructions if the control plane has lost its
// quorum, provided that err is either nil or an error that the lost quorum could have caused.
// Otherwise it returns err unchanged.
func (o *Drives) explainLostQuorum(err error) error {
	if err != nil && !errs.Is(err, errs.Unavailable) && !errs.Is(err, errs.Unknown) {
		return err
	}
	if _, planned := o.control.PlanRecovery(); planned != nil {
		return err
	}
	explained := &errs.Error{Op: "server", Kind: errs.Unavailable, Err: err, Msg: lostQuorum}
	if errs.Is(err, errs.Unknown) {
		return cluster.UnknownOutcome(explained)
	}
	return explained
}
