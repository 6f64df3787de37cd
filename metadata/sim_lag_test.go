package metadata

import (
	"slices"

	"github.com/ostraka/ostraka/placement"
)

// This file adds multi-node effects to the simulation:
//
//   - features.lag: each drive and gateway has its own copy of the control plane, which may stay
//     out of date for a long time. A restarted drive's copy may even be older than before.
//   - features.sides: a network partition temporarily separates one gateway and some drives from
//     the rest, including the control plane's leader.
//   - features.oneWay: a gateway's requests to some drives, or their replies, are lost.
//   - features.movers: a mover crashes in a given phase, and others take over while its messages
//     are still arriving.

// simView is a snapshot of the control plane, taken after a change.
type simView struct {
	layout []placement.Group
	bucket simBucketState
}

// simCopy is a drive's or gateway's copy of the control plane.
type simCopy struct {
	knows int  // index in sim.log of the snapshot that this copy has
	blind bool // if true, the copy is not updated automatically
}

// simGate is a gateway that runs several requests.
type simGate struct {
	simCopy
	skew       uint64
	deaf, mute uint32 // bit masks of drives: requests to deaf and replies from mute are lost
}

const (
	simGates  = 3
	simFalls  = 6 // maximum mover crashes per schedule
	simSwaps  = 2 // maximum transitions per schedule
	simSwaps2 = 4 // replaces simSwaps with features.lag, so that copies can be several epochs old

	simReunite = 120 // idle steps, spanning many timeouts, until network partitions end
)

// published appends a snapshot of the control plane to sim.log. Call it after each change to the
// control plane.
func (s *sim) published() {
	if s.with.lag {
		s.log = append(s.log, simView{slices.Clone(s.layout), s.bucket})
	}
}

// known returns drive i's copy of the layout.
func (s *sim) known(i int) []placement.Group {
	if !s.with.lag {
		return s.layout
	}
	return s.log[s.drives[i].knows].layout
}

// view returns the gateway's copy of the control plane.
func (c *proc) view() simView {
	if !c.s.with.lag {
		return simView{c.s.layout, c.s.bucket}
	}
	return c.s.log[c.gate.knows]
}

// ask simulates a refresh from the leader. It updates the gateway's copy of the control plane,
// unless the leader is unreachable or the refresh randomly fails.
func (c *proc) ask() {
	s := c.s
	if !s.with.lag || c.gate == s.lonely {
		return
	}
	if odds := 4; !c.gate.blind && s.rng.IntN(odds) > 0 || s.rng.IntN(odds) == 0 {
		c.gate.knows = len(s.log) - 1
	}
}

// away reports whether the gateway is partitioned from the control plane's leader.
func (c *proc) away() bool { return c.s.lonely != nil && c.gate == c.s.lonely }

// refresh updates the gateway's copy of the control plane after the gateway has changed it.
func (c *proc) refresh() {
	if c.s.with.lag {
		c.gate.knows = len(c.s.log) - 1
	}
}

// learn updates the control plane copy of one randomly chosen drive or gateway.
func (s *sim) learn() {
	last := len(s.log) - 1
	if last == 0 {
		return
	}
	var who *simCopy
	if i := s.rng.IntN(len(s.drives) + len(s.gates)); i < len(s.drives) {
		if s.minor>>i&1 > 0 {
			return
		}
		who = &s.drives[i].simCopy
	} else {
		if g := s.gates[i-len(s.drives)]; g != s.lonely {
			who = &g.simCopy
		} else {
			return
		}
	}
	switch {
	case s.rng.IntN(10) == 0:
		who.blind = !who.blind
	case !who.blind:
		who.knows += s.rng.IntN(last - who.knows + 1)
	}
}

// split picks a gateway and cuts it off from some drives, in one direction or both. If the gateway
// is already cut off, split reconnects it.
func (s *sim) split() {
	g := s.gates[s.rng.IntN(len(s.gates))]
	if g.deaf|g.mute != 0 {
		g.deaf, g.mute = 0, 0
		s.tr("a gateway reaches all drives again")
		return
	}
	mask := uint32(1) << s.rng.IntN(len(s.drives))
	if s.rng.IntN(2) == 0 {
		for i := range s.drives {
			if s.rng.IntN(3) == 0 {
				mask |= 1 << i
			}
		}
	}
	way := s.rng.IntN(3)
	if way != 0 {
		g.deaf = mask
	}
	if way != 1 {
		g.mute = mask
	}
	s.tr("a gateway does not reach %b, and receives nothing from %b", g.deaf, g.mute)
}

// someGate randomly picks the gateway that runs a request.
func (s *sim) someGate() *simGate {
	switch {
	case len(s.gates) == 0:
		return nil
	case s.lonely != nil && s.rng.IntN(3) == 0:
		return s.lonely
	}
	return s.gates[s.rng.IntN(len(s.gates))]
}

// divide starts or ends a two-sided network partition.
func (s *sim) divide() {
	if s.lonely != nil {
		if s.rng.IntN(4) == 0 {
			s.tr("one side again")
			s.lonely, s.minor = nil, 0
		}
		return
	}
	s.lonely = s.gates[s.rng.IntN(len(s.gates))]
	for _, i := range s.rng.Perm(len(s.drives))[:1+s.rng.IntN(s.cfg.q.R)] {
		s.minor |= 1 << i
	}
	s.tr("drives %b are on one side, with one gateway", s.minor)
}

// reunite ends all network partitions and updates the drives' copies of the control plane.
func (s *sim) reunite() {
	s.lonely, s.minor = nil, 0
	for _, g := range s.gates {
		g.deaf, g.mute = 0, 0
	}
	if s.with.lag {
		for _, d := range s.drives {
			d.knows, d.blind = len(s.log)-1, false
		}
	}
}

// blocked reports whether a network partition blocks m, which is then lost or delayed.
func (s *sim) blocked(m *simMsg) bool {
	g := m.to.gate
	if g == nil {
		return false
	}
	i, hit := m.drive, false
	if i >= 0 {
		hit = g.deaf>>i&1 > 0
	} else {
		i = m.from
		hit = g.mute>>i&1 > 0
	}
	if !hit && (s.lonely == nil || (g == s.lonely) == (s.minor>>i&1 > 0)) {
		return false
	}
	if s.rng.IntN(3) == 0 {
		s.slow = append(s.slow, *m)
	}
	return true
}

// falls is called at each phase boundary. It randomly crashes the mover and reports whether it
// did. It may also start a second mover, whether or not this mover has crashed.
func (m *mover) falls(phase string) bool {
	s := m.s
	if !s.with.movers || s.fallen >= simFalls || s.rng.IntN(10) > 0 {
		return false
	}
	s.fallen++
	what := s.rng.IntN(3)
	if what > 0 {
		s.tr("the mover of op%d crashes: %s", m.op, phase)
		m.kill()
		keep := s.msgs[:0]
		for _, x := range s.msgs {
			if x.to == m.proc && s.rng.IntN(2) == 0 {
				s.slow = append(s.slow, x)
				continue
			}
			keep = append(keep, x)
		}
		s.msgs = keep
	}
	if what < 2 && s.moving != nil {
		s.ops++
		c := s.newProc(opSwap, nil)
		c.op, c.background = s.ops, true
		c.startSwap()
	}
	return what > 0
}
