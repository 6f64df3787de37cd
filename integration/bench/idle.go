package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// measureIdleTraffic measures the bytes on all links of a cluster without requests, in KB/s.
func measureIdleTraffic(ctx context.Context, servers []contender, rounds int) ([]*row, error) {
	r := &row{Nodes: siteNodes, Op: "Traffic on all links, in KB/s"}
	return measureIdle(ctx, r, servers, rounds, func(server contender) (float64, error) {
		return float64(server.delays.carried(server.ports)) / 1e3, nil
	})
}

// measureIdleCPU measures the CPU time of a server without requests, in seconds per hour.
func measureIdleCPU(ctx context.Context, servers []contender, rounds int) ([]*row, error) {
	r := &row{Nodes: 1, Op: "CPU time, in seconds per hour"}
	return measureIdle(ctx, r, servers, rounds, func(server contender) (float64, error) {
		used, err := scheduledTime(server.processes[0].Pid)
		return used.Seconds() * time.Hour.Seconds(), err
	})
}

// measureIdle fills r with the growth of a counter per second. It measures all servers at the same
// time. In round 0, they finish the work that follows their start.
func measureIdle(ctx context.Context, r *row, servers []contender, rounds int, counter func(contender) (float64, error)) ([]*row, error) {
	r.Rounds = map[string][]phase{}
	previous := make([]float64, len(servers))
	for round := range rounds + 1 {
		fmt.Fprintf(os.Stderr, "%s, round %d of %d\n", r.Op, round, rounds)
		select {
		case <-time.After(idlePeriod):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		for i, server := range servers {
			count, err := counter(server)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", server.name, err)
			}
			if round > 0 {
				r.Rounds[server.name] = append(r.Rounds[server.name], phase{PerSecond: (count - previous[i]) / idlePeriod.Seconds()})
			}
			previous[i] = count
		}
	}
	return []*row{r}, nil
}

// scheduledTime returns the CPU time of the running threads of a process. The first field of
// schedstat counts nanoseconds, whereas the clock ticks in stat are too coarse for an idle server.
func scheduledTime(pid int) (sum time.Duration, err error) {
	dir := fmt.Sprintf("/proc/%d/task", pid)
	threads, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	for _, thread := range threads {
		text, err := os.ReadFile(filepath.Join(dir, thread.Name(), "schedstat"))
		if errors.Is(err, fs.ErrNotExist) { // The thread has exited.
			continue
		}
		if err != nil {
			return 0, err
		}
		var used time.Duration
		if _, err := fmt.Sscan(string(text), &used); err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

// idleTable shows the mean of the rounds instead of their median, which would omit the periodic work
// that falls into only a few of them.
func idleTable(rows []*row, servers []string) string {
	return serverTable(rows, servers, "Without requests", func(r *row, server string) string {
		rounds := r.Rounds[server]
		figure := r.figure(server, rate)
		figure.median = 0
		for _, p := range rounds {
			figure.median += rate(p) / float64(len(rounds))
		}
		return figure.cell(false)
	})
}
