package replicate

import (
	"context"
	"fmt"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// This file finishes the writes that a survey can miss. A survey reads a quorum, but a write that is in
// flight or has failed may be stored only on the other drives, and can take effect later.

// CheckAllOnline returns an error of kind Precondition unless FinishWrites has all drives that it needs.
func (s *Sender) CheckAllOnline() error {
	_, err := s.allMembers(s.env.Layout())
	return err
}

// FinishWrites decides every write that has started with older rules than the bucket's current ones.
// Afterward, each of them is either visible to every survey, or never takes effect. It needs all drives.
func (s *Sender) FinishWrites(ctx context.Context, name string) error {
	layout := s.env.Layout()
	b, err := s.store.LatestBucket(ctx, name)
	if err != nil {
		return err
	}
	drives, err := s.allMembers(layout)
	if err != nil {
		return err
	}

	// Once a drive has the fence, it accepts no further write, so its list is complete.
	err = parallel.Try(len(drives), maxConcurrentReads, func(i int) error {
		d := drives[i]
		if err := d.Fence(ctx, &metadata.FenceRequest{Header: metadata.Header{Drive: d.Num()}, Bucket: b.ID, Epoch: b.Epoch}); err != nil {
			return unfinishedOn(d, err)
		}
		return s.resolveUnsettled(ctx, layout, d, b.ID)
	})
	if err == nil && s.env.Layout().Number() != layout.Number() {
		err = errLayoutChanged
	}
	return errs.Wrap("replicate.FinishWrites", err)
}

// allMembers returns the drives in service that belong to any partition.
func (s *Sender) allMembers(l *placement.Layout) (drives []node.Drive, err error) {
	for _, member := range l.Drives() {
		if len(l.PartitionsOf(member.Num)) == 0 || s.env.Retired(member.Num) {
			continue
		}
		d, ok := s.env.Drive(member.Num)
		if !ok {
			return nil, errs.E("replicate.FinishWrites", errs.Precondition, fmt.Sprintf(
				"drive %d is offline, and may have an unfinished write: bring it back or replace it, and try again", member.Num))
		}
		drives = append(drives, d)
	}
	return drives, nil
}

// resolveUnsettled gives d the chosen state of each object of a bucket whose write is unsettled on d.
func (s *Sender) resolveUnsettled(ctx context.Context, l *placement.Layout, d node.Drive, bucket uint64) error {
	for after := addressOf(bucket, ""); ; {
		rows, err := d.Unsettled(ctx, &after, page)
		if err != nil || len(rows) == 0 {
			return err
		}
		for _, row := range rows {
			after = row.Address
			if after.Kind != metadata.KindObject || after.Bucket != bucket {
				return nil
			}
			group := l.Group(l.PartitionOf(bucket, after.Key))
			position := group.Position(d.Num())
			if position < 0 {
				continue
			}
			if err := s.resolveWrite(ctx, group, position, d, after); err != nil {
				return unfinishedOn(d, err)
			}
		}
	}
}

// resolveWrite gives d, which has the given position in its group, the chosen state of one object.
func (s *Sender) resolveWrite(ctx context.Context, g placement.Group, position int, d node.Drive, a metadata.Address) error {
	// The zero ballot keeps the marks, because healing must still check the shards.
	if err := s.env.Meta.ResyncVerified(ctx, g, a, []int{position}, metadata.Ballot{}); err != nil {
		return err
	}

	// If d has responded late, the other drives may have reported that the key has no record.
	view, err := s.env.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil || view.State != nil {
		return err
	}
	own, err := d.Lookup(ctx, &metadata.LookupRequest{Addresses: []metadata.Address{a}})
	if err == nil && own.Rows[0].Row != nil && !own.Rows[0].Row.Decided {
		return metadata.ErrResyncRaced
	}
	return err
}

func unfinishedOn(d node.Drive, cause error) error {
	message := fmt.Sprintf("cannot finish the writes in flight on drive %d; try again", d.Num())
	return &errs.Error{Op: "replicate.FinishWrites", Kind: errs.Unavailable, Msg: message, Err: cause}
}
