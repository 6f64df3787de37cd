package heal

import (
	"cmp"
	"container/heap"
	"slices"
	"sync"
)

// taskQueue orders the tasks of a pass. Before each repair, the redundancy of a few more tasks is
// measured, and the measured task with the least redundancy is repaired next. It is safe for
// concurrent use.
type taskQueue struct {
	mu         sync.Mutex    // guards the fields below
	unmeasured []*repairTask // not yet measured, sorted by estimated urgency
	// number of tasks that takeUnmeasured has handed out and addMeasured has not received yet
	measuring int
	measured  taskHeap
	changed   sync.Cond // uses mu; signaled when q.measured or q.measuring changes
}

func newTaskQueue(tasks []*repairTask) *taskQueue {
	q := &taskQueue{unmeasured: slices.Clone(tasks)}
	slices.SortFunc(q.unmeasured, compareTasks)
	q.changed.L = &q.mu
	return q
}

func compareTasks(a, b *repairTask) int {
	return cmp.Or(cmp.Compare(a.priorityClass(), b.priorityClass()), cmp.Compare(a.redundancy, b.redundancy),
		compareEquallyUrgent(a, b))
}

// compareEquallyUrgent puts the own tasks first, in key order. The others follow in reverse order. A node
// that takes over the tasks of a slower one thus meets it once, instead of colliding on every task.
func compareEquallyUrgent(a, b *repairTask) int {
	switch {
	case a.own && b.own:
		return cmp.Compare(a.Key, b.Key)
	case a.own:
		return -1
	case b.own:
		return 1
	}
	return cmp.Compare(b.Key, a.Key)
}

// takeUnmeasured takes up to limit tasks to measure. The caller must return each with addMeasured.
func (q *taskQueue) takeUnmeasured(limit int) []*repairTask {
	q.mu.Lock()
	defer q.mu.Unlock()
	limit = min(limit, len(q.unmeasured))
	tasks := q.unmeasured[:limit:limit]
	q.unmeasured = q.unmeasured[limit:]
	q.measuring += limit
	return tasks
}

func (q *taskQueue) hasUnmeasured() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.unmeasured) > 0
}

func (q *taskQueue) addMeasured(task *repairTask) {
	q.mu.Lock()
	defer q.mu.Unlock()
	heap.Push(&q.measured, task)
	q.measuring--
	q.changed.Broadcast()
}

// next takes the most urgent measured task, waiting for measurements in progress if necessary. It
// returns nil if there is none.
func (q *taskQueue) next() *repairTask {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.measured) == 0 && q.measuring > 0 {
		q.changed.Wait()
	}
	if len(q.measured) == 0 {
		return nil
	}
	return heap.Pop(&q.measured).(*repairTask)
}

// taskHeap is a heap of tasks by urgency.
type taskHeap []*repairTask

func (h taskHeap) Len() int { return len(h) }

func (h taskHeap) Less(i, j int) bool { return compareTasks(h[i], h[j]) < 0 }

func (h taskHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *taskHeap) Push(x any) { *h = append(*h, x.(*repairTask)) }

func (h *taskHeap) Pop() any {
	lastIndex := len(*h) - 1
	last := (*h)[lastIndex]
	*h = (*h)[:lastIndex]
	return last
}
