package disk

import (
	"context"
	"errors"

	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
)

// holePage is the maximum number of holes that share one sync.
const holePage = 1024

// reclaim frees the space of deleted entries. Entries that are being read stay queued. Calls must
// not overlap.
func (p *packs) reclaim(ctx context.Context) error {
	for from := []byte{nsHole}; ; {
		holes, err := call(ctx, p.d, "disk.reclaim", func(context.Context) (holes []placed, _ error) {
			err := p.eachExtent(from, []byte{nsHole + 1}, func(r extentRow) bool {
				if len(holes) > 0 && r.pack != holes[0].pack {
					return false
				}
				if !p.isRead(r.id) {
					holes = append(holes, r.placed)
				}
				return len(holes) < holePage
			})
			if err != nil || len(holes) == 0 {
				return nil, err
			}
			return holes, p.free(holes)
		})
		if err != nil || len(holes) == 0 {
			return err
		}
		from = append(holes[len(holes)-1].key(nsHole), 0)
	}
}

// free frees deleted entries of one pack that have no readers.
func (p *packs) free(holes []placed) error {
	pack := holes[0].pack
	unused, err := p.isUnused(pack)
	if unused && p.active.id.Load() == pack {
		p.appends.exclusively(p.active.seal)
	}
	if unused { // Check again, now that nothing can be appended.
		unused, err = p.isUnused(pack)
	}
	if err != nil {
		return err
	}
	// The database shows deletions before they are durable. A power cut must not bring back a row
	// whose entry is gone.
	if err := p.d.store.Apply(new(metadata.Batch), true); err != nil {
		return err
	}
	if unused {
		return p.remove(pack)
	}
	return p.punch(holes)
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

// punch punches holes into one pack, and then deletes their rows. A hole for which the file system
// has no space stays queued.
func (p *packs) punch(holes []placed) error {
	d, name := p.d, p.path(holes[0].pack)
	if _, err := d.fs.Stat(name); err != nil { // OpenReadWrite would create the file.
		return d.noFile(name, nil) // The rows go once the pack's other shards have been repaired.
	}
	// The appender has its own descriptor, so the sync below cannot hide a write error from it.
	file, err := d.fs.OpenReadWrite(name, vfsx.WriteCategory)
	if err != nil {
		return d.failed("open", name, err)
	}
	defer file.Close()
	b, kept := new(metadata.Batch), int64(0)
	for _, h := range holes {
		if h.length > 0 {
			switch err := vfsx.Punch(file, h.offset, h.length); {
			case vfsx.NoRoom(err):
				continue
			case errors.Is(err, errors.ErrUnsupported):
				kept += h.length
			case err != nil:
				return d.failed("punch", name, err)
			}
		}
		b.Delete(h.key(nsExtent))
		b.Delete(h.key(nsHole))
	}
	if kept > 0 {
		d.log.Warn("the file system cannot free parts of a file; the space of deleted shards returns when their pack is empty",
			"file", name, "bytes", kept)
	}
	d.stats.syncs.Add(1)
	if err := file.Sync(); err != nil {
		return d.syncError(name, err, nil)
	}
	return d.store.Apply(b, false)
}
