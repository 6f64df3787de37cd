package engine

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/metadata"
)

// fenceEvery is the interval of FinishFences, and its timeout for one drive.
const fenceEvery = 10 * time.Second

// FinishFences stores on the local drives each bucket epoch that starts while it runs, until ctx is
// done. This completes the fence of a request that was interrupted or could not reach a drive.
func FinishFences(ctx context.Context, control *cluster.Control, drives *Drives) {
	var f fencer
	f.note(control.State())
	for retry.Sleep(ctx, tick.Next(fenceEvery)) {
		f.note(control.State())
		for _, d := range drives.Open() {
			f.fence(ctx, d.Num(), d)
		}
	}
}

// fencer tracks the bucket epochs that the local drives should store.
type fencer struct {
	revision cluster.Revision
	epochs   map[uint64]uint64 // by bucket ID, as of revision
	// raised holds the buckets whose epoch has risen, and the drives that have stored the new one.
	raised map[uint64]map[uint16]bool
}

// note finds the epochs that have risen since the last call. The epochs of the first state, and of the
// first one after a recovery or restore, were not raised by a request.
func (f *fencer) note(s *cluster.State) {
	was, now := f.revision, s.Revision()
	if now == was {
		return
	}
	was.Index = now.Index
	continues := was == now && f.epochs != nil
	epochs, raised := map[uint64]uint64{}, map[uint64]map[uint16]bool{}
	for _, b := range s.Buckets() {
		epochs[b.ID] = b.Epoch
		switch {
		case !continues || b.Deleting: // A deletion resumes by itself.
		case b.Epoch > max(f.epochs[b.ID], 1):
			raised[b.ID] = map[uint16]bool{}
		case f.raised[b.ID] != nil:
			raised[b.ID] = f.raised[b.ID]
		}
	}
	f.revision, f.epochs, f.raised = now, epochs, raised
}

// fence stores the missing fences on one drive. After an error, the next call tries again.
func (f *fencer) fence(ctx context.Context, num uint16, d metadata.Replica) {
	ctx, cancel := context.WithTimeout(ctx, fenceEvery)
	defer cancel()
	for id, stored := range f.raised {
		if !stored[num] && ctx.Err() == nil {
			stored[num] = d.Fence(ctx, &metadata.FenceRequest{Header: metadata.Header{Drive: num}, Bucket: id, Epoch: f.epochs[id]}) == nil
		}
	}
}
