package admin

import (
	"bytes"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/s3api"
)

func emptyHistory() *History {
	f := newFake()
	return NewHistory(NewMetrics(Sources{Drives: f, Samples: infos(nil), Backlog: f, Healer: fakeHealer{f}}))
}

// serveSteps records one step for each element of requests, and returns the end of the last step.
func serveSteps(t *testing.T, h *History, start time.Time, requests ...int) time.Time {
	h.Keep(start)
	for _, n := range requests {
		for range n {
			h.metrics.Observe(t.Context(), &s3api.Record{Operation: "GetObject", Status: 200, FirstByte: 2 * time.Millisecond, BytesOut: 10})
		}
		start = start.Add(HistoryStep)
		h.Keep(start)
	}
	return start
}

func pastDay(h *History, now time.Time) *adminapi.Past {
	return PastOf([]*Counts{h.Counts(now, 24*time.Hour)}, now, 24*time.Hour)
}

func TestRestoredHistoryContinues(t *testing.T) {
	first := emptyHistory()
	stopped := serveSteps(t, first, time.Unix(1_000_000, 0), 30, 60)
	saved := first.Save(stopped)
	older := emptyHistory()
	outdated := older.Save(serveSteps(t, older, time.Unix(999_000, 0), 90))

	for _, c := range []struct {
		name     string
		downtime time.Duration
		saved    [][]byte
		fails    bool
		want     []float64 // requests per second; the last step is that of the new process
	}{
		{name: "immediate restart", saved: [][]byte{saved}, want: []float64{1, 2, 3}},
		{name: "downtime", downtime: time.Minute, saved: [][]byte{saved}, want: []float64{1, 2, 0, 0, 3}},
		{name: "downtime of half a step", downtime: 15 * time.Second, saved: [][]byte{saved}, want: []float64{0.5, 1.5, 1, 3}},
		{name: "clock set back", downtime: -time.Hour, saved: [][]byte{saved}, want: []float64{1, 2, 3}},
		{name: "downtime of two days", downtime: 48 * time.Hour, saved: [][]byte{saved}, want: []float64{3}},
		{name: "nothing saved", want: []float64{3}},
		{name: "outdated copies", saved: [][]byte{outdated, saved, outdated}, want: []float64{1, 2, 3}},
		{name: "truncated copy", saved: [][]byte{saved, saved[:len(saved)-1]}, fails: true, want: []float64{1, 2, 3}},
		{name: "later version", saved: [][]byte{append([]byte{2}, saved[1:]...)}, fails: true, want: []float64{3}},
		{name: "no samples", saved: [][]byte{{1, 0}}, fails: true, want: []float64{3}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := emptyHistory()
			started := stopped.Add(c.downtime)
			if err := h.Restore(started, c.saved...); (err != nil) != c.fails {
				t.Errorf("Restore returned %v, want failure: %v", err, c.fails)
			}
			p := pastDay(h, serveSteps(t, h, started, 90))
			if !slices.Equal(p.Requests, c.want) {
				t.Fatalf("got the rates %v, want %v", p.Requests, c.want)
			}
			if p.Sent[0] != 10*c.want[0] || *p.Median[0] < .001 || *p.Median[0] > .0025 {
				t.Errorf("the first step sent %v bytes per second, with a median of %v s", p.Sent[0], *p.Median[0])
			}
		})
	}
}

func TestHistoryWithoutRequestsIsNotSaved(t *testing.T) {
	h := emptyHistory()
	if saved := h.Save(serveSteps(t, h, time.Unix(1000, 0), 0, 0)); saved != nil {
		t.Errorf("saved %d bytes, want none", len(saved))
	}
}

func TestBusyDayFitsOnADriveAndSurvivesRepeatedRestarts(t *testing.T) {
	const perStep = 3e7 // a million requests per second, of 100 kB each
	now := time.Unix(1_800_000_000, 0)
	h := emptyHistory()
	for i := maxHistorySteps; i > 0; i-- {
		sample := totals{at: now.Add(-time.Duration(i) * HistoryStep)}
		for k := range sample.counts {
			sample.counts[k] = -perStep * float64(i)
		}
		sample.counts[countReceived] *= 1e5
		sample.counts[countSent] *= 1e5
		h.seen = append(h.seen, sample)
	}
	for restart := range 3 {
		saved := h.Save(now)
		if len(saved) > disk.MaxJob {
			t.Fatalf("restart %d: saved %d bytes, want at most %d", restart, len(saved), disk.MaxJob)
		}
		h = emptyHistory()
		if err := h.Restore(now, saved); err != nil {
			t.Fatal(err)
		}
	}
	h.Keep(now)
	p := pastDay(h, now)
	if len(p.At) != historyPoints {
		t.Fatalf("got %d points, want %d", len(p.At), historyPoints)
	}
	for i, rate := range p.Requests {
		if want := perStep / HistoryStep.Seconds(); math.Abs(rate-want) > 1 {
			t.Fatalf("step %d has %v requests per second, want %v", i, rate, want)
		}
	}
}

// Later releases must read these bytes, or change savedHistoryVersion.
func TestSavedHistoryFormat(t *testing.T) {
	h := emptyHistory()
	start := time.UnixMilli(0)
	h.Keep(start)
	request := &s3api.Record{Operation: "GetObject", Status: 404, FirstByte: 2 * time.Millisecond, BytesIn: 3, BytesOut: 4}
	h.metrics.Observe(t.Context(), request)
	want := slices.Concat(
		[]byte{1, 100}, // version, time
		[]byte{100}, make([]byte, 24),
		[]byte{0, 2, 2, 0, 6, 8}, make([]byte, 4), bytes.Repeat([]byte{2}, 15),
	)
	if got := h.Save(start.Add(50 * time.Millisecond)); !bytes.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}
