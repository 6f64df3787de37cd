package streams

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
)

// driveSample is the state of a drive at the start of a period.
type driveSample struct {
	drive     *disk.Drive
	latencies disk.Latencies
	inFlight  int
}

func sampleDrives(drives []*disk.Drive) (samples []driveSample) {
	for _, d := range drives {
		samples = append(samples, driveSample{d, d.Latencies(), d.InFlight()})
	}
	return samples
}

// since describes the drive's operations since the sample was taken.
func (s driveSample) since() adminapi.TopDrive {
	now := s.drive.Latencies()
	read, write, metadata := now.Read.Since(s.latencies.Read), now.Write.Since(s.latencies.Write), now.Metadata.Since(s.latencies.Metadata)
	d := adminapi.TopDrive{
		Number: s.drive.Num(), Path: s.drive.Path(), InFlight: s.drive.InFlight(), Operations: read.Count() + write.Count() + metadata.Count(),
		Mean: meanSeconds(read, write, metadata), Read: meanSeconds(read), Write: meanSeconds(write), Metadata: meanSeconds(metadata),
	}
	d.Stalled = s.inFlight > 0 && d.InFlight > 0 && d.Operations == 0
	return d
}

func meanSeconds(latencies ...disk.Latency) float64 {
	var seconds float64
	var count uint64
	for _, l := range latencies {
		seconds, count = seconds+l.Total.Seconds(), count+l.Count()
	}
	return seconds / float64(max(count, 1))
}

// compareDrives orders drives from slowest to fastest. A stalled drive has no latency, and is first.
func compareDrives(a, b adminapi.TopDrive) int {
	switch {
	case a.Stalled == b.Stalled:
		return cmp.Or(cmp.Compare(b.Mean, a.Mean), cmp.Compare(a.Number, b.Number))
	case a.Stalled:
		return -1
	}
	return 1
}

// latencyCollector exports the latencies of the open local drives.
type latencyCollector struct {
	drives            func() []*disk.Drive
	latency, inFlight *prometheus.Desc
}

func newLatencyCollector(drives func() []*disk.Drive) latencyCollector {
	return latencyCollector{
		drives: drives,
		latency: prometheus.NewDesc("ostraka_drive_latency_seconds",
			"Duration of completed drive operations. The kind label is 'read' or 'write' for shard I/O, and 'metadata' for database calls and file syncs.",
			[]string{"path", "kind"}, nil),
		inFlight: prometheus.NewDesc("ostraka_drive_operations_in_flight",
			"Number of metadata database calls and file syncs in progress on the drive.", []string{"path"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c latencyCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.latency
	ch <- c.inFlight
}

// Collect implements prometheus.Collector.
func (c latencyCollector) Collect(ch chan<- prometheus.Metric) {
	seen := map[string]bool{}
	for _, d := range c.drives() {
		if seen[d.Path()] { // A duplicate series would fail the whole scrape.
			continue
		}
		seen[d.Path()] = true
		all := d.Latencies()
		for kind, l := range map[string]disk.Latency{"read": all.Read, "write": all.Write, "metadata": all.Metadata} {
			buckets, count := map[float64]uint64{}, uint64(0)
			for i, bound := range disk.LatencyBounds {
				count += l.Buckets[i]
				buckets[bound.Seconds()] = count
			}
			ch <- prometheus.MustNewConstHistogram(c.latency, l.Count(), l.Total.Seconds(), buckets, d.Path(), kind)
		}
		ch <- prometheus.MustNewConstMetric(c.inFlight, prometheus.GaugeValue, float64(d.InFlight()), d.Path())
	}
}
