package admin

import (
	"os"
	"regexp"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// The Grafana dashboard and the Prometheus alerts must refer only to metrics that exist. A wrong
// name yields an empty panel, which an operator could mistake for a healthy store.
func TestDashboardAndAlertsUseExistingMetrics(t *testing.T) {
	m := NewMetrics(Sources{})
	descs := make(chan *prometheus.Desc, 1000)
	m.registry.Describe(descs)
	close(descs)
	known := map[string]bool{"ostraka_requests_in_flight": true} // added by package server
	for _, name := range []string{                               // These metrics are defined by the limits module.
		"ostraka_control_plane_used_bytes", "ostraka_control_plane_capacity_bytes", "ostraka_account_limit_used_ratio",
	} {
		known[name] = true
	}
	for _, name := range []string{"pending_objects", "pending_bytes", "failed_objects", "watermark_timestamp_seconds"} {
		known["ostraka_replication_"+name] = true // These metrics are defined by the replication module.
	}
	known["ostraka_control_plane_lag_seconds"], known["ostraka_settings_unconfirmed"] = true, true // added by package server
	known["ostraka_budget_rejected_total"] = true                                                  // defined by the bodies module
	known["ostraka_backup_failing"] = true                                                         // defined by the backup module
	known["ostraka_findings"] = true
	for _, name := range []string{"lost_total", "abandoned_total"} {
		known["ostraka_notifications_"+name] = true // These metrics are defined by the notify module.
	}
	for d := range descs {
		if name := regexp.MustCompile(`fqName: "([^"]+)"`).FindStringSubmatch(d.String()); name != nil {
			known[name[1]] = true
		}
	}
	for _, file := range []string{"../deploy/grafana/ostraka.json", "../deploy/prometheus/alerts.yaml"} {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\bostraka_[a-z_]+`).FindAllString(string(raw), -1)
		if len(names) < 10 {
			t.Errorf("%s references only %d metrics, want at least 10", file, len(names))
		}
		for _, name := range names {
			if base := regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(name, ""); !known[name] && !known[base] {
				t.Errorf("%s: there is no metric %s", file, name)
			}
		}
	}
}
