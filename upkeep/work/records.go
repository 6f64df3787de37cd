package work

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/node/probe"
	"github.com/ostraka/ostraka/placement"
)

// ListPage is the number of rows per read from a drive's lists.
const ListPage = 1000

// Inline shards are read and written in batches, with one call and one sync per drive.
const (
	SmallBatch = 512     // shards per batch; at most disk.MaxBatch
	SmallBytes = 8 << 20 // bytes per batch and drive
)

// ReferenceState looks for a data ID in a register's chosen record. The result referenced is true
// if the record references the data. The result dead is true if the record instead lists the data
// as released (State.Dead). Released data is never proposed again. For a busy key, see
// Env.IsReferenced.
func (e *Env) ReferenceState(ctx context.Context, g placement.Group, a metadata.Address, id erasure.DataID) (referenced, dead bool, err error) {
	view, err := e.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return false, false, err
	}
	if view.State != nil {
		dead = slices.ContainsFunc(view.State.Dead, func(d metadata.DeadData) bool { return d.Data.ID == id })
	}
	referenced, err = e.IsReferenced(ctx, g, a, view, id)
	return referenced, dead && !referenced, err
}

// ChunkGroup returns the group that stores chunk i of d, whose register is in g.
func ChunkGroup(l *placement.Layout, g placement.Group, d *metadata.Data, i uint32) placement.Group {
	if i == 0 {
		return g
	}
	return l.Group(l.ChunkPartition(d.ID, i, g.Partition))
}

// PlacesOf returns, for each shard of d, the index of the member of g that stores it. The argument
// g is the group of one of the data's chunks. The error is Stale if the data was written to a wider
// partition than g.
func PlacesOf(g placement.Group, d *metadata.Data) ([]int, error) {
	if places := g.Places(d.Profile, d.Width, d.ID); len(places) == d.Profile.N() {
		return places, nil
	}
	return nil, probe.ErrStaleLayout
}

// ChunkOf returns the description of chunk i of d.
func ChunkOf(a metadata.Address, d *metadata.Data, i uint32) erasure.Chunk {
	c := probe.ChunkOf(d, i)
	c.Owner = owner(a)
	return c
}

func owner(a metadata.Address) erasure.Owner {
	return erasure.Owner{Bucket: a.Bucket, Key: a.Key, Upload: a.Upload, Part: a.Part}
}

// Holders returns the drives that may have shards of a chunk: the members and the source drives of
// moves.
func Holders(g placement.Group) []uint16 {
	list := slices.Clone(g.Drives)
	for _, num := range g.Former {
		if num != 0 {
			list = append(list, num)
		}
	}
	return list
}

// ShardFrom returns a drive's first shard of the data, starting at the given chunk, or nil if it
// has none.
func ShardFrom(ctx context.Context, d node.Drive, id erasure.DataID, chunk uint32) (*disk.ShardRow, error) {
	// The shard's index is unknown, so list the row that follows the chunk's predecessor.
	after := id
	for i := len(after) - 1; chunk == 0 && i >= 0; i-- {
		if after[i]--; after[i] != 0xff {
			break
		}
	}
	rows, err := d.ShardRows(ctx, after, chunk-1, 1)
	if err != nil || len(rows) == 0 || rows[0].ID.Data != id {
		return nil, err
	}
	return &rows[0], nil
}

// StateOf returns the ID of the state that was read, or zero if there is none.
func StateOf(v *metadata.View) metadata.Ballot {
	if v.State == nil {
		return metadata.Ballot{}
	}
	return v.State.ID
}

// SameState reports whether two reads found the same state.
func SameState(a, b *metadata.View) bool { return StateOf(a) == StateOf(b) }

// VerifyShard reads one shard and verifies every checksum, at the background rate.
func (e *Env) VerifyShard(ctx context.Context, d node.Drive, c erasure.Chunk, j int) error {
	return d.VerifyShard(ctx, c, j, e.Pace.Take)
}

// MoveSource returns the drive from which shards are still being moved to the member with the given
// index. It returns nil if there is no such drive or the drive is offline.
func (e *Env) MoveSource(g placement.Group, position int) node.Drive {
	if num, ok := g.SourceAt(position); ok {
		if d, ok := e.Drive(num); ok {
			return d
		}
	}
	return nil
}

// Spare returns the number of a chunk's shards on online drives, minus the number needed to read
// it.
func (e *Env) Spare(ctx context.Context, l *placement.Layout, g placement.Group, d *metadata.Data, i uint32) int {
	holders, _ := probe.Locate(ChunkGroup(l, g, d, i), d) // With an outdated layout, no shard is found.
	prober := probe.Prober{Drive: e.Drive, Check: probe.Stat}
	have := 0
	for index := range holders {
		if prober.Find(ctx, holders[index].All(), probe.ChunkOf(d, i), index).Has(probe.Intact) {
			have++
		}
	}
	return have - int(d.Profile.Data)
}

// InlineSize returns the size in bytes of one inline shard of d.
func InlineSize(d *metadata.Data) int {
	k := int64(d.Profile.Data)
	return erasure.InlineOverhead + int((d.Size+k-1)/k)
}
