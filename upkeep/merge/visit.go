package merge

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// group is a set of versions of one key that may be identical.
type group struct {
	addr metadata.Address
	seqs []uint64
	size int64 // total size of the versions
}

// Visit deduplicates one page of registers. Each register is handled by its first online member.
func (m *Merging) Visit(ctx context.Context, d node.Drive, s *state, rows []metadata.RegisterRow) error {
	l := m.Layout()
	var list []group
	for i := range rows {
		w := &rows[i]
		g := l.Group(l.PartitionOf(w.Address.Bucket, w.Address.Key))
		if w.Row == nil || w.Row.State.Current == nil || w.Row.State.Older == 0 || g.Position(d.Num()) < 0 || !s.changed(&w.Row.State) {
			continue
		}
		if first, _ := sweep.Owner(m.Env, g); first == nil || first.Num() != d.Num() {
			continue
		}
		found, err := m.findCandidates(ctx, d, g, w)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			s.Done.Left++
		}
		list = append(list, found...)
	}
	s.Done = s.Done.Plus(m.mergeGroups(ctx, list))
	if ctx.Err() == nil && m.Paused() {
		return sweep.ErrAgain
	}
	return ctx.Err()
}

// skew is how far a gateway's clock may lag. If it lags more, a version written through that
// gateway looks older than the last walk, and is deduplicated only after the key's next change.
const skew = time.Hour

// changed reports whether a record may have changed since it was last deduplicated. It uses the
// record's ballot as the time of the change, because ballot counters follow the gateways' clocks,
// in microseconds.
func (s *state) changed(st *metadata.State) bool {
	return s.Since.IsZero() || time.UnixMicro(int64(min(st.ID.Counter, metadata.MaxCounter))).After(s.Since.Add(-skew))
}

// findCandidates reads a key's versions from d and groups those that may be identical. It fails for
// an undecided row, which may still change.
func (m *Merging) findCandidates(ctx context.Context, d node.Drive, g placement.Group, w *metadata.RegisterRow) (list []group, err error) {
	if !w.Row.Decided {
		return nil, errs.E("merge.alike", errs.Busy, "the object's metadata is being updated")
	}
	var versions []metadata.Version
	walk := m.Versions(g, w.Address, &metadata.View{State: &w.Row.State}, work.ExistingThroughout)
	walk.Members = []node.Drive{d}
	err = walk.Each(ctx, func(v *metadata.Version) error {
		versions = append(versions, *v)
		return nil
	})
	if err != nil {
		return nil, err
	}
	sizes := make(map[uint64]int64, len(versions))
	for i := range versions {
		sizes[versions[i].Seq] = versions[i].Size
	}
	for _, seqs := range object.DuplicateCandidates(versions) {
		list = append(list, group{w.Address, seqs, sizes[seqs[0]] * int64(len(seqs))})
	}
	return list, nil
}

// mergeGroups merges the groups concurrently and returns the counts.
func (m *Merging) mergeGroups(ctx context.Context, list []group) Done {
	return work.Count(&m.total, m.Concurrency, list, func(x group) (is Done) {
		if ctx.Err() != nil || m.Paused() {
			return is
		}
		err := m.Rewriting(ctx, x.size, func(ctx context.Context, pace func(context.Context, int) error) error {
			done, err := m.store.Merge(ctx, x.addr, x.seqs, pace)
			is = Done{Versions: int64(done.Versions), Bytes: done.Bytes}
			return err
		})
		if err != nil && ctx.Err() == nil {
			is.Left++
			m.Logger.Debug("failed to compare object versions for deduplication; will retry", "bucket", x.addr.Bucket, "err", err)
		}
		return is
	})
}
