package bench

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestInvalidOptionsAreRejected(t *testing.T) {
	at := func(url string) Target { return Target{Endpoint: url} }
	for name, o := range map[string]Options{
		"endpoint without scheme": {Target: at("127.0.0.1:9000"), MaxOps: 1, Duration: 1, Sizes: []int64{1}},
		"no bound":                {Target: at("http://127.0.0.1:1"), Duration: 1, Sizes: []int64{1}},
		"no size":                 {Target: at("http://127.0.0.1:1"), Duration: 1, MaxOps: 1},
		"an unknown operation":    {Target: at("http://127.0.0.1:1"), Duration: 1, MaxOps: 1, Sizes: []int64{1}, Ops: []string{"put", "patch"}},
	} {
		if _, err := Run(context.Background(), o); err == nil || !strings.HasPrefix(err.Error(), "bench: ") {
			t.Errorf("%s: got %v, want a clear rejection", name, err)
		}
	}
}

func TestReportPrintsTheRatioToTheFloor(t *testing.T) {
	r := Report{Results: []Result{{Op: "PUT", Size: 4096, Ops: 10, CPUMicros: 300, FloorMicro: 100}}}
	var b bytes.Buffer
	if err := r.Print(&b); err != nil || !strings.Contains(b.String(), "3.00") {
		t.Fatalf("got %q, %v; want the ratio 3.00 in it", b.String(), err)
	}
}

// Operations during the warm-up are not counted, and errors are grouped by cause.
func TestPhaseExcludesTheWarmUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &runner{o: Options{Duration: 20 * time.Second}}
		res := r.phase(t.Context(), "PUT", 1, 1, 1<<30, 10*time.Second, func(_ context.Context, _ *client, i int) error {
			<-time.After(time.Second) // the operation's duration
			if i%10 == 9 {
				return errors.Join(io.ErrUnexpectedEOF)
			}
			return nil
		})
		if res.issued != 30 || res.Ops != 18 || res.Errors != 2 || res.Causes[io.ErrUnexpectedEOF.Error()] != 2 || res.PerSecond != 0.9 || res.P50Micros != 1e6 {
			t.Errorf("%d operations were issued with the result %+v, want 18 successes and 2 errors to count", res.issued, res.Result)
		}
	})
}

func TestPhaseCountsAtLeastOneOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &runner{o: Options{Duration: time.Second}}
		res := r.phase(t.Context(), "PUT", 1, 4, 100, time.Second, func(context.Context, *client, int) error {
			time.Sleep(5 * time.Second) // from within the warm-up until after the end
			return nil
		})
		if res.Ops != 4 || res.issued != 8 {
			t.Errorf("%d of %d operations were counted, want 4 of 8", res.Ops, res.issued)
		}
	})
}

func TestASkewedChoicePrefersFewKeys(t *testing.T) {
	for _, skewed := range []bool{false, true} {
		c := &client{rng: rand.New(rand.NewPCG(1, 1)), skewed: skewed}
		first := 0
		for range 10000 {
			if k := c.pick(1000); k < 10 {
				first++
			} else if k >= 1000 {
				t.Fatalf("chose key %d, want one below 1000", k)
			}
		}
		if (first > 2000) != skewed {
			t.Errorf("skewed %v: the first ten of 1000 keys were chosen %d times of 10000, want over 2000 only if skewed", skewed, first)
		}
	}
}

// Ratios are computed per round, so that they are unaffected if the machine slows down.
func TestRatiosAreComputedPerRound(t *testing.T) {
	round := func(cpu float64) []Result {
		x := Result{Op: "GET", Size: 1, Ops: 5, PerSecond: 1 / cpu, CPUMicros: cpu, Errors: 1, Causes: map[string]int{"SlowDown": 1}}
		x.latencies([]time.Duration{time.Duration(cpu) * time.Microsecond})
		return []Result{x}
	}
	var r Report
	r.add(0, [][]Result{round(10), round(100), round(1000)}, [][]Result{round(20), round(200), round(2000)})
	if got := r.Ratios[0]; got.CPU != (Spread{.5, .5, .5}) || got.P50 != (Spread{.5, .5, .5}) || got.PerSec != (Spread{2, 2, 2}) {
		t.Errorf("%+v", got)
	}
	if a, b := r.Results[0], r.Versus[0]; a.CPUMicros != 100 || b.P99Micros != 200 || a.Ops != 15 || a.Causes["SlowDown"] != 3 {
		t.Errorf("%+v, %+v", a, b)
	}
	var text, picture bytes.Buffer
	if err := errors.Join(r.Print(&text), r.Plot(&picture)); err != nil || !strings.Contains(text.String(), "0.50 (0.50…0.50)") || !strings.Contains(text.String(), "3 × SlowDown") {
		t.Errorf("%v: %s", err, text.String())
	}
	for d := xml.NewDecoder(&picture); ; {
		if _, err := d.Token(); err == io.EOF {
			break
		} else if err != nil {
			t.Fatalf("the chart is invalid: %v", err)
		}
	}
}
