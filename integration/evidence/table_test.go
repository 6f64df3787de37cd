package main

import (
	"os"
	"strings"
	"testing"
)

func TestBatchesAddUpAndOnlyPassedOnesCount(t *testing.T) {
	dir, s := t.TempDir(), *suites[1]
	const report = `set +x; echo "sim_test.go:81: $SEEDS runs, ${FROM}000 operations"`
	for batch, command := range []string{report, report, report + "; exit 1", "echo SKIP"} {
		s.command = command
		for range 2 { // The second call finds that the batch is taken.
			if err := runBatch(dir, &s, batch); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := os.WriteFile(s.logFile(dir, 4), []byte("=== RUN TestSim\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	totals, err := readTotals(dir)
	const want = "| 1 to 125 | 50 runs, 27,000 operations | 2 of 5, 1 unfinished |"
	if got := table("abc", totals); err != nil || !strings.Contains(got, want) {
		t.Errorf("got %v and\n%s\nwant a row with %s", err, got, want)
	}
}
