package disk

import (
	"cmp"
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
)

// holePage is the maximum number of holes that share one sync.
const holePage = 256

// reclaim frees the space of deleted entries. Entries that are being read stay queued. It continues
// after the failure of a pack, and returns the first error. Calls must not overlap.
func (p *packs) reclaim(ctx context.Context) (first error) {
	for from := []byte{nsHole}; ; {
		holes, err := call(ctx, p.d, "disk.reclaim", func(context.Context) (holes []placed, _ error) {
			err := p.eachExtent(from, []byte{nsHole + 1}, func(r extentRow) bool {
				if !p.isRead(r.id) {
					holes = append(holes, r.placed)
				}
				return len(holes) < holePage
			})
			return holes, err
		})
		if err != nil || len(holes) == 0 {
			return cmp.Or(first, err)
		}
		from = append(holes[len(holes)-1].key(nsHole), 0)
		first = cmp.Or(first, run(ctx, p.d, "disk.reclaim", func(context.Context) error { return p.free(holes) }))
	}
}

// free frees deleted entries that have no readers. They must be sorted by pack.
func (p *packs) free(holes []placed) (first error) {
	var unused []uint64
	var used [][]placed
	for len(holes) > 0 {
		pack, n := holes[0].pack, 1
		for n < len(holes) && holes[n].pack == pack {
			n++
		}
		if ok, err := p.sealIfUnused(pack); ok {
			unused = append(unused, pack)
		} else if first = cmp.Or(first, err); err == nil {
			used = append(used, holes[:n])
		}
		holes = holes[n:]
	}
	// The database shows deletions before they are durable. A power cut must not bring back a row
	// whose entry is gone.
	if err := p.d.store.Apply(new(metadata.Batch), true); err != nil {
		return err
	}
	for _, pack := range unused {
		first = cmp.Or(first, p.remove(pack))
	}
	// Sync only after all punches, so that one commit of the file system's journal covers them.
	for i := range used {
		var err error
		used[i], err = p.punch(used[i])
		first = cmp.Or(first, err)
	}
	for _, punched := range used {
		if len(punched) > 0 {
			first = cmp.Or(first, p.forget(punched))
		}
	}
	return first
}

// sealIfUnused is like isUnused, but ensures that nothing can be appended to an unused pack.
func (p *packs) sealIfUnused(pack uint64) (bool, error) {
	if unused, err := p.isUnused(pack); !unused {
		return false, err
	}
	if p.active.id.Load() == pack {
		p.appends.exclusively(p.active.seal)
	}
	return p.isUnused(pack)
}

// isUnused reports whether all entries of a pack are indexed and deleted, and have no readers.
func (p *packs) isUnused(pack uint64) (bool, error) {
	// Read the end first: the extents before it are then visible too.
	end, err := indexedEnd(p.d.store, pack)
	if err != nil {
		return false, err
	}
	unused := true
	err = p.eachExtent(packKey(nsExtent, pack), packLimit(nsExtent, pack), func(r extentRow) bool {
		unused = r.deleted && !p.isRead(r.id)
		return unused
	})
	if err != nil || !unused {
		return false, err
	}
	fi, err := p.d.fs.Stat(p.path(pack))
	if vfsx.IsNotExist(err) {
		return true, nil
	}
	return err == nil && fi.Size() <= end, err
}

// remove removes a pack, and then its rows. Without them, the startup scan would take the whole pack
// for unindexed.
func (p *packs) remove(pack uint64) error {
	d := p.d
	if err := d.Present(); err != nil { // The pack may exist on a disk that is not mounted.
		return err
	}
	if err := d.removeFile(p.path(pack)); err != nil {
		return err
	}
	if err := d.files.SyncDir(d.subdir(shardsDir)); err != nil {
		return d.failed("sync", d.subdir(shardsDir), err)
	}
	b := new(metadata.Batch)
	for _, ns := range []byte{nsExtent, nsHole} {
		b.DeleteRange(packKey(ns, pack), packLimit(ns, pack))
	}
	return d.store.Apply(b, false)
}

// modify calls f with a pack, unless that is missing. The appender has its own descriptor, so a sync
// in f cannot hide a write error from it.
func (p *packs) modify(pack uint64, f func(file vfs.File, name string) error) error {
	d, name := p.d, p.path(pack)
	if err := cmp.Or(d.faultError(), d.ctx.Err()); err != nil {
		return err
	}
	if _, err := d.fs.Stat(name); err != nil { // OpenReadWrite would create the file.
		return d.noFile(name, nil) // The rows go once the pack's other shards have been repaired.
	}
	file, err := d.fs.OpenReadWrite(name, vfsx.WriteCategory)
	if err != nil {
		return d.failed("open", name, err)
	}
	defer file.Close()
	return f(file, name)
}

// punch punches holes into one pack, and returns those that are done. A hole for which the file system
// has no space is not.
func (p *packs) punch(holes []placed) (done []placed, _ error) {
	err := p.modify(holes[0].pack, func(file vfs.File, name string) error {
		kept := int64(0)
		for _, h := range holes {
			switch err := vfsx.Punch(file, h.offset, h.length); {
			case vfsx.NoRoom(err):
				continue
			case errors.Is(err, errors.ErrUnsupported):
				kept += h.length
			case err != nil:
				return p.d.failed("punch", name, err)
			}
			done = append(done, h)
		}
		if kept > 0 {
			p.d.log.Warn("the file system cannot free parts of a file; the space of deleted shards returns when their pack is empty",
				"file", name, "bytes", kept)
		}
		return nil
	})
	return done, err
}

// forget makes the holes of one pack durable, and then deletes their rows.
func (p *packs) forget(holes []placed) error {
	return p.modify(holes[0].pack, func(file vfs.File, name string) error {
		p.d.stats.syncs.Add(1)
		if err := file.Sync(); err != nil {
			return p.d.syncError(name, err, nil)
		}
		b := new(metadata.Batch)
		for _, h := range holes {
			b.Delete(h.key(nsExtent))
			b.Delete(h.key(nsHole))
		}
		return p.d.store.Apply(b, false)
	})
}
