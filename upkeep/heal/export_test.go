package heal

import (
	"context"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// These declarations export internals for this package's tests.

const MaxRepairRounds = maxRepairRounds

const MinBackoff = minBackoff

const SettleTimeout = settleTimeout

const FullyRepaired = fullyRepaired

type Task = repairTask

func TaskOf(addr metadata.Address) *repairTask {
	return &repairTask{Addr: addr, Key: string(addr.AppendTo(nil))}
}

func (p *Passes) ReadWorkLists(ctx context.Context) ([]*repairTask, error) {
	return p.readWorkLists(ctx)
}

func (p *Passes) RunTask(ctx context.Context, task *repairTask) { p.runTask(ctx, task) }

func (r *Repairs) RepairRegister(ctx context.Context, task *repairTask) (repairOutcome, error) {
	return r.repairRegister(ctx, task)
}

// SetMaxCandidates sets the limit on tracked tombstones.
func (t *TombstoneCollector) SetMaxCandidates(limit int) { t.maxCandidates = limit }

// CandidateCount returns the number of tracked tombstones.
func (t *TombstoneCollector) CandidateCount() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.candidates)
}

// TaskOrder returns the keys of the tasks in the order in which a pass starts them.
func TaskOrder(tasks []*repairTask) (keys []string) {
	for _, task := range newTaskQueue(tasks).unmeasured {
		keys = append(keys, string(task.Addr.Key))
	}
	return keys
}

// SetRetryLimit sets how many skipped shards of each kind are listed per drive.
func (o *Orphans) SetRetryLimit(limit int) { o.maxListedSkips = limit }

func (p *Passes) IsIntact(ctx context.Context, addr metadata.Address) bool {
	return p.isIntact(ctx, p.Layout(), addr)
}

// Counts returns the number of offline drives, and of shards that remain damaged.
func (p shardProblems) Counts() (offline, damaged int) { return len(p.offline), p.damaged }

// AuditChunk returns the finding of an audit about one chunk, for the removal of one drive.
func AuditChunk(
	ctx context.Context, online map[uint16]node.Drive, removed uint16, group placement.Group, data *metadata.Data, chunk erasure.Chunk,
) string {
	a := &audit{onlineDrives: online, drivesToRemove: []uint16{removed}}
	names := map[driveDependence]string{
		independentOfDrives:  "independent",
		redundancyReduced:    "weakened",
		dependenceUnverified: "unverified",
		dependentOnDrives:    "dependent",
	}
	return names[a.verifyChunk(ctx, group, data, chunk)]
}
