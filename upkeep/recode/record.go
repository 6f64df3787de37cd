package recode

import (
	"context"
	"sync"

	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// This file decides whether a store whose partitions were widened still has data with an earlier
// erasure profile. Safety checks must assume the weakest earlier profile until it has none.
//
// Each drive stores the result of its own walks, so a new drive starts without one. The conclusion
// is therefore recorded for the whole store, once a read quorum of every partition has had a clean
// walk. Every acknowledged write is on one of those drives. The record is withdrawn if a later walk
// finds an earlier profile, which a write that was in flight during the widening can have.

// Record stores the fingerprint of the erasure profiles to which all data has been re-encoded.
// engine.Control implements it in the control plane.
type Record interface {
	// RecodedProfiles returns the fingerprint, or "" if there is none. It does no I/O.
	RecodedProfiles() string
	// SetRecodedProfiles stores the fingerprint. An empty one withdraws the record.
	SetRecodedProfiles(ctx context.Context, fingerprint string) error
}

// conclusion is what this process has last concluded from the drives' walks. It applies even while
// the control plane cannot change the Record.
type conclusion struct {
	mu      sync.Mutex // guards the fields below
	proven  string     // the fingerprint that the Record should have, but does not have yet
	refuted bool       // A local drive has found an earlier profile.
}

func (c *conclusion) set(proven string, refuted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.proven = proven
	c.refuted = refuted
}

// recorded returns the fingerprint in the Record, or "".
func (r *Recoding) recorded() string {
	if r.Record == nil {
		return ""
	}
	return r.Record.RecodedProfiles()
}

// Recoded reports whether no data is known to have a profile from before a widening. It does no
// I/O.
func (r *Recoding) Recoded() bool {
	layout := r.Layout()
	if layout == nil || len(layout.Profiles()) == 1 {
		return true
	}
	profiles := profilesOf(layout)
	recorded := r.recorded()

	r.conclusion.mu.Lock()
	defer r.conclusion.mu.Unlock()
	return !r.conclusion.refuted && (recorded == profiles || r.conclusion.proven == profiles)
}

// RecodedWidth returns the width of the profiles in the record, or 0 if there is no valid record. After a
// further widening, the record still rules out the profiles from before that width. It does no I/O.
func (r *Recoding) RecodedWidth() int {
	r.conclusion.mu.Lock()
	refuted := r.conclusion.refuted
	r.conclusion.mu.Unlock()

	layout := r.Layout()
	if layout == nil || refuted {
		return 0
	}
	recorded := r.recorded()
	for _, p := range layout.Profiles() {
		if recorded == profileFingerprint(p.Standard, p.Reduced, 0) {
			return p.Width()
		}
	}
	return 0
}

// updateRecord creates or withdraws the record. Unlike the walks, it also runs during a plan.
func (r *Recoding) updateRecord(ctx context.Context) {
	layout := r.Layout()
	if len(layout.Profiles()) == 1 {
		return
	}
	for _, d := range r.Local() {
		if s, err := r.sweep.State(ctx, d); err == nil && s.Refutes {
			r.withdrawRecord(ctx)
			return
		}
	}

	profiles := profilesOf(layout)
	if r.recorded() == profiles || !r.hasCleanQuorums(ctx, layout) {
		r.conclusion.set("", false)
		return
	}
	r.conclusion.set(profiles, false)
	if r.storeRecord(ctx, profiles) {
		r.conclusion.set("", false)
		r.Logger.Info("all data has been re-encoded to the current erasure profile")
	}
}

func (r *Recoding) withdrawRecord(ctx context.Context) {
	r.conclusion.set("", true)
	if r.recorded() != "" && r.storeRecord(ctx, "") {
		r.Logger.Info("found data with an earlier erasure profile; safety checks assume that profile until it is re-encoded")
	}
}

// storeRecord reports whether it has changed the record. After a failure, the next call of
// updateRecord tries again. A control plane that cannot be changed has its own doctor finding.
func (r *Recoding) storeRecord(ctx context.Context, fingerprint string) bool {
	if r.Record == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	err := r.Record.SetRecodedProfiles(ctx, fingerprint)
	if err != nil {
		r.Logger.Debug("failed to record the progress of re-encoding; will retry", "err", err)
	}
	return err == nil
}

// hasCleanQuorums reports whether the drives' walks show that all data has the layout's profiles.
func (r *Recoding) hasCleanQuorums(ctx context.Context, layout *placement.Layout) bool {
	states := make(map[uint16]*recodeState)
	load := func(num uint16) *recodeState {
		s, loaded := states[num]
		if loaded {
			return s
		}
		if d, online := r.Drive(num); online && !r.Retired(num) {
			s = new(recodeState)
			if r.Load(ctx, d, work.JobRecode, s) != nil {
				s = nil
			}
		}
		states[num] = s
		return s
	}
	w := walks{layout: layout, mark: r.fingerprint(layout), stateOf: load}
	if r.PublishedMoves != nil {
		w.publishedMoves = r.PublishedMoves()
	}
	return w.proveRecoded()
}

// walks is the evidence that the drives have about re-encoding.
type walks struct {
	layout         *placement.Layout
	mark           string // the fingerprint of layout
	publishedMoves int    // the published and finished moves of the open plan, if any
	// stateOf returns a drive's saved state, or nil if the drive does not respond.
	stateOf func(num uint16) *recodeState
}

// proveRecoded reports whether all data has the layout's profiles. While that is not the case, it
// usually reads the states of only a few drives.
//
// Walks under the current layout are conclusive. A clean walk under an earlier layout covers only
// the partitions that the drive had then, which are unknown. It therefore counts only if no other
// drive still owes a clean walk. The drives that a plan is filling have had no chance to walk. They
// receive their records from drives that have, and count like those.
func (w walks) proveRecoded() bool {
	profiles := profilesOf(w.layout)
	isClean := func(s *recodeState) bool { return s.Clean == profiles }
	isCleanOrNew := func(s *recodeState) bool { return isClean(s) || w.publishedMoves > 0 && s.Mark == "" }
	if !w.hasQuorums(isCleanOrNew) || w.count(func(s *recodeState) bool { return s.Refutes }) > 0 {
		return false
	}

	isCleanNow := func(s *recodeState) bool {
		return isClean(s) && s.Mark == w.mark && !s.Ended.IsZero() && s.leftNothing()
	}
	if w.hasQuorums(isCleanNow) {
		return true
	}

	// Release 0.6.0 saves no state before a drive's first walk. If the drives without one have more
	// slots than the plan can have given them, some of them had data before the plan.
	if !w.hasQuorums(isClean) && w.slotsWithoutState() > w.publishedMoves {
		return false
	}

	owesWalk := func(s *recodeState) bool { return !isClean(s) && s.Mark != "" }
	// The walk of an empty drive is always clean.
	witnesses := w.count(func(s *recodeState) bool { return isClean(s) && s.Rows > 0 })
	return w.count(owesWalk) == 0 && witnesses >= w.layout.Group(0).Quorum.R
}

// slotsWithoutState returns how many slots belong to drives that have saved no state.
func (w walks) slotsWithoutState() (n int) {
	for partition := range w.layout.Partitions() {
		n += w.countAmong(w.layout.Group(partition).Drives, func(s *recodeState) bool { return s.Mark == "" })
	}
	return n
}

// hasQuorums reports whether the states of a read quorum of every partition match.
func (w walks) hasQuorums(matches func(*recodeState) bool) bool {
	for partition := range w.layout.Partitions() {
		group := w.layout.Group(partition)
		if w.countAmong(group.Drives, matches) < group.Quorum.R {
			return false
		}
	}
	return true
}

// count returns the number of the layout's drives whose states match.
func (w walks) count(matches func(*recodeState) bool) int {
	var drives []uint16
	for _, d := range w.layout.Drives() {
		drives = append(drives, d.Num)
	}
	return w.countAmong(drives, matches)
}

func (w walks) countAmong(drives []uint16, matches func(*recodeState) bool) (n int) {
	for _, num := range drives {
		if s := w.stateOf(num); s != nil && matches(s) {
			n++
		}
	}
	return n
}
