package verify

import (
	"context"

	"github.com/ostraka/ostraka/upkeep/health"
)

// KeepLost is the previous name of SaveLostList.
//
// Deprecated: Use SaveLostList.
func (c *Check) KeepLost(ctx context.Context) error {
	return c.SaveLostList(ctx)
}

// Standing is the previous name of CurrentStatus.
//
// Deprecated: Use CurrentStatus.
func (c *Check) Standing() (checkState, health.Job, verificationCoverage) {
	return c.CurrentStatus()
}
