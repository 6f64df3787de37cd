package server

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/disk"
)

const (
	// trafficJob names the row that holds the traffic history while the server is stopped.
	trafficJob = "traffic"
	// trafficCopies is the number of drives that store the row. A drive is often replaced during a restart.
	trafficCopies = 2
	// trafficSaveWait limits the wait for the drives. A slower write continues until its drive closes.
	trafficSaveWait = 2 * time.Second
	// trafficRestoreWait limits the wait for the drives at startup, which delays the first sample.
	trafficRestoreWait = time.Minute
)

// trafficDrive is the part of disk.Drive that stores the traffic history.
type trafficDrive interface {
	Num() uint16
	Fault() *disk.Fault
	Job(ctx context.Context, name string) ([]byte, error)
	SetJob(ctx context.Context, name string, value []byte) error
}

// trafficHistory carries the traffic history across a clean restart. It uses the drives only at
// startup and shutdown, when they are active anyway, so it never wakes an idle disk. A gateway has
// no drives, and loses its history.
type trafficHistory struct {
	history *admin.History
	drives  func() []trafficDrive // returns the open local drives
	log     *slog.Logger
}

// startTrafficHistory records the traffic until s is closed.
func startTrafficHistory(s *stack, metrics *admin.Metrics, log *slog.Logger) *admin.History {
	drives := func() (open []trafficDrive) {
		for _, d := range s.drives.Open() {
			open = append(open, d)
		}
		return open
	}
	t := trafficHistory{history: admin.NewHistory(metrics), drives: drives, log: log}
	s.onClose(func(ctx context.Context) error {
		t.save(ctx)
		return nil
	})
	s.background(func(ctx context.Context) {
		t.restore(ctx)
		t.history.Run(ctx)
	})
	return t.history
}

// restore loads the saved history, and deletes it from the drives. Otherwise, the start after a
// crash would load it again, and show the time before the crash as a period without requests.
func (t trafficHistory) restore(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, trafficRestoreWait)
	defer cancel()

	drives := t.drives()
	copies := make([][]byte, len(drives))
	var all sync.WaitGroup
	for i, d := range drives {
		all.Go(func() {
			saved, err := d.Job(ctx, trafficJob)
			copies[i] = saved
			if saved != nil {
				err = d.SetJob(ctx, trafficJob, nil)
			}
			if err != nil {
				t.log.Debug("failed to read or delete the saved traffic history", "drive", d.Num(), "err", err)
			}
		})
	}
	all.Wait()

	copies = slices.DeleteFunc(copies, func(saved []byte) bool { return saved == nil })
	if err := t.history.Restore(time.Now(), copies...); err != nil {
		t.log.Info("ignoring a saved traffic history", "err", err)
	}
}

// save writes the history to the drives, unless it has no requests. A failure loses only the charts.
func (t trafficHistory) save(ctx context.Context) {
	saved := t.history.Save(time.Now())
	if saved == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, trafficSaveWait)
	defer cancel()

	drives := slices.DeleteFunc(t.drives(), func(d trafficDrive) bool { return d.Fault() != nil })
	var all sync.WaitGroup
	for _, d := range drives[:min(len(drives), trafficCopies)] {
		all.Go(func() {
			if err := d.SetJob(ctx, trafficJob, saved); err != nil {
				t.log.Debug("failed to save the traffic history", "drive", d.Num(), "err", err)
			}
		})
	}
	all.Wait()
}
