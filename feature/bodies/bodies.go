// Package bodies reports on the process's budget for request and response bodies, and on its request
// slots: in metrics, in a finding, and in the log. Package budget enforces the limits.
package bodies

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/retry"
)

const (
	warnFor     = 5 * time.Minute // how long a rejection stays in the warnings
	logInterval = time.Minute
)

var (
	limitBytes = describe("ostraka_budget_limit_bytes", "Memory of a share of the budget for request and response bodies.")
	usedBytes  = describe("ostraka_budget_used_bytes", "Memory that is reserved in a share of the budget.")
	limitFiles = describe("ostraka_budget_limit_files", "Open shard files that a share of the budget allows.")
	usedFiles  = describe("ostraka_budget_used_files", "Open shard files that are reserved in a share of the budget.")
	admitted   = describe("ostraka_budget_admitted_streams", "Transfers that run in a share of the budget.")
	waiting    = describe("ostraka_budget_waiting_streams", "Transfers that wait for a share of the budget.")
	rejected   = describe("ostraka_budget_rejected_total", "Requests that were rejected because a share of the budget was exhausted. The share `requests` is the limit on concurrent requests.")
)

func describe(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"share"}, nil)
}

// Module returns the feature.
func Module(env feature.Env) feature.Module {
	r := reporter{env.Budget}
	logExhaustion := func(ctx context.Context) {
		for retry.Sleep(ctx, logInterval) {
			for _, text := range r.exhausted(logInterval) {
				env.Logger.Warn(text)
			}
		}
	}
	return feature.Module{
		Name:     "bodies",
		Metrics:  []prometheus.Collector{r},
		Jobs:     []feature.Job{logExhaustion},
		Findings: func() []doctor.Finding { return doctor.Warn(doctor.RequestsRejected, r.exhausted(warnFor)...) },
	}
}

type reporter struct{ budget *budget.Budget }

// exhausted describes the limits that have rejected a request within d.
func (r reporter) exhausted(d time.Duration) (list []string) {
	if r.budget.SlotRejections().Within(d) {
		list = append(list, "this server recently rejected requests at its limit on concurrent requests; reduce the clients' concurrency, or add servers")
	}
	for k := range budget.Kinds {
		if r.budget.Stats(k).Rejected.Within(d) {
			list = append(list, "this server recently rejected transfers because the share `"+k.String()+
				"` of its budget was exhausted; look for slow clients, or raise --memory-limit or the open file limit")
		}
	}
	return list
}

// Describe implements prometheus.Collector.
func (reporter) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{limitBytes, usedBytes, limitFiles, usedFiles, admitted, waiting, rejected} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (r reporter) Collect(out chan<- prometheus.Metric) {
	out <- prometheus.MustNewConstMetric(rejected, prometheus.CounterValue, float64(r.budget.SlotRejections().Total()), "requests")
	for k := range budget.Kinds {
		s := r.budget.Stats(k)
		out <- prometheus.MustNewConstMetric(rejected, prometheus.CounterValue, float64(s.Rejected.Total()), k.String())
		for d, value := range map[*prometheus.Desc]int64{limitBytes: s.Limit.Bytes, usedBytes: s.Used.Bytes,
			limitFiles: s.Limit.Files, usedFiles: s.Used.Files, admitted: s.Admitted, waiting: s.Waiting} {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), k.String())
		}
	}
}
