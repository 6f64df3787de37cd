package metadata

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
)

// This file simulates dropping the tombstones of many registers in one batch, using the same steps
// as DropTombstones.

// drawDrops randomly decides whether this schedule drops tombstones in batches. It uses its own
// random generator, so that the schedule's other random choices are not affected.
func (s *sim) drawDrops(seed uint64) {
	s.with.drops = rand.New(rand.NewPCG(seed, 13)).IntN(2) == 0 && (s.mut == (mutations{}) || s.mut.dropAtW || s.mut.keepFloor)
}

// startDrops drops the tombstones of the process's register and of a random subset of the other
// registers.
func (c *proc) startDrops() {
	var list []*Tombstone
	for _, reg := range c.s.regs {
		if reg == c.reg || c.s.rng.IntN(2) == 0 {
			list = append(list, &Tombstone{Group: *c.group(reg.part), Address: reg.addr})
		}
	}
	c.dropStep(list, dropLook)
}

// dropStep runs one step, and starts the next once all drives have replied or the step has timed
// out.
func (c *proc) dropStep(list []*Tombstone, step dropStep) {
	if step == dropOver {
		c.end(resDrop, "")
		return
	}
	ask := dropBundles(list, step)
	if step == dropLook && c.s.mut.dropAtW {
		for _, t := range list {
			t.need = t.Group.Quorum.W
		}
	}
	next := func() { c.dropStep(list, step+1) }
	if len(ask) == 0 {
		next()
		return
	}
	stage := c.wait(next)
	responded := func(b *dropBundle) {
		if delete(ask, b.drive); len(ask) == 0 {
			next()
		}
	}
	alone := c.s.rng.IntN(2) == 0 // If true, make one call per register, as for a remote drive.
	for _, num := range slices.Sorted(maps.Keys(ask)) {
		b := ask[num]
		if step <= dropRead {
			m := b.reads()
			simSend(c, int(num), "reads", func(a *Acceptor) ([]*ReadReply, error) {
				return ReadMany(context.Background(), simDropper(a, alone), m)
			}, func(r []*ReadReply, err error) {
				if c.on(stage) && err == nil {
					b.read(r)
					responded(b)
				}
			})
			continue
		}
		m := b.drops()
		simSend(c, int(num), "drops", func(a *Acceptor) ([]bool, error) {
			return DropMany(context.Background(), simDropper(a, alone), m)
		}, func(done []bool, err error) {
			if c.on(stage) && err == nil {
				b.drop(done)
				responded(b)
			}
		})
	}
}

// drawHastyHealing randomly decides whether this schedule has features.hasty. Like drawDrops, it
// uses its own random generator.
func (s *sim) drawHastyHealing(seed uint64) {
	if s.mut.trustedBase || s.mut.trustedRead || s.mut.trustedListing {
		s.with.hasty = true
		s.with.tombstones = true
	} else if s.mut == (mutations{}) {
		s.with.hasty = rand.New(rand.NewPCG(seed, 59)).IntN(3) == 0
	}
}

// healHastily repairs the deletions that a drive has missed, and drops their tombstones, while all
// other messages are delayed. Random delays almost never let so many steps overtake a request.
func (s *sim) healHastily(drive int) {
	ctx := context.Background()
	for _, reg := range s.regs {
		g := &s.layout[reg.part]
		position := g.Position(uint16(drive))
		header := Header{Partition: g.Partition, Epoch: g.Epoch}
		replies := s.readAllMembers(reg, header)
		if position < 0 || slices.Contains(replies, nil) || replies[position].Row == nil || !isLive(replies[position].Row) {
			continue
		}
		top, _ := evaluateRead(g.Quorum, replies)
		if !top.chosen || !droppable(&top.row.State) {
			continue
		}

		s.tr("healing repairs %s on drive%d, and drops its tombstone", reg.addr.Key, drive)
		install := &InstallRequest{Header: header, Address: reg.addr, Row: *top.row, Whole: true}
		install.Row.Decided = true
		for _, member := range g.Drives {
			if s.drives[member].acc.Install(ctx, install) == nil && s.rowAt(int(member), reg) == top.row.Ballot {
				s.holds(int(member), reg, top.row.Ballot, g.Quorum.W)
			}
		}

		replies = s.readAllMembers(reg, header)
		ballot, ok := evaluateTombstone(replies, g.Quorum.N)
		if !ok {
			continue
		}
		floors, rows := dropOrder(replies)
		for _, pos := range slices.Concat(floors, rows) {
			err := s.drives[g.Drives[pos]].acc.Drop(ctx, &DropRequest{Header: header, Address: reg.addr, Ballot: ballot})
			if err != nil {
				break
			}
		}
	}
}

// readAllMembers reads a register from each member. The reply of a member that is down or fails is
// nil.
func (s *sim) readAllMembers(reg *register, header Header) []*ReadReply {
	var replies []*ReadReply
	for _, member := range s.layout[reg.part].Drives {
		var reply *ReadReply
		if a := s.drives[member].acc; a != nil {
			if r, err := a.Read(context.Background(), &ReadRequest{Header: header, Address: reg.addr}); err == nil {
				reply = r
			}
		}
		replies = append(replies, reply)
	}
	return replies
}

// simDropper returns a as a Replica. If alone is true, the result does not implement ManyDropper.
func simDropper(a *Acceptor, alone bool) Replica {
	if alone {
		return struct {
			Replica
			Dropper
		}{a, a}
	}
	return a
}
