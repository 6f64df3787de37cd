package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestREADMEAgreesWithThePerformancePage(t *testing.T) {
	want, err := summaryTable(readPage(t, "../..", manualPage))
	if err != nil {
		t.Fatal(err)
	}
	_, got, _, _ := cutTable(readPage(t, "../..", readme), summaryName)
	if strings.TrimSpace(got) != strings.TrimSpace(want) {
		t.Errorf("run `make bench-peers PEERS='-suites= -update'`, because the README has%swant\n%s", got, want)
	}
}

func pageWith(name, table string) *published {
	return &published{page: fmt.Sprintf(startMarker, name) + "\n" + table + "\n" + endMarker}
}

func TestSummaryWordsFollowTheFigures(t *testing.T) {
	for ownRate, want := range map[float64]string{
		390:    "**3.9× as fast**",
		120000: "**1,200× as fast**",
		101:    "**equally fast**",
		86:     "**14% slower**",
	} {
		rounds := map[string][]phase{ostraka: {{PerSecond: ownRate}}, minioName: {{PerSecond: 100}}}
		rows := []*row{
			{Nodes: 1, Op: "GET once", Size: "64MiB"},
			{Nodes: nodes, Op: "GET", Size: "64MiB"},
			{Nodes: 1, Op: "GET", Size: "64MiB", Rounds: rounds},
		}
		p := pageWith("results", table(rows, []string{minioName}))
		if got := p.speed(minioName, 1, "GET 64 MiB"); got != want || p.err != nil {
			t.Errorf("a rate of %v against 100: got %q and the error %v, want %q", ownRate, got, p.err, want)
		}
		if got := p.speed(minioName, nodes, "GET 64 MiB"); p.err == nil {
			t.Errorf("got %q for an operation that was not measured, want an error", got)
		}
	}
}

func TestSummaryShowsTheWorstDelayAndHidesNoFailure(t *testing.T) {
	p := pageWith(pausedSuite, `| Request | Ostraka: follower | Ostraka: leader | MinIO: any node | MinIO: any node, idle |
| --- | ---: | ---: | ---: | ---: |
| GET | 0.10 (0.05–0.20) | 0.50 (0.40–0.60) | 31 (30–32) | 19 (15–29) |
| PUT | 0.10 (0.05–0.20), 1 of 5 failed | 0.50 (0.40–0.60) | 31 (30–32) | 19 (15–29) |
`)
	want := "**0.50 s** instead of 19 s"
	if got := p.delay("GET"); got != want || p.err != nil {
		t.Errorf("got %q and the error %v, want %q", got, p.err, want)
	}
	if got := p.delay("PUT"); p.err == nil {
		t.Errorf("got %q although a request failed, want an error", got)
	}
}
