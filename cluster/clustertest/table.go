// Package clustertest provides an in-memory control plane for testing packages that depend on
// package cluster. It models the layout, buckets, documents and drive replacements with the rules
// of cluster.State.
package clustertest

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/callback"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
)

// Table is an in-memory control plane. It injects no failures and keeps its state across simulated
// crashes. To make an operation fail, embed Table and override the method.
type Table struct {
	// mu guards the fields below.
	mu      sync.Mutex
	layout  *placement.Layout
	last    uint64
	buckets map[string]bucket.Bucket
	moves   replacements
}

// New returns a control plane without buckets. The layout may be nil and set later.
func New(l *placement.Layout) *Table {
	return &Table{layout: l, buckets: map[string]bucket.Bucket{}, moves: replacements{retired: map[uint16]bool{}}}
}

// Change replaces the layout with the result of f, unless f fails.
func (c *Table) Change(f func(*placement.Layout) (*placement.Layout, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, err := f(c.layout)
	if err == nil {
		c.layout = l
	}
	return err
}

// SetLayout replaces the layout.
func (c *Table) SetLayout(l *placement.Layout) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.layout = l
}

// Layout returns the current layout, or nil if there is none.
func (c *Table) Layout() *placement.Layout {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.layout
}

// Refresh only checks ctx, because the state is always current.
func (c *Table) Refresh(ctx context.Context) error { return ctx.Err() }

// Bucket returns a bucket by its name.
func (c *Table) Bucket(name string) (bucket.Bucket, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, ok := c.buckets[name]
	return b, ok
}

// BucketByID returns a bucket by its ID.
func (c *Table) BucketByID(id uint64) (bucket.Bucket, bool) {
	for _, b := range c.Buckets() {
		if b.ID == id {
			return b, true
		}
	}
	return bucket.Bucket{}, false
}

// Buckets returns all buckets, sorted by name.
func (c *Table) Buckets() (out []bucket.Bucket) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range slices.Sorted(maps.Keys(c.buckets)) {
		out = append(out, c.buckets[n])
	}
	return out
}

// CreateBucket creates a bucket. If the name is taken, it returns the existing bucket and an error
// of kind Exists.
func (c *Table) CreateBucket(_ context.Context, b bucket.Bucket) (bucket.Bucket, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if have, ok := c.buckets[b.Name]; ok {
		return have, errs.E("clustertest", errs.Exists, "the bucket exists")
	}
	c.last++
	b.ID, b.Epoch = c.last, 1
	c.buckets[b.Name] = b
	return b, nil
}

func (c *Table) edit(id uint64, f func(*bucket.Bucket) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n, b := range c.buckets {
		if b.ID == id {
			err := f(&b)
			c.buckets[n] = b
			return err
		}
	}
	return errs.E("clustertest", errs.NotFound, "no such bucket")
}

// BeginDeleteBucket marks a bucket as being deleted, and returns its new epoch.
func (c *Table) BeginDeleteBucket(_ context.Context, id uint64) (epoch uint64, err error) {
	err = c.edit(id, func(b *bucket.Bucket) error {
		if b.Deleting {
			return errs.E("clustertest", errs.Busy, "the bucket is being deleted")
		}
		b.Deleting = true
		b.Epoch++
		epoch = b.Epoch
		return nil
	})
	return epoch, err
}

// FinishDeleteBucket removes a bucket, unless its deletion was canceled.
func (c *Table) FinishDeleteBucket(_ context.Context, id, epoch uint64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n, b := range c.buckets {
		switch {
		case b.ID != id:
		case b.Epoch != epoch || !b.Deleting:
			return errs.E("clustertest", errs.Stale, "the deletion was given up")
		default:
			delete(c.buckets, n)
			return nil
		}
	}
	return errs.E("clustertest", errs.NotFound, "no such bucket")
}

// ReopenBucket cancels a deletion.
func (c *Table) ReopenBucket(_ context.Context, id, epoch uint64) error {
	return c.edit(id, func(b *bucket.Bucket) error {
		if b.Epoch == epoch && b.Deleting {
			b.Deleting = false
			b.Epoch++
		}
		return nil
	})
}

// SetVersioning implements object.Control.
func (c *Table) SetVersioning(_ context.Context, id uint64, v bucket.Versioning) error {
	return c.edit(id, func(b *bucket.Bucket) error {
		if b.Versioning != v && b.SettingStartsEpoch() {
			b.Epoch++
		}
		b.Versioning = v
		return nil
	})
}

// SetBucketConfig implements object.Control.
func (c *Table) SetBucketConfig(ctx context.Context, id uint64, doc string, value []byte) error {
	return c.ChangeBucketConfig(ctx, id, doc, func(*bucket.Config) ([]byte, error) { return value, nil })
}

// ChangeBucketConfig implements object.Control.
func (c *Table) ChangeBucketConfig(_ context.Context, id uint64, doc string, change func(is *bucket.Config) ([]byte, error)) error {
	return c.edit(id, func(b *bucket.Bucket) error {
		value, err := callback.Run(func() ([]byte, error) { return change(b.Config) })
		if err != nil {
			return err
		}
		if b.DocumentStartsEpoch(doc, value, upgrade.At(upgrade.Version)) {
			b.Epoch++
		}
		b.Config = b.Config.With(doc, value)
		b.ObjectLock = b.ObjectLock || doc == bucket.LockDocument && value != nil
		return nil
	})
}

// replacements tracks drive replacements as cluster.State does.
type replacements struct {
	list    []cluster.Replacement
	last    uint64
	retired map[uint16]bool
	top     uint16 // highest drive number ever assigned
}

// Replacements returns the replacements in progress.
func (c *Table) Replacements() []cluster.Replacement {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.moves.list)
}

// Retired reports whether a drive was replaced.
func (c *Table) Retired(num uint16) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.moves.retired[num]
}

// BeginReplace retires a drive. If that drive was itself the destination of a replacement, the new
// drive inherits that replacement.
func (c *Table) BeginReplace(_ context.Context, old uint16, d placement.Drive, path string) (cluster.Replacement, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &c.moves
	for _, x := range c.layout.Drives() {
		m.top = max(m.top, x.Num)
	}
	m.top++
	d.Num = m.top
	l, err := c.layout.WithDrive(d)
	if err != nil {
		return cluster.Replacement{}, err
	}
	m.list = slices.DeleteFunc(m.list, func(r cluster.Replacement) bool { return r.New == old && r.Phase == cluster.Shards })
	for i := range m.list {
		if r := &m.list[i]; r.New == old {
			r.New, r.NewID, r.Path = d.Num, d.ID, path
			r.Term++
		}
	}
	m.last++
	m.retired[old] = true
	r := cluster.Replacement{ID: m.last, Old: old, New: d.Num, NewID: d.ID, Path: path, Begun: time.Now().UnixNano()}
	m.list = append(m.list, r)
	c.layout = l
	return r, nil
}

// move modifies a replacement on behalf of the mover, the background worker that carries out the
// replacement. The given term must be the replacement's current term, which shows that no other
// mover has taken over. A term of 0 skips this check.
func (c *Table) move(id, term uint64, f func(r *cluster.Replacement) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.moves.list, func(r cluster.Replacement) bool { return r.ID == id })
	switch {
	case i < 0:
		return errs.E("clustertest", errs.NotFound, "no such replacement")
	case term != 0 && term != c.moves.list[i].Term:
		return errs.E("clustertest", errs.Stale, "somebody else moves it")
	}
	return f(&c.moves.list[i])
}

// TakeOver implements rebalance.Control.
func (c *Table) TakeOver(_ context.Context, id uint64) (term uint64, err error) {
	err = c.move(id, 0, func(r *cluster.Replacement) error {
		r.Term++
		term = r.Term
		return nil
	})
	return term, err
}

// PublishSwap implements rebalance.Control.
func (c *Table) PublishSwap(_ context.Context, id, term uint64, partitions []uint32) error {
	return c.move(id, term, func(r *cluster.Replacement) error {
		var todo []uint32
		for _, p := range partitions {
			if c.layout.Group(p).Position(r.New) < 0 {
				todo = append(todo, p)
			}
		}
		if len(todo) == 0 {
			return nil
		}
		l, err := c.layout.Swap(r.Old, r.New, todo)
		if err == nil {
			c.layout = l
		}
		return err
	})
}

// FinishMembership implements rebalance.Control.
func (c *Table) FinishMembership(_ context.Context, id, term uint64) error {
	return c.move(id, term, func(r *cluster.Replacement) error {
		if _, ok := c.layout.Drive(r.Old); ok {
			l, err := c.layout.Without(r.Old)
			if err != nil {
				return err
			}
			c.layout = l
		}
		r.Phase = cluster.Shards
		return nil
	})
}

// FinishReplace implements rebalance.Control.
func (c *Table) FinishReplace(_ context.Context, id, term uint64) error {
	return c.move(id, term, func(r *cluster.Replacement) error {
		if r.Phase != cluster.Shards {
			return errs.E("clustertest", errs.Invalid, "partitions still have the old drive")
		}
		c.moves.list = slices.DeleteFunc(c.moves.list, func(x cluster.Replacement) bool { return x.ID == id })
		return nil
	})
}
