package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// total sums the batches of one suite.
type total struct {
	suite                       *suite
	batches, failed, unfinished int
	time                        time.Duration
	counts                      []int64 // of the batches that passed
}

// share orders the suites so that each gets about the same time. Without the charge for the other
// batches, a suite that fails immediately would be repeated without end.
func (t total) share() time.Duration {
	return t.time + time.Duration(t.failed+t.unfinished)*time.Minute
}

func readTotals(dir string) ([]total, error) {
	var totals []total
	for _, s := range suites {
		t := total{suite: s, counts: make([]int64, len(s.counts))}
		for {
			log, err := os.ReadFile(s.logFile(dir, t.batches))
			if errors.Is(err, fs.ErrNotExist) {
				break
			} else if err != nil {
				return nil, err
			}
			t.add(string(log))
		}
		totals = append(totals, t)
	}
	return totals, nil
}

// add counts one batch. A batch without figures has tested nothing, and counts as failed.
func (t *total) add(log string) {
	t.batches++
	t.time += time.Duration(sum(`\nbatch \w+ after (\d+) s\n$`, log)) * time.Second
	passed := strings.Contains(log, "\nbatch passed after ")
	if !passed && !strings.Contains(log, "\nbatch failed after ") {
		t.unfinished++
		return
	}
	for _, c := range t.suite.counts {
		if !passed || sum(c.pattern, log) == 0 {
			t.failed++
			return
		}
	}
	for i, c := range t.suite.counts {
		t.counts[i] += sum(c.pattern, log)
	}
}

func sum(pattern, log string) (n int64) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(log, -1) {
		if v, err := strconv.ParseInt(match[1], 10, 64); err == nil {
			n += v
		}
	}
	return n
}

// table formats the totals as Markdown.
func table(commit string, totals []total) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| Suite, on commit %s | Minutes | Seed range | Passed | Failed batches |\n| --- | ---: | --- | --- | --- |\n", commit)
	for _, t := range totals {
		if t.batches == 0 {
			fmt.Fprintf(&b, "| %s | 0 | | not run | |\n", t.suite.title)
			continue
		}
		var counts []string
		for i, c := range t.suite.counts {
			counts = append(counts, humanize.Comma(t.counts[i])+" "+c.label)
		}
		failed := fmt.Sprintf("%d of %d", t.failed, t.batches)
		if t.unfinished > 0 {
			failed += fmt.Sprintf(", %d unfinished", t.unfinished)
		}
		fmt.Fprintf(&b, "| %s | %.0f | 1 to %s | %s | %s |\n", t.suite.title, t.time.Minutes(),
			humanize.Comma(int64(t.batches*t.suite.seeds)), strings.Join(counts, ", "), failed)
	}
	return b.String()
}
