package lost

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// walkShards searches a page of a drive's shards for writes whose records may be lost. It returns
// the next position, or nil after the last drive.
func (s *listing) walkShards(ctx context.Context, at cursor) (*cursor, error) {
	i := slices.IndexFunc(s.drives, func(d node.Drive) bool { return d.Num() >= at.Drive })
	if i < 0 {
		return nil, nil
	}
	d := s.drives[i]
	if d.Num() != at.Drive {
		at.After = nil
	}
	rows, after, skipped, err := sweep.ShardRowsAroundDamage(ctx, s.Env, d, at.After)
	if err != nil {
		return nil, err
	}
	if skipped && !slices.Contains(s.skipped, d.Num()) {
		s.skipped = append(s.skipped, d.Num())
	}
	for j := range rows {
		if err := s.examineShard(ctx, d, &rows[j]); err != nil {
			return nil, err
		}
	}
	switch {
	case after != nil:
		return &cursor{Drive: d.Num(), After: after}, nil
	case i+1 < len(s.drives):
		return &cursor{Drive: s.drives[i+1].Num()}, nil
	}
	return nil, nil
}

// examineShard adds an entry if the shard belongs to a key whose record is uncertain, and that
// record neither references nor has released it.
func (s *listing) examineShard(ctx context.Context, holder node.Drive, shard *disk.ShardRow) error {
	a, id := &shard.Address, shard.ID.Data
	b, exists := s.Bucket(a.Bucket)
	if !exists || shard.Persisted.After(s.Uncertain[s.layout.PartitionOf(a.Bucket, a.Key)]) {
		return nil
	}
	r, err := s.lookup(ctx, a)
	if err != nil {
		return err
	}
	if top, _ := r.Top(); top != nil {
		if slices.ContainsFunc(top.State.Dead, func(d metadata.DeadData) bool { return d.Data.ID == id }) {
			return nil
		}
		var named bool
		err := s.readNewest(&r, func(d node.Drive) (err error) {
			named, err = d.Names(ctx, *a, id)
			return err
		})
		if named || err != nil {
			return err
		}
	}
	// Only the first shard on the first drive that can read its row stands for the write.
	for _, d := range s.drives {
		first, err := work.ShardFrom(ctx, d, id, 0)
		if err != nil && !sweep.IsDamage(s.Env, d, err) {
			return err
		}
		if first == nil {
			continue
		}
		if d.Num() == holder.Num() && first.ID == shard.ID {
			s.entries = append(s.entries, Entry{State: Unrecorded, Bucket: b.Name, Key: string(a.Key), Modified: shard.Persisted.UTC()})
		}
		break
	}
	return nil
}
