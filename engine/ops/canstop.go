package ops

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// Restarts decides whether a node can be stopped without an outage. It implements admin.Restarts,
// and background work can call it too.
type Restarts struct {
	health *Health
	engine *engine.Engine
	log    *slog.Logger

	take func(context.Context) *survey // newSurvey, except in tests

	turn chan struct{} // held during a survey; guards the fields below
	last *survey
	next time.Time // earliest start of the next survey
}

var _ admin.Restarts = (*Restarts)(nil)

// NewRestarts returns a Restarts.
func NewRestarts(h *Health, e *engine.Engine, log *slog.Logger) *Restarts {
	r := &Restarts{health: h, engine: e, log: log, turn: make(chan struct{}, 1)}
	r.take = r.newSurvey
	return r
}

// A survey makes every node read its work lists and some shards, and unsigned requests can cause one.
// After each survey, a process therefore pauses for twice as long as it took, within these limits.
const (
	minSurveyPause = 500 * time.Millisecond
	maxSurveyPause = 4 * time.Second
)

// leaderTimeout is how long a survey waits for the control plane to confirm its state.
const leaderTimeout = 5 * time.Second

// survey is the state of the cluster as a safety decision needs it. It is immutable.
type survey struct {
	begun time.Time
	// noLeader is set if the control plane did not confirm the state. Only begun and nodes are then
	// valid.
	noLeader bool
	nodes    []surveyedNode
	facts    safety.Facts
	voters   map[uint16]bool // whether the voter is running, by drive
	// isChangingLayout is set while a plan or a drive replacement is in progress.
	isChangingLayout bool

	reservation reservation
	revision    uint64 // of the reservation's document
}

// surveyedNode is the state of one node or gateway.
type surveyedNode struct {
	cluster.Node
	drives []uint16
	start  uint64 // number of the node's last start
	alive  bool   // according to gossip
	serves bool   // The process responded, and is not shutting down.
	// doubt explains why a decision cannot rely on some of the node's drives.
	doubt string
	// unknown is set if the cause of doubt is missing information.
	unknown bool
	// startObstacles lists the reasons that the process gives why it could not start again.
	startObstacles []string
}

func (n *surveyedNode) name() string { return shortName(n.Node) }

// shortName returns the name by which operators specify a node, or its ID if it has no name.
func shortName(n cluster.Node) string { return cmp.Or(n.Name, n.ID.String()) }

// CanStop implements admin.Restarts.
func (r *Restarts) CanStop(ctx context.Context, name string) (adminapi.StopCheck, error) {
	if name == "" {
		name = r.health.c.Member.Nodes.Self.String()
	}
	s, n, err := r.surveyFor(ctx, name)
	if err != nil {
		return adminapi.StopCheck{}, err
	}
	return s.decide(n), nil
}

// CanStopEach implements admin.Restarts.
func (r *Restarts) CanStopEach(ctx context.Context) ([]adminapi.StopCheck, error) {
	s, err := r.survey(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]adminapi.StopCheck, len(s.nodes))
	for i := range s.nodes {
		list[i] = s.decide(&s.nodes[i])
	}
	return list, nil
}

// surveyFor surveys the cluster and finds a node by name or ID. A gateway gets a new ID at every
// start, so if several processes have the name, it selects the one that is running.
func (r *Restarts) surveyFor(ctx context.Context, name string) (*survey, *surveyedNode, error) {
	s, err := r.survey(ctx)
	if err != nil {
		return nil, nil, err
	}
	var found []*surveyedNode
	for i := range s.nodes {
		if n := &s.nodes[i]; refersTo(name, n.Node) {
			found = append(found, n)
		}
	}
	if len(found) > 1 {
		found = slices.DeleteFunc(found, func(n *surveyedNode) bool { return !n.serves && len(n.drives) == 0 })
	}
	// Of a dead node and its replacement, only the one that is running can be stopped.
	if serving := slices.DeleteFunc(slices.Clone(found), func(n *surveyedNode) bool { return !n.serves }); len(serving) == 1 {
		found = serving
	}
	if len(found) != 1 {
		var nodes []cluster.Node
		for _, n := range found {
			nodes = append(nodes, n.Node)
		}
		return nil, nil, notOneNode(name, nodes)
	}
	return s, found[0], nil
}

// survey returns a survey that began after the call. Only one survey runs at a time, and the callers
// that wait for it share the next one.
func (r *Restarts) survey(ctx context.Context) (*survey, error) {
	const op = "server.CanStop"
	called := time.Now()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return nil, errs.Wrap(op, ctx.Err())
	}
	if r.last == nil || !r.last.begun.After(called) {
		if wait := time.Until(r.next); wait > 0 && !retry.Sleep(ctx, wait) {
			return nil, errs.Wrap(op, ctx.Err())
		}
		s := r.take(ctx)
		r.next = time.Now().Add(min(max(2*time.Since(s.begun), minSurveyPause), maxSurveyPause))
		if ctx.Err() != nil {
			return nil, errs.Wrap(op, ctx.Err())
		}
		r.last = s
	}
	return r.last, nil
}

// newSurvey confirms the control plane's state with the leader, and then queries every process.
func (r *Restarts) newSurvey(ctx context.Context) *survey {
	h, control := r.health, r.health.c.Control
	s := &survey{begun: time.Now(), voters: map[uint16]bool{}}
	asking, cancel := context.WithTimeout(ctx, leaderTimeout)
	s.noLeader = control.Refresh(asking) != nil
	cancel()
	st := control.State()
	for _, n := range st.Nodes() {
		s.nodes = append(s.nodes, surveyedNode{Node: n, drives: driveNumbers(st, n.ID), start: st.StartNumber(n.ID)})
	}
	if s.noLeader {
		return s
	}
	s.reservation, s.revision = loadReservation(st)
	all := h.collect(ctx, true)
	s.facts = safety.Facts{
		Layout: st.Layout(), Outstanding: all.outstanding(), Changes: engine.ChangesOf(st),
		Online: map[uint16]bool{}, Down: map[uint16]bool{}, Full: map[uint16]bool{}, Rebuilding: map[uint16]bool{},
	}
	s.facts.LeastParity, s.facts.ClassesAssumed = r.engine.LeastParity(ctx, st.Layout())
	view := h.c.Member.Mesh().View()
	for i := range s.nodes {
		n := &s.nodes[i]
		is, seen := view.Member(n.ID)
		n.alive = seen && is.State == gossip.Alive
		s.addNode(n, all, n.alive && time.Since(is.Since) >= settleTime)
	}
	for _, x := range st.Replacements() {
		s.facts.Online[x.Old], s.facts.Rebuilding[x.New] = false, true
	}
	_, hasPlan := st.Plan()
	s.isChangingLayout = hasPlan || len(st.Replacements()) > 0
	s.facts.Outstanding.OldProfiles = !h.Recoded()
	s.facts.Outstanding.RecodedWidth = h.RecodedWidth()
	s.addVoters(all, control.Leader())
	return s
}

// addNode records the state of a node and its drives. settled reports whether gossip has considered
// the node alive for settleTime.
func (s *survey) addNode(n *surveyedNode, all reports, settled bool) {
	r := all[n.ID]
	if r != nil {
		n.startObstacles = r.StartObstacles
	}
	for _, num := range n.drives {
		s.facts.Down[num] = true
		for _, other := range all {
			s.facts.Down[num] = s.facts.Down[num] && slices.Contains(other.Offline, num)
		}
	}
	switch {
	case r == nil && n.alive:
		n.doubt, n.unknown = "does not respond", true
		return
	case r == nil:
		n.doubt = "is offline"
		return
	case r.Stopping:
		n.doubt = "is shutting down"
		return
	case !settled || !r.Settled:
		n.doubt = "has only just come online"
		return
	}
	n.serves = true
	var offline []uint16
	for _, num := range n.drives {
		i := slices.IndexFunc(r.Drives, func(d adminapi.DriveStatus) bool {
			return d.Number != nil && *d.Number == int(num) && !d.Stale && (d.State == string(disk.Online) || d.State == string(disk.StateFull))
		})
		online := i >= 0
		for _, other := range all {
			online = online && !slices.Contains(other.Offline, num)
		}
		switch {
		case !online:
			offline = append(offline, num)
		case slices.Contains(r.Outstanding.Silent, num):
			n.doubt, n.unknown = "did not report the pending repairs of all its drives", true
		default:
			s.facts.Online[num] = true
			if r.Drives[i].State == string(disk.StateFull) {
				s.facts.Full[num] = true
			}
		}
	}
	if len(offline) > 0 {
		n.doubt = "has drives that are offline, or that some processes cannot reach: " + adminapi.Numbered(offline)
	}
}

// addVoters records the voters of the control plane, as the leader knows them if it reported.
func (s *survey) addVoters(all reports, leader disk.ID) {
	var voters []cluster.Voter
	for i := range s.nodes {
		if r := all[s.nodes[i].ID]; r != nil && len(r.Voters) > 0 && (voters == nil || s.nodes[i].ID == leader) {
			voters = r.Voters
		}
	}
	for _, v := range voters {
		d, _ := s.facts.Layout.Drive(v.Drive)
		r := all[d.Node]
		v.Here = true
		s.voters[v.Drive] = s.facts.Online[v.Drive] && r != nil && slices.Contains(r.Voters, v)
	}
}

// decide returns whether a node can be stopped.
func (s *survey) decide(n *surveyedNode) adminapi.StopCheck {
	c := adminapi.StopCheck{Node: n.name(), ID: n.ID.String(), Reasons: []string{}}
	if s.noLeader {
		c.Unknown, c.Reasons = true, append(c.Reasons, "the state of the cluster is unknown, because this process cannot reach a control plane leader")
		return c
	}
	c.Reasons = append(c.Reasons, n.startObstacles...)
	if held := s.reservation; s.holds() {
		c.Reservation = &adminapi.Reservation{Node: held.Name, Expires: held.Expires}
		if held.ID != c.ID {
			c.Reasons = append(c.Reasons, fmt.Sprintf("node %s is reserved for a restart, so no other node can stop; the reservation ends when the reserved node has restarted and caught up, or at %s",
				held.Name, held.Expires.Format("2006-01-02 15:04:05 UTC")))
		}
	}
	if n.Roles&cluster.RoleGateway != 0 && n.alive && !slices.ContainsFunc(s.nodes, func(other surveyedNode) bool {
		return other.ID != n.ID && other.serves && other.Roles&cluster.RoleGateway != 0
	}) {
		c.Reasons = append(c.Reasons, "no other node or gateway is serving S3 requests")
	}
	if len(n.drives) > 0 {
		v := safety.Decide(&s.facts, n.drives, safety.Temporary)
		c.Unknown, c.Reasons = v.Answer == safety.Unknown, slices.Concat(c.Reasons, v.Reasons, s.quorumObstacles(n.drives))
	}
	if c.Safe = len(c.Reasons) == 0; c.Safe {
		c.Reasons = []string{}
		return c
	}
	c.Permanent = s.isIndispensable(n)
	// Name the other nodes that contribute to the problem.
	for i := range s.nodes {
		other := &s.nodes[i]
		if other == n || len(other.drives) == 0 {
			continue
		}
		if other.doubt != "" {
			c.Unknown, c.Reasons = c.Unknown || other.unknown, append(c.Reasons, "node "+other.name()+" "+other.doubt)
		} else if progress, ok := admin.CatchUpOf(other.name(), other.drives, s.facts.Outstanding); ok {
			c.Reasons = append(c.Reasons, "catching up: "+progress.String())
		}
	}
	return c
}

// isIndispensable reports whether a node could not be stopped even if all other nodes and drives were
// online and up to date.
func (s *survey) isIndispensable(n *surveyedNode) bool {
	isOtherGateway := func(other surveyedNode) bool { return other.ID != n.ID && other.Roles&cluster.RoleGateway != 0 }
	if n.Roles&cluster.RoleGateway != 0 && !slices.ContainsFunc(s.nodes, isOtherGateway) {
		return true
	}
	if len(n.drives) == 0 || s.isChangingLayout {
		return false
	}

	best := safety.Facts{Layout: s.facts.Layout, Online: map[uint16]bool{}}
	isComplete := len(s.voters) > 0
	for _, d := range best.Layout.Drives() {
		best.Online[d.Num] = true
		isComplete = isComplete && s.facts.Online[d.Num]
	}
	if safety.Decide(&best, n.drives, safety.Temporary).Answer == safety.Unsafe {
		return true
	}

	// An outage can move the voters, so they count only while everything is running.
	for _, runs := range s.voters {
		isComplete = isComplete && runs
	}
	// Objects with less parity also count only then. Until then, waiting protects all other objects.
	best.LeastParity = s.facts.LeastParity
	best.ClassesAssumed = s.facts.ClassesAssumed
	losesClass := safety.Decide(&best, n.drives, safety.Temporary).Answer == safety.Unsafe
	return isComplete && (losesClass || len(s.quorumObstacles(n.drives)) > 0)
}

// quorumObstacles returns a reason if the control plane needs the voters on the stopped drives.
func (s *survey) quorumObstacles(stopped []uint16) []string {
	running := 0
	for num, runs := range s.voters {
		if runs && !slices.Contains(stopped, num) {
			running++
		}
	}
	if need := len(s.voters)/2 + 1; running < need {
		return []string{fmt.Sprintf("the control plane would have %d of %d voters, but needs %d for a quorum", running, len(s.voters), need)}
	}
	return nil
}
