package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// row holds the measurements of one operation.
type row struct {
	Nodes      int
	Op, Size   string
	Label      string `json:",omitempty"` // if set, it replaces the name that Op and Size give
	Congestion string // TCP's congestion control
	Condition  condition
	Pause      string             // describes the paused node, if there is one
	Rounds     map[string][]phase // by server name, in the order of the rounds
}

// dropIncomplete removes the servers that have missed a round, because ratios are computed by round.
func (r *row) dropIncomplete(rounds int) {
	maps.DeleteFunc(r.Rounds, func(_ string, phases []phase) bool { return len(phases) < rounds })
}

const ostraka, baselineName, minioName, versityName = "Ostraka", "baseline", "MinIO", "versitygw"

func isOstraka(name string) bool {
	return name == ostraka || name == baselineName || name == ostrakaWithSSD
}

// contender is a running server with its name.
type contender struct {
	name string
	*store
	bed    *testbed
	delays *relay    // nil unless the suite is delayed
	ports  portRange // set only with delays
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
	results  string   // directory that keeps the measurements between runs; optional
	update   bool     // The results replace those in the documentation.

	fileSystem string // of the hard disks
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
		if (s.limited || s.limitsMemory) && (os.Geteuid() != 0 || !canLimit()) {
			fmt.Fprintf(os.Stderr, "the suite %s is skipped, because it needs root and cgroup v1\n", s.name)
			continue
		}
		failed = errors.Join(failed, within(dir, func(dir string) error {
			rows, err := c.measureSuite(ctx, dir, s, servers, net)
			if err != nil {
				return fmt.Errorf("suite %s: %w", s.name, err)
			}
			measured[s.name] = rows
			return measured.save(c.results, s.name)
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

// measureSuite measures all deployments of a suite.
func (c comparison) measureSuite(ctx context.Context, dir string, s suite, servers []peer, net *network) (rows []*row, err error) {
	if s.name == hardDisksSuite {
		return c.measureHardDisks(ctx, dir)
	}
	if len(s.links) == 0 {
		return c.measureDeployment(ctx, dir, s, servers, net, condition{})
	}
	for _, link := range s.links {
		err := within(dir, func(dir string) error {
			measured, err := c.measureDeployment(ctx, dir, s, servers, net, link)
			rows = append(rows, measured...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// measureDeployment starts the servers that the suite includes, and measures them in turn. If the
// suite is delayed, link is the initial condition.
func (c comparison) measureDeployment(ctx context.Context, dir string, s suite, servers []peer, net *network, link condition) (rows []*row, err error) {
	if s.limited {
		dir = filepath.Join(dir, "disk")
		var disk *loopDisk
		if disk, err = mountLoopDisk(dir, "ext4"); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, disk.limitReadRate(0), disk.unmount()) }()
		if err := disk.limitReadRate(limitedDiskRate); err != nil {
			return nil, err
		}
	}
	certificates := ""
	if s.secure {
		certificates = filepath.Join(dir, "certificates")
		if err := writeCertificate(certificates); err != nil {
			return nil, err
		}
	}
	var delays *relay
	if s.delayed {
		if delays, err = startRelay(net, link); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, delays.close()) }()
	}
	if s.noSlowStart {
		var restore func() error
		if restore, err = net.skipSlowStart(); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, restore()) }()
	}
	var all []contender
	for _, p := range servers {
		if !s.includes(p) {
			continue
		}
		b := &testbed{binary: p.program, client: c.binary, dir: filepath.Join(dir, p.name), certificates: certificates, drives: s.drives}
		start := p.single
		if s.nodes > 1 {
			start = p.cluster
			b.network = net
		}
		if err := os.Mkdir(b.dir, 0o755); err != nil {
			return nil, err
		}
		if s.limitsMemory {
			if b.memory, err = newMemoryGroup(); err != nil {
				return nil, err
			}
		}
		defer func() { err = errors.Join(err, b.end(), b.memory.remove()) }()
		server := contender{name: p.name, bed: b, delays: delays}
		if s.delayed {
			server.ports.first = net.lastPort + 1
		}
		if server.store, err = start(ctx, b); err != nil {
			return nil, fmt.Errorf("%s: %w", p.name, err)
		}
		if s.delayed {
			server.ports.last = net.lastPort
		}
		all = append(all, server)
	}
	if s.measure != nil {
		return s.measure(ctx, all, c.rounds)
	}
	for _, w := range s.workloads {
		measured, err := c.measureWorkload(ctx, s, w, all, delays)
		if err != nil {
			return nil, err
		}
		rows = append(rows, measured...)
	}
	return rows, nil
}

// measureWorkload runs all rounds of a workload. If a peer fails a request, its results for that
// operation are left out.
func (c comparison) measureWorkload(ctx context.Context, s suite, w workload, all []contender, delays *relay) (rows []*row, err error) {
	for round := range c.rounds {
		for _, server := range all {
			began := time.Now()
			phases, err := c.measure(ctx, server, w, round, delays)
			if err != nil && (isOstraka(server.name) || ctx.Err() != nil) {
				return nil, fmt.Errorf("%s: %w", server.name, err)
			}
			if err != nil {
				fmt.Fprintf(os.Stderr, "%s is left out of %s %s: %v\n", server.name, w.ops, w.size, err)
			}
			for i, p := range phases {
				if w.repeated {
					p.Op += " repeated"
				}
				if i == len(rows) {
					rows = append(rows, &row{
						Nodes: s.nodes, Op: p.Op, Size: w.size, Label: w.label, Congestion: congestionControl(),
						Condition: p.condition, Rounds: map[string][]phase{},
					})
				}
				switch {
				case p.Errors == 0:
					rows[i].Rounds[server.name] = append(rows[i].Rounds[server.name], p)
				case isOstraka(server.name):
					return nil, fmt.Errorf("%s: %d %s requests of %s failed", server.name, p.Errors, p.Op, w.size)
				default:
					fmt.Fprintf(os.Stderr, "%s is left out of %s %s: %d requests failed\n", server.name, p.Op, w.size, p.Errors)
				}
			}
			took := time.Since(began).Seconds()
			fmt.Fprintf(os.Stderr, "%s, %s %s, round %d of %d, %s: %.1f s\n", s.name, w.ops, w.size, round+1, c.rounds, server.name, took)
		}
		slices.Reverse(all) // No server always runs after the same other one.
	}
	for _, r := range rows {
		r.dropIncomplete(c.rounds)
	}
	return rows, nil
}

// measure runs one round of a workload on one server.
func (c comparison) measure(ctx context.Context, server contender, w workload, round int, delays *relay) (all []phase, err error) {
	if w.ops == coldOp {
		if round > 0 && isOstraka(server.name) { // It remembers which files have been read before.
			w.args = slices.Concat(w.args, []string{"--bucket", fmt.Sprint("cold-", round)})
		}
		if err := server.bed.prepareCold(ctx, server.store, w); err != nil {
			return nil, err
		}
	}
	if w.repeated && round == 0 {
		for range warmUpReads {
			if _, err := server.bed.phases(ctx, server.store, w.size, append([]string{"--ops", "get-once"}, w.args...)); err != nil {
				return nil, err
			}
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

// congestionControl returns the name of TCP's default congestion control, or "" if it is unknown.
func congestionControl() string {
	name, _ := os.ReadFile("/proc/sys/net/ipv4/tcp_congestion_control")
	return strings.TrimSpace(string(name))
}
