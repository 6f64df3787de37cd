package rebalance_test

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/health"
)

func TestRestartDoesNotRepeatTheCheckAfterARebuild(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(7)
	w.Heal()
	w.Replace(1, 6)
	ctx, interrupt := context.WithCancel(t.Context())
	check := w.Healer.Parts.Check
	onRequestsSaved := check.RequestsSaved
	check.RequestsSaved = func(ctx context.Context) { onRequestsSaved(ctx); interrupt() }
	if err := w.Healer.Work(ctx); err == nil || len(w.Replaces.List()) > 0 {
		t.Fatalf("test setup: want a finished rebuild and an interrupted integrity check, got %+v", w.Healer.Status())
	}
	w.Reborn()
	w.Heal()
	if status := w.Check(); status.State != health.StateHealthy || w.Healer.Parts.Doubts.CheckRequested() {
		t.Errorf("after the interrupted check has finished, the status is %+v, want healthy with no further integrity check requested", status)
	}
}
