package resources

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
)

func TestGCPercentFollowsTheScannedMemory(t *testing.T) {
	for _, c := range []struct {
		name           string
		inUse, scanned uint64
		want           int
	}{
		{"before the first collection", 0, 0, 1600},
		{"a small process has the least", 16 << 20, 8 << 20, 400},
		{"caches do not count", 640 << 20, 64 << 20, 10},
		{"what is scanned does", 512 << 20, 512 << 20, 100},
		{"a cache of any size leaves room for garbage", 64 << 30, 64 << 20, 1},
	} {
		if got := collectorPercent(c.inUse, c.scanned, 2); got != c.want {
			t.Errorf("%s: %d %%, want %d", c.name, got, c.want)
		}
	}
	if got := collectorPercent(640<<20, 64<<20, 32); got != 40 {
		t.Errorf("with 32 CPUs: %d %%, want 40", got)
	}
}

func TestCollectorIsPacedAgainAfterEachCollection(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	percent := func() uint64 {
		m := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(m)
		return m[0].Value.Uint64()
	}
	PaceCollector(t.Context(), "100")
	if got := percent(); got != 100 {
		t.Fatalf("GOGC=100 in the environment became %d", got)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	PaceCollector(ctx, "")
	const never = 5000 // higher than any value that the pacer computes
	debug.SetGCPercent(never)
	for percent() == never { // If pacing never happens, the test times out.
		runtime.GC()
	}
}
