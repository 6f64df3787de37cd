package iceberg

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/ostraka/ostraka/iceberg/tablemeta"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/object"
)

const (
	purgeWait     = 20 * time.Second // how long a request deletes objects before the leader takes over
	purgeInterval = 30 * time.Second // how often the leader looks for unfinished purges
)

// eachPage passes the objects in a location to visit, one page at a time.
func (w *warehouse) eachPage(ctx context.Context, location string, visit func([]object.Info) (more bool, err error)) error {
	for after := ""; ; {
		page, err := w.files.list(ctx, object.ListOptions{Prefix: location, After: after, Limit: object.MaxListKeys})
		if err != nil {
			return err
		}
		if more, err := visit(page.Objects); err != nil || !more || !page.Truncated {
			return err
		}
		after = page.Next
	}
}

// findPurgeable authorizes dropping the request's table, and reports whether its files may be deleted.
func (c tableCall) findPurgeable() (e *entry, ownsFiles bool, err error) {
	e, raw, err := c.current(func(e *entry) ([]byte, error) {
		raw, _, err := c.readMetadata(c.ctx, e)
		return raw, err
	}, deleteObject)
	const advice = "drop or unregister the table without a purge, and delete its files through S3"
	if isCorrupt(err) && e != nil {
		return nil, false, badRequest("the table cannot be purged, because its metadata file is missing or damaged: " + advice)
	} else if err != nil {
		return nil, false, err
	}
	properties, err := tablemeta.ParseProperties(raw)
	if ownsFiles = properties.OwnsFiles(); err == nil && ownsFiles && e.Shared {
		err = badRequest("the table cannot be purged, because %s held objects before the table took it: "+advice, c.uri(e.Location))
	}
	return e, ownsFiles, err
}

// dropAndPurge drops a table and, unless other tables may share them, deletes the objects in its location.
func (c tableCall) dropAndPurge() error {
	checked, ownsFiles, err := c.findPurgeable()
	if err != nil {
		return err
	}
	// recheck fails if a commit has invalidated the decision. The transaction in which it runs fails if
	// there is another commit afterwards.
	recheck := func(t *txn) error {
		e, err := c.find(t.get, c.id(), deleteObject)
		if err != nil || e.File == checked.File && e.SHA256 == checked.SHA256 && e.Shared == checked.Shared {
			return err
		}
		now, owns, err := c.findPurgeable()
		if err == nil && (owns != ownsFiles || now.Location != checked.Location) {
			err = badRequest("the table was moved, replaced or reconfigured during the request: check it, and drop it again")
		}
		return err
	}
	if ownsFiles {
		return c.startPurge(checked.Location, recheck)
	}
	return c.transactOn(c.id(), func(t *txn) error {
		t.set(c.id().key(), nil)
		t.set(locationKey(checked.Location), nil)
		return recheck(t)
	})
}

// startPurge drops a table and deletes the objects in its location. It authorizes every object first, so
// that the leader can finish the purge without the client.
func (c tableCall) startPurge(location string, recheck func(*txn) error) error {
	key, purge := purgePrefix+rand.Text()+recordSuffix, &entry{Kind: kindPurge, Location: location}
	err := c.eachPage(c.ctx, purge.Location, func(objects []object.Info) (more bool, err error) {
		for _, o := range objects {
			if err = cmp.Or(err, c.allow(deleteObject, o.Key, nil)); o.ModTime.After(purge.Cutoff) {
				purge.Cutoff = o.ModTime
			}
		}
		return true, err
	})
	if err != nil {
		return err
	}
	err = c.transactOn(c.id(), func(t *txn) error {
		t.set(c.id().key(), nil)
		t.set(key, purge) // The location stays reserved.
		return recheck(t)
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, purgeWait)
	defer cancel()
	_ = c.purge(ctx, key, purge, func(o *object.Info) bool { return c.allow(deleteObject, o.Key, nil) == nil }) // The leader retries.
	return nil
}

// purge deletes the permitted objects of a dropped table, and then releases its location. Several
// processes may run the same purge.
func (w *warehouse) purge(ctx context.Context, key string, e *entry, permitted func(*object.Info) bool) error {
	err := w.eachPage(ctx, e.Location, func(objects []object.Info) (more bool, err error) {
		// If the purge still exists after the listing, the listed objects cannot belong to a later table.
		if r, err := w.read(ctx, key); err != nil || r.Value == nil {
			return false, err
		}
		return true, w.files.delete(ctx, slices.DeleteFunc(objects, func(o object.Info) bool { return !permitted(&o) }))
	})
	if err != nil {
		return err
	}
	return w.transact(ctx, func(t *txn) error {
		running, err := t.get(key)
		if running != nil {
			t.set(key, nil)
			t.set(locationKey(e.Location), nil)
		}
		return err
	})
}

// finishPurges runs the purges that their requests have not finished.
func (w *warehouse) finishPurges(ctx context.Context) (failed error) {
	err := w.scan(ctx, purgePrefix, "", w.read, func(r *record) bool {
		if e := r.Value; e != nil {
			failed = cmp.Or(failed, w.purge(ctx, r.key, e, func(o *object.Info) bool { return !o.ModTime.After(e.Cutoff) }))
		}
		return ctx.Err() == nil
	})
	return cmp.Or(err, failed)
}

// runPurges calls finishPurges and sweep for every warehouse while this process is the leader.
func (s *Service) runPurges(ctx context.Context) {
	var swept map[uint64]string // the result of sweep, by bucket ID
	for retry.Sleep(ctx, tick.Within(purgeInterval)) {
		previous := swept
		swept = map[uint64]string{}
		for _, b := range s.Control.State().Buckets() {
			if !b.Config.IsWarehouse() || !s.Control.Leads() {
				continue
			}
			turn, cancel := context.WithTimeout(ctx, purgeInterval) // A large purge must not starve other buckets.
			if err := s.open(b).finishPurges(turn); err != nil && turn.Err() == nil {
				s.Logger.Warn("failed to purge a dropped Iceberg table; will retry", "bucket", b.Name, "err", err)
			}
			var err error
			if swept[b.ID], err = s.open(b).sweep(turn, previous[b.ID]); err != nil && turn.Err() == nil {
				s.Logger.Warn("failed to delete the records of dropped Iceberg tables; will retry", "bucket", b.Name, "err", err)
			}
			cancel()
		}
	}
}
