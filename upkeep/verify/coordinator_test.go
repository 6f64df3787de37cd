package verify_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
)

// twoProcesses is a cluster of two processes.
type twoProcesses struct {
	runners     [2]*upkeep.Runner
	coordinator atomic.Int64 // the index of the coordinator
	// callsUntilHandover is the number of calls to Mine after which the other process becomes the
	// coordinator. If it is 0, the coordinator never changes.
	callsUntilHandover atomic.Int64
	disconnected       atomic.Bool
}

// clusterMember implements Checks for one of the processes.
type clusterMember struct {
	cluster *twoProcesses
	index   int64
}

func (m clusterMember) Mine() bool {
	if m.cluster.coordinator.Load() == m.index && m.cluster.callsUntilHandover.Load() > 0 &&
		m.cluster.callsUntilHandover.Add(-1) == 0 {
		m.cluster.coordinator.Store(1 - m.index)
	}
	return m.cluster.coordinator.Load() == m.index
}

func (m clusterMember) Exchange(_ context.Context, request []byte) ([]byte, error) {
	if m.cluster.disconnected.Load() {
		return nil, errs.E("test", errs.Unavailable, "the coordinator is unreachable")
	}
	return m.cluster.runners[1-m.index].CheckAnswer(request)
}

// splitIntoTwoProcesses splits the world into two processes, each with half of the drives.
func (w *world) splitIntoTwoProcesses() *twoProcesses {
	processes := &twoProcesses{}
	for i := range processes.runners {
		config := w.Healer.Config
		config.Checks = clusterMember{processes, int64(i)}
		config.Local = func() (drives []node.Drive) {
			for driveNum := range w.Down {
				if drive, ok := w.Shards(uint16(driveNum)); ok && driveNum%2 == i {
					drives = append(drives, drive)
				}
			}
			return drives
		}
		processes.runners[i] = upkeep.New(config)
	}
	return processes
}

// runJobs runs Pass, Upkeep and the jobs in both processes, twice.
func (processes *twoProcesses) runJobs(t *testing.T) {
	t.Helper()
	ctx := context.Background()
	// The coordinator sees the other process's scrub rounds only in its next turn.
	for _, runner := range append(processes.runners[:], processes.runners[:]...) {
		runner.Trigger()
		if err := runner.Pass(ctx); err != nil {
			t.Fatal(err)
		}
		if err := runner.Upkeep(ctx); err != nil {
			t.Fatal(err)
		}
		if err := runner.Pass(ctx); err != nil {
			t.Fatal(err)
		}
		if err := runner.Work(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCoordinatorSharesCheckResult(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(24)
	w.Heal()
	processes := w.splitIntoTwoProcesses()
	firstRunner, secondRunner := processes.runners[0], processes.runners[1]
	secondRunner.StartCheck() // Request the check on the process that is not the coordinator.
	processes.runJobs(t)
	processes.runJobs(t)
	firstStatus, secondStatus := firstRunner.Status(), secondRunner.Status()
	if firstStatus.State != health.StateHealthy || secondStatus.State != health.StateHealthy {
		t.Fatalf("after a check that the follower requested, the coordinator reports %s %q and the follower %s %q, want both healthy",
			firstStatus.State,
			firstStatus.Why, secondStatus.State, secondStatus.Why)
	}
	if !secondStatus.Verified.Equal(firstStatus.Verified) ||
		secondStatus.VerifiedShards != firstStatus.VerifiedShards || firstStatus.VerifiedShards == 0 {
		t.Errorf("the coordinator and the follower report the check results %+v and %+v, want the same check time and the same nonzero shard count", firstStatus, secondStatus)
	}
	if count := len(secondRunner.Ended()); count != 0 || len(secondStatus.Jobs) != 1 ||
		secondStatus.Jobs[0].Kind != health.KindCheck || secondStatus.Jobs[0].State != health.JobDone {
		t.Errorf("the follower finished %d jobs itself and reports %+v, want 0 and the coordinator's finished check",
			count, secondStatus.Jobs)
	}
	// A problem that the non-coordinator observes must invalidate the check result in both
	// processes.
	secondRunner.Parts.Doubts.Invalidate("a drive was away")
	if status := secondRunner.Status(); status.State == health.StateHealthy {
		t.Error("the follower reports healthy although it observed a drive outage")
	}
	processes.runJobs(t)
	if firstStatus, secondStatus = firstRunner.Status(), secondRunner.Status(); firstStatus.State == health.StateHealthy ||
		secondStatus.State == health.StateHealthy {
		t.Errorf("after a drive outage, the coordinator reports %s and the follower %s, want neither healthy",
			firstStatus.State, secondStatus.State)
	}
	firstRunner.StartCheck()
	processes.runJobs(t)
	// From here on, the two processes cannot exchange any further reports.
	processes.disconnected.Store(true)
	processes.runJobs(t)
	if firstStatus, secondStatus = firstRunner.Status(), secondRunner.Status(); firstStatus.State != health.StateHealthy ||
		secondStatus.State != health.StateHealthy {
		t.Errorf("after another check, the coordinator reports %s %q and the follower %s %q, want both healthy",
			firstStatus.State, firstStatus.Why, secondStatus.State, secondStatus.Why)
	}
}

// The coordinator changes during a check. The new coordinator must resume the check without reading
// any shard again.
func TestCheckResumesInAnotherProcess(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(24)
	w.Heal()
	processes := w.splitIntoTwoProcesses()
	firstRunner, secondRunner := processes.runners[0], processes.runners[1]
	processes.runJobs(t)
	firstRunner.StartCheck()
	processes.callsUntilHandover.Store(3) // Mine is called at the start, before the first page and after that page.
	ctx := context.Background()
	if err := firstRunner.Work(ctx); err != nil {
		t.Fatal(err)
	}
	if processes.coordinator.Load() != 1 || !firstRunner.Status().Verified.IsZero() {
		t.Fatalf("test setup: the coordinator did not change during the check: %+v", firstRunner.Status())
	}
	shardsRead := firstRunner.Parts.Check.State().Shards
	if shardsRead == 0 {
		t.Fatal("test setup: the first coordinator verified no shards")
	}
	processes.runJobs(t)
	processes.runJobs(t)
	if firstStatus, secondStatus := firstRunner.Status(), secondRunner.Status(); secondStatus.Verified.IsZero() ||
		secondStatus.VerifiedShards != shardsRead || !firstStatus.Verified.Equal(secondStatus.Verified) {
		t.Errorf("after the handover, the new coordinator reports %+v and the old one %+v, want the same finished check of %d shards",
			secondStatus, firstStatus, shardsRead)
	}
	// The result is stored on all drives, so it is available after a restart even if no coordinator
	// responds.
	processes = w.splitIntoTwoProcesses()
	processes.coordinator.Store(-1)
	processes.disconnected.Store(true)
	processes.runJobs(t)
	for i, runner := range processes.runners {
		if runner.Status().Verified.IsZero() {
			t.Errorf("process %d has no check result after a restart, want the result that was saved on the drives", i)
		}
	}
}

// A newly added drive appears in the layout before it is opened, but has no positions yet. It must
// not count as offline or invalidate the last check.
func TestUnassignedDriveDoesNotCountAsOffline(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(6)
	w.Heal()
	w.Healer.StartCheck()
	if status := w.Check(); status.State != health.StateHealthy {
		t.Fatalf("before adding a drive, the state is %s %q, want healthy", status.State, status.Why)
	}
	if err := w.Relayout(func(layout *placement.Layout) (*placement.Layout, error) {
		return layout.WithDrive(placement.Drive{Num: 9, ID: [16]byte{9}})
	}); err != nil {
		t.Fatal(err)
	}
	w.Heal()
	if status := w.Check(); status.State != health.StateHealthy {
		t.Errorf("with a new drive that is not open yet, the state is %s %q, want healthy", status.State, status.Why)
	}
	w.Healer.Returned(9)
	w.Heal()
	w.Upkeep()
	w.Heal()
	for _, reason := range w.Check().Why {
		if strings.Contains(reason, "away") {
			t.Errorf("the newly opened drive is reported as having been offline: %s", reason)
		}
	}
}

// unlistableDrive cannot list its shards, as if the coverage sample were still being taken.
type unlistableDrive struct{ node.Drive }

func (unlistableDrive) ShardRows(context.Context, erasure.DataID, uint32, int) ([]disk.ShardRow, error) {
	return nil, errs.E("test", errs.Timeout, "simulated timeout while listing shards")
}

func TestLastReadAdvancesWithTheEndOfAFullCheck(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(7)
	w.Heal()
	processes := w.splitIntoTwoProcesses()
	for round := range 3 {
		w.Put("new", 100<<10)
		w.Pass(10 * time.Second) // less than the interval between coverage refreshes
		if round == 2 {
			local := processes.runners[0].Config.Local
			processes.runners[0].BoundedDrives.Open = func() (drives []node.Drive) {
				for _, drive := range local() {
					drives = append(drives, unlistableDrive{drive})
				}
				return drives
			}
		}
		processes.runners[0].StartCheck()
		processes.runJobs(t)
		processes.runJobs(t)
		for i, runner := range processes.runners {
			if s := runner.Status(); !s.Read.Equal(w.Clock.Now()) || !s.VerifiedFrom.Equal(s.Read) {
				t.Errorf("after check %d, the reported start of the check is %v, and process %d reports the last full read at %v; want both times to be %v", round, s.VerifiedFrom, i, s.Read, w.Clock.Now())
			}
		}
	}
}
