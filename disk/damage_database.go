package disk

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk/internal/pebblefile"
	"github.com/ostraka/ostraka/internal/blocking"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// Damage in the database of an open drive fails only the calls that meet it, and never reads as a
// missing row. The drive's other answers therefore stay valid, and it stays in service. What follows
// depends on the rows that the damage affects:
//
//   - Inline shards are repaired like shard files; see damage_inlineshards.go.
//   - Values that no row uses any more cost nothing.
//   - Any other row, and any block of a table, may be a vote in the consensus protocol. The drive
//     reports that in DatabaseDamage.Records, and needs a new database.

// rereadBudget limits the time that a periodic examination spends on shards that are known to be
// unreadable. They can stay forever, and a hard disk serves nothing while it retries a bad sector.
const rereadBudget = 15 * time.Second

// DatabaseDamage describes the confirmed damage in the database of an open drive.
type DatabaseDamage struct {
	// Records is the damage that affects other rows than inline shards, or "" if there is none.
	Records string
	// Shards is the number of damaged inline shards. Their repairs are queued.
	Shards int
}

// Damage returns the known damage in the drive's database. It does no I/O.
func (d *Drive) Damage() DatabaseDamage {
	if found := d.damage.found.Load(); found != nil {
		return *found
	}
	return DatabaseDamage{Records: d.Identity().Damage}
}

// damageWatcher examines the damaged blocks of a drive's database.
type damageWatcher struct {
	d          *Drive
	found      atomic.Pointer[DatabaseDamage]   // nil until the first examination
	unreadable atomic.Pointer[UnreadableShards] // likewise

	// mu guards the fields below. It is held throughout an examination or a discard.
	mu         blocking.Mutex
	blobs      map[string]*damagedBlobFile // by path
	nextReread int                         // index of the block with which rereadBlocks starts
}

// run examines new damage after minReadDelay, so that a fault that passes has no consequences. It
// repeats that with a growing delay for as long as damage remains.
func (w *damageWatcher) run() {
	d := w.d
	blocks := w.d.store.damage
	if d.Identity().Damage != "" && !w.findRecordedDamage() {
		return
	}

	var due <-chan time.Time // nil if no examination is pending
	var delay time.Duration
	for {
		select {
		case <-d.ctx.Done():
			return
		case <-d.faulted:
			return
		case <-blocks.added:
			if due == nil || delay > minReadDelay {
				delay = minReadDelay
				due = time.After(delay)
			}
		case <-due:
			err := w.examine()
			if err != nil && d.ctx.Err() == nil && d.fault.Load() == nil {
				d.log.Warn("failed to examine the damage in the metadata database; will retry", "cause", err)
			}
			due = nil
			if err != nil || !blocks.isEmpty() {
				delay = retry.Backoff{Max: maxReadDelay}.Next(delay)
				due = time.After(delay)
			}
		}
	}
}

// findRecordedDamage verifies the whole database, to find the damage that an earlier run has
// recorded. It returns false if the drive is closed or out of service first.
func (w *damageWatcher) findRecordedDamage() bool {
	d := w.d
	for {
		err := d.store.verifyFiles(d.ctx)
		if err == nil {
			err = w.examine()
		}
		if err == nil {
			return true
		}
		if !d.pause(maxReadDelay) {
			return false
		}
	}
}

// examine reads damaged blocks again, handles the damaged inline shards, and publishes the
// remaining damage.
func (w *damageWatcher) examine() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.examineLocked(rereadBudget)
}

// examineLocked is like examine. For the budget, see rereadBlocks.
func (w *damageWatcher) examineLocked(budget time.Duration) error {
	s := w.d.store
	if err := s.enter(); err != nil { // Closing the store closes the files that are read here.
		return err
	}
	defer s.leave()

	live, err := s.liveFiles()
	if err != nil {
		return err
	}
	byFile, err := w.rereadBlocks(live, budget)
	if err != nil {
		return err
	}
	maps.DeleteFunc(w.blobs, func(path string, _ *damagedBlobFile) bool { return byFile[path] == nil })

	var found DatabaseDamage
	var failed error
	for _, file := range live {
		blocks := byFile[file.path]
		if blocks == nil {
			continue
		}
		inRecords := true
		if pebblefile.IsBlobFile(file.path) {
			blob, err := w.examineBlobFile(file, blocks)
			failed = cmp.Or(failed, err)
			found.Shards += len(blob.shards)
			inRecords = len(blob.records) > 0
		}
		if inRecords {
			found.Records = cmp.Or(found.Records, blocks[0].Error())
		}
	}
	if failed != nil { // An incomplete examination does not show that damage has gone.
		found.Records = cmp.Or(found.Records, w.d.Damage().Records)
	}
	w.unreadable.Store(w.summarize(w.unreadableRows()))
	return errors.Join(failed, w.publish(found))
}

// rereadBlocks forgets the damage that has gone, and returns the rest by file. Once the failed reads of
// known shards have used up the budget, it skips such blocks. The next call continues with them.
func (w *damageWatcher) rereadBlocks(live []liveFile, budget time.Duration) (map[string][]*damageError, error) {
	s := w.d.store
	blocks := s.damage.list()
	first := w.nextReread
	for n := range blocks {
		if err := w.d.ctx.Err(); err != nil {
			return nil, err
		}
		i := (first + n) % len(blocks)
		damage := blocks[i]
		if !slices.ContainsFunc(live, func(f liveFile) bool { return f.path == damage.at.name }) {
			s.damage.remove(damage)
			continue
		}
		blob := w.blobs[damage.at.name]
		hasKnownShards := blob != nil && len(blob.records) == 0 && slices.Contains(blob.blocks, damage)
		if hasKnownShards && budget <= 0 {
			continue
		}

		began := time.Now()
		stillDamaged, err := s.fs.isStillDamaged(damage.at)
		switch {
		case err != nil:
			return nil, err
		case !stillDamaged:
			s.damage.remove(damage)
		case hasKnownShards:
			budget -= time.Since(began)
			w.nextReread = i + 1
		}
	}

	byFile := map[string][]*damageError{}
	for _, damage := range blocks {
		if s.damage.find(damage.at) == damage {
			byFile[damage.at.name] = append(byFile[damage.at.name], damage)
		}
	}
	return byFile, nil
}

// publish sets the result of Drive.Damage. It records damaged records in the identity, so that a
// restart does not hide them.
func (w *damageWatcher) publish(found DatabaseDamage) error {
	d := w.d
	before := d.Damage()
	w.found.Store(&found)
	switch {
	case before.Records == "" && found.Records != "":
		d.log.Error("records in the metadata database are damaged; the drive stays in service, but requests for them fail", "cause", found.Records)
	case before.Records != "" && found.Records == "":
		d.log.Info("the metadata database is readable again")
	}

	return d.run(d.ctx, "disk.examineDamage", func(context.Context) error {
		return d.updateIdentity(func(id *Identity) bool {
			changed := id.Damage != found.Records
			id.Damage = found.Records
			return changed
		})
	})
}

// isStillDamaged reads a damaged range from the disk. It returns an error if that shows nothing,
// because the whole disk fails.
func (fs databaseFS) isStillDamaged(at fileRange) (bool, error) {
	f, err := fs.openBlocks(at.name)
	if err == nil {
		if at != inodeOf(at.name) {
			err = f.readFromDisk(make([]byte, at.end-at.start), at.start)
		}
		_ = f.Close() // The file was only read.
	}
	switch {
	case damageIn(err) != nil:
		return true, nil
	case vfsx.IsNotExist(err): // A compaction has replaced the file.
		return false, nil
	}
	return false, err
}
