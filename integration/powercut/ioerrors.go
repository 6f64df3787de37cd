//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

// Time limits of a round with -io-errors.
const (
	noticeTimeout = 2 * time.Second // until the error is injected again
	maxInjections = 30
	reopenTimeout = 2 * time.Minute
)

// failAndReopen makes writes or flushes fail under load, and waits until the server has reopened the
// drives. The file systems stay mounted, so the page cache still has the data that the disks have
// rejected. If ext4 stops writing because its journal was hit, no drive can reopen, and the round is
// an ordinary one.
func (r *run) failAndReopen(ctx context.Context) error {
	w := begin(r.s, r.l, r.p, &r.n, r.rng)
	pause(ctx, time.Duration(r.rng.Int64N(int64(r.c.load)+1)))
	flush := r.rng.IntN(3) == 0
	err := r.injectUntilOffline(ctx, flush)
	w.end()
	if err != nil {
		return err
	}

	stopped := false
	err = harness.Poll(ctx, reopenTimeout, 200*time.Millisecond, func(context.Context) error {
		stopped = slices.ContainsFunc(r.drives, (*drive).isReadOnly)
		if stopped || r.onlineDrives() == r.c.drives {
			return nil
		}
		return errors.New("the server has not reopened all drives")
	})
	switch {
	case err != nil:
		return err
	case stopped:
		r.stopped++
	case flush:
		r.failedFlushes++
	default:
		r.failedWrites++
	}
	return nil
}

// injectUntilOffline injects errors into some disks until a drive is offline. One error is not always
// enough, because it can hit a file that the server never syncs.
func (r *run) injectUntilOffline(ctx context.Context, flush bool) (err error) {
	var chosen []*drive
	for _, i := range r.rng.Perm(len(r.drives))[:1+r.rng.IntN(len(r.drives))] {
		chosen = append(chosen, r.drives[i])
	}
	defer func() {
		for _, d := range chosen {
			err = errors.Join(err, d.failNext(0, 0, 0))
		}
	}()
	// Spare the journal and the inode tables; see drive.format.
	dataStart := r.c.size/128 + 20<<20
	for range maxInjections {
		for _, d := range chosen {
			if flush {
				err = d.failNext(0, 1, 0)
			} else {
				err = d.failNext(1+r.rng.IntN(3), 0, dataStart)
			}
			if err != nil {
				return err
			}
		}
		for deadline := time.Now().Add(noticeTimeout); time.Now().Before(deadline) && ctx.Err() == nil; {
			if n := r.onlineDrives(); n >= 0 && n < r.c.drives {
				return nil
			}
			pause(ctx, 100*time.Millisecond)
		}
	}
	return errors.Join(ctx.Err(), errors.New("no drive went offline after the injected errors"))
}

// onlineDrives returns the number of drives that are online, or -1 if the server does not report it.
func (r *run) onlineDrives() int {
	n, err := harness.Metric(r.s.web, "http://"+r.s.addr, "ostraka_drive_state", `state="online"`)
	if err != nil {
		return -1
	}
	return int(n)
}

// reopened returns the number of rounds in which the server has reopened its drives.
func (r *run) reopened() int { return r.failedWrites + r.failedFlushes }

// failNext makes the next writes at or after an offset, and the next flushes, fail.
func (d *drive) failNext(writes, flushes int, from int64) error {
	return d.setPower(fmt.Sprintf("fail %d %d %d", writes, flushes, from))
}

// isReadOnly reports whether the file system rejects modifications.
func (d *drive) isReadOnly() bool { return os.Chtimes(d.point, time.Now(), time.Now()) != nil }
