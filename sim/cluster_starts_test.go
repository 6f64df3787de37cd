package sim

import (
	"context"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// watchStarts runs until the process exits. It fails the run if a node that merely crashed is
// mistaken for a clone or for a rolled-back node.
func (s *server) watchStarts() {
	if err := s.member.starts.Hold(s.ctx); err != nil && !s.member.m.old.Load() {
		s.w.failf("%s is mistaken for a clone of itself: %v", s.member.m.name, err)
	}
}

// notSetBack fails the run if a drive is wrongly reported as rolled back. It is called
// periodically.
func (s *server) notSetBack() {
	for _, p := range s.set.Status() {
		if p.Err != nil && strings.Contains(p.Err.Error(), "rolled back") && !s.member.m.old.Load() {
			s.w.failf("%s: drive %d is mistaken for a rolled-back drive: %v", s.member.m.name, p.Num, p.Err)
		}
	}
}

// setBack rolls all drives of a machine back to an earlier state, as restoring a snapshot would,
// and starts the machine. The rolled-back drives must not come online. Afterwards, setBack restores
// the latest state and readmits the node, as an operator would. It calls happened if it rolls back.
func (g *grid) setBack(happened func()) {
	w := g.w
	store := g.storage()
	m := store[w.rng.IntN(len(store))]
	s := m.process()
	if !g.calm() || s == nil || !s.raft.HasLeader() {
		return
	}
	node := s.member.id
	var images, newest []*vfs.MemFS
	for _, d := range m.drives {
		images = append(images, d.clone())
	}
	had := map[uint16]uint64{} // upper bounds of the drives' ceilings in the images
	for _, d := range s.set.Open() {
		had[d.Num()] = d.Ceiling()
	}
	sleep(time.Duration(w.rng.IntN(40)) * time.Second)
	if w.rng.IntN(3) == 0 { // Sometimes restart the machine after taking the images.
		m.shutDown()
		m.boot()
	}
	if w.rng.IntN(2) == 0 {
		m.powerCut(false)
	} else {
		m.shutDown()
	}
	for _, d := range m.drives {
		newest = append(newest, d.clone())
	}
	known := false // whether the control plane can detect that the images are outdated
	for _, o := range g.running() {
		if o.raft != nil && o.raft.Refresh(o.ctx) == nil {
			known = true
			for num, c := range had {
				known = known && o.raft.State().Ceiling(node, num) > c
			}
			break
		}
	}
	if known {
		happened()
		m.old.Store(true)
		for i, d := range m.drives {
			d.replug(images[i])
		}
		g.startOld(m, had)
		for i, d := range m.drives {
			d.replug(newest[i])
		}
		m.old.Store(false)
		for _, o := range g.running() {
			if o.raft != nil {
				ctx, cancel := context.WithTimeout(o.ctx, time.Minute)
				err := insist(ctx, func() error { return o.raft.Readmit(ctx, node) })
				cancel()
				if err != nil {
					w.failf("%s cannot be readmitted: %v", m.name, err)
				}
				break
			}
		}
	}
	m.bootLater()
}

// startOld starts a machine whose drives were rolled back, checks that none of the drives comes
// online, and stops the machine.
func (g *grid) startOld(m *machine, had map[uint16]uint64) {
	w := g.w
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
	defer cancel()
	s, err := m.start(ctx, false)
	if err != nil {
		w.tracef("%s does not start from an earlier state: %v", m.name, err)
		w.count("refused from an earlier state")
		return
	}
	for _, d := range s.set.Open() {
		w.failf("%s serves drive %d from an earlier state: its ceiling is %d, and %d was reported; it was at most %d",
			m.name, d.Num(), d.Ceiling(),
			s.raft.State().Ceiling(s.member.id, d.Num()), had[d.Num()])
	}
	w.mu.Lock()
	m.cur = s
	w.mu.Unlock()
	sleep(20 * time.Second) // The node still serves clients as a gateway.
	m.shutDown()
}
