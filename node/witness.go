package node

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/disk"
)

// The drives of a standalone server detect each other's rollback (see rollback.go). Each drive
// stores the promise ceilings of all drives, as JSON in the job row below. A ceiling is durable on
// its own drive before another drive records it, so a crash never looks like a rollback.
//
// A cluster stores the ceilings in its control plane instead. A standalone server does not, because
// it must exclude a rolled-back drive before the drive votes in the control plane's election. A
// server that has been expanded into a cluster still reads the rows, but no longer writes them.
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

// Witness detects drives that were rolled back to a state from the time of a standalone server. It
// is safe for concurrent use.
type Witness struct {
	set *Set

	mu sync.Mutex // guards the fields below; it is not held during I/O
	// ceilings holds the lowest ceiling that each drive may have.
	ceilings map[uint16]uint64
	// stored is the value of ceilings that Advance last wrote to the drives.
	stored map[uint16]uint64
	// inherited holds the ceilings that earlier processes recorded.
	inherited map[uint16]uint64
	// seen holds the drives whose records have been read.
	seen map[uint16]seenDrive
}

// seenDrive is a drive that this process has opened.
type seenDrive struct {
	drive   *disk.Drive
	initial uint64 // its ceiling when this process first opened it
}

// NewWitness closes the drives of s that were rolled back, and keeps such drives from being opened
// later. Call it before the drives serve requests. A standalone server must then call Advance.
func NewWitness(ctx context.Context, s *Set) *Witness {
	w := &Witness{set: s, ceilings: map[uint16]uint64{}, inherited: map[uint16]uint64{}, seen: map[uint16]seenDrive{}}
	s.witness.Store(w)
	w.observe(ctx, s.Open()...)
	s.closeAllRolledBack()
	return w
}

// ceiling returns the lowest ceiling that drive num may have.
func (w *Witness) ceiling(num uint16) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ceilings[num]
}

// observe reads the records of the drives that are open for the first time, and fences off each
// drive that they show to be rolled back. Such a drive may already be in service, if the others were
// offline at startup. Its ceiling has risen since then, so its initial ceiling is compared.
func (w *Witness) observe(ctx context.Context, drives ...*disk.Drive) {
	var unread []*disk.Drive
	w.mu.Lock()
	for _, d := range drives {
		seen, ok := w.seen[d.Num()]
		if !ok {
			seen.initial, unread = d.Ceiling(), append(unread, d)
		}
		seen.drive = d
		w.seen[d.Num()] = seen
	}
	w.mu.Unlock()
	recorded := WitnessedCeilings(ctx, unread)
	for _, d := range w.drivesBelow(recorded) { // A drive that is fenced off can record nothing.
		w.set.recordRollback(ctx, d)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for num, ceiling := range recorded {
		w.inherited[num], w.ceilings[num] = max(w.inherited[num], ceiling), max(w.ceilings[num], ceiling)
	}
	for num, seen := range w.seen {
		if seen.initial < w.inherited[num] {
			seen.drive.Quarantine("it was rolled back to an earlier state", nil)
			w.ceilings[num] = max(w.ceilings[num], seen.drive.Ceiling()+1)
			delete(w.seen, num) // The operator may still attach the current copy of the drive.
		}
	}
}

// drivesBelow returns the drives whose initial ceiling is lower than the recorded one.
func (w *Witness) drivesBelow(recorded map[uint16]uint64) (list []*disk.Drive) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for num, seen := range w.seen {
		if seen.initial < recorded[num] {
			list = append(list, seen.drive)
		}
	}
	return list
}

// hasMajority reports whether the working drives outnumber the other recorded drives that have not
// been replaced.
func (w *Witness) hasMajority(drives []*disk.Drive) bool {
	w.mu.Lock()
	absent := maps.Clone(w.ceilings)
	w.mu.Unlock()
	maps.DeleteFunc(absent, func(num uint16, _ uint64) bool { return w.set.isReplaced(num) })
	working := 0
	for _, d := range drives {
		if d.Fault() == nil {
			working++
			delete(absent, d.Num())
		}
	}
	return working > len(absent)
}

// Advance raises the ceilings of the drives that were written since the last call, and records them
// on all drives. Copies of those drives that were taken earlier are then detected. If idle is true,
// it raises the ceilings of all drives. A drive that fails is skipped until the next call.
//
// It raises nothing unless most drives are open. Otherwise drives that were restored together could
// overtake the ceilings that the absent drives have recorded for them.
func (w *Witness) Advance(ctx context.Context, idle bool) {
	drives := slices.DeleteFunc(w.set.Open(), func(d *disk.Drive) bool { return d.Fault() != nil })
	w.observe(ctx, drives...) // A record must be read before it is overwritten.
	if len(drives) < 2 {
		return // No other drive could record the ceiling, and raising it could hide a rollback.
	}
	var ceilings map[uint16]uint64
	if w.hasMajority(drives) {
		ceilings = w.set.RaiseCeilings(ctx, idle)
	}
	w.mu.Lock()
	for num, ceiling := range ceilings {
		w.ceilings[num] = max(w.ceilings[num], ceiling)
	}
	changed := !maps.Equal(w.stored, w.ceilings)
	w.stored = maps.Clone(w.ceilings)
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
