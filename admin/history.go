package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

// HistoryStep is the sampling interval of History, which retains one day.
const HistoryStep = 30 * time.Second

const (
	maxHistorySteps = int(24 * time.Hour / HistoryStep)
	historyPoints   = 240 // maximum number of points in a response
	othersWait      = 2 * time.Second
)

// These are the indexes of the request counters in a sample. The counters from countWithin on form
// a histogram of the time to first byte: one cumulative counter for each bound in latencies,
// followed by the total number of requests.
const (
	countRequests = iota
	countRejected
	countFailed
	countReceived
	countSent
	countWithin
	countAll = countWithin + 19
)

// History records the rate, latency and errors of this process's requests, so that the console can
// draw charts without Prometheus. It samples the metrics periodically, and adds no cost to
// requests.
type History struct {
	metrics *Metrics

	mu   sync.Mutex // guards seen
	seen []totals   // oldest first
}

// totals is one sample of the counters.
type totals struct {
	at     time.Time
	counts [countAll]float64
}

// NewHistory returns an empty History that samples m.
func NewHistory(m *Metrics) *History { return &History{metrics: m} }

// Keep records a sample. Run calls it every HistoryStep.
func (h *History) Keep(now time.Time) {
	t := totals{now, h.metrics.counts()}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.seen) > maxHistorySteps {
		h.seen = append(h.seen[:0], h.seen[1:]...)
	}
	h.seen = append(h.seen, t)
}

// counts returns the current values of the request counters.
func (m *Metrics) counts() (t [countAll]float64) {
	forEachMetric(m.requests, func(x *dto.Metric) {
		n := x.GetCounter().GetValue()
		t[countRequests] += n
		for _, l := range x.GetLabel() {
			if l.GetName() == "status" {
				switch status, _ := strconv.Atoi(l.GetValue()); {
				case status >= 500:
					t[countFailed] += n
				case status >= 400:
					t[countRejected] += n
				}
			}
		}
	})
	forEachMetric(m.first, func(x *dto.Metric) {
		for i, b := range x.GetHistogram().GetBucket() {
			t[countWithin+i] += float64(b.GetCumulativeCount())
		}
		t[countAll-1] += float64(x.GetHistogram().GetSampleCount())
	})
	forEachMetric(m.received, func(x *dto.Metric) { t[countReceived] = x.GetCounter().GetValue() })
	forEachMetric(m.sent, func(x *dto.Metric) { t[countSent] = x.GetCounter().GetValue() })
	return t
}

func forEachMetric(c prometheus.Collector, see func(*dto.Metric)) {
	ch := make(chan prometheus.Metric, 64)
	go func() { // exits once the loop below has drained ch
		defer close(ch)
		c.Collect(ch)
	}()
	for m := range ch {
		var d dto.Metric
		if m.Write(&d) == nil {
			see(&d)
		}
	}
}

// Counts is a series of samples from one process, oldest first, in a form that can be summed across
// processes. Times are relative, so clocks need not agree.
type Counts struct {
	Ago    []float64           `json:"ago_seconds"`
	Counts [][countAll]float64 `json:"counts"`
}

// stepsPerPoint returns how many steps to merge into one point so that n steps fit in a response.
func stepsPerPoint(n int) int { return max((n+historyPoints-1)/historyPoints, 1) }

// Counts returns the samples of the most recent period of the given length.
func (h *History) Counts(now time.Time, length time.Duration) *Counts {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := &Counts{}
	n := min(int(length/HistoryStep), len(h.seen)-1)
	join := stepsPerPoint(n)
	for i := len(h.seen) - 1 - n/join*join; i >= 0 && i < len(h.seen); i += join {
		c.Ago = append(c.Ago, now.Sub(h.seen[i].at).Seconds())
		c.Counts = append(c.Counts, h.seen[i].counts)
	}
	return c
}

// at returns the values that the counters had the given number of seconds ago. It interpolates
// linearly between samples, and treats the counters as constant before the first sample and after
// the last.
func (c *Counts) at(ago float64) [countAll]float64 {
	i, exact := slices.BinarySearchFunc(c.Ago, ago, func(a, ago float64) int { return cmp.Compare(ago, a) })
	switch {
	case i == len(c.Ago):
		return c.Counts[i-1]
	case exact || i == 0:
		return c.Counts[i]
	}
	part := (c.Ago[i-1] - ago) / (c.Ago[i-1] - c.Ago[i])
	t := c.Counts[i-1]
	for k := range t {
		t[k] += part * (c.Counts[i][k] - t[k])
	}
	return t
}

// valid reports whether c is well formed. It may have come from a process with a different version.
func (c *Counts) valid() bool {
	return c != nil && len(c.Ago) > 0 && len(c.Ago) == len(c.Counts) && slices.IsSortedFunc(c.Ago, func(a, b float64) int { return cmp.Compare(b, a) })
}

// PastOf sums the counters of several processes over the most recent period of the given length, in
// at most historyPoints steps.
func PastOf(all []*Counts, now time.Time, length time.Duration) *adminapi.Past {
	p := &adminapi.Past{At: []int64{}, Requests: []float64{}, Refused: []float64{}, Failed: []float64{}, Received: []float64{}, Sent: []float64{}, Median: []*float64{}, P99: []*float64{}}
	all = slices.DeleteFunc(slices.Clone(all), func(c *Counts) bool { return !c.valid() })
	// first is the age of the oldest sample, and last is the age of the most recent time for which
	// all processes have samples.
	var first, last float64
	for _, c := range all {
		first, last = max(first, c.Ago[0]), max(last, c.Ago[len(c.Ago)-1])
	}
	// A stalled process must not hide the others' recent samples.
	last = min(last, 2*HistoryStep.Seconds())
	known := min(first-last, length.Seconds())
	step := float64(stepsPerPoint(int(known/HistoryStep.Seconds()+0.01))) * HistoryStep.Seconds()
	p.Step = step
	steps := int(known/step + 0.01)
	for i := steps; i > 0; i-- {
		from, to := last+float64(i)*step, last+float64(i-1)*step
		var grew [countAll]float64
		for _, c := range all {
			a, b := c.at(from), c.at(to)
			for k := range grew {
				grew[k] += b[k] - a[k]
			}
		}
		addPoint(p, now.Add(-time.Duration(to*float64(time.Second))), &grew)
	}
	return p
}

func addPoint(p *adminapi.Past, at time.Time, grew *[countAll]float64) {
	p.At = append(p.At, at.Round(time.Second).Unix())
	p.Requests = append(p.Requests, grew[countRequests]/p.Step)
	p.Refused = append(p.Refused, grew[countRejected]/p.Step)
	p.Failed = append(p.Failed, grew[countFailed]/p.Step)
	p.Received = append(p.Received, grew[countReceived]/p.Step)
	p.Sent = append(p.Sent, grew[countSent]/p.Step)
	p.Median = append(p.Median, quantile(grew, 0.5))
	p.P99 = append(p.P99, quantile(grew, 0.99))
}

// quantile estimates a quantile of the time to first byte from the histogram. It returns nil if
// there were no requests.
func quantile(grew *[countAll]float64, part float64) *float64 {
	all := grew[countAll-1]
	if all < 1e-6 {
		return nil
	}
	rank, before, from := part*all, 0.0, 0.0
	for i, to := range latencies {
		if n := grew[countWithin+i]; n >= rank && n > before {
			return new(from + (to-from)*(rank-before)/(n-before))
		} else {
			before, from = n, to
		}
	}
	return &latencies[len(latencies)-1] // a lower bound
}

// OtherHistories fetches the request statistics of the other processes in the cluster. silent names
// the processes that did not respond before ctx was done.
type OtherHistories func(ctx context.Context, length time.Duration) (all []*Counts, silent []string)

func (h *Handler) history(r *http.Request) (*adminapi.Past, error) {
	const op = "admin.history"
	q := r.URL.Query()
	hours := 24
	if text := q.Get("hours"); text != "" {
		var err error
		if hours, err = strconv.Atoi(text); err != nil || hours < 1 || hours > 24 {
			return nil, errs.E(op, errs.Invalid, "hours must be a number from 1 to 24")
		}
	}
	together, err := boolParameter(op, "all", q.Get("all"))
	if err != nil {
		return nil, err
	}
	length := time.Duration(hours) * time.Hour
	all := []*Counts{h.History.Counts(h.Now(), length)}
	if !together {
		return PastOf(all, h.Now(), length), nil
	}
	var silent []string
	if h.Histories != nil {
		ctx, cancel := context.WithTimeout(r.Context(), othersWait)
		defer cancel()
		var others []*Counts
		others, silent = h.Histories(ctx, length)
		all = append(all, others...)
	}
	p := PastOf(all, h.Now(), length)
	p.Processes, p.Silent = len(all), silent
	return p, nil
}

// Run records samples until ctx is done.
func (h *History) Run(ctx context.Context) {
	tick := time.NewTicker(HistoryStep)
	defer tick.Stop()
	h.Keep(time.Now())
	for {
		select {
		case now := <-tick.C:
			h.Keep(now)
		case <-ctx.Done():
			return
		}
	}
}
