package lifecycle

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/upkeep/lifecycle"
)

// collector exports the lifecycle actions that this process has taken since it started.
type collector struct {
	total          func() lifecycle.Done
	actions, bytes *prometheus.Desc
}

func newCollector(total func() lifecycle.Done) *collector {
	return &collector{
		total: total,
		actions: prometheus.NewDesc("ostraka_lifecycle_actions_total",
			"Lifecycle actions taken by this process, by action: remove, remove_marker, mark (add a delete marker), transition, abort_upload. "+
				"The series with action=failed counts keys that will be retried in the next run.", []string{"action"}, nil),
		bytes: prometheus.NewDesc("ostraka_lifecycle_removed_bytes_total", "Bytes of the object versions that lifecycle rules have removed.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.actions
	ch <- c.bytes
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	d := c.total()
	ch <- prometheus.MustNewConstMetric(c.bytes, prometheus.CounterValue, float64(d.Bytes))
	for action, n := range map[string]int64{
		"remove": d.Versions, "remove_marker": d.Markers, "mark": d.Marked,
		"transition": d.Transitions, "abort_upload": d.Uploads, "failed": d.Failed,
	} {
		ch <- prometheus.MustNewConstMetric(c.actions, prometheus.CounterValue, float64(n), action)
	}
}
