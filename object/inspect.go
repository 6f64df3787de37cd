package object

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
)

// Inspect reports the location and status of the record rows and shards of the current version. If
// verify is set, it reads every shard and queues repairs for missing or damaged ones. It inspects
// at most maxInspected chunks.
func (s *Store) Inspect(ctx context.Context, bucket, key string, verify bool) (*Inspection, error) {
	const op = "Inspect"
	b, err := s.HeadBucket(ctx, bucket)
	if err != nil {
		return nil, err
	}
	p, err := s.locate(ctx, op, b, key, false)
	if err != nil {
		return nil, err
	}
	p.annotations = true
	v, view, err := s.lookup(ctx, op, p, nil, false)
	if err != nil {
		return nil, err
	}
	in := &Inspection{Info: infoOf(p.bucket, key, v, true), Partition: p.group.Partition, Ballot: view.Ballot.String(),
		Rows: s.rowPlaces(ctx, p, view)}
	type body struct {
		part int
		addr metadata.Address
		data *metadata.Data

		annotation string
	}
	var bodies []body
	main := v.Data
	if v.Manifest != nil {
		main = v.Manifest
		parts, err := s.manifestOf(ctx, op, p, v.Upload, v.Manifest, nil)
		if err != nil {
			return nil, err
		}
		for i := range parts {
			bodies = append(bodies, body{part: parts[i].info.Number, addr: p.part(v.Upload, parts[i].info.Number), data: &parts[i].data})
		}
	}
	if main != nil {
		in.DataID, in.Profile = main.ID.String(), main.Profile.String()
		bodies = append([]body{{addr: p.object(), data: main}}, bodies...)
	}
	for i := range v.Tail {
		bodies = append(bodies, body{part: max(int(v.PartCount), 1) + 1 + i, addr: p.object(), data: &v.Tail[i].Data})
	}
	for i := range v.Annotations {
		bodies = append(bodies, body{addr: p.object(), data: &v.Annotations[i].Data, annotation: v.Annotations[i].Name})
	}
	chunks := 0
	for _, b := range bodies {
		for i := range b.data.Chunks() {
			if chunks++; chunks > maxInspected {
				return in, nil
			}
			places := s.shardPlaces(ctx, p, b.part, b.data, i, verify)
			for j := range places {
				places[j].Annotation = b.annotation
			}
			in.Shards = append(in.Shards, places...)
			if verify && slices.ContainsFunc(places, func(x ShardPlace) bool { return x.Status == ShardMissing || x.Status == ShardCorrupt }) {
				// Queue the repair here, because a normal read would detect damage only in data
				// shards.
				s.requestRepair(p.group, b.addr)
			}
		}
	}
	return in, nil
}

const maxInspected = 1000

// rowPlaces returns the status of the record row on each member.
func (s *Store) rowPlaces(ctx context.Context, p *place, view *metadata.View) []RowPlace {
	out := make([]RowPlace, len(p.group.Drives))
	each(len(out), len(out), func(i int) {
		num := p.group.Drives[i]
		out[i] = RowPlace{Drive: num, Offline: true}
		d, ok := s.drives.Shards(num)
		if !ok {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, s.c.CallTimeout)
		defer cancel()
		r, err := d.Read(ctx, &metadata.ReadRequest{Address: p.object(),
			Header: metadata.Header{Drive: num, Partition: p.group.Partition, Epoch: p.group.Epoch, BucketEpoch: p.bucket.Epoch}})
		if err != nil {
			return
		}
		out[i].Offline = false
		out[i].Present = r.Row != nil && r.Row.State.ID == view.State.ID
		out[i].Behind = !out[i].Present
	})
	return out
}

// shardPlaces returns the location and status of the shards of one chunk.
func (s *Store) shardPlaces(ctx context.Context, p *place, part int, d *metadata.Data, chunk uint32, verify bool) []ShardPlace {
	// use the newest layout: shards may have moved since the record was read
	l := s.control.Layout()
	g := l.Group(l.ChunkPartition(d.ID, chunk, p.group.Partition))
	positions := g.Places(d.Profile, d.Width, d.ID)
	out := make([]ShardPlace, len(positions))
	var wg sync.WaitGroup
	for j, pos := range positions {
		out[j] = ShardPlace{Part: part, Chunk: int(chunk), Index: j, Drive: g.Drives[pos]}
		wg.Go(func() {
			n, err := s.statShard(ctx, g.Drives[pos], d, chunk, j, verify)
			if former, ok := g.FormerAt(pos); ok && err != nil {
				// The shard is on the source drive until the move has copied it.
				if size, e := s.statShard(ctx, former, d, chunk, j, verify); e == nil {
					n, err, out[j].Drive = size, nil, former
				}
			}
			out[j].Bytes = n
			switch {
			case err == nil && verify:
				out[j].Status = ShardVerified
			case err == nil:
				out[j].Status = ShardPresent
			case errs.Is(err, errs.NotFound):
				out[j].Status = ShardMissing
			case errs.Is(err, errs.Corrupt):
				out[j].Status, out[j].Err = ShardCorrupt, errs.Public(err)
			default:
				out[j].Status, out[j].Err = ShardOffline, errs.Public(err)
			}
		})
	}
	wg.Wait()
	return out
}

func (s *Store) statShard(ctx context.Context, num uint16, d *metadata.Data, chunk uint32, index int, verify bool) (int64, error) {
	dr, ok := s.drives.Shards(num)
	if !ok {
		return 0, errs.E("object.Inspect", errs.Drive, fmt.Sprintf("drive %d is offline", num))
	}
	return statShardOn(ctx, dr, d, chunk, index, verify)
}

// statShardOn returns the size of a shard on a drive. If verify is set, it also reads the shard.
func statShardOn(ctx context.Context, dr node.Drive, d *metadata.Data, chunk uint32, index int, verify bool) (int64, error) {
	c := chunkOf(d, chunk)
	st, err := dr.StatShard(ctx, c.Shard(index))
	if err != nil {
		return 0, err
	}
	if verify && st.Inline {
		var row []byte
		if row, err = dr.InlineShard(ctx, d.ID); err == nil {
			err = erasure.VerifyInline(d.Profile, d.ID, d.Size, index, row)
		}
	} else if verify {
		err = dr.VerifyShard(ctx, c, index, func(context.Context, int) error { return nil })
	}
	return st.Row.Size, err
}

// chunkOf returns the description of chunk i of d, without its owner.
func chunkOf(d *metadata.Data, i uint32) erasure.Chunk {
	c := erasure.Chunk{Data: d.ID, Index: i, Profile: d.Profile, Size: d.Size}
	if !d.Inline() {
		start := int64(i) * d.ChunkSize
		c.Size = min(d.ChunkSize, d.Size-start)
	}
	return c
}
