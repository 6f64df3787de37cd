package heal

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Doubts is the previous name of Invalidations.
//
// Deprecated: Use Invalidations.
type Doubts = Invalidations

// NewDoubts is the previous name of NewInvalidations.
//
// Deprecated: Use NewInvalidations.
func NewDoubts(env *work.Env) *Invalidations {
	return NewInvalidations(env)
}

// Tombs is the previous name of TombstoneCollector.
//
// Deprecated: Use TombstoneCollector.
type Tombs = TombstoneCollector

// NewTombs is the previous name of NewTombstoneCollector.
//
// Deprecated: Use NewTombstoneCollector.
func NewTombs(env *work.Env, workLists *Lists, interval time.Duration) *TombstoneCollector {
	return NewTombstoneCollector(env, workLists, interval)
}

// WasAway is the previous name of ReasonDriveOffline.
//
// Deprecated: Use ReasonDriveOffline.
const WasAway = ReasonDriveOffline

// ErrUnkept is the previous name of ErrNotQueued.
//
// Deprecated: Use ErrNotQueued.
var ErrUnkept = ErrNotQueued

// Taint is the previous name of Invalidate.
//
// Deprecated: Use Invalidate.
func (d *Invalidations) Taint(reason string) {
	d.Invalidate(reason)
}

// TaintAway is the previous name of RecordOffline.
//
// Deprecated: Use RecordOffline.
func (d *Invalidations) TaintAway(driveNums ...uint16) {
	d.RecordOffline(driveNums...)
}

// Wanted is the previous name of CheckRequested.
//
// Deprecated: Use CheckRequested.
func (d *Invalidations) Wanted() bool {
	return d.CheckRequested()
}

// Granted is the previous name of ClearCheckRequest.
//
// Deprecated: Use ClearCheckRequest.
func (d *Invalidations) Granted() {
	d.ClearCheckRequest()
}

// Why is the previous name of UnsavedReason.
//
// Deprecated: Use UnsavedReason.
func (d *Invalidations) Why() (reason string, offline []uint16) {
	return d.UnsavedReason()
}

// Kept is the previous name of MarkSaved.
//
// Deprecated: Use MarkSaved.
func (d *Invalidations) Kept(reason string, offline []uint16) {
	d.MarkSaved(reason, offline)
}

// KeptAll is the previous name of MarkAllSaved.
//
// Deprecated: Use MarkAllSaved.
func (d *Invalidations) KeptAll(reason string) {
	d.MarkAllSaved(reason)
}

// Back is the previous name of MarkReturned.
//
// Deprecated: Use MarkReturned.
func (r *Returned) Back(driveNum uint16) {
	r.MarkReturned(driveNum)
}

// Unkept is the previous name of NeedsSaving.
//
// Deprecated: Use NeedsSaving.
func (l *Lost) Unkept() bool {
	return l.NeedsSaving()
}

// KeepAgain is the previous name of MarkUnsaved.
//
// Deprecated: Use MarkUnsaved.
func (l *Lost) KeepAgain() {
	l.MarkUnsaved()
}

// Names is the previous name of Addresses.
//
// Deprecated: Use Addresses.
func (l *Lost) Names() (list []metadata.Address, more bool) {
	return l.Addresses()
}

// Take is the previous name of Restore.
//
// Deprecated: Use Restore.
func (l *Lost) Take(lost, writtenOff []sweep.Cursor) {
	l.Restore(lost, writtenOff)
}

// Ask is the previous name of QueueRepair.
//
// Deprecated: Use QueueRepair.
func (l *Lists) Ask(ctx context.Context, addr metadata.Address) error {
	return l.QueueRepair(ctx, addr)
}

// AskMembers is the previous name of QueueRepairOnMembers.
//
// Deprecated: Use QueueRepairOnMembers.
func (l *Lists) AskMembers(ctx context.Context, group placement.Group, addr metadata.Address) error {
	return l.QueueRepairOnMembers(ctx, group, addr)
}

// Standing is the previous name of CurrentStatus.
//
// Deprecated: Use CurrentStatus.
func (p *Passes) Standing() passStatus {
	return p.CurrentStatus()
}
