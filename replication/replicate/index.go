package replicate

import (
	"context"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
)

// This file reads the drives' indexes of the keys that may have pending marks.

var errLayoutChanged = errs.E("replicate.Survey", errs.Unavailable, "the drive layout changed during the scan; try again")

func addressOf(bucket uint64, key string) metadata.Address {
	return metadata.Address{Kind: metadata.KindObject, Bucket: bucket, Key: []byte(key)}
}

// indexPage returns the keys of a bucket that follow the key after in a drive's index. last is true
// if no more keys follow.
func indexPage(ctx context.Context, d node.Drive, bucket uint64, after string) (keys []string, last bool, err error) {
	from := addressOf(bucket, after)
	list, err := d.Backlog(ctx, &from, page)
	for i := range list {
		if list[i].Bucket != bucket {
			return keys, true, nil
		}
		keys = append(keys, string(list[i].Key))
	}
	return keys, len(list) == 0, err
}

// eachIndexed calls f, in key order, with pages of the keys that any drive of a read quorum of their
// partition has in its index. That includes every key that has a pending mark during the whole call.
func (s *Sender) eachIndexed(ctx context.Context, b object.Bucket, f func(keys []string) error) error {
	for after, attempts := "", 0; attempts < 10; {
		layout := s.env.Layout()
		keys, last, err := s.quorumPage(ctx, layout, b.ID, after)
		if err != nil {
			return err
		}
		// A drive removes the records of a partition that has moved, so the layout must still be
		// current after the drives have replied.
		if _, err := s.store.LatestBucket(ctx, b.Name); err != nil {
			return err
		}
		if s.env.Layout().Number() != layout.Number() {
			attempts++
			continue
		}
		if len(keys) > 0 {
			after, attempts, err = keys[len(keys)-1], 0, f(keys)
		}
		if last || err != nil {
			return err
		}
	}
	return errLayoutChanged
}

// indexedBuckets returns the IDs of the buckets that have a key in a drive's index.
func indexedBuckets(ctx context.Context, d node.Drive) (ids []uint64, err error) {
	for after := addressOf(0, ""); ; {
		list, err := d.Backlog(ctx, &after, page/4)
		if err != nil || len(list) == 0 {
			return slices.Compact(ids), err
		}
		for i := range list {
			ids = append(ids, list[i].Bucket)
		}
		next := list[len(list)-1].Bucket + 1
		if next == 0 {
			return slices.Compact(ids), nil
		}
		after = addressOf(next, "")
	}
}

// markedBuckets returns the buckets that any drive of a read quorum of every partition has in its index.
// No other bucket has a mark that is pending during the whole call.
func (s *Sender) markedBuckets(ctx context.Context) (map[uint64]bool, error) {
	layout := s.env.Layout()
	replies, err := fromQuorum(s, layout, func(d node.Drive) ([]uint64, error) { return indexedBuckets(ctx, d) })
	if err == nil {
		err = s.marks.Refresh(ctx) // See eachIndexed.
	}
	if err != nil {
		return nil, err
	}
	if s.env.Layout().Number() != layout.Number() {
		return nil, errLayoutChanged
	}
	marked := map[uint64]bool{}
	for _, ids := range replies {
		for _, id := range ids {
			marked[id] = true
		}
	}
	return marked, nil
}

// fromQuorum returns the results of read for drives that form a read quorum of every partition.
func fromQuorum[R any](s *Sender, l *placement.Layout, read func(node.Drive) (R, error)) (map[uint16]R, error) {
	const op = "replicate.Survey"
	if l == nil {
		return nil, errs.E(op, errs.Unavailable, "the cluster has no layout yet")
	}
	var mu sync.Mutex // guards replies
	replies := map[uint16]R{}
	cover, err := l.Cover(0)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	for ask := cover.Drives(); len(ask) > 0; {
		_ = parallel.Try(len(ask), maxConcurrentReads, func(i int) error { // A drive that fails is replaced below.
			if d, ok := s.env.Drive(ask[i]); ok {
				if reply, err := read(d); err == nil {
					mu.Lock()
					defer mu.Unlock()
					replies[ask[i]] = reply
				}
			}
			return nil
		})
		failed := slices.DeleteFunc(slices.Clone(ask), func(num uint16) bool { _, ok := replies[num]; return ok })
		if len(failed) == 0 {
			break
		}
		if cover, ask, err = cover.Extend(0, failed...); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	return replies, nil
}

// quorumPage is like indexPage for the union of the indexes of a read quorum of every partition.
func (s *Sender) quorumPage(ctx context.Context, l *placement.Layout, bucket uint64, after string) (keys []string, last bool, err error) {
	type reply struct {
		keys []string
		last bool
	}
	replies, err := fromQuorum(s, l, func(d node.Drive) (r reply, err error) {
		r.keys, r.last, err = indexPage(ctx, d, bucket, after)
		return r, err
	})
	if err != nil {
		return nil, false, err
	}
	// The page ends where the first incomplete reply ends.
	end, last := "", true
	for _, r := range replies {
		if keys = append(keys, r.keys...); !r.last && (last || r.keys[len(r.keys)-1] < end) {
			end, last = r.keys[len(r.keys)-1], false
		}
	}
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return !last && key > end }), last, nil
}
