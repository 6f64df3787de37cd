package upkeeptest

import (
	"context"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/rebalance"
)

// Replaces is the replacement state of the fake control plane.
type Replaces struct {
	Mu      sync.Mutex // guards the fields below
	Open    []rebalance.Replacement
	Terms   map[uint64]uint64
	Retired []uint16
}

// List returns the replacements in progress.
func (r *Replaces) List() []rebalance.Replacement {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return slices.Clone(r.Open)
}

// IsRetired reports whether a drive was replaced.
func (r *Replaces) IsRetired(num uint16) bool {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return slices.Contains(r.Retired, num)
}

// step runs f on a replacement, if the given term is the replacement's current term.
func (w *World) step(id, term uint64, f func(r *rebalance.Replacement) error) error {
	w.Replaces.Mu.Lock()
	defer w.Replaces.Mu.Unlock()
	i := slices.IndexFunc(w.Replaces.Open, func(r rebalance.Replacement) bool { return r.ID == id })
	if i < 0 {
		return errs.E("test", errs.NotFound, "no such replacement")
	}
	if w.Replaces.Terms[id] != term {
		return errs.E("test", errs.Stale, "taken over")
	}
	return f(&w.Replaces.Open[i])
}

// Relayout changes the layout.
func (w *World) Relayout(f func(*placement.Layout) (*placement.Layout, error)) error {
	w.Control.mu.Lock()
	defer w.Control.mu.Unlock()
	l, err := f(w.Control.Present)
	if err == nil {
		w.Control.Present = l.WithJoinEpochs(w.Control.Present)
	}
	return err
}

// Replace retires a drive and replaces it with an empty one.
func (w *World) Replace(old, num uint16) {
	w.T.Helper()
	w.ReplaceOnDiskOf(old, num, old)
}

// ReplaceOnDiskOf is like Replace, but erases the disk of the drive host, and creates the new drive
// there. If host is not the old drive, it must have no partitions, and the old disk stays attached.
func (w *World) ReplaceOnDiskOf(old, num, host uint16) {
	w.T.Helper()
	id := disk.NewID()
	w.Replaces.Mu.Lock()
	w.Replaces.Retired = append(w.Replaces.Retired, old)
	if w.Replaces.Terms == nil {
		w.Replaces.Terms = make(map[uint64]uint64)
	}
	w.Replaces.Mu.Unlock()
	if err := w.Relayout(func(l *placement.Layout) (*placement.Layout, error) {
		return l.WithDrive(placement.Drive{Num: num, ID: id})
	}); err != nil {
		w.T.Fatal(err)
	}
	var path string
	for _, p := range w.Set.Status() {
		if p.Num == host {
			path = p.Path
		}
	}
	for _, retired := range slices.Compact([]uint16{old, host}) {
		if err := w.Set.Retire(context.Background(), retired); err != nil {
			w.T.Fatal(err)
		}
	}
	list, err := w.FS.List(path)
	for _, name := range list {
		if err == nil {
			err = w.FS.RemoveAll(w.FS.PathJoin(path, name))
		}
	}
	if err == nil {
		err = w.Set.Adopt(context.Background(), path, disk.Identity{Cluster: w.Set.Cluster(), Drive: id, Num: num})
	}
	if err != nil {
		w.T.Fatal(err)
	}
	w.Replaces.Mu.Lock()
	w.Replaces.Open = append(w.Replaces.Open, rebalance.Replacement{ID: uint64(num), Old: old, New: num, Begun: w.Clock.Now()})
	w.Replaces.Mu.Unlock()
}

func (w *World) TakeOver(_ context.Context, id uint64) (uint64, error) {
	w.Replaces.Mu.Lock()
	defer w.Replaces.Mu.Unlock()
	w.Replaces.Terms[id]++
	return w.Replaces.Terms[id], nil
}

func (w *World) PublishSwap(_ context.Context, id, term uint64, partitions []uint32) error {
	return w.step(id, term, func(r *rebalance.Replacement) error {
		return w.Relayout(func(l *placement.Layout) (*placement.Layout, error) { return l.Swap(r.Old, r.New, partitions) })
	})
}

func (w *World) FinishMembership(_ context.Context, id, term uint64) error {
	return w.step(id, term, func(r *rebalance.Replacement) error {
		r.Joined = true
		return w.Relayout(func(l *placement.Layout) (*placement.Layout, error) {
			if _, ok := l.Drive(r.Old); !ok {
				return l, nil
			}
			return l.WithoutLost(r.Old)
		})
	})
}

func (w *World) FinishReplace(_ context.Context, id, term uint64) error {
	return w.step(id, term, func(r *rebalance.Replacement) error {
		w.Replaces.Open = slices.DeleteFunc(w.Replaces.Open, func(r rebalance.Replacement) bool { return r.ID == id })
		return nil
	})
}
