package ops

import (
	"context"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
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

// PlanRecovery implements admin.Operator.
func (o *Drives) PlanRecovery(context.Context) (adminapi.Recovery, error) {
	return o.recovery(o.control.PlanRecovery())
}

// Recover implements admin.Operator.
func (o *Drives) Recover(ctx context.Context) (adminapi.Recovery, error) {
	return o.recovery(o.control.Recover(ctx))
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
	return &errs.Error{Op: "server", Kind: errs.Unavailable, Err: err, Msg: lostQuorum}
}
