package placement

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// NewPlan computes the moves that make l meet the goal. Its priorities are, in order:
//
//   - No partition has more than m members in one failure domain (nodes first, then zones), if
//     there are enough domains. No domain has more than its share, rounded up.
//   - Each drive belongs to a number of partitions that is proportional to its size.
//   - As few members as possible move.
//   - Each drive has each member index (position) about equally often, if that needs no extra move.
//
// Remaining members keep their positions. A member that is still receiving shards from an earlier
// move is not moved. If that matters, the plan reports it, and the operator can plan again later.
// If the goal's profile is wider than a partition, all additional drives join the partition first,
// at the positions after its members.
//
// The result is deterministic. Planning takes seconds for a thousand drives and 65,536 partitions.
//
// The error is of kind Invalid if the goal omits a drive of the layout or is inconsistent, if it
// changes the profile without widening it, or if fewer drives remain than the profile requires.
func NewPlan(l *Layout, g Goal) (*Plan, error) {
	const op = "placement.NewPlan"
	p := &Plan{Layout: l.number, bits: l.bits}
	for _, d := range g.Drives {
		p.Drives = append(p.Drives, d.Drive)
		if d.Leaving {
			p.Leaving = append(p.Leaving, d.Num)
		}
	}
	slices.SortFunc(p.Drives, func(a, b Drive) int { return int(a.Num) - int(b.Num) })
	slices.Sort(p.Leaving)
	if err := l.checkGoal(p, &g); err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	wide := l
	if g.Profile != (erasure.Profile{}) && g.Profile != l.profile {
		p.Profiles = Profiles{g.Profile, ReducedProfile(g.Profile)}
		room := *l // a copy that also counts the new drives
		room.drives = p.Drives
		var err error
		if wide, err = room.WithProfile(p.Profiles.Standard, p.Profiles.Reduced); err != nil {
			return nil, errs.As(op, errs.Invalid, errors.Unwrap(err))
		}
		wide.number = l.number
	}
	p.plan(wide, &g)
	return p, nil
}

// plan computes the moves for l, which already has the goal's profile.
func (p *Plan) plan(l *Layout, g *Goal) {
	leaving := make([]bool, len(p.Drives))
	for i := range p.Drives {
		_, leaving[i] = slices.BinarySearch(p.Leaving, p.Drives[i].Num)
	}
	nodes := newDomains(p.Drives, leaving, l.N(), int(l.profile.Parity), int(l.Partitions()))
	planned := nodes
	if grouped := g.Disks.regroup(p.Drives, leaving, l.profile); grouped != nil {
		planned = newDomains(grouped, leaving, l.N(), int(l.profile.Parity), int(l.Partitions()))
	}
	s := newShuffle(planned, indexes(l.table, p.Drives))
	if l.sources != nil {
		s.source = indexes(l.sources, p.Drives)
	}
	s.run()
	p.narrow = s.revertPartialWidenings()
	s.domains = nodes // Quorums and the report refer to the real nodes and zones.
	p.NodeCap, p.ZoneCap, p.Least = s.nodeCap, s.zoneCap, s.least
	p.describe(l, g, s)
}

// checkGoal returns an error if the goal does not fit the layout. p.Drives must hold the goal's
// drives, sorted by number.
func (l *Layout) checkGoal(p *Plan, g *Goal) error {
	if len(p.Drives) > MaxDrives {
		return fmt.Errorf("a layout can have at most %d drives, not %d", MaxDrives, len(p.Drives))
	}
	if err := checkDrives(p.Drives); err != nil {
		return err
	}
	if len(p.Drives) > 0 && p.Drives[0].Num == 0 {
		return errors.New("0 is not a valid drive number")
	}
	goal := &Layout{drives: p.Drives}
	for i := range l.drives {
		d, ok := goal.Drive(l.drives[i].Num)
		if !ok {
			return fmt.Errorf("the requested layout does not include drive %d", l.drives[i].Num)
		}
		if d.ID != l.drives[i].ID {
			return fmt.Errorf("drive %d has a different ID in the requested layout", d.Num)
		}
	}
	for _, num := range p.Leaving {
		if _, ok := l.search(num); !ok {
			return fmt.Errorf("cannot remove drive %d: it is not in the layout", num)
		}
	}
	prof := l.profile
	if g.Profile != (erasure.Profile{}) && g.Profile != prof {
		if err := l.checkWider(g.Profile); err != nil {
			return err
		}
		prof = g.Profile
	}
	if stay := len(p.Drives) - len(p.Leaving); stay < prof.N() {
		return fmt.Errorf("erasure profile %s requires %d drives, but only %d would remain", prof, prof.N(), stay)
	}
	if g.Bytes != nil && len(g.Bytes) != int(l.Partitions()) {
		return fmt.Errorf("internal error: the planner received sizes for %d partitions, but expected %d", len(g.Bytes), l.Partitions())
	}
	return nil
}

// indexes converts a table of drive numbers to indexes into the given drives. Number 0 becomes the
// constant named hole. A source drive that is no longer in the layout becomes the constant named
// gone.
func indexes(table []uint16, drives []Drive) []uint16 {
	index := make(map[uint16]uint16, len(drives))
	for i := range drives {
		index[drives[i].Num] = uint16(i)
	}
	out := make([]uint16, len(table))
	for i, num := range table {
		d, ok := index[num]
		switch {
		case num == 0:
			d = hole
		case !ok:
			d = gone
		}
		out[i] = d
	}
	return out
}
