package engine

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep"
)

// pollInterval is the interval between polls of the nodes. Change notifications also trigger a
// poll.
const pollInterval = time.Second

// Nodes implements Cluster for a process that is a member of a cluster.
type Nodes struct {
	Self    disk.ID
	Drives  *Drives
	Fleet   *node.Fleet // knows the remote drives once Locate has been called
	Control *cluster.Control
	View    func() *gossip.View // returns gossip's current view of the nodes
	Reach   *node.Reach         // tracks which nodes respond to RPCs
	// Note sends a message about the integrity check to a node, and returns the response.
	Note func(ctx context.Context, to disk.ID, note []byte) ([]byte, error)
	// Usage calls Engine.AnswerUsage on another node. If nil, usage is computed from listings.
	Usage func(ctx context.Context, to disk.ID) ([]byte, error)
}

// Locate tells the Fleet which node each drive is on. A drive is marked as gone only if it is
// retired, or if its own node reports that the drive is not open.
func (n *Nodes) Locate() {
	st, view := n.Control.State(), n.View()
	l := st.Layout()
	if l == nil {
		return
	}
	self, _ := view.Member(n.Self)
	zone := self.Tags.Zone
	if stored, ok := st.Node(n.Self); ok { // An operator may have changed it.
		zone = stored.Zone
	}
	where := map[uint16]node.NodeOfDrive{}
	for _, d := range l.Drives() {
		is, ok := view.Member(d.Node)
		gone := st.Retired(d.Num) || ok && is.State == gossip.Alive && is.Tags.Drives != nil && !slices.Contains(is.Tags.Drives, d.Num)
		full := ok && is.State == gossip.Alive && slices.Contains(is.Tags.FullDrives, d.Num)
		where[d.Num] = node.NodeOfDrive{Node: d.Node, Gone: gone, Full: full, OtherZone: zone != "" && d.Zone != zone}
	}
	n.Fleet.SetNodes(where)
}

// Here implements Cluster. A remote drive is online if its node announces it through gossip and has
// recently responded to a call.
func (n *Nodes) Here(num uint16) bool {
	if !n.Told(num) {
		return false
	}
	at, far := n.Fleet.Nodes()[num]
	if !far {
		return true
	}
	ok, _ := n.Reach.IsReachable(at.Node)
	return ok
}

// Told reports whether a drive is known to be open. That is the case if the drive is open in this
// process, or if its node announces it through gossip.
func (n *Nodes) Told(num uint16) bool {
	if _, ok := n.Drives.Local(num); ok {
		return true
	}
	at, ok := n.Fleet.Nodes()[num]
	return ok && !at.Gone && n.Alive(at.Node)
}

// Alive reports whether gossip considers a node alive.
func (n *Nodes) Alive(id disk.ID) bool {
	is, ok := n.View().Member(id)
	return ok && is.State == gossip.Alive
}

// Others returns the nodes that gossip considers alive, except this one.
func Others(v *gossip.View) (list []disk.ID) {
	for _, is := range v.Members {
		if !is.Self && is.State == gossip.Alive && is.Tags.Address != "" {
			list = append(list, is.Tags.Node)
		}
	}
	return list
}

// Follow tracks changes in gossip and in the control plane until ctx is done. The given channel
// signals changes in gossip. Follow notifies h when a drive returns, when the layout changes and when
// this process becomes the leader, and wakes its fills during a layout plan. It runs the callback
// after each poll.
func (n *Nodes) Follow(ctx context.Context, seen <-chan struct{}, h *upkeep.Runner, looked func()) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	var before map[uint16]bool
	var layoutNumber uint64
	led := false
	for {
		changed := n.Control.Changed()
		n.Reach.Probe(ctx, Others(n.View()))
		n.Locate()
		now := map[uint16]bool{}
		for num := range n.Fleet.Nodes() {
			now[num] = n.Here(num)
		}
		for num, is := range now {
			was, known := before[num]
			if is && known && !was {
				h.Returned(num)
			}
			if was && !is {
				h.Parts.Blocked.Ask.Kick() // Its node may have been changing the members of partitions.
			}
		}
		before = now
		leads := n.Control.Leads()
		if leads && !led {
			h.Lead()
		}
		led = leads
		if layout := n.Control.State().Layout(); layout != nil && layout.Number() != layoutNumber {
			layoutNumber = layout.Number()
			h.Parts.RemoteEpochs.Ask.Kick()
		}
		if _, open := n.Control.State().Plan(); open {
			h.Parts.Moves.AskFill.Kick()
		}
		looked()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-seen:
		case <-n.Reach.Changed():
		case <-tick.C:
		}
	}
}
