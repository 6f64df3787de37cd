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
	"time"
)

// row holds the measurements of one operation.
type row struct {
	Nodes     int
	Op, Size  string
	Condition condition
	Rounds    map[string][]phase // by server name, in the order of the rounds
}

const ostraka, baselineName, minioName = "Ostraka", "baseline", "MinIO"

// contender is a running server with its name.
type contender struct {
	name string
	*store
	bed *testbed
}

// comparison holds the settings of a comparison with peers.
type comparison struct {
	binary   string
	baseline string   // another Ostraka binary; optional
	suites   []string // names
	rounds   int
	loopback bool     // All nodes share one network namespace.
	args     []string // passed to `ostraka bench`
	chart    string   // file name
	results  string   // file that keeps the measurements between runs; optional
	update   bool     // The results replace those in the documentation.
}

// run measures Ostraka and every installed peer, prints Markdown tables, and writes the chart.
func (c comparison) run(ctx context.Context, dir string) error {
	for _, name := range c.suites {
		if !slices.ContainsFunc(suites, func(s suite) bool { return s.name == name }) {
			return fmt.Errorf("unknown suite %q; see -help", name)
		}
	}
	measured, err := loadReport(c.results)
	if err = errors.Join(err, requireIsolation()); err != nil {
		return err
	}
	var net *network
	if !c.loopback {
		if net, err = newNetwork(); err != nil {
			fmt.Fprintln(os.Stderr, "all nodes use the loopback interface, because creating their namespaces failed:", err)
		}
	}
	if net == nil && (c.update || c.results != "") {
		return errors.New("-update and -results need one network namespace per node")
	}
	servers := c.servers()
	var failed error // A suite that fails does not discard the results of the others.
	for _, s := range suites {
		if !slices.Contains(c.suites, s.name) || ctx.Err() != nil {
			continue
		}
		if s.delayed && net == nil {
			fmt.Fprintf(os.Stderr, "the suite %s is skipped, because it needs one network namespace per node\n", s.name)
			continue
		}
		failed = errors.Join(failed, within(dir, func(dir string) error {
			rows, err := c.measureSuite(ctx, dir, s, servers, net)
			if err != nil {
				return fmt.Errorf("suite %s: %w", s.name, err)
			}
			measured[s.name] = rows
			return measured.save(c.results)
		}))
	}
	fmt.Print(measured)
	if err := errors.Join(failed, ctx.Err(), os.WriteFile(c.chart, []byte(measured.chart()), 0o644)); err != nil || !c.update {
		return err
	}
	return measured.publish(".")
}

// servers returns Ostraka, the baseline, and the installed peers.
func (c comparison) servers() []peer {
	all := []peer{ostrakaPeer(ostraka, c.binary)}
	if c.baseline != "" {
		all = append(all, ostrakaPeer(baselineName, c.baseline))
	}
	for _, p := range peers {
		if _, err := exec.LookPath(p.program); err != nil {
			fmt.Fprintf(os.Stderr, "%s is not measured, because %s is not on PATH\n", p.name, p.program)
			continue
		}
		all = append(all, p)
	}
	return all
}

// measureSuite starts the servers that the suite includes, and measures them in turn.
func (c comparison) measureSuite(ctx context.Context, dir string, s suite, servers []peer, net *network) (rows []*row, err error) {
	certificates := ""
	if s.secure {
		certificates = filepath.Join(dir, "certificates")
		if err := writeCertificate(certificates); err != nil {
			return nil, err
		}
	}
	var delays *relay
	if s.delayed {
		if delays, err = startRelay(net); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, delays.close()) }()
	}
	var all []contender
	for _, p := range servers {
		if !s.includes(p) {
			continue
		}
		b := &testbed{binary: p.program, client: c.binary, dir: filepath.Join(dir, p.name), certificates: certificates}
		start := p.single
		if s.nodes > 1 {
			start, b.network = p.cluster, net
		}
		if err := os.Mkdir(b.dir, 0o755); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, b.end()) }()
		running, err := start(ctx, b)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.name, err)
		}
		all = append(all, contender{p.name, running, b})
	}
	for _, w := range s.workloads {
		first := len(rows)
		for round := range c.rounds {
			for _, server := range all {
				began := time.Now()
				phases, err := c.measure(ctx, server, w, delays)
				if err != nil {
					return nil, fmt.Errorf("%s: %w", server.name, err)
				}
				for i, p := range phases {
					if p.Errors > 0 {
						return nil, fmt.Errorf("%s: %d %s requests of %s failed", server.name, p.Errors, p.Op, w.size)
					}
					if first+i == len(rows) {
						rows = append(rows, &row{s.nodes, p.Op, w.size, p.condition, map[string][]phase{}})
					}
					rows[first+i].Rounds[server.name] = append(rows[first+i].Rounds[server.name], p)
				}
				fmt.Fprintf(os.Stderr, "%s, %s, round %d of %d, %s: %.1f s\n", s.name, w.size, round+1, c.rounds, server.name, time.Since(began).Seconds())
			}
			slices.Reverse(all) // No server always runs after the same other one.
		}
	}
	return rows, nil
}

// measure runs one round of a workload on one server.
func (c comparison) measure(ctx context.Context, server contender, w workload, delays *relay) (all []phase, err error) {
	if w.ops == coldOp {
		if err := server.bed.prepareCold(ctx, server.store, w); err != nil {
			return nil, err
		}
	}
	syscall.Sync() // A server that does not sync must not leave its writes to the next one.
	args := slices.Concat([]string{"--ops", w.ops}, w.args, c.args)
	if len(w.conditions) == 0 {
		return server.bed.phases(ctx, server.store, w.size, args)
	}
	for _, condition := range w.conditions {
		lift := delays.impose(condition, server.store)
		phases, err := server.bed.phases(ctx, server.store, w.size, args)
		lift()
		if err != nil {
			return nil, err
		}
		for _, p := range phases {
			p.condition = condition
			all = append(all, p)
		}
	}
	return all, nil
}
