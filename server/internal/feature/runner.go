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
	leads func() bool
	plan  Plan
	wake  chan struct{}
}

// Plan returns the tasks that should run. A running task that it omits is canceled. Only the leader
// calls it, about once per second and never concurrently. running reports whether a task has yet to return.
type Plan func(ctx context.Context, running func(name string) bool) []Task

// NewRunner returns a runner for the tasks of plan.
func NewRunner(leads func() bool, plan Plan) *Runner {
	return &Runner{leads: leads, plan: plan, wake: make(chan struct{}, 1)}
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
		if r.leads() {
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
		select {
		case <-ctx.Done():
		case <-r.wake:
		case <-time.After(tick.Next(time.Second)):
		}
	}
}
