package metadata

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// Install writes a state that is known to be chosen; repair uses it. It returns errs.Behind if the
// version rows are needed. It returns errs.Conflict if the row may be older than a tombstone that
// this drive dropped; the state must then be accepted again under a new ballot.
func (a *Acceptor) Install(_ context.Context, m *InstallRequest) error {
	const op = "metadata.Install"
	if err := m.Address.Check(); err != nil {
		return err
	}
	if m.Row.Ballot.Counter == 0 || m.Row.Ballot.Counter > MaxCounter || m.Row.State.ID.IsZero() {
		return errs.E(op, errs.Invalid, "internal error: a copied metadata record has an invalid sequence number")
	}

	head := headKey(&m.Address)
	st := a.stripeOf(&m.Address)
	a.fence.RLock()
	defer a.fence.RUnlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	if err := a.checkMembership(op, &m.Header); err != nil {
		return err
	}
	row, err := a.rowOf(st, head)
	if err != nil {
		return errs.Wrap(op, err)
	}

	state := localState{row: row, floor: a.droppedBallot(m.Partition)}
	method, needed, conflict := evaluateInstall(&state, &m.Row, m.Whole)
	switch {
	case conflict:
		return errs.E(op, errs.Conflict, "rejected a copied metadata record: it could bring back an object that was deleted on this drive")
	case !needed:
		return nil
	case method == applyImpossible:
		return errs.E(op, errs.Behind, "cannot update the record: this drive is missing older versions of the object")
	}

	var b Batch
	ballot := m.Row.Ballot
	if row != nil {
		ballot = record.MaxBallot(ballot, row.Ballot)
	}
	next, usage, err := a.replaceState(&b, &m.Address, row, ballot, &m.Row.State, method, m.Full)
	if err != nil {
		return errs.Wrap(op, err)
	}
	a.markDecided(&b, &m.Address, m.Partition, next)
	b.Set(head, encodeRow(head, next))
	return errs.Wrap(op, a.writeRow(st, &m.Address, head, row, next, usage, &b, true))
}
