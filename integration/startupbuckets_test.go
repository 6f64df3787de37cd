package integration

import (
	"net/http"
	"slices"
	"testing"
	"time"
)

// The first node cannot create buckets until the second has joined. Both then race to do so.
func TestStartupBucketsInANewCluster(t *testing.T) {
	t.Parallel()
	flags := []string{"--compat", "minio", "--buckets", "uploads,assets:public"}
	first := newMember(t, "server", 1, nil, "z1", append(flags, "--expect", "2")...)
	second := newMember(t, "server", 1, first, "z2", flags...)
	startAll(t, []*member{first, second})
	for _, m := range []*member{first, second} {
		if got := m.bucketNames(t); !slices.Equal(got, []string{"assets", "uploads"}) {
			t.Fatalf("a ready node has the buckets %v", got)
		}
	}
	first.put("assets", "k", []byte("x"))
	q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, second.url()+"/assets/k", nil)
	if err != nil {
		t.Fatal(err)
	}
	const origin = "https://app.example.net"
	q.Header.Set("Origin", origin)
	if r, body := answer(t, second.client, q); r.StatusCode != http.StatusOK || r.Header.Get("Access-Control-Allow-Origin") != origin {
		t.Errorf("an anonymous download from another origin: %s %v %s", r.Status, r.Header, body)
	}
}

// BenchmarkFirstStart measures the time from the launch of a new server with one drive and three
// buckets until it is ready, and its resident memory at that point.
func BenchmarkFirstStart(b *testing.B) {
	var times []time.Duration
	var resident int64
	for b.Loop() {
		s := newServer(b, 1, "--compat", "minio", "--buckets", "uploads,backups,assets:public")
		s.env = append(s.env, "GOGC=") // Measure the default, whatever the go command runs with.
		times = append(times, s.start())
		resident = max(resident, s.resident())
		s.kill()
	}
	slices.Sort(times)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(times[len(times)/2].Seconds(), "median-s")
	b.ReportMetric(times[len(times)-1].Seconds(), "max-s")
	b.ReportMetric(float64(resident)/(1<<20), "max-MiB")
}
