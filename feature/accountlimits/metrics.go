package accountlimits

import "github.com/prometheus/client_golang/prometheus"

var (
	usedBytes = prometheus.NewDesc("ostraka_control_plane_used_bytes",
		"Size of the IAM, bucket and cluster configuration.", nil, nil)
	capacityBytes = prometheus.NewDesc("ostraka_control_plane_capacity_bytes",
		"Size limit of the control plane. When it is reached, tenant accounts cannot add configuration.", nil, nil)
	limitRatio = prometheus.NewDesc("ostraka_account_limit_used_ratio",
		"Fraction of its limit that a tenant account has used. The limit label is 'bytes' (configuration size) or 'buckets'.", []string{"account", "limit"}, nil)
)

// collector exports the control plane usage.
type collector struct {
	s          service
	perAccount bool // If false, only the highest ratios are exported, with an empty account label.
}

func (collector) Describe(out chan<- *prometheus.Desc) {
	out <- usedBytes
	out <- capacityBytes
	out <- limitRatio
}

func (c collector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	report := c.s.report()
	gauge(usedBytes, float64(report.UsedBytes))
	gauge(capacityBytes, float64(report.CapacityBytes))
	type series struct{ account, limit string }
	ratios := map[series]float64{}
	for _, a := range report.Accounts {
		if a.MaxBytes == 0 {
			continue
		}
		if !c.perAccount {
			a.Account = ""
		}
		size, buckets := series{a.Account, "bytes"}, series{a.Account, "buckets"}
		ratios[size] = max(ratios[size], float64(a.Bytes)/float64(a.MaxBytes))
		ratios[buckets] = max(ratios[buckets], float64(a.Buckets)/float64(a.MaxBuckets))
	}
	for s, ratio := range ratios {
		gauge(limitRatio, ratio, s.account, s.limit)
	}
}
