package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// hardDiskIOPS is the number of random I/O operations that a hard disk completes per second.
const hardDiskIOPS = 150

// startupWork is the time between a server's start and a measurement. It lets the server finish the
// scan of its drives that follows a start.
const startupWork = 7 * time.Second

// lateWriteWait is the time that drives get, once their limit is lifted, to complete the acknowledged
// writes or to queue their repair.
const lateWriteWait = 1500 * time.Millisecond

const ostrakaWithSSD = "Ostraka with SSD"

// hardDiskWorkloads are the rows of the comparison on hard disks. The number of reads is limited to
// a fraction of the dataset, so that few objects are read twice.
var hardDiskWorkloads = []struct{ op, size, dataset, maxOps string }{
	{"head", "4KiB", "20000", "1000"},
	{"list", "4KiB", "20000", "2"},
	{"get", "4KiB", "20000", "1000"},
	{"get", "1MiB", "750", "100"},
	{"put", "4KiB", "20000", "100000"},
	{"put", "1MiB", "750", "100000"},
}

// hardDiskServer is a standalone server whose four drives are loop devices.
type hardDiskServer struct {
	contender
	disks   []*loopDisk
	started time.Time
}

// measureHardDisks measures MinIO, Ostraka, the baseline, and Ostraka with its metadata on the
// unlimited disk that holds dir.
func (c comparison) measureHardDisks(ctx context.Context, dir string) (rows []*row, err error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("mounting loop devices needs root")
	}
	if !canLimit() {
		fmt.Println("IOPS are not limited, because cgroup v1 is not available. Compare only the I/O operations per request.")
	}
	names := []string{ostraka, ostrakaWithSSD, minioName}
	if c.baseline != "" {
		names = slices.Insert(names, 1, baselineName)
	}
	var all []*hardDiskServer
	for i, name := range names {
		bed := &testbed{binary: c.binary, client: c.binary, dir: filepath.Join(dir, fmt.Sprint(i))}
		if name == baselineName {
			bed.binary = c.baseline
		}
		s := &hardDiskServer{contender: contender{name: name, bed: bed}}
		defer func() { err = errors.Join(err, s.stop()) }()
		if err := s.create(ctx, c.fileSystem); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, s)
	}
	for _, w := range hardDiskWorkloads {
		r := &row{Nodes: 1, Size: w.size, Rounds: map[string][]phase{}}
		for round := range c.rounds {
			fmt.Fprintf(os.Stderr, "%s %s, round %d of %d\n", w.op, w.size, round+1, c.rounds)
			for _, s := range all {
				// This run writes the dataset if necessary, while the drives are not limited.
				_, err := s.bed.phases(ctx, s.store, w.size, []string{"--dataset", w.dataset, "--ops", "head", "--max-ops", "1"})
				if err == nil && w.op != "put" {
					err = s.restart(ctx)
				}
				if err != nil {
					return nil, fmt.Errorf("%s: %w", s.name, err)
				}
			}
			for _, s := range all {
				measure := s.measure
				if w.op == "put" && isOstraka(s.name) {
					measure = s.measureWrites
				}
				p, err := measure(ctx, w.size, append([]string{"--dataset", w.dataset, "--ops", w.op, "--max-ops", w.maxOps}, c.args...))
				if err != nil && !isOstraka(s.name) && ctx.Err() == nil {
					fmt.Fprintf(os.Stderr, "%s is left out of %s %s: %v\n", s.name, w.op, w.size, err)
					continue
				}
				if err != nil {
					return nil, fmt.Errorf("%s: %w", s.name, err)
				}
				r.Op = p.Op
				r.Rounds[s.name] = append(r.Rounds[s.name], p)
			}
			slices.Reverse(all)
		}
		r.dropIncomplete(c.rounds)
		rows = append(rows, r)
	}
	return rows, nil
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

// measureWrites is like measure, and also counts the writes that a drive has missed. Healing is
// paused, so that their repairs stay queued.
func (s *hardDiskServer) measureWrites(ctx context.Context, size string, args []string) (phase, error) {
	if _, err := s.bed.admin(ctx, s.endpoint, "heal", "pause"); err != nil {
		return phase{}, err
	}
	before, err := s.queuedRepairs(ctx)
	if err != nil {
		return phase{}, err
	}
	p, err := s.measure(ctx, size, args)
	if err != nil {
		return phase{}, err
	}
	time.Sleep(lateWriteWait)
	after, err := s.queuedRepairs(ctx)
	if err != nil {
		return phase{}, err
	}
	// Each drive that has the record queues the repair. If the late drive does too, the count is too high.
	const copies = nodes - 1
	p.MissingShards = (max(after-before, 0) + copies - 1) / copies
	_, err = s.bed.admin(ctx, s.endpoint, "heal", "resume")
	return p, err
}

// queuedRepairs returns the sum of the repair queues of all drives.
func (s *hardDiskServer) queuedRepairs(ctx context.Context) (n int, err error) {
	metrics, err := fetch(ctx, s.endpoint+"/-/metrics")
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(metrics, "\nostraka_repair_backlog ")
	if _, err := fmt.Sscan(value, &n); err != nil {
		return 0, fmt.Errorf("reading the metric ostraka_repair_backlog: %w", err)
	}
	return n, nil
}

// operations writes back all cached data, and returns the number of I/O operations of all drives.
func (s *hardDiskServer) operations() (sum int, err error) {
	syscall.Sync()
	for _, d := range s.disks {
		n, failed := d.counts()
		sum += int(n.reads + n.writes)
		err = errors.Join(err, failed)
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

// missingShardTable shows how many of the acknowledged writes a drive has missed.
func missingShardTable(rows []*row, servers []string) string {
	head := []string{"Operation"}
	var lines [][]string
	for _, r := range rows {
		if r.Op != "PUT" {
			continue
		}
		head = head[:1]
		cells := []string{r.name()}
		for _, name := range r.measured(servers) {
			head = append(head, name)
			missing := r.total(name, func(p phase) int { return p.MissingShards })
			cells = append(cells, fraction(missing, r.total(name, successes)))
		}
		lines = append(lines, cells)
	}
	return markdown(1, head, lines)
}
