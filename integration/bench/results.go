package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

// workloads are the rows of the comparison with peers, grouped by object size.
var workloads = []struct{ size, single, cluster string }{
	{"4KiB", "put,get,head,list,delete-many,delete", "put,get"},
	{"1MiB", "put,get", "put,get"},
	{"64MiB", "put,get", "put,get"},
}

// row holds the measurements of one operation.
type row struct {
	nodes    int
	op, size string
	rounds   map[string][]phase // by server name, in the order of the rounds
}

const ostraka, minioName = "Ostraka", "MinIO"

// contender is a running server with its name.
type contender struct {
	name string
	*store
	bed *testbed
}

// comparison holds the settings of a comparison with peers.
type comparison struct {
	binary string
	rounds int
	secure bool     // All servers use HTTPS, and only MinIO is compared.
	args   []string // passed to `ostraka bench`
}

// run measures Ostraka and every installed peer, on one node and as a cluster. It prints a Markdown
// table, and writes a chart to the file chart. If only is not zero, it selects the layout with that
// number of nodes.
func (c comparison) run(ctx context.Context, dir, chart string, only int) error {
	var installed []peer
	names := []string{}
	for _, p := range peers {
		if c.secure && p.name != minioName {
			continue
		}
		if _, err := exec.LookPath(p.program); err != nil {
			fmt.Fprintf(os.Stderr, "%s is not measured, because %s is not on PATH\n", p.name, p.program)
			continue
		}
		installed, names = append(installed, p), append(names, p.name)
	}
	var rows []*row
	for _, n := range []int{1, nodes} {
		if only != 0 && only != n {
			continue
		}
		err := within(dir, func(dir string) error {
			measured, err := c.measureLayout(ctx, dir, n, installed)
			rows = append(rows, measured...)
			return err
		})
		if err != nil {
			return err
		}
	}
	fmt.Print(table(rows, names))
	return os.WriteFile(chart, []byte(rateChart(rows, names)), 0o644)
}

// measureLayout starts every server with n nodes, and measures them in turn.
func (c comparison) measureLayout(ctx context.Context, dir string, n int, installed []peer) (rows []*row, err error) {
	certificates := ""
	if c.secure {
		certificates = filepath.Join(dir, "certificates")
		if err := writeCertificate(certificates); err != nil {
			return nil, err
		}
	}
	own := peer{name: ostraka,
		single: func(ctx context.Context, b *testbed) (*store, error) {
			return b.startStandalone(ctx, nodes, "--profile", profile)
		},
		cluster: func(ctx context.Context, b *testbed) (*store, error) { return b.cluster(ctx, nodes, profile, false) }}
	var all []contender
	for _, p := range append([]peer{own}, installed...) {
		start := p.single
		if n > 1 {
			start = p.cluster
		}
		if start == nil {
			continue
		}
		b := &testbed{binary: c.binary, dir: filepath.Join(dir, p.name), certificates: certificates}
		if err := os.Mkdir(b.dir, 0o755); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, b.end()) }()
		s, err := start(ctx, b)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.name, err)
		}
		all = append(all, contender{p.name, s, b})
	}
	for _, w := range workloads {
		ops := w.single
		if n > 1 {
			ops = w.cluster
		}
		first := len(rows)
		for round := range c.rounds {
			fmt.Fprintf(os.Stderr, "nodes: %d, size: %s, round %d of %d\n", n, w.size, round+1, c.rounds)
			for _, s := range all {
				syscall.Sync() // A server that does not sync must not leave its writes to the next one.
				phases, err := s.bed.phases(ctx, s.store, w.size, append([]string{"--ops", ops}, c.args...))
				if err != nil {
					return nil, fmt.Errorf("%s: %w", s.name, err)
				}
				for i, p := range phases {
					if p.Errors > 0 {
						return nil, fmt.Errorf("%s: %d %s requests of %s failed", s.name, p.Errors, p.Op, w.size)
					}
					if first+i == len(rows) {
						rows = append(rows, &row{n, p.Op, w.size, map[string][]phase{}})
					}
					rows[first+i].rounds[s.name] = append(rows[first+i].rounds[s.name], p)
				}
			}
			slices.Reverse(all) // No server always runs after the same other one.
		}
	}
	return rows, nil
}
