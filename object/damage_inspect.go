package object

import (
	"context"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/node/probe"
)

// Inspect reports the location and status of the record rows and shards of the current version. If
// verify is set, it reads every shard and queues repairs for missing or damaged ones. It inspects
// at most maxInspected chunks.
func (s *Store) Inspect(ctx context.Context, bucket, key string, verify bool) (*Inspection, error) {
	return s.inspect(ctx, bucket, key, verify, false)
}

// InspectWithMarker is like Inspect, but also reports a delete marker, which has no shards.
func (s *Store) InspectWithMarker(ctx context.Context, bucket, key string, verify bool) (*Inspection, error) {
	return s.inspect(ctx, bucket, key, verify, true)
}

func (s *Store) inspect(ctx context.Context, bucket, key string, verify, withMarker bool) (*Inspection, error) {
	const op = "Inspect"
	b, err := s.HeadBucket(ctx, bucket)
	if err != nil {
		return nil, err
	}
	loc, err := s.locate(ctx, op, b, key, false)
	if err != nil {
		return nil, err
	}
	loc.annotations = true
	view, err := s.read(ctx, op, loc, loc.objectAddress(), loc.lookupOptions(false))
	if err != nil {
		return nil, err
	}
	v := currentOf(view.State)
	if !v.IsLive() && (v == nil || !withMarker) {
		return nil, fail(op, missingVersionFailure(loc.bucket.Name, string(loc.key), nil, v))
	}
	in := &Inspection{Info: infoOf(loc.bucket, key, v, true), Partition: loc.group.Partition, Ballot: view.Ballot.String(),
		Rows: s.inspectRows(ctx, loc, view)}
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
		parts, err := s.manifestOf(ctx, op, loc, v.Upload, v.Manifest, nil)
		if err != nil {
			return nil, err
		}
		for i := range parts {
			bodies = append(bodies, body{part: parts[i].info.Number, addr: loc.partAddress(v.Upload, parts[i].info.Number), data: &parts[i].data})
		}
	}
	if main != nil {
		in.DataID, in.Profile = main.ID.String(), main.Profile.String()
		bodies = append([]body{{addr: loc.objectAddress(), data: main}}, bodies...)
	}
	for i := range v.Tail {
		bodies = append(bodies, body{part: max(int(v.PartCount), 1) + 1 + i, addr: loc.objectAddress(), data: &v.Tail[i].Data})
	}
	for i := range v.Annotations {
		bodies = append(bodies, body{addr: loc.objectAddress(), data: &v.Annotations[i].Data, annotation: v.Annotations[i].Name})
	}
	chunks := 0
	for _, b := range bodies {
		for i := range b.data.Chunks() {
			if chunks++; chunks > maxInspected {
				return in, nil
			}
			shards := s.inspectShards(ctx, loc, b.part, b.data, i, verify)
			for j := range shards {
				shards[j].Annotation = b.annotation
			}
			in.Shards = append(in.Shards, shards...)
			if verify && slices.ContainsFunc(shards, func(x ShardLocation) bool { return x.Status == ShardMissing || x.Status == ShardCorrupt }) {
				// Queue the repair here, because a normal read would detect damage only in data
				// shards.
				s.requestRepair(loc.group, b.addr)
			}
		}
	}
	return in, nil
}

const maxInspected = 1000

// inspectRows returns the status of the record row on each member.
func (s *Store) inspectRows(ctx context.Context, loc *keyLocation, view *metadata.View) []RowLocation {
	out := make([]RowLocation, len(loc.group.Drives))
	parallel.For(len(out), len(out), func(i int) {
		num := loc.group.Drives[i]
		out[i] = RowLocation{Drive: num, Offline: true}
		d, ok := s.drives.Shards(num)
		if !ok {
			return
		}
		ctx, cancel := stall.WithTimeout(ctx, s.c.CallTimeout)
		defer cancel()
		r, err := d.Read(ctx, &metadata.ReadRequest{Address: loc.objectAddress(),
			Header: metadata.Header{Drive: num, Partition: loc.group.Partition, Epoch: loc.group.Epoch, BucketEpoch: loc.bucket.Epoch}})
		if err != nil {
			return
		}
		out[i].Offline = false
		out[i].Present = r.Row != nil && r.Row.State.ID == view.State.ID
		out[i].Behind = !out[i].Present
	})
	return out
}

// inspectShards returns the location and status of the shards of one chunk.
func (s *Store) inspectShards(
	ctx context.Context, loc *keyLocation, part int, d *metadata.Data, chunk uint32, verify bool,
) []ShardLocation {
	// use the newest layout: shards may have moved since the record was read
	l := s.control.Layout()
	g := l.Group(l.ChunkPartition(d.ID, chunk, loc.group.Partition))
	holders, _ := probe.Locate(g, d) // With an outdated layout, no shard is listed.
	prober := probe.Prober{Drive: s.drives.Shards, Check: shardCheck(verify)}
	out := make([]ShardLocation, len(holders))
	parallel.For(len(holders), len(holders), func(j int) {
		results := prober.Find(ctx, holders[j].All(), probe.ChunkOf(d, chunk), j)
		// The shard is on the source drive until the move has copied it.
		result, ok := results.Last(probe.Intact)
		if !ok {
			result = results[0]
		}
		out[j] = ShardLocation{Part: part, Chunk: int(chunk), Index: j, Drive: result.Num, Bytes: result.Stat.Row.Size}
		out[j].Status, out[j].Err = shardStatus(result, verify)
	})
	return out
}

// shardStatus returns the status of a probed shard, and the text of its problem, if any.
func shardStatus(result probe.Result, verified bool) (ShardStatus, string) {
	switch result.Evidence {
	case probe.Intact:
		if verified {
			return ShardVerified, ""
		}
		return ShardPresent, ""
	case probe.Missing:
		return ShardMissing, ""
	case probe.Damaged:
		return ShardCorrupt, errs.Public(result.Err)
	case probe.Offline:
		return ShardOffline, fmt.Sprintf("drive %d is offline", result.Num)
	}
	return ShardOffline, errs.Public(result.Err)
}

// shardCheck returns the check that finds a shard's size. If verify is set, it also reads the shard.
func shardCheck(verify bool) probe.Check {
	return func(ctx context.Context, d node.Drive, c erasure.Chunk, index int) (disk.ShardStat, error) {
		stat, err := probe.Stat(ctx, d, c, index)
		if err != nil {
			return disk.ShardStat{}, err
		}
		switch {
		case verify && stat.Inline:
			err = verifyInlineShard(ctx, d, c, index)
		case verify:
			err = d.VerifyShard(ctx, c, index, probe.Unthrottled)
		}
		return stat, err
	}
}

// verifyInlineShard verifies an inline shard against the record. VerifyShard would use the shard's own
// row instead.
func verifyInlineShard(ctx context.Context, d node.Drive, c erasure.Chunk, index int) error {
	row, err := d.InlineShard(ctx, c.Data)
	if err != nil {
		return err
	}
	return erasure.VerifyInline(c.Profile, c.Data, c.Size, index, row)
}
