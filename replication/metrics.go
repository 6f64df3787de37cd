package replication

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// collector exports the backlog on the leader, and the transfers on every storage node.
type collector struct {
	service *Service
	named   bool // if false, all destinations are combined under empty labels

	pending, bytes, failed, watermark, sent, sentBytes, errors *prometheus.Desc
}

func newCollector(s *Service, named bool) *collector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"bucket", "destination"}, nil)
	}
	const leader = " Only the control plane leader reports this metric."
	return &collector{
		service: s, named: named,
		pending: desc("ostraka_replication_pending_objects", "Versions and deletions that are not replicated yet, including failed ones."+leader),
		bytes:   desc("ostraka_replication_pending_bytes", "Size of the versions that are not replicated yet."+leader),
		failed:  desc("ostraka_replication_failed_objects", "Versions and deletions that failed to replicate and need a manual retry."+leader),
		watermark: desc("ostraka_replication_watermark_timestamp_seconds",
			"Unix time up to which replication is complete, or 0 if unknown."+leader),
		sent:      desc("ostraka_replication_sent_total", "Object changes that this process has replicated to the destination."),
		sentBytes: desc("ostraka_replication_sent_bytes_total", "Bytes of object versions that this process has replicated to the destination."),
		errors:    desc("ostraka_replication_errors_total", "Replication attempts by this process that failed and will be retried."),
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.pending, c.bytes, c.failed, c.watermark, c.sent, c.sentBytes, c.errors} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	type series struct {
		desc                *prometheus.Desc
		kind                prometheus.ValueType
		bucket, destination string
	}
	values := map[series]float64{}
	add := func(key series, value float64) {
		if !c.named {
			key.bucket, key.destination = "", ""
		}
		if old, ok := values[key]; ok && key.desc == c.watermark {
			values[key] = min(old, value)
		} else {
			values[key] += value
		}
	}
	s := c.service
	for _, l := range s.sender.Lanes() {
		for desc, n := range map[*prometheus.Desc]uint64{c.sent: l.Sent, c.sentBytes: l.Bytes, c.errors: l.Errors} {
			add(series{desc, prometheus.CounterValue, l.Bucket, l.Destination}, float64(n))
		}
	}
	if s.env.Control.Leads() {
		for _, b := range object.NewReplicator(s.env.Engine.Objects).Buckets() {
			surveys := s.sender.StatusesOf(b)
			for _, destination := range b.Config.Replication().Destinations() {
				x := findSurvey(surveys, destination)
				gauges := map[*prometheus.Desc]int64{}
				if !x.Surveyed.IsZero() {
					gauges[c.pending], gauges[c.bytes], gauges[c.failed] = x.Pending, x.Bytes, x.Failed
				}
				if rule := b.Config.Replication().EnabledRule(destination); rule != nil {
					gauges[c.watermark] = watermarkGauge(x.Watermark, s.sender.EvidenceOf(b, rule))
				}
				for desc, n := range gauges {
					add(series{desc, prometheus.GaugeValue, b.Name, destination}, float64(n))
				}
			}
		}
	}
	for key, value := range values {
		ch <- prometheus.MustNewConstMetric(key.desc, key.kind, value, key.bucket, key.destination)
	}
}

// watermarkGauge returns the value of the watermark's metric. Unlike in the status, only an overdue outage
// holds it back, or a destination that runs only at night would cause alerts.
func watermarkGauge(watermark time.Time, e replicate.Evidence) int64 {
	if e.SuggestsLoss() {
		return 0
	}
	if e.Overdue && e.Answered.Before(watermark) {
		watermark = e.Answered
	}
	return max(watermark.Unix(), 0)
}
