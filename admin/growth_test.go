package admin

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestGrowthIsTheTrendOfBucketUsage(t *testing.T) {
	const gib = 1 << 30
	at := time.Unix(1_800_000_000, 0)
	var g adminapi.Growth
	if !g.Due(at) {
		t.Error("the first sample is not due")
	}
	for i := range 3 {
		g = g.With(at.Add(time.Duration(i)*adminapi.GrowthStep), 0)
	}
	if _, known := g.PerDay(); known {
		t.Error("a trend is reported after only eight hours, want none")
	}
	if last := at.Add(2 * adminapi.GrowthStep); g.Due(last.Add(adminapi.GrowthStep-time.Second)) || !g.Due(last.Add(adminapi.GrowthStep)) {
		t.Error("the next sample is not due exactly one step after the last one")
	}
	// Record usage that grows by 6 GiB a day, with some noise, and add more samples than Growth
	// retains.
	g = adminapi.Growth{}
	for i := range adminapi.MaxGrowthSamples + 60 {
		g = g.With(at.Add(time.Duration(i)*adminapi.GrowthStep), int64(i)*gib+int64(i%2)*gib/2)
	}
	if len(g.At) != adminapi.MaxGrowthSamples || g.At[0] != at.Add(60*adminapi.GrowthStep).Unix() || len(g.Bytes) != adminapi.MaxGrowthSamples {
		t.Errorf("%d samples are retained, starting at %d; want the newest MaxGrowthSamples samples", len(g.At), g.At[0])
	}
	if rate, known := g.PerDay(); !known || math.Abs(rate/gib-6) > .01 {
		t.Errorf("the growth is %v GiB per day (known: %v), want 6", rate/gib, known)
	}
	h := &Handler{Config: Config{Growth: func() adminapi.Growth { return g }}}
	if rate, full := h.growthForecast(60 * gib); rate == nil || full == nil || math.Abs(*full-10) > .1 {
		t.Errorf("60 GiB of free space lasts %v days, want 10", full)
	}
	for i := range g.Bytes {
		g.Bytes[i] = int64(len(g.Bytes) - i)
	}
	if rate, full := h.growthForecast(1); rate == nil || full != nil {
		t.Errorf("with shrinking usage, the drives are full in %v days, want no forecast", full)
	}
}

func TestGrowthContinuesAfterASampleFromTheFuture(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	g := adminapi.Growth{}.With(now.Add(-adminapi.GrowthStep), 1).With(now.AddDate(1, 0, 0), 2)
	if next := g.With(now, 3); !g.Due(now) || !slices.Equal(next.Bytes, []int64{1, 3}) || len(next.At) != 2 {
		t.Errorf("due: %v, and then %+v; want a sample that replaces the one from the future", g.Due(now), next)
	}
}
