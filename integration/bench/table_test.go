package main

import (
	"encoding/xml"
	"strings"
	"testing"
)

func TestTableShowsMediansOfRatiosWithinRounds(t *testing.T) {
	rows := []*row{{Nodes: 1, Op: "PUT", Size: "4KiB", Rounds: map[string][]phase{
		ostraka: {{PerSecond: 1000, CPU: 600, P50: 2000, P99: 9000}, {PerSecond: 4240, CPU: 300, P50: 1000, P99: 8000}, {PerSecond: 2000, CPU: 400, P50: 1500, P99: 12400}},
		"MinIO": {{PerSecond: 500, CPU: 300}, {PerSecond: 4240, CPU: 200}, {PerSecond: 500, CPU: 400}},
	}}}
	peers := []string{"MinIO", "Garage"}
	want := "| 1 | PUT 4 KiB | 2,000 (1,000–4,200) | 1.5 | 9.0 | 0.40 | 2.0 (1.0–4.0) | **1.5** (1.0–2.0) | – | – |\n"
	if got := table(rows, peers); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant the last row\n%s", got, want)
	}
	chart := rateChart(rows, peers)
	if err := xml.Unmarshal([]byte(chart), new(struct{})); err != nil || strings.Count(chart, "stroke-width") != 1 {
		t.Errorf("want a valid chart with one bar, got the error %v for\n%s", err, chart)
	}
}
