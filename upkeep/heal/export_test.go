package heal

import (
	"context"

	"github.com/ostraka/ostraka/metadata"
)

// These declarations export internals for this package's tests.

const Changed = changedConcurrently

const FirstPause = minBackoff

const SettlesWithin = settleTimeout

const Whole = fullyRepaired

type Task = repairTask

func TaskOf(addr metadata.Address) *repairTask {
	return &repairTask{Addr: addr, Key: string(addr.AppendTo(nil))}
}

func (p *Passes) Gather(ctx context.Context) ([]*repairTask, error) { return p.readWorkLists(ctx) }

func (r *Repairs) Register(ctx context.Context, task *repairTask) (repairOutcome, error) {
	return r.repairRegister(ctx, task)
}

// Remember sets the limit on tracked tombstones.
func (t *Tombs) Remember(limit int) { t.maxCandidates = limit }

// Remembered returns the number of tracked tombstones.
func (t *Tombs) Remembered() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.candidates)
}

// Order returns the keys of the tasks in the order in which a pass starts them.
func Order(tasks []*repairTask) (keys []string) {
	for _, task := range newTaskQueue(tasks).unmeasured {
		keys = append(keys, string(task.Addr.Key))
	}
	return keys
}

// SetRetryLimit sets how many skipped shards of each kind are listed per drive.
func (o *Orphans) SetRetryLimit(n int) { o.retryLimit = n }
