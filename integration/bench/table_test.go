package main

import (
	"encoding/xml"
	"strings"
	"testing"
)

func TestTableShowsMediansOfRatiosWithinRounds(t *testing.T) {
	rows := []*row{{Nodes: 1, Op: "PUT", Size: "4KiB", Rounds: map[string][]phase{
		ostraka: {
			{PerSecond: 1000, CPU: 600, P50: 2000, P99: 9000},
			{PerSecond: 4240, CPU: 300, P50: 1000, P99: 8000, DiskRead: 8192},
			{PerSecond: 2000, CPU: 400, P50: 1500, P99: 12400, DiskRead: 4096},
		},
		"MinIO": {{PerSecond: 500, CPU: 300}, {PerSecond: 4240, CPU: 200}, {PerSecond: 500, CPU: 400}},
	}}}
	peers := []string{"MinIO", "Garage"}
	want := "| 1 | PUT 4 KiB | 2,000 (1,000–4,200) | 1.5 | 9.0 | 0.40 | 4.0 | 2.0 (1.0–4.0) | **1.5** (1.0–2.0) | – | – |\n"
	if got := table(rows, peers); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant the last row\n%s", got, want)
	}
	chart := rateChart(rows, peers)
	if err := xml.Unmarshal([]byte(chart), new(struct{})); err != nil || strings.Count(chart, "stroke-width") != 1 {
		t.Errorf("want a valid chart with one bar, got the error %v for\n%s", err, chart)
	}
}

func TestTablesShowFailuresAndMissingShards(t *testing.T) {
	rounds := map[string][]phase{
		ostraka:      {{Ops: 1000, PerSecond: 250, P50: 1.2e6, P99: 2e6, MissingShards: 3}},
		baselineName: {{Ops: 1, P50: 10e6}},
		minioName:    {{Ops: 2, Errors: 1, PerSecond: 0.5, P50: 30e6, P99: 30e6}},
	}
	rows := []*row{{Op: "PUT", Size: "1MiB", Pause: pause{idle: true}.String(), Rounds: rounds}}
	servers := []string{ostraka, minioName}
	for _, c := range []struct{ got, want string }{
		{pausedTable(rows, servers), "| Request | Ostraka: follower, idle | MinIO: any node, idle |\n"},
		{pausedTable(rows, servers), "| PUT | 1.2 (1.2–1.2) | 30 (30–30), 1 of 3 failed |\n"},
		{oneKeyTable(rows, servers), "| Ostraka | 250 (250–250) | 1,200 (1,200–1,200) | 2,000 (2,000–2,000) | 0 of 1,000 |\n"},
		{missingShardTable(rows, []string{ostraka, baselineName, ostrakaWithSSD}), "| PUT 1 MiB | 3 of 1,000 | 0 of 1 |\n"},
	} {
		if !strings.Contains(c.got, c.want) {
			t.Errorf("got\n%swant the line\n%s", c.got, c.want)
		}
	}
}

func TestIdleTableCountsWorkThatFallsIntoOneRound(t *testing.T) {
	rounds := []phase{{PerSecond: 1}, {PerSecond: 1}, {PerSecond: 10}}
	rows := []*row{{Op: "CPU", Rounds: map[string][]phase{ostraka: rounds}}}
	if got, want := idleTable(rows, []string{ostraka}), "| CPU | 4.0 (1.0–10) |"; !strings.Contains(got, want) {
		t.Errorf("the table is\n%s\nwant the row %s", got, want)
	}
}

func TestEverydayTableNamesTheSetupTheDiskReadsAndTheCongestionControl(t *testing.T) {
	rounds := map[string][]phase{
		ostraka:   {{PerSecond: 200, CPU: 100, DiskRead: 2 << 20}},
		minioName: {{PerSecond: 100, CPU: 400}},
	}
	measured := report{oneDriveSuite: {{Op: "RANGE", Size: "10MiB", Label: rangeWorkload("16KiB").label, Congestion: "bbr", Rounds: rounds}}}
	want := "| One drive | Range of 16 KiB | 200 (200–200) | 2,000 | 0 | 2.0 (2.0–2.0) | 0.25 (0.25–0.25) | – | – |\n" +
		"\nTCP used the congestion control `bbr`.\n"
	if got := everydayTable(measured); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant the end\n%s", got, want)
	}
}
