// Package traffic stores the traffic history on the drives while the server is stopped.
package traffic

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
	// Job names the row that holds the traffic history while the server is stopped.
	Job = "traffic"
	// savedCopies is the number of drives that store the row. A drive is often replaced during a restart.
	savedCopies = 2
	// saveWait limits the wait for the drives. A slower write continues until its drive closes.
	saveWait = 2 * time.Second
	// restoreWait limits the wait for the drives at startup, which delays the first sample.
	restoreWait = time.Minute
)

// Drive is the part of disk.Drive that stores the traffic history.
type Drive interface {
	Num() uint16
	Fault() *disk.Fault
	Job(ctx context.Context, name string) ([]byte, error)
	SetJob(ctx context.Context, name string, value []byte) error
}

// Saver carries the traffic history across a clean restart. It uses the drives only at
// startup and shutdown, when they are active anyway, so it never wakes an idle disk. A gateway has
// no drives, and loses its history.
type Saver struct {
	History *admin.History
	Drives  func() []Drive // returns the open local drives
	Log     *slog.Logger
}

// Restore loads the saved history, and deletes it from the drives. Otherwise, the start after a
// crash would load it again, and show the time before the crash as a period without requests.
func (t Saver) Restore(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, restoreWait)
	defer cancel()

	drives := t.Drives()
	copies := make([][]byte, len(drives))
	var all sync.WaitGroup
	for i, d := range drives {
		all.Go(func() {
			saved, err := d.Job(ctx, Job)
			copies[i] = saved
			if saved != nil {
				err = d.SetJob(ctx, Job, nil)
			}
			if err != nil {
				t.Log.Debug("failed to read or delete the saved traffic history", "drive", d.Num(), "err", err)
			}
		})
	}
	all.Wait()

	copies = slices.DeleteFunc(copies, func(saved []byte) bool { return saved == nil })
	if err := t.History.Restore(time.Now(), copies...); err != nil {
		t.Log.Info("ignoring a saved traffic history", "err", err)
	}
}

// Save writes the history to the drives, unless it has no requests. A failure loses only the charts.
func (t Saver) Save(ctx context.Context) {
	saved := t.History.Save(time.Now())
	if saved == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, saveWait)
	defer cancel()

	drives := slices.DeleteFunc(t.Drives(), func(d Drive) bool { return d.Fault() != nil })
	var all sync.WaitGroup
	for _, d := range drives[:min(len(drives), savedCopies)] {
		all.Go(func() {
			if err := d.SetJob(ctx, Job, saved); err != nil {
				t.Log.Debug("failed to save the traffic history", "drive", d.Num(), "err", err)
			}
		})
	}
	all.Wait()
}
