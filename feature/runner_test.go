package feature

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRunnerRunsOneGenerationOnTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leads atomic.Bool
		var wanted, running atomic.Uint64
		fail := make(chan struct{})
		r := NewRunner(leads.Load, func() <-chan struct{} { return nil }, func(context.Context, func(string) bool) []Task {
			generation := wanted.Load()
			return []Task{{Name: "a", Generation: generation, Run: func(ctx context.Context) {
				if other := running.Swap(generation); other != 0 {
					t.Errorf("generation %d started while %d was running", generation, other)
				}
				select {
				case <-ctx.Done():
				case <-fail:
				}
				running.Store(0)
			}}}
		})
		go r.Run(t.Context())
		for _, step := range []struct {
			name   string
			change func()
			want   uint64
		}{
			{"follower", func() { wanted.Store(1); r.Wake() }, 0},
			{"leader", func() { leads.Store(true); r.Wake() }, 1},
			{"new generation", func() { wanted.Store(2); r.Wake() }, 2},
			{"failure", func() { fail <- struct{}{} }, 0},
			{"next tick", func() { <-time.After(2 * time.Second) }, 2},
			{"lost leadership", func() { leads.Store(false); r.Wake() }, 0},
		} {
			step.change()
			if synctest.Wait(); running.Load() != step.want {
				t.Fatalf("%s: generation %d is running, want %d", step.name, running.Load(), step.want)
			}
		}
	})
}

func TestIdleRunnerWaitsForAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var plans atomic.Int64
		changed := make(chan struct{})
		r := NewRunner(func() bool { return true }, func() <-chan struct{} { return changed }, func(context.Context, func(string) bool) []Task {
			plans.Add(1)
			return nil
		})
		go r.Run(t.Context())
		<-time.After(idlePlanInterval / 2)
		if got := plans.Load(); got != 1 {
			t.Fatalf("the idle runner has called its plan %d times, want once", got)
		}
		changed <- struct{}{}
		<-time.After(time.Second)
		if synctest.Wait(); plans.Load() != 2 {
			t.Errorf("a second after a change, the runner has called its plan %d times, want twice", plans.Load())
		}
	})
}
