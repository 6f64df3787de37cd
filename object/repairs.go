package object

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// requestRepair durably queues a repair of the given positions of a register, or of all positions
// if none are given.
//
// Requests are throttled. If a repair of the register was requested recently, the next request is
// delayed and extended to all positions, and any further requests during the delay are dropped. The
// delayed request itself must not be dropped, because the earlier repair may have finished before
// this damage was found.
func (s *Store) requestRepair(g placement.Group, a metadata.Address, positions ...uint8) {
	switch wait, ask := s.repairThrottle.schedule(a, s.now()); {
	case !ask:
		return
	case wait > 0:
		s.background.Go(func() {
			defer s.repairThrottle.delayEnded()
			timer := time.NewTimer(wait)
			defer timer.Stop()
			select {
			case <-timer.C:
			case <-s.closeStarted:
			}
			s.queueRepair(g, a, nil)
		})
	default:
		s.queueRepair(g, a, positions)
	}
}

func (s *Store) queueRepair(g placement.Group, a metadata.Address, positions []uint8) {
	if len(positions) == 0 {
		for i := range g.Drives {
			positions = append(positions, uint8(i))
		}
	}
	s.stats.repairsQueued.Add(1)
	row := metadata.RepairRow{Address: a, Partition: g.Partition, Positions: positions}
	s.cleanup(func(ctx context.Context) {
		kept := 0
		for _, num := range g.Drives {
			d, ok := s.drives.Shards(num)
			if !ok {
				continue
			}
			if err := d.AddRepair(ctx, row); err == nil {
				kept++
			}
		}
		if kept == 0 {
			s.log.Warn("failed to queue a repair: none of the partition's drives stored the request", "bucket", a.Bucket, "partition", g.Partition)
		} else if s.c.OnRepair != nil {
			s.c.OnRepair()
		}
	})
}

// repairThrottle tracks the registers that were recently reported for repair, so that repeated
// reads of a damaged object do not each write a repair row.
type repairThrottle struct {
	mu          sync.Mutex           // guards the fields below
	lastRequest map[string]time.Time // time of the last report, or of the scheduled one
	waiting     int
}

const (
	repairInterval = 30 * time.Second
	maxRecent      = 4096
	maxWaiting     = 1024
)

// schedule returns whether a repair of the register should be requested, and how long to wait first. If
// the delay is not 0, the caller must call r.waited when the delay has passed.
func (r *repairThrottle) schedule(a metadata.Address, now time.Time) (wait time.Duration, report bool) {
	k := string(a.AppendTo(nil))
	r.mu.Lock()
	defer r.mu.Unlock()
	if at, ok := r.lastRequest[k]; ok {
		switch since := now.Sub(at); {
		case since < 0 && since >= -repairInterval:
			return 0, false // a report is already scheduled
		case since >= 0 && since < repairInterval:
			wait = repairInterval - since
		}
	}
	if len(r.lastRequest) >= maxRecent || r.lastRequest == nil {
		r.lastRequest = make(map[string]time.Time)
	}
	if r.waiting == maxWaiting {
		wait = 0
	} else if wait > 0 {
		r.waiting++
	}
	r.lastRequest[k] = now.Add(wait)
	return wait, true
}

func (r *repairThrottle) delayEnded() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting--
}
