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
	num      uint16
	node     disk.ID
	zone     string
	isVoter  bool // The drive has a voter.
	isMember bool // The drive has a voter or a learner.
	// drained is true if the drive is about to leave the layout.
	drained bool
}

// chooseVoters returns the drives that should host the voters, spread over as many zones as
// possible and then over as many nodes. Ties favor existing voters, to avoid needless moves, and
// then learners, which already have the log. A drained drive is the last resort.
func chooseVoters(candidates []voterCandidate, want int) (nums []uint16) {
	votersInZone := map[string]int{}
	votersOnNode := map[disk.ID]int{}
	candidates = slices.Clone(candidates)
	for len(nums) < want && len(candidates) > 0 {
		best := 0
		for i := range candidates {
			if compareVoterCandidates(candidates[i], candidates[best], votersInZone, votersOnNode) < 0 {
				best = i
			}
		}
		chosen := candidates[best]
		votersInZone[chosen.zone]++
		votersOnNode[chosen.node]++
		nums = append(nums, chosen.num)
		candidates = slices.Delete(candidates, best, best+1)
	}
	return nums
}

// compareVoterCandidates sorts the better candidate first, given the voters that are already
// chosen.
func compareVoterCandidates(a, b voterCandidate, votersInZone map[string]int, votersOnNode map[disk.ID]int) int {
	return cmp.Or(
		compareBool(a.drained, b.drained),
		cmp.Compare(votersInZone[a.zone], votersInZone[b.zone]),
		cmp.Compare(votersOnNode[a.node], votersOnNode[b.node]),
		compareBool(b.isVoter, a.isVoter),
		compareBool(b.isMember, a.isMember),
		cmp.Compare(a.num, b.num),
	)
}

// compareBool sorts false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// desiredClusterVoters returns the desired number of voters, which is five if at least five nodes
// have drives that are not retired.
func (s *State) desiredClusterVoters() int {
	unretired := s.unretiredDrives()
	nodes := map[disk.ID]bool{}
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
	drives       map[uint16]driveServer // online drives
	memoryServer raft.ServerID          // ID of the in-memory server, if any
	caughtUp     bool                   // The node is nearly caught up with the leader.
}

// driveServer is the Raft server stored on a drive.
type driveServer struct {
	id      raft.ServerID // empty if there is none
	running bool
}

// membership holds the information needed to decide the next change to the Raft configuration.
type membership struct {
	state          *State
	servers        []raft.Server // raft's configuration
	reports        map[disk.ID]recentReport
	isExcluded     func(num uint16) bool // true for a drive that is retired or has long been offline
	isUnresponsive func(node disk.ID) bool
}

// stepKind is the type of a membership change.
type stepKind uint8

const (
	noStep stepKind = iota
	addLearner
	addVoter
	demoteVoter
	removeServer
)

// step is one change of raft's configuration.
type step struct {
	kind stepKind
	id   raft.ServerID
}

// nextStep returns the next change to the Raft configuration. It also returns the drives on which a
// Raft server must start or catch up before a later change can be made.
func (m *membership) nextStep() (change step, start []uint16) {
	if id := m.serverWithoutRows(); id != "" {
		return step{kind: removeServer, id: id}, nil
	}
	change, start, target := m.nextVoter()
	if change.kind != noStep {
		return change, start
	}
	learner, learnerStart := m.nextLearner(target)
	return learner, append(start, learnerStart...)
}

// serverWithoutRows returns a server in the Raft configuration that has lost its rows, or "" if
// there is none. The drive of such a server is online, but stores a different server or none.
func (m *membership) serverWithoutRows() raft.ServerID {
	for _, server := range m.servers {
		status, ok := m.reports[m.state.nodeOf(server.ID)]
		if !ok {
			continue
		}
		if num := driveOf(server.ID); num == 0 { // The server runs in memory.
			if status.memoryServer != server.ID {
				return server.ID
			}
		} else if hosted, online := status.drives[num]; online && hosted.id != server.ID {
			return server.ID
		}
	}
	return ""
}

// nextVoter returns the next step toward the desired set of voters. start is as for nextStep, and
// target lists the drives that should host the voters.
func (m *membership) nextVoter() (change step, start, target []uint16) {
	var voters []raft.ServerID
	byDrive := map[uint16]raft.Server{}
	for _, server := range m.servers {
		byDrive[driveOf(server.ID)] = server
		if server.Suffrage == raft.Voter {
			voters = append(voters, server.ID)
		}
	}

	want := m.state.desiredClusterVoters()
	target = chooseVoters(m.voterCandidates(byDrive), want)
	var withoutVoter []uint16
	for _, num := range target {
		if server, member := byDrive[num]; !member || server.Suffrage != raft.Voter {
			withoutVoter = append(withoutVoter, num)
		}
	}
	mustMove := func(num uint16) bool {
		isSurplus := len(target) == want && !slices.Contains(target, num)
		return m.isExcluded(num) || isSurplus
	}

	add, toRemove := planVoters(voters, want, mustMove, withoutVoter)
	switch {
	case add != 0:
		change = m.nextPromotionStep(add, byDrive[add])
		stopped := removeBeforeAdding(voters, func(id raft.ServerID) bool { return m.removalRank(id) == stoppedRank })
		if change.kind == addVoter && stopped != "" {
			change = step{kind: removeServer, id: stopped}
		}
		return change, m.listIfOnline(add), target
	case toRemove != "":
		return m.reduceVoters(voters, toRemove), nil, target
	default:
		return step{}, nil, target
	}
}

// voterCandidates returns the drives that could host a voter. byDrive holds the current Raft
// servers.
func (m *membership) voterCandidates(byDrive map[uint16]raft.Server) (candidates []voterCandidate) {
	for _, num := range m.state.unretiredDrives() {
		d, _ := m.state.layout.Drive(num)
		_, online := m.serverOnDrive(num)
		server, isMember := byDrive[num]
		isVoter := isMember && server.Suffrage == raft.Voter
		if !m.isExcluded(num) && (online || isVoter) {
			candidates = append(candidates, voterCandidate{
				num:      num,
				node:     d.Node,
				zone:     d.Zone,
				isVoter:  isVoter,
				isMember: isMember,
				drained:  m.state.isDrained(num),
			})
		}
	}
	return candidates
}

// reduceVoters returns the step that takes away one surplus voter, by default toRemove. It prefers
// a voter that is not running or whose drive is about to close. Otherwise a majority could depend
// on a vote that is never cast.
func (m *membership) reduceVoters(voters []raft.ServerID, toRemove raft.ServerID) step {
	for _, id := range voters {
		if m.removalRank(id) > m.removalRank(toRemove) {
			toRemove = id
		}
	}
	if m.staysAsLearner(toRemove) && !m.isExcluded(driveOf(toRemove)) {
		return step{kind: demoteVoter, id: toRemove}
	}
	return step{kind: removeServer, id: toRemove}
}

// The ranks of voters for removal. Voters with a higher rank are removed first.
const (
	allowedRank = 0 // The voter's drive may host a voter.
	runningRank = 1 // The drive may not host a voter, but the voter is still running.
	stoppedRank = 2 // The drive may not host a voter, and the voter is not running.
)

// removalRank ranks a voter for removal.
func (m *membership) removalRank(id raft.ServerID) int {
	num := driveOf(id)
	hosted, online := m.reports[m.state.nodeOf(id)].drives[num]
	switch {
	case !m.isExcluded(num):
		return allowedRank
	case online && hosted.running && hosted.id == id:
		return runningRank
	default:
		return stoppedRank
	}
}

// staysAsLearner reports whether a demoted voter should remain as its node's learner.
func (m *membership) staysAsLearner(id raft.ServerID) bool {
	node := m.state.nodeOf(id)
	_, online := m.serverOnDrive(driveOf(id))
	sharesNode := func(server raft.Server) bool { return server.ID != id && m.state.nodeOf(server.ID) == node }
	return online && !slices.ContainsFunc(m.servers, sharesNode)
}

// serverOnDrive returns the latest report for a drive, or false if the drive is offline.
func (m *membership) serverOnDrive(num uint16) (driveServer, bool) {
	node, _ := m.state.NodeOfDrive(num)
	hosted, ok := m.reports[node].drives[num]
	return hosted, ok
}

// listIfOnline returns a list containing num if that drive is online, and nil otherwise. The caller
// reports the result as the drives whose Raft server must start or catch up.
func (m *membership) listIfOnline(num uint16) []uint16 {
	if _, online := m.serverOnDrive(num); online {
		return []uint16{num}
	}
	return nil
}

// nextPromotionStep returns the next step for the server on a drive: add it as a learner, then
// promote it once it has caught up. member is the drive's entry in the Raft configuration, or zero.
func (m *membership) nextPromotionStep(num uint16, member raft.Server) step {
	hosted, _ := m.serverOnDrive(num)
	node, _ := m.state.NodeOfDrive(num)
	switch {
	case !hosted.running:
		return step{}
	case member.ID == "":
		return step{kind: addLearner, id: hosted.id}
	case m.reports[node].caughtUp:
		return step{kind: addVoter, id: hosted.id}
	}
	return step{}
}

// nextLearner returns the next step toward exactly one Raft server on every reporting node. It
// removes surplus learners, except on the given target drives.
func (m *membership) nextLearner(target []uint16) (change step, start []uint16) {
	byNode := map[disk.ID][]raft.Server{}
	for _, server := range m.servers {
		node := m.state.nodeOf(server.ID)
		byNode[node] = append(byNode[node], server)
		if server.Suffrage == raft.Voter {
			continue
		}
		num := driveOf(server.ID)
		_, inLayout := m.state.layout.Drive(num)
		_, known := m.state.Node(node)
		onUnusableDrive := num != 0 && (!inLayout || m.isExcluded(num))
		inMemory := num == 0
		if !known || onUnusableDrive || (inMemory && m.isUnresponsive(node)) {
			return step{kind: removeServer, id: server.ID}, nil
		}
	}

	for _, n := range m.state.nodes {
		status, ok := m.reports[n.ID]
		if !ok {
			continue
		}
		nodeStep, nodeStart := m.nextLearnerOnNode(status, byNode[n.ID], target)
		start = append(start, nodeStart...)
		if change.kind == noStep {
			change = nodeStep
		}
	}
	return change, start
}

// nextLearnerOnNode implements nextLearner for one node, given its report and its servers in the
// Raft configuration.
func (m *membership) nextLearnerOnNode(status recentReport, servers []raft.Server,
	target []uint16) (change step, start []uint16) {
	firstOnDrive := slices.IndexFunc(servers, func(server raft.Server) bool { return driveOf(server.ID) != 0 })
	if firstOnDrive < 0 {
		return m.addFirstLearner(status, len(servers) > 0)
	}

	// Keep a voter, or else a server on a drive, and remove the other learners.
	keep := slices.IndexFunc(servers, func(server raft.Server) bool { return server.Suffrage == raft.Voter })
	if keep < 0 {
		keep = firstOnDrive
	}
	for i, server := range servers {
		if i != keep && server.Suffrage != raft.Voter && !slices.Contains(target, driveOf(server.ID)) {
			return step{kind: removeServer, id: server.ID}, nil
		}
	}
	return step{}, nil
}

// addFirstLearner returns the next step for a node that has no member on a drive. It prefers a
// server on a drive to one in memory. hasMember is true if an in-memory server of the node is a
// member.
func (m *membership) addFirstLearner(status recentReport, hasMember bool) (change step, start []uint16) {
	for _, num := range slices.Sorted(maps.Keys(status.drives)) {
		if _, inLayout := m.state.layout.Drive(num); !inLayout || m.isExcluded(num) {
			continue
		}
		hosted := status.drives[num]
		if hosted.running {
			return step{kind: addLearner, id: hosted.id}, nil
		}
		if start == nil && hosted.id == "" {
			start = []uint16{num}
		}
	}
	if !hasMember && status.memoryServer != "" {
		change = step{kind: addLearner, id: status.memoryServer}
	}
	return change, start
}

// serversToDrop returns the Raft servers on a node that are not in the Raft configuration and will
// not be added to it.
func (m *membership) serversToDrop(node disk.ID, isStarting func(num uint16) bool) (ids []raft.ServerID) {
	status := m.reports[node]
	hasMemberOnDrive := slices.ContainsFunc(m.servers, func(server raft.Server) bool {
		return m.state.nodeOf(server.ID) == node && driveOf(server.ID) != 0
	})
	isMember := func(id raft.ServerID) bool {
		return slices.ContainsFunc(m.servers, func(server raft.Server) bool { return server.ID == id })
	}
	for num, hosted := range status.drives {
		if hosted.id == "" || isMember(hosted.id) || isStarting(num) {
			continue
		}
		_, inLayout := m.state.layout.Drive(num)
		if hasMemberOnDrive || !inLayout || m.isExcluded(num) {
			ids = append(ids, hosted.id)
		}
	}

	if status.memoryServer != "" && hasMemberOnDrive && !isMember(status.memoryServer) {
		ids = append(ids, status.memoryServer)
	}
	slices.Sort(ids)
	return ids
}
