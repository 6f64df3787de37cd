package heal

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Lists adds repair rows to the drives' work lists and removes them.
type Lists struct {
	*work.Env
	asked atomic.Uint64 // number of calls to Nudge

	mu    sync.Mutex         // guards the list below
	noted []metadata.Address // registers in which damage was noticed
}

// NewLists returns a Lists.
func NewLists(e *work.Env) *Lists { return &Lists{Env: e} }

// Nudge requests a repair pass after a request or scrub has queued a repair. It is cheap and may be
// called at any rate, because passes are at least a second apart.
func (h *Lists) Nudge() {
	h.asked.Add(1)
	h.AskPass.Kick()
}

// asked is a snapshot of a repair row on one drive, taken when the row was read or written.
type asked struct {
	num       uint16
	at        uint64  // metadata.RepairRow.Asked
	positions []uint8 // indexes of the members that the row lists for repair
}

// task is a register that needs repair.
type task struct {
	Addr      metadata.Address
	Key       string
	positions []uint8 // indexes of the members that its repair rows list
	repair    []asked // its repair rows
	// drives that have flagged a write to the register as possibly missing on other members
	unsettled []uint16
	// spare is the number of further shards that can be lost without losing data. It is an estimate
	// until the shards have been counted.
	spare int
	sound *sound // nil unless the register was verified
	// catchUp is set if a drive that recently came back online may be missing the register.
	catchUp bool
}

// keep queues a repair of the register. It adds a repair row that lists all members to each online
// member.
func (h *Lists) keep(ctx context.Context, t *task, g placement.Group) error {
	var all []uint8
	for pos := range g.Drives {
		all = append(all, uint8(pos))
	}
	return h.keepPositions(ctx, t, g, all)
}

// keepPositions is like Lists.keep, but the repair row lists only the members with the given
// indexes.
func (h *Lists) keepPositions(ctx context.Context, t *task, g placement.Group, positions []uint8) error {
	row := metadata.RepairRow{Address: t.Addr, Partition: g.Partition, Positions: positions, Asked: metadata.NewAsked()}
	var fails []error
	for _, num := range g.Drives {
		d, ok := h.Drive(num)
		if !ok {
			continue
		}
		if err := d.AddRepair(ctx, row); err != nil {
			fails = append(fails, err)
			continue
		}
		t.repair = append(t.repair, asked{num, row.Asked, row.Positions})
	}
	if len(t.repair) > 0 {
		t.positions = row.Positions
		return nil
	}
	return errors.Join(append(fails, errs.E("heal.keep", errs.Unavailable, "failed to queue a repair: no drive could store it"))...)
}

// Ask queues a repair of a register. It adds a repair row that lists all members to each online
// member.
func (h *Lists) Ask(ctx context.Context, a metadata.Address) error {
	l := h.Layout()
	return h.AskMembers(ctx, l.Group(l.PartitionOf(a.Bucket, a.Key)), a)
}

// AskMembers is like Ask for the members of a given group.
func (h *Lists) AskMembers(ctx context.Context, g placement.Group, a metadata.Address) error {
	return h.keep(ctx, &task{Addr: a}, g)
}

// clear removes the register from the work lists of the drives that listed it. Repairs that were
// requested after the lists were read stay on the lists. If the view is nil, the entries are
// cleared regardless of which state the drives' rows hold.
func (h *Lists) clear(ctx context.Context, t *task, g placement.Group, view *metadata.View, positions []uint8) error {
	fails := []error{h.clearRows(ctx, t, g, view, positions, false)}
	for _, num := range t.unsettled {
		d, ok := h.Drive(num)
		if !ok {
			continue
		}
		// Resync has already cleared the unsettled mark for the current row. The mark may also list
		// earlier writes whose data the row still references. Only the ClearUnsettled call below
		// clears those.
		u := metadata.UnsettledRow{Address: t.Addr, Partition: g.Partition}
		if view != nil && view.State != nil {
			u.State = view.State.ID
		}
		fails = append(fails, d.ClearUnsettled(ctx, u))
	}
	return errors.Join(fails...)
}

// clearRows is like Lists.clear, but clears only repair rows. If the argument keep is true, each
// repair row continues to list at least one member (any one), so that the register stays on the
// work list.
func (h *Lists) clearRows(ctx context.Context, t *task, g placement.Group, view *metadata.View, positions []uint8, keep bool) error {
	var fails []error
	for _, r := range t.repair {
		num := r.num
		d, ok := h.Drive(num)
		if !ok {
			continue
		}
		done := positions
		if keep && !slices.ContainsFunc(r.positions, func(p uint8) bool { return !slices.Contains(done, p) }) && len(r.positions) > 0 {
			done = slices.DeleteFunc(slices.Clone(done), func(p uint8) bool { return p == r.positions[0] })
		}
		r := metadata.RepairRow{Address: t.Addr, Partition: g.Partition, Positions: done, Asked: r.at}
		if view != nil && view.State != nil {
			r.State = view.State.ID
		}
		if g.Position(num) < 0 {
			r.State = metadata.Ballot{} // the drive is no longer a member, so its row is irrelevant
		}
		fails = append(fails, d.ClearRepair(ctx, r))
	}
	return errors.Join(fails...)
}

// Note remembers a damaged register so that QueueNoted can queue a repair. It never blocks.
func (h *Lists) Note(a metadata.Address) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.noted) < maxNoted {
		h.noted = append(h.noted, a)
	}
}

const maxNoted = 4096

// QueueNoted adds repair rows for the registers passed to Note.
func (h *Lists) QueueNoted(ctx context.Context) {
	h.mu.Lock()
	list := h.noted
	h.noted = nil
	h.mu.Unlock()
	seen := make(map[string]bool)
	for _, a := range list {
		if k := string(a.AppendTo(nil)); !seen[k] {
			seen[k] = true
			if err := h.Ask(ctx, a); err != nil {
				h.Note(a)
			}
		}
	}
	if len(seen) > 0 {
		h.Nudge()
	}
}
