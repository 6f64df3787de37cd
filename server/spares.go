package server

import (
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/internal/config"
)

// newSpares creates the job that uses the hot spares, and adds its warnings to c. Start the job once
// s.admin is set.
func newSpares(s *stack, cfg *config.Server, c *admin.Config, log *slog.Logger) *ops.Spares {
	spares := ops.NewSpares(ops.SparesConfig{
		After: cfg.SpareAfter, Self: s.peers.id(), Control: s.control, Paths: s.drives.Status, Healing: c.Healer.Status, Logger: log,
		Replace: func(ctx context.Context, q *adminapi.ReplaceRequest) (*adminapi.ReplaceAnswer, error) {
			return s.admin.Replace(ctx, q)
		},
	})
	others := c.Warnings
	c.Warnings = func() []string { return append(others(), spares.Warnings()...) }
	return spares
}
