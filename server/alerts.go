package server

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/feature/alerts"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
)

// newAlerts creates the service that sends alerts. Run it once s.admin is set.
func newAlerts(s *stack, cfg *config.Server, targets *alerts.Targets, log *slog.Logger) *alerts.Service {
	c := alerts.Config{
		Settings: &cfg.Alerts,
		Targets:  targets,
		Name:     deploymentName(s, cfg),
		Diagnose: func(ctx context.Context) *doctor.Diagnosis { return s.admin.Diagnosis(ctx) },
		Retired:  func(drive uint16) bool { return s.control.State().Retired(drive) },
		Logger:   log,
	}
	if cfg.ConsoleURL != "" && cfg.ConsoleAddress != config.ConsoleOff {
		c.HealthURL = cfg.ConsoleURL + "/store"
	}
	c.Members = func() (names []string) {
		for _, n := range s.control.State().Nodes() {
			if s.member != nil && n.Roles&cluster.RoleStorage != 0 {
				names = append(names, cmp.Or(n.Name, n.ID.String()))
			}
		}
		return names
	}
	c.Drives = func() (working []alerts.Drive) {
		for _, d := range s.drives.Open() {
			if d.Fault() == nil {
				working = append(working, d)
			}
		}
		return working
	}
	if s.member != nil {
		c.Cluster = peer.NewAlerts(s.member)
	}
	return alerts.New(c)
}

// deploymentName returns the name by which the operator recognizes the deployment in an alert.
func deploymentName(s *stack, cfg *config.Server) string {
	return cmp.Or(alerts.ConfiguredName(cfg, s.member == nil), "cluster "+s.drives.Cluster().String()[:8])
}
