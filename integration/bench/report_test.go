package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func readPage(t *testing.T, root, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestPublishReplacesOnlyGeneratedTables(t *testing.T) {
	read := func(root, name string) string { return readPage(t, root, name) }
	root := t.TempDir()
	for _, name := range []string{readme, manualPage, manualChart} {
		file := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(read("../..", name)), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	get := func(nodes int, c condition, p99 float64) *row {
		own := slices.Repeat([]phase{{PerSecond: 700, CPU: 300, P50: 1000, P99: p99}}, publishedRounds)
		other := slices.Repeat([]phase{{PerSecond: 100, CPU: 100, P50: 2000, P99: 12000}}, publishedRounds)
		rounds := map[string][]phase{ostraka: own, minioName: other, versityName: other, baselineName: other}
		return &row{Nodes: nodes, Op: "GET", Size: "4KiB", Condition: c, Rounds: rounds}
	}
	operations := func(nodes int) (rows []*row) {
		for _, op := range []string{"PUT", "GET", "GET once", "LIST"} {
			for _, size := range []string{"4KiB", "64MiB"} {
				r := get(nodes, condition{}, 2000)
				r.Op = op
				r.Size = size
				rows = append(rows, r)
			}
		}
		return rows
	}
	cluster := operations(nodes)
	delete(cluster[0].Rounds, minioName) // MinIO failed an operation that the README does not show.
	first := report{singleSuite: operations(1), latencySuite: {get(nodes, nearby, 2000), get(nodes, degraded, 6000)}}
	if err := first.publish(root); err == nil || read(root, readme) != read("../..", readme) {
		t.Fatalf("an incomplete report was published; error: %v", err)
	}

	partial := report{idleCPUSuite: {get(1, condition{}, 2000)}}
	if err := partial.publish(root); err == nil {
		t.Fatal("half of the table of idle servers was published")
	}
	partial[idleTrafficSuite] = partial[idleCPUSuite]
	if err := partial.publish(root); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{manualPage: true, readme: false, manualChart: false} {
		if changed := read(root, name) != read("../..", name); changed != want {
			t.Errorf("publishing only the idle suites changed %s: %v, want %v", name, changed, want)
		}
	}

	results := filepath.Join(root, "results")
	saveErr := errors.Join(first.save(results, singleSuite), first.save(results, latencySuite))
	second, err := loadReport(results)
	if err := errors.Join(saveErr, err); err != nil {
		t.Fatal(err)
	}
	second[clusterSuite] = cluster[:2]
	page := read(root, manualPage)
	if err := second.publish(root); err == nil || read(root, manualPage) != page {
		t.Fatalf("a report without the README's figures was published; error: %v", err)
	}
	second[clusterSuite] = cluster
	if err := errors.Join(second.publish(root), second.publish(root)); err != nil {
		t.Fatal(err)
	}
	for line, name := range map[string]string{
		"uploads are **7.0× as fast**, and downloads **7.0× as fast**. |\n":                             readme,
		"| 6.0 (6.0–6.0) | 0.50 (0.50–0.50) | 0.50 (0.50–0.50) | **3.0** (3.0–3.0) | 1.0 (1.0–1.0) |\n": manualPage,
	} {
		if n := strings.Count(read(root, name), line); n != 1 {
			t.Errorf("%s contains %q %d times, want once", name, line, n)
		}
	}
	want := "| latency (1 ms, one slow node) | GET 4 KiB | 7.0 (7.0–7.0) | **3.0** (3.0–3.0) | 0.50 (0.50–0.50) |\n"
	if !strings.Contains(second.String(), want) {
		t.Errorf("the printed report does not contain the baseline row %q:\n%s", want, second)
	}
	prose := func(text string) []string {
		isGenerated := func(line string) bool {
			return line == "" || line[0] == '|' || strings.HasPrefix(line, "TCP used the congestion control")
		}
		return slices.DeleteFunc(strings.Split(text, "\n"), isGenerated)
	}
	for _, name := range []string{readme, manualPage} {
		if !slices.Equal(prose(read(root, name)), prose(read("../..", name))) {
			t.Errorf("the text around the tables of %s has changed", name)
		}
	}
}
