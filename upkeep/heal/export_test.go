package heal

import (
	"context"

	"github.com/ostraka/ostraka/metadata"
)

// These declarations export internals for this package's tests.

const Changed = changed

const FirstPause = firstPause

const SettlesWithin = settlesWithin

const Whole = whole

type Task = task

func TaskOf(a metadata.Address) *task { return &task{Addr: a, Key: string(a.AppendTo(nil))} }

func (h *Passes) Gather(ctx context.Context) ([]*task, error) { return h.readWorkLists(ctx) }

func (h *Repairs) Register(ctx context.Context, t *task) (outcome, error) {
	return h.repairRegister(ctx, t)
}

// Remember sets the limit on tracked tombstones.
func (h *Tombs) Remember(most int) { h.most = most }

// Remembered returns the number of tracked tombstones.
func (h *Tombs) Remembered() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.at)
}

// Order returns the keys of the tasks in the order in which a pass starts them.
func Order(list []*task) (keys []string) {
	for _, t := range newQueue(list).unknown {
		keys = append(keys, string(t.Addr.Key))
	}
	return keys
}

// SetRetryLimit sets how many skipped shards of each kind are listed per drive.
func (h *Orphans) SetRetryLimit(n int) { h.retryLimit = n }
