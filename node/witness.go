package node

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
)

// The drives of a standalone server detect each other's rollback (see rollback.go). Each drive
// stores the promise ceilings of all drives, as JSON in the job row below. A ceiling is durable on
// its own drive before another drive records it, so a crash never looks like a rollback.
//
// A cluster stores the ceilings in its control plane instead. A standalone server does not, because
// it must exclude a rolled-back drive before the drive votes in the control plane's election.
const witnessJob = "ceilings"

// JobReader reads the saved state of a job. *disk.Drive and *disk.ReadOnly implement it.
type JobReader interface {
	Job(ctx context.Context, name string) ([]byte, error)
}

// WitnessedCeilings returns the highest promise ceiling that any of the drives has recorded for each
// drive number. It skips unreadable records, because the other drives hold the same values.
func WitnessedCeilings[D JobReader](ctx context.Context, drives []D) map[uint16]uint64 {
	all := map[uint16]uint64{}
	for _, d := range drives {
		var recorded map[uint16]uint64
		if b, err := d.Job(ctx, witnessJob); err == nil && json.Unmarshal(b, &recorded) == nil {
			for num, ceiling := range recorded {
				all[num] = max(all[num], ceiling)
			}
		}
	}
	return all
}

// Witness detects rolled-back drives of a standalone server. It is safe for concurrent use.
type Witness struct {
	set *Set

	mu       sync.Mutex // guards ceilings; it is not held during I/O
	ceilings map[uint16]uint64
}

// NewWitness closes the drives of s that were rolled back, and keeps such drives from being opened
// later. Call it before the drives serve requests, and then call Advance.
func NewWitness(ctx context.Context, s *Set) *Witness {
	w := &Witness{set: s, ceilings: WitnessedCeilings(ctx, s.Open())}
	s.SetCeilings(func(num uint16) uint64 {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.ceilings[num]
	})
	return w
}

// Advance raises the ceilings of the drives that were written since the last call, and records them
// on all drives. Copies of those drives that were taken earlier are then detected. If idle is true,
// it raises the ceilings of all drives. A drive that fails is skipped until the next call.
func (w *Witness) Advance(ctx context.Context, idle bool) {
	drives := w.set.Open()
	ceilings := w.set.RaiseCeilings(ctx, idle)
	w.mu.Lock()
	before := maps.Clone(w.ceilings)
	for num, ceiling := range ceilings {
		w.ceilings[num] = max(w.ceilings[num], ceiling)
	}
	changed := !maps.Equal(before, w.ceilings)
	record, _ := json.Marshal(w.ceilings) // A map of integers cannot fail.
	w.mu.Unlock()
	if !changed {
		return
	}
	var all sync.WaitGroup
	for _, d := range drives {
		all.Go(func() {
			if err := d.SetJob(ctx, witnessJob, record); err != nil {
				w.set.log.Debug("failed to store the counters that detect drives restored from old snapshots", "drive", d.Num(), "err", err)
			}
		})
	}
	all.Wait()
}
