package repair

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	restore "github.com/ostraka/ostraka/feature/backup"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/recovery/backup"
)

// findControlPlane chooses the newest readable control plane. If parts of it are missing or outdated,
// it completes it as a restore does, so that buckets whose access rules may be outdated become private.
func (r *run) findControlPlane() error {
	r.fromDamagedCopy = false
	r.composed = nil
	files, err := r.readRecoveryFiles()
	if err != nil {
		return err
	}
	state, complete := r.salvageState()
	if state == nil && len(files) == 0 {
		return refuse("no drive has a readable copy of the control plane or a recovery file; copy the objects out with `ostraka salvage`")
	}

	var newest *backup.Recovery
	for _, file := range files {
		if file.NewerThan(newest) {
			newest = file
		}
	}
	r.risks = backup.CheckRisks(time.Now(), files, state)
	r.finalizes = state != nil && state.Version < cluster.Version || state == nil && newest.State.Version < cluster.Version

	isOutdated := complete && newest != nil && newest.State.Revision().Compare(state.Revision()) > 0
	if complete && r.fromDamagedCopy && newest != nil && newest.State.Layout().Number() == state.Layout().Number() {
		complete = newest.Matches(state) // A damaged block can expose an older value of a document.
	}
	if complete && !isOutdated {
		r.state = state
		return nil
	}
	return r.compose(backup.Inputs{Backup: state, Incomplete: !complete, Files: files})
}

// readRecoveryFiles returns the recovery files that are readable, and enough for a restore.
func (r *run) readRecoveryFiles() (files []*backup.Recovery, _ error) {
	for _, d := range r.given {
		home, err := d.Home()
		if err != nil {
			return nil, err
		}
		file, err := backup.ReadRecovery(home, d.Identity.Cluster)
		if errs.Is(err, errs.Unsupported) {
			return nil, err
		}
		if file != nil && !file.Partial {
			files = append(files, file)
		}
	}
	return files, nil
}

// salvageState is cluster.SalvageState for all drives. It prefers an intact copy to an equally new one
// that is damaged, and sets r.fromDamagedCopy.
func (r *run) salvageState() (*cluster.State, bool) {
	var intact, damaged []metadata.KV
	for _, d := range r.given {
		switch kv := d.Database(); {
		case kv == nil:
		case d.mayLack(metadata.ControlNamespace):
			damaged = append(damaged, kv)
		default:
			intact = append(intact, kv)
		}
	}
	state, complete := cluster.SalvageState(intact)
	if len(damaged) == 0 {
		return state, complete
	}

	newest, isComplete := cluster.SalvageState(slices.Concat(intact, damaged))
	r.fromDamagedCopy = state == nil || isComplete != complete || newest.Revision() != state.Revision()
	return newest, isComplete
}

// compose sets r.state and r.composed to the combination of a salvaged state and the recovery files.
func (r *run) compose(in backup.Inputs) (err error) {
	var dirs []string
	for _, d := range slices.Concat(r.given, r.rolledBack) { // A master key is never outdated.
		dirs = append(dirs, d.Path)
	}
	var states []masterkeys.State
	if in.Backup != nil {
		states = append(states, in.Backup)
	}
	in.Operator = r.Operator(r.given[0].Identity.Cluster)
	in.WrappingKeys = r.WrappingKeys
	if in.Keys, err = masterkeys.Gather(states, dirs, r.MasterKeyFile, nil, r.WrappingKeys); err != nil {
		return err
	}
	if r.composed, err = backup.Compose(in); err != nil {
		return err
	}

	r.state = r.composed.State
	if in.Backup != nil && in.Backup.Layout().Number() > r.state.Layout().Number() {
		return refuse("the control plane is incomplete, and the recovery files have an outdated layout; copy the objects out with `ostraka salvage`")
	}
	return nil
}

// mayHaveLostSettings reports whether the chosen control plane may lack acknowledged changes. With
// three drives or more, each change was stored by two Raft voters, so one damaged copy loses nothing.
func (r *run) mayHaveLostSettings() bool {
	damaged := 0
	for _, m := range r.members {
		if m.mayLack(metadata.ControlNamespace) {
			damaged++
		}
	}
	if damaged > 0 { // A rolled-back drive may have been the other voter.
		damaged += len(r.rolledBack)
	}
	return r.composed != nil || r.fromDamagedCopy || damaged > 1 || damaged == 1 && len(r.members) < 3
}

// nextState returns the control plane that the repair installs, apart from its loss.
func (r *run) nextState() (*cluster.State, error) {
	switch {
	case r.composed != nil:
		return r.state, nil
	case r.mayHaveLostSettings(): // Healing must not take a forgotten bucket for a deleted one.
		return backup.AsRestored(r.state)
	}
	return r.state.Superseding(r.state), nil
}

// checkLayout fails if the chosen control plane has lost a change of membership that a drive has taken
// part in. Its layout would then send requests to drives that no longer have the records.
func (r *run) checkLayout(ctx context.Context) error {
	if !r.mayHaveLostSettings() {
		return nil
	}
	for _, m := range slices.Concat(r.members, r.rolledBack) {
		kv := m.Database()
		if kv == nil {
			continue
		}
		acceptor, err := metadata.NewAcceptor(metadata.AcceptorConfig{
			KV:    discardWrites{kv},
			Epoch: func(uint32) (uint64, bool) { return 0, false },
			Now:   time.Now,
		})
		if err == nil {
			err = restore.CheckEpochs(ctx, r.state, r.composed == nil || r.composed.Confirmed, stoppedAcceptor{acceptor, m})
		}
		switch {
		case errs.Is(err, errs.Precondition):
			return refuse("the readable control plane has an older layout than drive %d; copy the objects out with `ostraka salvage`", m.Identity.Num)
		case err != nil && m.Damaged == nil: // If the database is damaged, a failed check is ignored.
			return err
		}
	}
	return ctx.Err()
}

// discardWrites lets an acceptor load a database that is only read.
type discardWrites struct{ metadata.KV }

// Apply implements metadata.KV.
func (discardWrites) Apply(*metadata.Batch, bool) error { return nil }

// stoppedAcceptor implements restore.EpochSource.
type stoppedAcceptor struct {
	*metadata.Acceptor
	of drive
}

func (a stoppedAcceptor) Num() uint16  { return a.of.Identity.Num }
func (a stoppedAcceptor) Path() string { return a.of.Path }
