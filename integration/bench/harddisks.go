package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// hardDiskIOPS is the number of random I/O operations that a hard disk completes per second.
const hardDiskIOPS = 150

// startupWork is the time between a server's start and a measurement. It lets the server finish the
// scan of its drives that follows a start.
const startupWork = 7 * time.Second

const ostrakaWithSSD = "Ostraka with SSD"

// hardDiskWorkloads are the rows of the comparison on hard disks. The number of reads is limited to
// a fraction of the dataset, so that few objects are read twice.
var hardDiskWorkloads = []struct{ op, size, dataset, maxOps string }{
	{"head", "4KiB", "20000", "1000"},
	{"list", "4KiB", "20000", "4"},
	{"get", "4KiB", "20000", "1000"},
	{"get", "1MiB", "1500", "200"},
	{"put", "4KiB", "20000", "100000"},
	{"put", "1MiB", "1500", "100000"},
}

// hardDiskServer is a standalone server whose four drives are loop devices.
type hardDiskServer struct {
	contender
	disks   []*loopDisk
	started time.Time
}

// compareOnHardDisks measures MinIO, Ostraka, and Ostraka with its metadata on the unlimited disk
// that holds dir. It prints a Markdown table. The args are passed to `ostraka bench`.
func compareOnHardDisks(ctx context.Context, binary, dir, fileSystem string, rounds int, args []string) (err error) {
	if os.Geteuid() != 0 {
		return errors.New("-hard-disks must run as root, because it mounts loop devices")
	}
	if !canLimit() {
		fmt.Println("IOPS are not limited, because cgroup v1 is not available. Compare only the I/O operations per request.")
	}
	var all []*hardDiskServer
	for _, name := range []string{ostraka, ostrakaWithSSD, minioName} {
		s := &hardDiskServer{contender: contender{name: name, bed: &testbed{binary: binary, dir: filepath.Join(dir, fmt.Sprint(len(all)))}}}
		defer func() { err = errors.Join(err, s.stop()) }()
		if err := s.create(ctx, fileSystem); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, s)
	}
	var rows []*row
	for _, w := range hardDiskWorkloads {
		r := &row{Nodes: 1, Size: w.size, Rounds: map[string][]phase{}}
		for round := range rounds {
			fmt.Fprintf(os.Stderr, "%s %s, round %d of %d\n", w.op, w.size, round+1, rounds)
			for _, s := range all {
				// This run writes the dataset if necessary, while the drives are not limited.
				_, err := s.bed.phases(ctx, s.store, w.size, []string{"--dataset", w.dataset, "--ops", "head", "--max-ops", "1"})
				if err == nil && w.op != "put" {
					err = s.restart(ctx)
				}
				if err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
			}
			for _, s := range all {
				p, err := s.measure(ctx, w.size, append([]string{"--dataset", w.dataset, "--ops", w.op, "--max-ops", w.maxOps}, args...))
				if err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
				r.Op, r.Rounds[s.name] = p.Op, append(r.Rounds[s.name], p)
			}
			slices.Reverse(all)
		}
		rows = append(rows, r)
	}
	fmt.Print(hardDiskTable(rows))
	return nil
}

func (s *hardDiskServer) create(ctx context.Context, fileSystem string) error {
	for i := range nodes {
		d, err := mountLoopDisk(filepath.Join(s.bed.dir, "alone", fmt.Sprint("d", i+1)), fileSystem)
		if err != nil {
			return err
		}
		s.disks = append(s.disks, d)
	}
	return s.restart(ctx)
}

// restart stops the server if it is running, and starts it. This empties the server's own caches.
func (s *hardDiskServer) restart(ctx context.Context) (err error) {
	if err := s.bed.end(); err != nil {
		return err
	}
	s.started = time.Now()
	args := []string{"--profile", profile}
	switch s.name {
	case minioName:
		s.store, err = singleMinIO(ctx, s.bed)
		return err
	case ostrakaWithSSD:
		ssd := filepath.Join(s.bed.dir, "ssd")
		if err := os.MkdirAll(ssd, 0o755); err != nil {
			return err
		}
		args = append(args, "--metadata-dir", ssd, "--accept-metadata-risk")
	}
	s.store, err = s.bed.startStandalone(ctx, nodes, args...)
	return err
}

func (s *hardDiskServer) stop() error {
	err := s.bed.end()
	for _, d := range s.disks {
		err = errors.Join(err, d.unmount())
	}
	return err
}

// measure runs one phase with an empty page cache and limited drives. It counts the I/O operations
// until all data has been written back.
func (s *hardDiskServer) measure(ctx context.Context, size string, args []string) (phase, error) {
	time.Sleep(time.Until(s.started.Add(startupWork)))
	before, err := s.operations()
	if err = errors.Join(err, os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0)); err != nil {
		return phase{}, err
	}
	var phases []phase
	if err = s.limit(hardDiskIOPS); err == nil {
		phases, err = s.bed.phases(ctx, s.store, size, args)
	}
	if err = errors.Join(err, s.limit(0)); err != nil {
		return phase{}, err
	}
	if len(phases) != 1 || phases[0].Errors > 0 {
		return phase{}, fmt.Errorf("expected one phase without errors, got %+v", phases)
	}
	after, err := s.operations()
	phases[0].IOs = float64(after-before) / float64(phases[0].Ops)
	return phases[0], err
}

// operations writes back all cached data, and returns the number of I/O operations of all drives.
func (s *hardDiskServer) operations() (sum int, err error) {
	syscall.Sync()
	for _, d := range s.disks {
		n, failed := d.counts()
		sum, err = sum+int(n.reads+n.writes), errors.Join(err, failed)
	}
	return sum, err
}

func (s *hardDiskServer) limit(iops int) (err error) {
	if !canLimit() {
		return nil
	}
	for _, d := range s.disks {
		err = errors.Join(err, d.limit(iops))
	}
	return err
}

// hardDiskTable returns the table of the section "Hard disks" in docs/reference/performance.md.
func hardDiskTable(rows []*row) string {
	var lines [][]string
	for _, r := range rows {
		cells := []string{r.name(), r.figure(minioName, rate).cell(false)}
		for _, name := range []string{ostraka, ostrakaWithSSD} {
			ratio := r.ratio(name, minioName, rate)
			cells = append(cells, ratio.cell(ratio.median < 1))
		}
		for _, name := range []string{minioName, ostraka, ostrakaWithSSD} {
			cells = append(cells, rounded(r.figure(name, func(p phase) float64 { return p.IOs }).median))
		}
		lines = append(lines, cells)
	}
	return markdown(1, []string{"Operation", "MinIO, requests/s", "Ostraka ÷ MinIO", "With SSD ÷ MinIO",
		"I/Os: MinIO", "I/Os: Ostraka", "I/Os: with SSD"}, lines)
}
