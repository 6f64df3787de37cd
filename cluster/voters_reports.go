package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
)

// reportTracker records what the leader has learned from the nodes' reports (see voters_agent.go):
// which nodes, processes and drives are online, and since when the others are not. It does no I/O.
// Control.mu guards it, so the caller of every method holds that mutex.
type reportTracker struct {
	nodeReports map[disk.ID]receivedReport // latest report from each node
	// reportingRuns lists the node processes that have reported to this leader; see
	// clone_starts.go.
	reportingRuns map[nodeRun]lastReport

	// The following fields are reset when this process becomes the leader.
	leaderTerm       uint64 // term in which this process became the leader
	leaderSince      time.Time
	offlineSince     map[uint16]time.Time  // when the leader first saw each drive offline
	gatewayFirstSeen map[disk.ID]time.Time // when the leader first saw each node without drives
}

// receivedReport is a node's latest report and its arrival time.
type receivedReport struct {
	*report
	at time.Time
}

// drivesOrNone returns the reported drives, or nil if there is no report.
func (r receivedReport) drivesOrNone() map[uint16]driveServer {
	if r.report == nil {
		return nil
	}
	return r.drives
}

// nodeRun identifies a run: one process of a node, from its start to its exit.
type nodeRun struct {
	node  disk.ID
	runID uint64
}

// lastReport describes the last report that the leader received from one process of a node.
type lastReport struct {
	seq uint64
	at  time.Time
}

func newReportTracker() reportTracker {
	return reportTracker{
		nodeReports:   map[disk.ID]receivedReport{},
		reportingRuns: map[nodeRun]lastReport{},
		offlineSince:  map[uint16]time.Time{},
	}
}

// record stores a node's report, unless a later one from the same process has overtaken it. It
// returns false, and does not store the report, if that process is a duplicate (see
// isDuplicateRun).
func (t *reportTracker) record(s *State, from disk.ID, status *report) bool {
	t.recordRun(from, status)
	if t.isDuplicateRun(s, from, status.runID) {
		return false
	}
	last, ok := t.nodeReports[from]
	if !ok || last.runID != status.runID || last.seq < status.seq {
		t.nodeReports[from] = receivedReport{report: status, at: time.Now()}
	}
	return true
}

// recordRun records on the leader that a process of a node has reported.
func (t *reportTracker) recordRun(from disk.ID, status *report) {
	now := time.Now()
	maps.DeleteFunc(t.reportingRuns, func(_ nodeRun, last lastReport) bool {
		return now.Sub(last.at) > voterOfflineTimeout
	})
	t.reportingRuns[nodeRun{node: from, runID: status.runID}] = lastReport{seq: status.seq, at: now}
}

// isDuplicateRun reports whether the process with the given run ID is a duplicate. This is the case
// if a different process registered the node's latest start and is still reporting.
func (t *reportTracker) isDuplicateRun(s *State, node disk.ID, runID uint64) bool {
	start, revision, err := s.lastStartOf(node)
	if err != nil || revision == 0 || start.runID == runID {
		return false
	}
	registered := t.reportingRuns[nodeRun{node: node, runID: start.runID}]
	return time.Since(registered.at) < reportLifetime
}

// runStatus looks up one process of a node. It returns the sequence number of that process's last
// report to this leader, and whether the process may still be alive. A new leader assumes that
// every process is alive until all nodes have had time to report.
func (t *reportTracker) runStatus(node disk.ID, runID uint64) (seq uint64, mayBeAlive bool) {
	last := t.reportingRuns[nodeRun{node: node, runID: runID}]
	isNewLeader := t.leaderSince.IsZero() || time.Since(t.leaderSince) < reportLifetime
	return last.seq, isNewLeader || time.Since(last.at) < reportLifetime
}

// pruneReport removes dropped servers from a node's last report, so that the leader does not add
// them to the Raft configuration again. The caller also holds Control.membershipLock.
func (t *reportTracker) pruneReport(node disk.ID, ids []raft.ServerID) {
	received, ok := t.nodeReports[node]
	if !ok {
		return
	}
	pruned := *received.report // The report is shared, so change a copy.
	pruned.drives = maps.Clone(pruned.drives)
	for num, hosted := range pruned.drives {
		if slices.Contains(ids, hosted.id) {
			pruned.drives[num] = driveServer{id: hosted.id}
		}
	}
	if slices.Contains(ids, pruned.memoryServer) {
		pruned.memoryServer = ""
	}
	received.report = &pruned
	t.nodeReports[node] = received
}

// recent returns the reports that have not expired. s is the leader's state.
func (t *reportTracker) recent(s *State) map[disk.ID]recentReport {
	out := map[disk.ID]recentReport{}
	for node, r := range t.nodeReports {
		// A server of another generation must not become a learner: a snapshot would replace the
		// node's state, which can have changes that s is missing.
		hasOtherGeneration := r.gen != s.gen.generationID && r.applied > 0
		if time.Since(r.at) <= reportLifetime && !hasOtherGeneration {
			behind := r.gen != s.gen.generationID || r.applied+maxLearnerLag < s.Applied
			out[node] = recentReport{drives: r.drives, memoryServer: r.memoryServer, caughtUp: !behind}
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
