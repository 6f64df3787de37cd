package server

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
)

// maxLag is how long a process stays ready while it fails to catch up with another node.
const maxLag = 5 * time.Second

// readiness reports whether the server can serve requests, and explains why not.
type readiness struct {
	control       *controlplane.Control
	peers         peers
	member        *peer.Member // nil in a standalone server
	applyingState func() bool  // reports whether the file of --apply is still being applied
	// creatingBuckets reports whether buckets of --buckets are still missing.
	creatingBuckets func() bool
}

// ready returns nil if S3 can be served at all: the control plane state is current, and at least
// one partition has a read quorum. Requests to other partitions fail individually with 503.
func (s readiness) ready(context.Context) error {
	const op = "server"
	l := s.control.State().Layout()
	if n := s.control.State().Expects().Nodes; n > 0 {
		return errs.E(op, errs.Unavailable, fmt.Sprintf("the new cluster is waiting for %d storage nodes; joined so far: %s", n, strings.Join(s.member.StorageNodes(), ", ")))
	}
	if err := s.control.Behind(); err != nil {
		return err
	}
	if lag := s.control.Follower.Lag(); lag > maxLag {
		return errs.E(op, errs.Unavailable, fmt.Sprintf("another node has newer settings, and fetching them has failed for %v", lag.Round(time.Second)))
	}
	if s.creatingBuckets() {
		return errs.E(op, errs.Unavailable, "the startup buckets are still being created")
	}
	if s.applyingState() {
		return errs.E(op, errs.Unavailable, "the --apply file is still being applied")
	}
	open := map[uint16]bool{}
	for _, d := range l.Drives() {
		open[d.Num] = s.peers.Here(d.Num)
	}
	most := 0
	for p := range l.Partitions() {
		g := l.Group(p)
		n := 0
		for _, num := range g.Drives {
			if open[num] {
				n++
			}
		}
		if n >= g.Quorum.R {
			return nil
		}
		most = max(most, n)
	}
	return errs.E(op, errs.Unavailable, s.peers.describeUnreadable(l, most))
}

// noLeader explains why the control plane has no leader, or returns "" if it has one.
func (s readiness) noLeader() string {
	if s.control.HasLeader() {
		return ""
	}
	voters := s.control.Voters()
	if len(voters) == 0 { // A gateway does not know the voters.
		return "send the request to a storage node to see which voters are offline"
	}
	var away []string
	for _, v := range voters {
		if s.peers.Here(v.Drive) {
			continue
		}
		text := fmt.Sprintf("drive %d", v.Drive)
		if id, ok := s.control.State().NodeOfDrive(v.Drive); ok && id != (disk.ID{}) {
			if n, ok := s.control.State().Node(id); ok {
				text += " of node " + controlplane.NodeName(n)
			}
		}
		away = append(away, text)
	}
	if len(away) == 0 {
		return "an election is in progress"
	}
	return "these voting drives are offline: " + strings.Join(away, ", ")
}

// copyFindings warns of each node for which, since its last start, the cluster has
// rejected a process that was running on a copy of the node's drives. It also warns of
// unconfirmed settings, which are missing from too many copies of the control plane.
func copyFindings(st *cluster.State) (list []doctor.Finding) {
	if st.HasUnconfirmedSettings() {
		list = doctor.Warn(doctor.SettingsUnconfirmed, "a change of access or bucket settings is unconfirmed: too few drives have stored it, "+
			"so a node that is cut off might still use the old settings; bring the offline nodes back or remove them")
	}
	var copies []string
	for _, n := range st.Nodes() {
		if at, ok := st.RejectedClone(n.ID); ok {
			copies = append(copies, fmt.Sprintf("a copy of node %s, or an older snapshot of its drives, was started at %s and rejected", controlplane.NodeName(n), at.UTC().Format("2006-01-02 15:04:05 UTC")))
		}
	}
	return append(list, doctor.Warn(doctor.NodeCopyRejected, copies...)...)
}
