package replicate

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
)

// This file reads the drives' indexes of the keys that may have pending marks.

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
	return errs.E("replicate.Survey", errs.Unavailable, "the drive layout changed during the scan; try again")
}

// quorumPage is like indexPage for the union of the indexes of a read quorum of every partition.
func (s *Sender) quorumPage(ctx context.Context, l *placement.Layout, bucket uint64, after string) (keys []string, last bool, err error) {
	const op = "replicate.Survey"
	if l == nil {
		return nil, false, errs.E(op, errs.Unavailable, "the cluster has no layout yet")
	}
	type reply struct {
		keys []string
		last bool
	}
	var mu sync.Mutex // guards replies
	replies := map[uint16]reply{}
	cover, err := l.Cover(0)
	if err != nil {
		return nil, false, errs.Wrap(op, err)
	}
	for ask := cover.Drives(); len(ask) > 0; {
		_ = inParallel(len(ask), func(i int) error { // A drive that fails is replaced below.
			if d, ok := s.env.Drive(ask[i]); ok {
				if keys, last, err := indexPage(ctx, d, bucket, after); err == nil {
					mu.Lock()
					defer mu.Unlock()
					replies[ask[i]] = reply{keys, last}
				}
			}
			return nil
		})
		failed := slices.DeleteFunc(slices.Clone(ask), func(num uint16) bool { _, ok := replies[num]; return ok })
		if len(failed) == 0 {
			break
		}
		if cover, ask, err = cover.Extend(0, failed...); err != nil {
			return nil, false, errs.Wrap(op, err)
		}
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

// inParallel calls f for 0 to n-1 on up to readsAtOnce goroutines, and returns the first error.
func inParallel(n int, f func(i int) error) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	fails := make([]error, min(n, readsAtOnce))
	for w := range fails {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && fails[w] == nil; i = int(next.Add(1)) - 1 {
				fails[w] = f(i)
			}
		})
	}
	wg.Wait()
	return cmp.Or(fails...)
}
