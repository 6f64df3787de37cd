package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
)

// reportTracker records what the leader has learned from the nodes' reports (see voters_agent.go): which
// nodes, processes and drives are online, and since when the others are not. It does no I/O.
// Control.mu guards it, so the caller of every method holds that mutex.
type reportTracker struct {
	nodeReports map[disk.ID]reported // latest report from each node
	// reportingRuns lists the node processes that have reported to this leader; see clone_starts.go.
	reportingRuns map[runOf]lastReport

	// The following fields are reset when this process becomes the leader.
	leaderTerm       uint64 // term in which this process became the leader
	leaderSince      time.Time
	offlineSince     map[uint16]time.Time  // when the leader first saw each drive offline
	gatewayFirstSeen map[disk.ID]time.Time // when the leader first saw each node without drives
}

// reported is a node's latest report and its arrival time.
type reported struct {
	*report
	at time.Time
}

func (r reported) drivesOrNone() map[uint16]onDrive {
	if r.report == nil {
		return nil
	}
	return r.drives
}

// runOf identifies a run: one process of a node, from its start to its exit.
type runOf struct {
	node  disk.ID
	start uint64
}

// lastReport describes the last report that the leader received from one process of a node.
type lastReport struct {
	seq uint64
	at  time.Time
}

func newReportTracker() reportTracker {
	return reportTracker{
		nodeReports:   map[disk.ID]reported{},
		reportingRuns: map[runOf]lastReport{},
		offlineSince:  map[uint16]time.Time{},
	}
}

// record stores a node's report, unless a later one from the same process has overtaken it. It
// returns false, and does not store the report, if that process is a duplicate (see
// isDuplicateRun).
func (t *reportTracker) record(s *State, from disk.ID, rep *report) bool {
	t.recordRun(from, rep)
	if t.isDuplicateRun(s, from, rep.start) {
		return false
	}
	last, ok := t.nodeReports[from]
	if !ok || last.start != rep.start || last.seq < rep.seq {
		t.nodeReports[from] = reported{rep, time.Now()}
	}
	return true
}

// recordRun records on the leader that a process of a node has reported.
func (t *reportTracker) recordRun(from disk.ID, rep *report) {
	now := time.Now()
	maps.DeleteFunc(t.reportingRuns, func(_ runOf, h lastReport) bool { return now.Sub(h.at) > voterOfflineTimeout })
	t.reportingRuns[runOf{from, rep.start}] = lastReport{rep.seq, now}
}

// isDuplicateRun reports whether the process with the given run ID is a duplicate. This is the case
// if a different process registered the node's latest start and is still reporting.
func (t *reportTracker) isDuplicateRun(s *State, node disk.ID, run uint64) bool {
	g, revision, err := s.lastStartOf(node)
	return err == nil && revision != 0 && g.run != run && time.Since(t.reportingRuns[runOf{node, g.run}].at) < reportLifetime
}

// runStatus looks up one process of a node. It returns the sequence number of that process's last
// report to this leader, and whether the process may still be alive. A new leader assumes that
// every process is alive until all nodes have had time to report.
func (t *reportTracker) runStatus(node disk.ID, start uint64) (seq uint64, mayBeAlive bool) {
	h := t.reportingRuns[runOf{node, start}]
	return h.seq, time.Since(h.at) < reportLifetime || t.leaderSince.IsZero() || time.Since(t.leaderSince) < reportLifetime
}

// pruneReport removes dropped servers from a node's last report, so that the leader does not add
// them to the Raft configuration again. The caller also holds Control.membership.
func (t *reportTracker) pruneReport(node disk.ID, ids []raft.ServerID) {
	was, ok := t.nodeReports[node]
	if !ok {
		return
	}
	now := *was.report
	now.drives = maps.Clone(now.drives)
	for num, on := range now.drives {
		if slices.Contains(ids, on.server) {
			now.drives[num] = onDrive{server: on.server}
		}
	}
	if slices.Contains(ids, now.memory) {
		now.memory = ""
	}
	was.report = &now
	t.nodeReports[node] = was
}

// recent returns the reports that have not expired. s is the leader's state.
func (t *reportTracker) recent(s *State) map[disk.ID]recentReport {
	out := map[disk.ID]recentReport{}
	for node, r := range t.nodeReports {
		if time.Since(r.at) <= reportLifetime {
			behind := r.gen != s.gen.generationID || r.applied+lagAllowed < s.Applied
			out[node] = recentReport{r.drives, r.memory, !behind}
		}
	}
	return out
}

// isDriveOnline reports whether a node has recently reported one of its drives as online.
func (t *reportTracker) isDriveOnline(node disk.ID, num uint16) bool {
	r := t.nodeReports[node]
	_, listed := r.drivesOrNone()[num]
	return listed && time.Since(r.at) <= reportLifetime
}

// isUnresponsive reports whether a node has not reported to this leader for voterOfflineTimeout.
func (t *reportTracker) isUnresponsive(node disk.ID) bool {
	r, ok := t.nodeReports[node]
	return time.Since(t.leaderSince) >= voterOfflineTimeout && (!ok || time.Since(r.at) >= voterOfflineTimeout)
}

// hasAwaitedReports reports whether this process has been the leader of the given term for long
// enough that every online node has reported.
func (t *reportTracker) hasAwaitedReports(term uint64) bool {
	return t.leaderTerm == term && time.Since(t.leaderSince) >= reportLifetime
}

// observeTerm records that this process is the leader in the given term. In a new term, tracking
// starts from scratch, because the previous leader's observations are not available.
func (t *reportTracker) observeTerm(term uint64, now time.Time) {
	if t.leaderTerm == term {
		return
	}
	t.leaderTerm = term
	t.leaderSince = now
	t.offlineSince = map[uint16]time.Time{}
	t.gatewayFirstSeen = map[disk.ID]time.Time{}
}

// observeDrives records since when each of the drives that is not in online has been offline.
func (t *reportTracker) observeDrives(drives, online []uint16, now time.Time) {
	for _, num := range drives {
		if slices.Contains(online, num) {
			delete(t.offlineSince, num)
		} else if _, ok := t.offlineSince[num]; !ok {
			t.offlineSince[num] = now
		}
	}
}

// observeGateway records that a node without drives is registered in s. It returns the time of the
// node's last report, or when the leader first saw the node if that is later. replaced is true if
// another node has since reported from the same address.
func (t *reportTracker) observeGateway(s *State, gateway Node, now time.Time) (last time.Time, replaced bool) {
	last, seen := t.gatewayFirstSeen[gateway.ID]
	if !seen {
		last = now
		t.gatewayFirstSeen[gateway.ID] = now
	}
	if r, ok := t.nodeReports[gateway.ID]; ok && r.at.After(last) {
		last = r.at
	}

	replaced = slices.ContainsFunc(s.nodes, func(other Node) bool {
		sharesAddress := other.ID != gateway.ID && other.Address == gateway.Address && other.Address != ""
		return sharesAddress && t.nodeReports[other.ID].at.After(last)
	})
	return last, replaced
}
