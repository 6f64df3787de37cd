package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
)

// This file decides which Raft servers a multi-node cluster should have: voters spread over zones
// and nodes, and a learner on every other node. The functions are pure, and compute one step at a
// time.

// voterCandidate is a drive that could host a voter.
type voterCandidate struct {
	num   uint16
	node  disk.ID
	zone  string
	voter bool // The drive has a voter.
	ready bool // The drive has a Raft member.
	// drained is true if the drive is about to leave the layout.
	drained bool
}

// chooseVoters returns the drives that should host the voters, spread over as many zones as
// possible and then over as many nodes. Ties favor existing voters, to avoid needless moves, and
// then learners, which already have the log. A drained drive is the last resort.
func chooseVoters(seats []voterCandidate, want int) (nums []uint16) {
	zones, nodes := map[string]int{}, map[disk.ID]int{}
	seats = slices.Clone(seats)
	for len(nums) < want && len(seats) > 0 {
		i := 0
		for j := range seats {
			if compareVoterCandidates(seats[j], seats[i], zones, nodes) < 0 {
				i = j
			}
		}
		zones[seats[i].zone]++
		nodes[seats[i].node]++
		nums = append(nums, seats[i].num)
		seats = slices.Delete(seats, i, i+1)
	}
	return nums
}

func compareVoterCandidates(a, b voterCandidate, zones map[string]int, nodes map[disk.ID]int) int {
	return cmp.Or(compareBool(a.drained, b.drained),
		cmp.Compare(zones[a.zone], zones[b.zone]), cmp.Compare(nodes[a.node], nodes[b.node]),
		compareBool(b.voter, a.voter), compareBool(b.ready, a.ready), cmp.Compare(a.num, b.num))
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// clusterVoters returns the desired number of voters, which is five if at least five nodes have
// drives that are not retired.
func (s *State) clusterVoters() int {
	unretired, nodes := s.unretiredDrives(), map[disk.ID]bool{}
	for _, num := range unretired {
		node, _ := s.NodeOfDrive(num)
		nodes[node] = true
	}
	if len(nodes) >= 5 {
		return 5
	}
	return desiredVoters(len(unretired))
}

// recentReport is a node's recent report.
type recentReport struct {
	drives  map[uint16]onDrive // online drives
	memory  raft.ServerID      // ID of the in-memory server, if any
	current bool               // The node is nearly caught up with the leader.
}

// onDrive is the Raft server stored on a drive.
type onDrive struct {
	server raft.ServerID // empty if there is none
	runs   bool
}

// membership holds the information needed to decide the next change to the Raft configuration.
type membership struct {
	s              *State
	servers        []raft.Server // raft's configuration
	reports        map[disk.ID]recentReport
	bad            func(num uint16) bool // true for a drive that is retired or has long been offline
	isUnresponsive func(node disk.ID) bool
}

// stepKind is the type of a membership change.
type stepKind uint8

const (
	noStep stepKind = iota
	addLearner
	addVoter
	demote
	remove
)

// step is one change of raft's configuration.
type step struct {
	kind stepKind
	id   raft.ServerID
}

// next returns the next change to the Raft configuration. It also returns the drives on which a
// Raft server must start or catch up before a later change can be made.
func (m *membership) next() (st step, start []uint16) {
	if id := m.serverWithoutRows(); id != "" {
		return step{remove, id}, nil
	}
	st, start, target := m.nextVoter()
	if st.kind != noStep {
		return st, start
	}
	learner, more := m.nextLearner(target)
	return learner, append(start, more...)
}

// serverWithoutRows returns a server in the Raft configuration that has lost its rows, or "" if
// there is none. The drive of such a server is online, but stores a different server or none.
func (m *membership) serverWithoutRows() raft.ServerID {
	for _, x := range m.servers {
		h, ok := m.reports[m.s.nodeOf(x.ID)]
		if !ok {
			continue
		}
		if num := driveOf(x.ID); num == 0 {
			if h.memory != x.ID {
				return x.ID
			}
		} else if is, online := h.drives[num]; online && is.server != x.ID {
			return x.ID
		}
	}
	return ""
}

// nextVoter returns the next step toward the desired set of voters. The last result lists the
// drives that should host those voters.
func (m *membership) nextVoter() (st step, start, target []uint16) {
	var voters []raft.ServerID
	has := map[uint16]raft.Server{}
	for _, x := range m.servers {
		has[driveOf(x.ID)] = x
		if x.Suffrage == raft.Voter {
			voters = append(voters, x.ID)
		}
	}
	var seats []voterCandidate
	for _, num := range m.s.unretiredDrives() {
		d, _ := m.s.layout.Drive(num)
		_, online := m.onDrive(num)
		x, member := has[num]
		voter := member && x.Suffrage == raft.Voter
		if !m.bad(num) && (online || voter) {
			seats = append(seats, voterCandidate{
				num:     num,
				node:    d.Node,
				zone:    d.Zone,
				voter:   voter,
				ready:   member,
				drained: m.s.isDrained(num),
			})
		}
	}
	want := m.s.clusterVoters()
	target = chooseVoters(seats, want)
	var free []uint16
	for _, num := range target {
		if x, member := has[num]; !member || x.Suffrage != raft.Voter {
			free = append(free, num)
		}
	}
	bad := func(num uint16) bool {
		return m.bad(num) || len(target) == want && !slices.Contains(target, num)
	}
	add, toRemove := planVoters(voters, want, bad, free)
	switch {
	case add != 0:
		st = m.towardsVoter(add, has[add])
		stopped := removeBeforeAdding(voters, func(id raft.ServerID) bool { return m.removalRank(id) == stoppedRank })
		if st.kind == addVoter && stopped != "" {
			st = step{remove, stopped}
		}
		return st, m.pending(add), target
	case toRemove == "":
		return step{}, nil, target
	}
	// There are too many voters. First remove those that are not running or whose drive is about to
	// close. Otherwise a majority could depend on a vote that is never cast.
	for _, id := range voters {
		if m.removalRank(id) > m.removalRank(toRemove) {
			toRemove = id
		}
	}
	if num := driveOf(toRemove); m.stays(toRemove) && !m.bad(num) {
		return step{demote, toRemove}, nil, target
	}
	return step{remove, toRemove}, nil, target
}

// removalRank ranks a voter for removal. Voters with a higher rank are removed first:
//
//   - 0: the voter's drive may host a voter.
//   - 1: the drive may not host a voter, but the voter is still running.
//   - 2: the drive may not host a voter, and the voter is not running.
func (m *membership) removalRank(id raft.ServerID) int {
	num := driveOf(id)
	switch on, online := m.reports[m.s.nodeOf(id)].drives[num]; {
	case !m.bad(num):
		return 0
	case online && on.runs && on.server == id:
		return 1
	}
	return stoppedRank
}

const stoppedRank = 2

// stays reports whether a demoted voter should remain as its node's learner.
func (m *membership) stays(id raft.ServerID) bool {
	node := m.s.nodeOf(id)
	_, online := m.onDrive(driveOf(id))
	return online && !slices.ContainsFunc(m.servers, func(x raft.Server) bool { return x.ID != id && m.s.nodeOf(x.ID) == node })
}

// onDrive returns the latest report for a drive, or false if the drive is offline.
func (m *membership) onDrive(num uint16) (onDrive, bool) {
	node, _ := m.s.NodeOfDrive(num)
	is, ok := m.reports[node].drives[num]
	return is, ok
}

// pending returns a list containing num if that drive is online, and nil otherwise. The caller
// reports the result as the drives whose Raft server must start or catch up.
func (m *membership) pending(num uint16) []uint16 {
	if _, online := m.onDrive(num); online {
		return []uint16{num}
	}
	return nil
}

// towardsVoter returns the next step for the server on a drive: add it as a learner, then promote
// it once it has caught up.
func (m *membership) towardsVoter(num uint16, is raft.Server) step {
	on, _ := m.onDrive(num)
	node, _ := m.s.NodeOfDrive(num)
	switch {
	case !on.runs:
		return step{}
	case is.ID == "":
		return step{addLearner, on.server}
	case m.reports[node].current:
		return step{addVoter, on.server}
	}
	return step{}
}

// nextLearner returns the next step toward exactly one Raft server on every reporting node. It
// removes surplus learners, except on the given target drives.
func (m *membership) nextLearner(target []uint16) (st step, start []uint16) {
	of := map[disk.ID][]raft.Server{}
	for _, x := range m.servers {
		node := m.s.nodeOf(x.ID)
		of[node] = append(of[node], x)
		if x.Suffrage == raft.Voter {
			continue
		}
		num := driveOf(x.ID)
		_, inLayout := m.s.layout.Drive(num)
		_, known := m.s.Node(node)
		if !known || num != 0 && (!inLayout || m.bad(num)) || num == 0 && m.isUnresponsive(node) {
			return step{remove, x.ID}, nil
		}
	}
	for _, n := range m.s.nodes {
		h, ok := m.reports[n.ID]
		if !ok {
			continue
		}
		one, more := m.learnerOf(h, of[n.ID], target)
		start = append(start, more...)
		if st.kind == noStep {
			st = one
		}
	}
	return st, start
}

func (m *membership) learnerOf(h recentReport, servers []raft.Server, target []uint16) (st step, start []uint16) {
	onDrives := slices.ContainsFunc(servers, func(x raft.Server) bool { return driveOf(x.ID) != 0 })
	if !onDrives {
		for _, num := range slices.Sorted(maps.Keys(h.drives)) {
			if _, inLayout := m.s.layout.Drive(num); !inLayout || m.bad(num) {
				continue
			}
			if on := h.drives[num]; on.runs {
				return step{addLearner, on.server}, nil
			} else if start == nil && on.server == "" {
				start = []uint16{num}
			}
		}
		if len(servers) == 0 && h.memory != "" {
			st = step{addLearner, h.memory}
		}
		return st, start
	}
	keep := slices.IndexFunc(servers, func(x raft.Server) bool { return x.Suffrage == raft.Voter })
	if keep < 0 {
		keep = slices.IndexFunc(servers, func(x raft.Server) bool { return driveOf(x.ID) != 0 })
	}
	for i, x := range servers {
		if i != keep && x.Suffrage != raft.Voter && !slices.Contains(target, driveOf(x.ID)) {
			return step{remove, x.ID}, nil
		}
	}
	return step{}, nil
}

// dropped returns the Raft servers on a node that are not in the Raft configuration and will not be
// added to it.
func (m *membership) dropped(node disk.ID, wanted func(num uint16) bool) (ids []raft.ServerID) {
	h := m.reports[node]
	has := slices.ContainsFunc(m.servers, func(x raft.Server) bool { return m.s.nodeOf(x.ID) == node && driveOf(x.ID) != 0 })
	member := func(id raft.ServerID) bool {
		return slices.ContainsFunc(m.servers, func(x raft.Server) bool { return x.ID == id })
	}
	for num, on := range h.drives {
		if on.server == "" || member(on.server) || wanted(num) {
			continue
		}
		if _, inLayout := m.s.layout.Drive(num); has || !inLayout || m.bad(num) {
			ids = append(ids, on.server)
		}
	}
	if h.memory != "" && has && !member(h.memory) {
		ids = append(ids, h.memory)
	}
	slices.Sort(ids)
	return ids
}
