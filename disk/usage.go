package disk

import (
	"context"
	"encoding/binary"
	"sort"

	"github.com/ostraka/ostraka/erasure"
)

const (
	exactRows   = 1024 // up to so many shard rows are counted
	sampleSpots = 16   // parts of a range of ids that are looked at when there are more
	sampleRows  = 64   // rows read in each
)

// ShardUsage returns how many shards the drive has and how many bytes they take, inline shards included, by SampleShards.
func (d *Drive) ShardUsage(ctx context.Context) (shards, bytes int64, err error) {
	var n, size float64
	err = SampleShards(ctx, d, func(r *ShardRow, weight float64) {
		n += weight
		size += weight * float64(r.Size)
	})
	return int64(n), int64(size), err
}

// ShardsMark is the same, by ==, for as long as a drive stays open and gets and loses no shard.
type ShardsMark struct {
	of      *store
	changes uint64
}

// ShardsMark returns the present mark. Who takes it before a look at the shards, and finds it the same later, need not look again. It does no I/O.
func (d *Drive) ShardsMark() ShardsMark { return ShardsMark{d.store, d.store.shardChanges.Load()} }

// ShardLister is a drive, of this process or of another.
type ShardLister interface {
	// ShardRows is Drive.ShardRows.
	ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]ShardRow, error)
}

// SampleShards calls visit with shards of a drive that are drawn evenly, and with how many each stands for. Up to 1024 shards are all visited. Of more,
// the standard error of a count is 3 to 5 %, but 17 % with a thousand inline shards and 6 % with ten thousand. The cost is bounded however much the drive holds.
func SampleShards(ctx context.Context, d ShardLister, visit func(r *ShardRow, weight float64)) error {
	rows, err := d.ShardRows(ctx, erasure.DataID{}, 0, exactRows+1)
	if err != nil {
		return err
	}
	if len(rows) <= exactRows {
		for i := range rows {
			visit(&rows[i], 1)
		}
		return nil
	}
	s := sampler{d: d, rows: rows, visit: visit}
	if err := s.sample(ctx, 0, erasure.SampledFrom, 1); err != nil {
		return err
	}
	return s.sample(ctx, erasure.SampledFrom, erasure.OrderedFrom, erasure.SampleOneIn)
}

// sampler goes through the ids of a drive, upwards.
type sampler struct {
	d     ShardLister
	rows  []ShardRow // that were read last, and follow each other
	visit func(r *ShardRow, weight float64)
}

// sample visits rows from a range of prefixes, over which ids are spread evenly. Each row there stands for weight shards.
func (s *sampler) sample(ctx context.Context, from, to uint64, weight float64) error {
	var drawn []ShardRow
	var covered uint64 // prefixes among which they are all
	width := (to - from) / sampleSpots
	for spot := from; spot < to; spot += width {
		s.rows = s.rows[s.below(spot):]
		if len(s.rows) <= sampleRows && s.below(spot+width) == len(s.rows) { // there may be more in this part
			var id erasure.DataID
			binary.BigEndian.PutUint64(id[:], spot)
			var err error
			if s.rows, err = s.d.ShardRows(ctx, id, 0, sampleRows+1); err != nil {
				return err
			}
		}
		n, span := s.below(spot+width), width
		if n > sampleRows {
			n, span = sampleRows, s.rows[sampleRows].ID.Data.Prefix()-spot+1
		}
		drawn, covered = append(drawn, s.rows[:n]...), covered+span
	}
	for i := range drawn {
		s.visit(&drawn[i], weight*float64(to-from)/float64(covered))
	}
	return nil
}

// below returns how many of the rows have a lower prefix.
func (s *sampler) below(prefix uint64) int {
	return sort.Search(len(s.rows), func(i int) bool { return s.rows[i].ID.Data.Prefix() >= prefix })
}
