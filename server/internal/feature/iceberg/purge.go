package iceberg

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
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

// dropAndPurge drops a table and deletes the objects in its location. It authorizes every object first,
// so that the leader can finish the purge without the client.
func (c tableCall) dropAndPurge() error {
	key, purge := purgePrefix+rand.Text()+recordSuffix, &entry{Kind: kindPurge}
	findPurgeable := func(get getter) (*entry, error) {
		e, err := c.find(get, c.id(), deleteObject)
		if err == nil && e.Shared {
			err = badRequest("the table cannot be purged, because %s held objects before the table took it: "+
				"drop or unregister the table without a purge, and delete its files through S3", c.uri(e.Location))
		}
		return e, err
	}
	checked, err := findPurgeable(c.get)
	if err != nil {
		return err
	}
	purge.Location = checked.Location
	err = c.eachPage(c.ctx, purge.Location, func(objects []object.Info) (more bool, err error) {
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
		e, err := findPurgeable(t.get)
		if err == nil && e.Location != purge.Location {
			err = badRequest("the table was moved or replaced during the request: check it, and drop it again")
		}
		t.set(c.id().key(), nil)
		t.set(key, purge) // The location stays reserved.
		return err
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

// runPurges calls finishPurges for every warehouse while this process is the leader.
func (s *Service) runPurges(ctx context.Context) {
	for retry.Sleep(ctx, purgeInterval) {
		for _, b := range s.Control.State().Buckets() {
			if !b.Config.IsWarehouse() || !s.Control.Leads() {
				continue
			}
			turn, cancel := context.WithTimeout(ctx, purgeInterval) // A large purge must not starve other buckets.
			if err := s.open(b).finishPurges(turn); err != nil && turn.Err() == nil {
				s.Logger.Warn("failed to purge a dropped Iceberg table; will retry", "bucket", b.Name, "err", err)
			}
			cancel()
		}
	}
}
