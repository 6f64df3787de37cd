package sim

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
)

// This file changes the erasure profile of REDUCED_REDUNDANCY during a run, so that existing data
// is re-encoded under client load. The new profile can have any width, but always has enough parity
// for the run's durability checks.

// class returns a random storage class for a write. Runs with the real control plane use only the
// default class, because that control plane has no command to change a class's profile.
func (o *session) class() string {
	if o.w.raft || o.w.grid != nil || o.intn(2) == 0 {
		return ""
	}
	return object.ClassReduced
}

// others returns the profiles that fit into the run's partitions and have at least as much parity
// as the run's profile.
func (w *world) others() (list []erasure.Profile) {
	n, m := w.profile.N(), w.profile.Parity
	for k := range uint8(n) {
		for parity := m; int(k+1+parity) <= n; parity++ {
			list = append(list, erasure.Profile{Data: k + 1, Parity: parity})
		}
	}
	return list
}

// recast sometimes assigns a new profile to REDUCED_REDUNDANCY and starts re-encoding immediately.
func (w *world) recast() {
	if w.raft || w.grid != nil || w.rng.IntN(3) > 0 {
		return
	}
	list := w.others()
	p := list[w.rng.IntN(len(list))]
	if err := w.table.Change(func(l *placement.Layout) (*placement.Layout, error) {
		if p != l.Reduced() {
			w.count("recast")
		}
		return l.WithReduced(p)
	}); err != nil {
		panic(err)
	}
	if w.cur != nil {
		w.cur.healer.Load().Trigger()
	}
}

// named is object data that a metadata row on some drive references.
type named struct {
	data  metadata.Data
	class string
	what  string
	open  bool // the data belongs to an upload, which keeps replaced data with any profile until it ends
}

// bodies returns all object data that the rows on member drives reference, keyed by data ID.
func (w *world) bodies() map[erasure.DataID]named {
	all, err := w.readBodies()
	if err != nil {
		w.failf("%v", err)
	}
	return all
}

// readBodies is like bodies, but returns errors. During a layout change, their kind can be Stale.
func (w *world) readBodies() (map[erasure.DataID]named, error) {
	all := map[erasure.DataID]named{}
	l := w.cur.control.Layout()
	note := func(a *metadata.Address, v *metadata.Version) {
		for first := true; v != nil; v, first = v.Completed, false {
			what := fmt.Sprintf("%d %s", a.Kind, a.Key)
			open := a.Kind != metadata.KindObject || !first
			for d := range v.Bodies {
				class := v.Class
				if d == v.Manifest {
					class = ""
				}
				if was, ok := all[d.ID]; !ok || was.open {
					all[d.ID] = named{*d, class, what, open}
				}
			}
		}
	}
	for _, d := range w.openDrives() {
		for after := (*metadata.Address)(nil); ; {
			r, err := d.Rows(w.cur.ctx, &metadata.RowsRequest{After: after})
			if err != nil {
				return all, fmt.Errorf("read the rows of drive %d: %w", d.Num(), err)
			}
			for i := range r.Rows {
				x := &r.Rows[i]
				g := l.Group(l.PartitionOf(x.Address.Bucket, x.Address.Key))
				if x.Row == nil || g.Position(d.Num()) < 0 {
					continue
				}
				note(&x.Address, x.Row.State.Current)
				for j := range x.Row.State.Dead {
					if x.Address.Kind == metadata.KindPart {
						note(&x.Address, &metadata.Version{Data: &x.Row.State.Dead[j].Data})
					}
				}
				if err := w.olderVersions(d.Num(), g, x, func(v *metadata.Version) { note(&x.Address, v) }); err != nil {
					return all, err
				}
			}
			if !r.More {
				break
			}
			after = r.Next
		}
	}
	return all, nil
}

// olderVersions visits the version rows of a register on a drive.
func (w *world) olderVersions(num uint16, g placement.Group, x *metadata.RegisterRow, f func(v *metadata.Version)) error {
	d, ok := w.localDrive(num)
	if !ok || x.Row.State.Older == 0 {
		return nil
	}
	for below := ^uint64(0); ; {
		r, err := d.Versions(w.cur.ctx, &metadata.VersionsRequest{Address: x.Address, Below: below,
			Header: metadata.Header{Drive: num, Partition: g.Partition, Epoch: g.Epoch}})
		if err != nil {
			return fmt.Errorf("read the versions of %s on drive %d: %w", x.Address.Key, num, err)
		}
		for i := range r.Versions {
			f(&r.Versions[i])
			below = r.Versions[i].Seq
		}
		if !r.More || len(r.Versions) == 0 {
			return nil
		}
	}
}

// checkProfiles waits until all object data has the profile of its storage class.
func (w *world) checkProfiles() {
	if w.raft || w.grid != nil || w.brief && w.addCount("recast", 0) == 0 {
		return
	}
	l := w.cur.control.Layout()
	old := func() (list []string) {
		for id, b := range w.bodies() {
			want := w.cur.store.ProfileOf(l, b.class, 0)
			if !b.data.Suits(want) && !b.open {
				list = append(list, fmt.Sprintf("%v of %s: %v, not %v", id, b.what, b.data.Profile, want))
			}
		}
		slices.Sort(list)
		return list
	}
	if !w.await("all data to have the profile of their class", func() bool { return len(old()) == 0 }) {
		w.failf("data still has an old profile: %v", old())
	}
	w.await("empty work lists", w.quiet)
}
