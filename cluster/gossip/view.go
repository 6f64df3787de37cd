package gossip

import (
	"bytes"
	"cmp"
	"slices"
	"time"
)

// State is the liveness of a member according to gossip.
type State uint8

// The states of a member. They are estimates: a member marked as failed may be alive, and vice
// versa.
const (
	Alive  State = iota + 1
	Failed       // The member does not respond.
	Left         // The member announced its departure.
)

// String returns the name of the state.
func (s State) String() string {
	switch s {
	case Alive:
		return "alive"
	case Failed:
		return "failed"
	case Left:
		return "left"
	}
	return "unknown"
}

// A member is flapping if it failed flapCount times within flapWindow. Flapping is only reported,
// and has no other effect.
const (
	flapCount  = 3
	flapWindow = 10 * time.Minute
)

// Member is the local view of one node.
type Member struct {
	Tags  Tags
	State State
	Since time.Time // local time at which State was first observed
	// Address is the member's gossip address, as host:port.
	Address string
	// Failures counts the observed failures since the member was first seen.
	Failures int
	// Flapping is true if the member failed at least three times in the ten minutes before the View
	// was built.
	Flapping bool
	Self     bool
}

// Duplicate is a node ID that several live processes claim, for example after a drive was copied. A
// process that restarted at another address also appears as a duplicate until its previous run is
// marked as failed.
type Duplicate struct {
	Node      [16]byte
	Addresses []string // gossip addresses, sorted
}

// View is a snapshot of the membership. It is immutable and safe for concurrent use.
type View struct {
	Number     uint64   // increases with each View of a Group
	Members    []Member // one per node, sorted by node ID
	Duplicates []Duplicate
	Foreign    int // excluded members: from another cluster, or with unparsable tags
	Dropped    int // number of events that were ignored because 8,192 members were already tracked
}

// Member returns the member with the given node ID.
func (v *View) Member(node [16]byte) (Member, bool) {
	i, found := slices.BinarySearchFunc(v.Members, node, func(m Member, id [16]byte) int { return bytes.Compare(m.Tags.Node[:], id[:]) })
	if !found {
		return Member{}, false
	}
	return v.Members[i], true
}

// Alive returns the number of live members.
func (v *View) Alive() (n int) {
	for _, m := range v.Members {
		if m.State == Alive {
			n++
		}
	}
	return n
}

// A run is one serf member. It represents one process from its start to its exit, so a node that
// restarts has several runs.
type run struct {
	tags    Tags
	state   State
	since   time.Time
	address string
	foreign bool // The tags were rejected.
	self    bool
}

// maxRuns limits the number of tracked serf members (runs). Events of further members are only
// counted.
const maxRuns = 8192

// roster aggregates serf's events. It reads no clock and does no I/O.
type roster struct {
	cluster [16]byte
	self    string // serf's name of this process
	runs    map[string]*run
	fails   map[[16]byte]*failures
	dropped int // number of events that were ignored because maxRuns was reached
}

// failures holds the count and the latest times of a node's observed failures.
type failures struct {
	count int
	last  [flapCount]time.Time // ring buffer; the next slot is count % flapCount
}

func newRoster(cluster [16]byte, self string) *roster {
	return &roster{cluster: cluster, self: self, runs: map[string]*run{}, fails: map[[16]byte]*failures{}}
}

// seen records a member's state and tags. The first time that the tags are rejected, it returns the
// reason.
func (r *roster) seen(name, address string, tags map[string]string, state State, now time.Time) (bad error) {
	if name != r.self && sameProcess(name, r.self) {
		if name < r.self {
			return nil // This process used that name before its address changed.
		}
		delete(r.runs, r.self)
		r.self = name
	}
	x := r.runs[name]
	if x == nil {
		if len(r.runs) >= maxRuns {
			r.dropped++
			return nil
		}
		x = &run{self: name == r.self}
		r.runs[name] = x
	}
	t, err := decode(tags, r.cluster)
	if err != nil && !x.foreign {
		bad = err
	}
	if state == Failed && x.state == Alive && err == nil {
		f := r.fails[t.Node]
		if f == nil {
			f = &failures{}
			r.fails[t.Node] = f
		}
		f.last[f.count%flapCount] = now
		f.count++
	}
	if f := r.fails[t.Node]; state == Left && x.state == Failed && f != nil && f.count > 0 {
		// serf can deliver a leave event after a failure event for the same member. The member then
		// shut down cleanly, so take back the failure that was counted.
		f.count--
		f.last[f.count%flapCount] = time.Time{}
	}
	if x.state != state {
		x.state, x.since = state, now
	}
	x.tags, x.address, x.foreign = t, address, err != nil
	return bad
}

// remove removes the serf member with the given name. If no other serf member has the same node ID,
// the node's failure history is removed too.
func (r *roster) remove(name string) {
	x := r.runs[name]
	if x == nil {
		return
	}
	delete(r.runs, name)
	for _, other := range r.runs {
		if !other.foreign && other.tags.Node == x.tags.Node {
			return
		}
	}
	delete(r.fails, x.tags.Node)
}

// view builds a View.
func (r *roster) view(number uint64, now time.Time) *View {
	v := &View{Number: number, Dropped: r.dropped}
	byNode := map[[16]byte][]*run{}
	for _, x := range r.runs {
		if x.foreign {
			v.Foreign++
			continue
		}
		byNode[x.tags.Node] = append(byNode[x.tags.Node], x)
	}
	for node, runs := range byNode {
		best := slices.MinFunc(runs, better)
		m := Member{Tags: best.tags, State: best.state, Since: best.since, Address: best.address, Self: best.self}
		if f := r.fails[node]; f != nil {
			m.Failures = f.count
			// With fewer than flapCount failures, the oldest slot holds the zero time.
			m.Flapping = now.Sub(f.last[f.count%flapCount]) < flapWindow
		}
		v.Members = append(v.Members, m)
		if d := claimed(runs); len(d) > 1 {
			v.Duplicates = append(v.Duplicates, Duplicate{node, d})
		}
	}
	slices.SortFunc(v.Members, func(a, b Member) int { return bytes.Compare(a.Tags.Node[:], b.Tags.Node[:]) })
	slices.SortFunc(v.Duplicates, func(a, b Duplicate) int { return bytes.Compare(a.Node[:], b.Node[:]) })
	return v
}

// better compares two runs (serf members) of the same node, to choose the one that the View shows.
// This process sorts first, then live runs, then the most recently started run.
func better(a, b *run) int {
	return cmp.Or(
		-compareBool(a.self, b.self),
		-compareBool(a.state == Alive, b.state == Alive),
		b.tags.Began.Compare(a.tags.Began),
		b.since.Compare(a.since),
		cmp.Compare(a.address, b.address))
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// claimed returns the distinct gossip addresses of the runs (serf members) that are alive. A
// process that restarted at the same address therefore counts only once.
func claimed(runs []*run) (addresses []string) {
	for _, x := range runs {
		if x.state == Alive {
			addresses = append(addresses, x.address)
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}
