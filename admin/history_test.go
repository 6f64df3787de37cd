package admin

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/s3api"
)

func TestHistoryReportsRatesAndLatencies(t *testing.T) {
	f := newFake()
	m := NewMetrics(Sources{Drives: f, Samples: infos(nil), Backlog: f, Healer: fakeHealer{f}})
	h := NewHistory(m)
	past := func(now time.Time, length time.Duration) *adminapi.Past {
		return PastOf([]*Counts{h.Counts(now, length)}, now, length)
	}
	if p := past(time.Now(), time.Hour); len(p.At) != 0 {
		t.Errorf("the history before the first sample is %+v, want it empty", p)
	}
	answer := func(n, status int, first time.Duration, in, out int64) {
		for range n {
			m.Observe(context.Background(), &s3api.Record{Operation: "GetObject", Status: status, FirstByte: first, BytesIn: in, BytesOut: out})
		}
	}
	at := time.Unix(1000, 0)
	// This response precedes the first sample, so it must not count.
	answer(7, 200, time.Second, 5, 5)
	h.Keep(at)
	answer(60, 200, 2*time.Millisecond, 0, 1000)
	answer(15, 404, 2*time.Millisecond, 0, 0)
	answer(15, 503, 800*time.Millisecond, 30, 0)
	h.Keep(at.Add(30 * time.Second))
	h.Keep(at.Add(60 * time.Second))
	p := past(at.Add(65*time.Second), time.Hour)
	if len(p.At) != 2 || p.Step != 30 || p.At[0] != 1030 || p.Requests[0] != 3 || p.Refused[0] != 0.5 || p.Failed[0] != 0.5 || p.Sent[0] != 2000 || p.Received[0] != 15 {
		t.Fatalf("%+v", p)
	}
	if m := *p.Median[0]; m < .001 || m > .0025 {
		t.Errorf("the median is %v, want 0.001 to 0.0025", m)
	}
	if m := *p.P99[0]; m < .5 || m > 1 {
		t.Errorf("the 99th percentile is %v, want 0.5 to 1", m)
	}
	if p.Requests[1] != 0 || p.Median[1] != nil {
		t.Errorf("a step without requests is %+v, want a rate of 0 and no median", p)
	}
}

func TestHistoryRetainsOneDay(t *testing.T) {
	f := newFake()
	m := NewMetrics(Sources{Drives: f, Samples: infos(nil), Backlog: f, Healer: fakeHealer{f}})
	h := NewHistory(m)
	at := time.Unix(0, 0)
	for i := range maxHistorySteps + 100 {
		m.Observe(context.Background(), &s3api.Record{Operation: "GetObject", Status: 200})
		h.Keep(at.Add(time.Duration(i) * HistoryStep))
	}
	if len(h.seen) != maxHistorySteps+1 {
		t.Errorf("%d steps are retained, want maxHistorySteps+1", len(h.seen))
	}
	for _, hours := range []int{1, 5, 24} {
		now, length := at.Add(time.Duration(maxHistorySteps+99)*HistoryStep+7*time.Second), time.Duration(hours)*time.Hour
		p := PastOf([]*Counts{h.Counts(now, length)}, now, length)
		covered := float64(len(p.At)) * p.Step
		if len(p.At) > historyPoints || math.Abs(covered-float64(hours)*3600) > p.Step ||
			p.At[len(p.At)-1] != int64(maxHistorySteps+99)*30 {
			t.Errorf("%d hours: got %d steps of %v s, want steps that cover the period", hours, len(p.At), p.Step)
		}
		for i, r := range p.Requests {
			if math.Abs(r-1.0/30) > 1e-9 {
				t.Fatalf("%d hours: step %d has %v requests per second, want 1/30", hours, i, r)
			}
		}
	}
}

func TestHistoriesOfSeveralProcessesAreAddedUp(t *testing.T) {
	counts := func(requests, within float64) (c [countAll]float64) {
		c[countRequests] = requests
		for i := range latencies {
			c[countWithin+i] = requests
			if latencies[i] < within {
				c[countWithin+i] = 0
			}
		}
		c[countAll-1] = requests
		return c
	}
	now := time.Unix(10_000, 0)
	old := &Counts{Ago: []float64{125, 95, 65, 35, 5}, Counts: [][countAll]float64{counts(0, 1), counts(30, 1), counts(60, 1), counts(90, 1), counts(120, 1)}}
	young := &Counts{Ago: []float64{50, 20}, Counts: [][countAll]float64{counts(0, .001), counts(300, .001)}}
	// These counts are malformed, as counts from a node with a different version might be.
	other := &Counts{Ago: []float64{1, 2, 3}, Counts: [][countAll]float64{{}}}
	p := PastOf([]*Counts{old, young, other, nil}, now, time.Hour)
	want := []float64{1, 1, 11} // rates for the steps that start 110, 80 and 50 seconds ago
	if len(p.At) != len(want) || p.At[2] != 9980 {
		t.Fatalf("%+v", p)
	}
	for i, r := range p.Requests {
		if math.Abs(r-want[i]) > 1e-9 {
			t.Errorf("step %d has %v requests per second, want %v", i, r, want[i])
		}
	}
	if *p.Median[0] <= .5 || *p.Median[2] > .001 {
		t.Errorf("the median latencies are %v and then %v, want more than 0.5 and at most 0.001", *p.Median[0], *p.Median[2])
	}
}
