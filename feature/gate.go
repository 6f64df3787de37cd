package feature

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// versionPollInterval is how often a waiting job checks whether the cluster has been finalized.
const versionPollInterval = time.Second

// Gated returns a copy of m that enforces m.Requires. Until the cluster supports that feature, the
// POST routes of the copy fail and its jobs wait.
func (m Module) Gated(gate upgrade.Gate) Module {
	if m.Requires == nil {
		return m
	}
	check := func() error {
		if gate.Supports(m.Requires) {
			return nil
		}
		return m.Requires.NotFinalized(m.Name, errs.Precondition)
	}
	m.Routes, m.Jobs = slices.Clone(m.Routes), slices.Clone(m.Jobs)
	for i, route := range m.Routes {
		if route.Method != http.MethodGet {
			m.Routes[i] = route.Guard(check)
		}
	}
	for i, job := range m.Jobs {
		m.Jobs[i] = func(ctx context.Context) {
			tick := time.NewTicker(versionPollInterval)
			defer tick.Stop()
			for check() != nil {
				select {
				case <-tick.C:
				case <-ctx.Done():
					return
				}
			}
			job(ctx)
		}
	}
	return m
}
