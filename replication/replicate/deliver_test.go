package replicate_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/object"
)

// laggingState is the control plane of a node to which every reply reports newer settings.
type laggingState struct {
	reports  atomic.Uint64
	canFetch atomic.Bool
}

func (s *laggingState) Mark() freshness.Mark { return freshness.Mark{Reports: s.reports.Add(1)} }

func (s *laggingState) CatchUp(ctx context.Context, _ freshness.Mark) error { return s.Prove(ctx) }

func (s *laggingState) Prove(context.Context) error {
	if s.canFetch.Load() {
		return nil
	}
	return errs.E("test", errs.Unavailable, "cannot fetch the settings")
}

func TestNodeThatMayHaveMissedARevocationSendsNothing(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		state := new(laggingState)
		w.freshness = state
		w.start()
		w.put("key", "data")
		pass(5 * time.Minute)
		if got := w.remote.count(); got != 0 {
			w.t.Errorf("%d keys have arrived while the settings were outdated, want 0", got)
		}

		state.canFetch.Store(true)
		w.wait()
		w.want(map[string][]string{"key": {"data"}})
	})
}
