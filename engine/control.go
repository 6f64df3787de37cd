package engine

import (
	"context"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/rebalance"
	"github.com/ostraka/ostraka/upkeep/recode"
)

// Plane is the interface to the control plane that an Engine uses. Control implements it.
type Plane interface {
	object.Control
	rebalance.Control
	Replacements() []cluster.Replacement
	Retired(num uint16) bool
}

// Control adapts the real control plane to Plane and rebalance.MoveControl.
type Control struct{ *cluster.Control }

var (
	_ Plane                 = Control{}
	_ rebalance.MoveControl = Control{}
	_ recode.Record         = Control{}
)

// Layout returns the current layout. It returns nil while a new cluster is waiting for its nodes,
// so that no data is stored under the provisional layout.
func (c Control) Layout() *placement.Layout {
	s := c.State()
	if s.Expects().Nodes > 0 {
		return nil
	}
	return s.Layout()
}

// Bucket looks up a bucket by name in this process's copy of the state.
func (c Control) Bucket(name string) (object.Bucket, bool) { return c.State().Bucket(name) }

// BucketByID looks up a bucket by ID in this process's copy of the state.
func (c Control) BucketByID(id uint64) (object.Bucket, bool) { return c.State().BucketByID(id) }

// Buckets returns all buckets, sorted by name.
func (c Control) Buckets() []object.Bucket { return c.State().Buckets() }

// CreateBucket creates a bucket. If the name is taken, it returns the existing bucket along with
// the error.
func (c Control) CreateBucket(ctx context.Context, b object.Bucket) (object.Bucket, error) {
	made, err := c.Control.CreateBucket(ctx, b)
	if was, ok := cluster.ExistingBucket(err); ok {
		made = was
	}
	return made, err
}

// Replacements returns the drive replacements in progress.
func (c Control) Replacements() []cluster.Replacement { return c.State().Replacements() }

// Retired reports whether a drive is permanently out of service.
func (c Control) Retired(num uint16) bool { return c.State().Retired(num) }

// TakeOver implements rebalance.Control.
func (c Control) TakeOver(ctx context.Context, id uint64) (term uint64, err error) {
	r, err := c.Control.TakeOver(ctx, id)
	return r.Term, err
}

// Plan implements rebalance.MoveControl. It returns the layout plan in progress, whose moves the
// control plane leader executes. If two processes briefly both act as leader, the term number of
// the plan lets only one of them proceed. A standalone server executes its plan even during an
// election, because no other process can win that.
func (c Control) Plan() (rebalance.MovePlan, bool) {
	s := c.State()
	p, open := s.Plan()
	if !open {
		return rebalance.MovePlan{}, false
	}
	elsewhere := len(s.Nodes()) > 0 && !c.Leads()
	return rebalance.MovePlan{MovePlan: *p, Elsewhere: elsewhere, Lost: c.Retired,
		Abandoned: s.Abandoned(), Replacements: s.Replacements(), HandsOver: s.IsHandover, Displaceable: s.IsDisplaceable}, true
}

// fences returns the current epoch of each bucket that is being deleted or is past its first epoch.
// Drives use these fences to reject requests with an older bucket epoch. A membership change must
// therefore carry them over.
func fences(c Plane) (out []metadata.Fence) {
	for _, b := range c.Buckets() {
		if b.Epoch > 1 || b.Deleting {
			out = append(out, metadata.Fence{Bucket: b.ID, Epoch: b.Epoch})
		}
	}
	return out
}

// deletions returns the ID and current epoch (the fence) of each bucket that is being deleted.
func deletions(c Plane) (out []metadata.Fence) {
	for _, b := range c.Buckets() {
		if b.Deleting {
			out = append(out, metadata.Fence{Bucket: b.ID, Epoch: b.Epoch})
		}
	}
	return out
}
