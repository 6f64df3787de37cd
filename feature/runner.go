package feature

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/tick"
)

// Task is work that runs on the leader, and resumes from its stored state when it is started again.
type Task struct {
	Name string // at most one task with this name runs at a time
	// Generation identifies the request that the task serves. If it changes, the task is canceled.
	Generation uint64
	// Run must return promptly once ctx is done. If nil, there is nothing to start, but a running task of
	// the same generation may finish.
	Run func(ctx context.Context)
}

// Runner runs a feature's tasks while this process is the leader.
type Runner struct {
	leads   func() bool
	changed func() <-chan struct{}
	plan    Plan
	wake    chan struct{}
}

// Plan returns the tasks that should run. A running task that it omits is canceled. Only the leader
// calls it, and never concurrently. It is called about once per second while there are tasks, and
// otherwise after each change of the control plane. running reports whether a task has yet to return.
type Plan func(ctx context.Context, running func(name string) bool) []Task

// idlePlanInterval is the longest time between two calls of a plan that returns no tasks.
const idlePlanInterval = 30 * time.Second

// NewRunner returns a runner for the tasks of plan. changed is Control.Changed.
func NewRunner(leads func() bool, changed func() <-chan struct{}, plan Plan) *Runner {
	return &Runner{leads: leads, changed: changed, plan: plan, wake: make(chan struct{}, 1)}
}

// Wake makes the runner call its plan without delay. It does not block.
func (r *Runner) Wake() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Run is the runner's Job. It returns after all tasks have returned.
func (r *Runner) Run(ctx context.Context) {
	type worker struct {
		generation uint64
		stop       context.CancelFunc
		done       chan struct{}
	}
	workers := map[string]*worker{}
	var all sync.WaitGroup
	defer all.Wait()
	for ctx.Err() == nil {
		for name, w := range workers {
			select {
			case <-w.done:
				delete(workers, name)
			default:
			}
		}
		var tasks []Task
		changed := r.changed()
		leads := r.leads()
		if leads {
			tasks = r.plan(ctx, func(name string) bool { return workers[name] != nil })
		}
		unwanted := maps.Clone(workers)
		for _, task := range tasks {
			switch w := workers[task.Name]; {
			case w != nil && w.generation == task.Generation:
				delete(unwanted, task.Name)
			case w == nil && task.Run != nil:
				ctx, stop := context.WithCancel(ctx)
				w = &worker{task.Generation, stop, make(chan struct{})}
				workers[task.Name] = w
				all.Go(func() {
					defer stop()
					task.Run(ctx)
					// A successor starts immediately, but a task that has failed waits for the next tick.
					if close(w.done); ctx.Err() != nil {
						r.Wake()
					}
				})
			}
		}
		for _, w := range unwanted {
			w.stop()
		}
		if leads && len(tasks)+len(workers) == 0 && !r.awaitChange(ctx, changed) {
			continue
		}
		select {
		case <-ctx.Done():
		case <-r.wake:
		case <-time.After(tick.Next(time.Second)):
		}
	}
}

// awaitChange waits while the runner has nothing to do. It returns true if the control plane has
// changed, and false if the wait has ended for another reason.
func (r *Runner) awaitChange(ctx context.Context, changed <-chan struct{}) bool {
	select {
	case <-changed:
		return true
	case <-ctx.Done():
	case <-r.wake:
	case <-time.After(tick.Next(idlePlanInterval)):
	}
	return false
}
