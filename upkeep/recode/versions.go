package recode

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// staleVersion is a version, or a part of an incomplete upload, whose data may need re-encoding.
type staleVersion struct {
	addr   metadata.Address
	seq    uint64
	upload metadata.UploadID // the upload that owns the parts of a multipart version
	size   int64
	// parts is the number of parts of a multipart version, and otherwise 0.
	parts int
	class string
	// profile, width and chunks describe the version's data, or the manifest of a multipart
	// version. A part has no profile here, because its re-encoding frees no space.
	profile erasure.Profile
	width   int
	chunks  int
	// narrowest is the least width of the data that has an outdated profile, or math.MaxInt.
	narrowest int
}

// widthOf returns the number of members that the partition had when the data was written.
func widthOf(l *placement.Layout, d *metadata.Data) int { return cmp.Or(int(d.Width), l.FirstWidth()) }

// staleVersions returns the versions of an object that may need re-encoding: those whose data has a
// different profile than their storage class, and all multipart versions. Multipart versions are
// always included because the profiles of their parts are stored only in the manifest. If the row
// is undecided, the register is read from a quorum.
func (r *Recoding) staleVersions(
	ctx context.Context, l *placement.Layout, g placement.Group, d node.Drive, w *metadata.RegisterRow,
) ([]staleVersion, error) {
	if !w.Row.Decided {
		return r.staleVersionsOnQuorum(ctx, l, g, w.Address)
	}
	return r.staleVersionsIn(ctx, l, g, w.Address, &metadata.View{State: &w.Row.State}, d)
}

// staleVersionsOnQuorum is like staleVersions, but always reads the register from a quorum.
func (r *Recoding) staleVersionsOnQuorum(ctx context.Context, l *placement.Layout, g placement.Group, a metadata.Address) ([]staleVersion, error) {
	view, err := r.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return nil, err
	}
	return r.staleVersionsIn(ctx, l, g, a, view, nil)
}

// staleVersionsIn returns the stale versions of a view. If d is not nil, it reads only from d.
func (r *Recoding) staleVersionsIn(
	ctx context.Context, l *placement.Layout, g placement.Group, a metadata.Address, view *metadata.View, d node.Drive,
) (list []staleVersion, err error) {
	walk := r.Versions(g, a, view, work.ExistingThroughout)
	if d != nil {
		walk.Members = []node.Drive{d}
	}
	err = walk.Each(ctx, func(v *metadata.Version) error {
		want := r.Recoder.ProfileOf(l, v.Class, g.Partition)
		stale := staleVersion{addr: a, seq: v.Seq, upload: v.Upload, size: v.Size, parts: partsOf(v), class: v.Class, narrowest: math.MaxInt}
		old := v.Manifest != nil
		for data := range v.Bodies {
			if !data.Suits(want) {
				old = true
				stale.narrowest = min(stale.narrowest, widthOf(l, data))
			}
		}
		if !old || !v.IsLive() || v.IsWrittenOff() {
			return nil
		}

		if data := cmp.Or(v.Manifest, v.Data); data != nil {
			stale.profile = data.Profile
			stale.chunks = int(data.Chunks())
			stale.width = widthOf(l, data)
		}
		list = append(list, stale)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return list, nil
}

// allOnline reports whether all members of a partition are online. Re-encoding must write every
// shard, so it is pointless otherwise. Data with several chunks also needs other partitions.
func (r *Recoding) allOnline(g placement.Group) bool {
	for _, num := range g.Drives {
		if _, ok := r.Drive(num); !ok {
			r.mu.Lock()
			r.job.LastErr = fmt.Sprintf("drive %d is offline", num)
			r.mu.Unlock()
			return false
		}
	}
	return true
}

// recodeList re-encodes the listed versions and updates the counters in s. It reports whether a
// version failed for lack of free space.
func (r *Recoding) recodeList(ctx context.Context, s *recodeState, list []staleVersion) (needsSpace bool) {
	var mu sync.Mutex // guards s, r.lastRecoded and the result
	work.Each(r.workersFor(ctx, list), list, func(o staleVersion) {
		if ctx.Err() != nil {
			return
		}
		bodies, size, err := r.recodeOne(ctx, &o)
		var shortages []health.Shortage
		if errs.Is(err, errs.Full) {
			shortages = r.shortagesOf(ctx, &o)
		}

		mu.Lock()
		defer mu.Unlock()
		if bodies > 0 {
			r.lastRecoded = r.Now()
		}
		needsSpace = needsSpace || errs.Is(err, errs.Full)
		s.Shortages = withShortages(s.Shortages, shortages)
		s.Bodies += int64(bodies)
		s.Bytes += size
		// A postponed version counts too: it is an acknowledged object that lacks the new parity.
		if err != nil && ctx.Err() == nil {
			s.Left++
			r.mu.Lock()
			r.job.LastErr = err.Error()
			r.mu.Unlock()
			r.Logger.Debug("failed to re-encode a version; will retry", "bucket", o.addr.Bucket, "err", err)
		}
	})
	return needsSpace
}

// recodeOne re-encodes one version. The call has a timeout that is proportional to its size and
// excludes time spent waiting for the rate limiter.
func (r *Recoding) recodeOne(ctx context.Context, o *staleVersion) (bodies int, size int64, err error) {
	if err := r.checkSpace(ctx, o); err != nil {
		return 0, 0, err
	}
	err = r.Rewriting(ctx, o.size, func(ctx context.Context, pace func(context.Context, int) error) (err error) {
		if o.addr.Kind == metadata.KindPart {
			bodies, size, err = r.Recoder.RecodePart(ctx, o.addr, pace)
		} else {
			bodies, size, err = r.Recoder.Recode(ctx, o.addr, o.seq, pace)
		}
		return err
	})
	return bodies, size, err
}
