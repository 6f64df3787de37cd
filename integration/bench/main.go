// Command bench implements `make bench`. It starts the real binary on empty drives, runs `ostraka
// bench` against it, and stops it. It prints the server's CPU time per operation next to the
// machine's lower bound (the floor), which it measures in the same run.
//
// With -cluster, it compares a standalone server with a gateway and four nodes on the loopback
// interface, using the same number of drives and the same erasure profile. With -versus, it
// compares two binaries. With -peers, it compares Ostraka with the other S3 servers that are
// installed, in the suites of suites.go. With -io-counts, it measures the space and I/O of writes,
// scrubs and rebuilds. Run the last two modes through the script `isolated`.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

func main() {
	binary := flag.String("ostraka", "bin/ostraka", "the binary to measure")
	dir := flag.String("dir", "", "directory for the drives (default: a temporary directory)")
	drives := flag.Int("drives", 4, "number of drives")
	cluster := flag.Bool("cluster", false, "compare one process with a gateway and four nodes")
	other := flag.String("versus", "", "another binary to compare with")
	sizes := flag.String("sizes", "4KiB,1MiB,64MiB", "with -cluster: sizes of the objects")
	withPeers := flag.Bool("peers", false, "compare with MinIO, SeaweedFS, Garage and versitygw, if they are on PATH")
	ioCounts := flag.Bool("io-counts", false, "count space and I/O operations on twelve loop devices with 8+4; needs root")
	var c comparison
	flag.StringVar(&c.fileSystem, "file-system", "xfs", "with the suite hard-disks or -io-counts: the file system of the drives")
	flag.IntVar(&c.rounds, "rounds", 5, "with -peers: number of times that each server is measured")
	selected := flag.String("suites", "single,cluster,https,large,large-one-drive,large-https,memory,large-https-one-drive,memory-one-drive,"+
		"limited-disk,one-key,latency,paused,round-trips,long-links,idle-traffic,idle-cpu",
		"with -peers: the suites to measure; hard-disks is also available")
	flag.StringVar(&c.baseline, "baseline", "", "with -peers or -io-counts: another Ostraka binary to compare with, such as the last release")
	flag.BoolVar(&c.loopback, "loopback", false, "with -peers: run all nodes on the loopback interface instead of in network namespaces")
	flag.StringVar(&c.chart, "chart", "bin/performance.svg", "with -peers: file for the chart")
	flag.StringVar(&c.results, "results", "", "with -peers: directory that keeps each suite's latest measurements, so that suites can run separately")
	flag.BoolVar(&c.update, "update", false, "with -peers: replace the tables and the chart in the README and the manual")
	flag.Parse()
	applies := map[string]bool{"sizes": *cluster, "file-system": *withPeers || *ioCounts}
	for _, name := range []string{"suites", "rounds", "loopback", "chart", "results", "update"} {
		applies[name] = *withPeers
	}
	applies["baseline"] = *withPeers || *ioCounts
	flag.Visit(func(f *flag.Flag) {
		if ok, limited := applies[f.Name]; limited && !ok {
			fmt.Fprintf(os.Stderr, "bench: -%s does not apply to this kind of benchmark; see -help\n", f.Name)
			os.Exit(2)
		}
	})
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	measure := func(dir string) error { return floor(ctx, *binary, dir, *drives, flag.Args()) }
	if *cluster {
		measure = func(dir string) error {
			return compare(ctx, *binary, dir, strings.Split(*sizes, ","), flag.Args())
		}
	}
	if *other != "" {
		measure = func(dir string) error { return versus(ctx, *binary, *other, dir, *drives, flag.Args()) }
	}
	if *withPeers {
		c.binary = *binary
		c.args = flag.Args()
		c.suites = strings.Fields(strings.ReplaceAll(*selected, ",", " "))
		measure = func(dir string) error { return c.run(ctx, dir) }
	}
	if *ioCounts {
		binaries := []string{*binary}
		if c.baseline != "" {
			binaries = append(binaries, c.baseline)
		}
		measure = func(dir string) error { return countIO(ctx, binaries, dir, c.fileSystem) }
	}
	err := within(*dir, measure)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// within calls f with a new temporary directory under dir, and then removes that directory.
func within(dir string, f func(string) error) error {
	dir, err := os.MkdirTemp(dir, "ostraka-bench-")
	if err != nil {
		return err
	}
	return errors.Join(f(dir), os.RemoveAll(dir))
}

// floor measures a standalone server. It passes args to `ostraka bench`.
func floor(ctx context.Context, binary, dir string, drives int, args []string) (err error) {
	b := &testbed{binary: binary, dir: dir}
	defer func() { err = errors.Join(err, b.end()) }()
	s, err := b.startStandalone(ctx, drives)
	if err != nil {
		return err
	}
	on := filepath.Join(dir, "floor")
	if err := os.Mkdir(on, 0o755); err != nil {
		return err
	}
	for _, first := range [][]string{
		{"--floor-dir", on, "--ops", "put,get,head,list,multipart,delete-many,delete"},
		// latency for a single client
		{"--clients", "1", "--sizes", "4KiB", "--ops", "put,get,head"},
	} {
		load := b.load(ctx, s, append(first, args...))
		load.Stdout = os.Stdout
		if err := load.Run(); err != nil {
			return err
		}
	}
	return nil
}

// versus benchmarks two binaries in turn. It passes args to `ostraka bench`.
func versus(ctx context.Context, binary, other, dir string, drives int, args []string) (err error) {
	is := &testbed{binary: binary, dir: filepath.Join(dir, "is")}
	was := &testbed{binary: other, dir: filepath.Join(dir, "was")}
	defer func() { err = errors.Join(err, is.end(), was.end()) }()
	a, err := is.startStandalone(ctx, drives)
	if err != nil {
		return err
	}
	b, err := was.startStandalone(ctx, drives)
	if err != nil {
		return err
	}
	load := is.load(ctx, a, append([]string{"--versus", b.endpoint, "--versus-server-pid", fmt.Sprint(b.processes[0].Pid),
		"--warm-up", "500ms", "--duration", "3s"}, args...))
	load.Stdout = os.Stdout
	return load.Run()
}

// load returns the `ostraka bench` command for s.
func (b *testbed) load(ctx context.Context, s *store, args []string) *exec.Cmd {
	all := []string{"bench", "--endpoint", s.endpoint}
	if b.certificates != "" {
		all = append(all, "--ca", filepath.Join(b.certificates, certFile))
	}
	for _, p := range s.processes {
		all = append(all, "--server-pid", fmt.Sprint(p.Pid))
	}
	load := exec.CommandContext(ctx, cmp.Or(b.client, b.binary), append(all, args...)...)
	load.Env = b.environ()
	load.Stderr = os.Stderr
	return load
}
