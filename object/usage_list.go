package object

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/coalesce"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
)

const (
	usageCacheTime = 5 * time.Minute // how long a result is cached
	usagePage      = 1000
	usagePause     = 10 * time.Millisecond // limits a count to 100,000 versions per second
)

// usageCache caches the last result of ListUsage.
type usageCache struct {
	coalesce.Cache[Usage]
	page int // versions listed between pauses
}

// ListUsage computes the usage of every bucket by listing all versions from a quorum, with pauses
// between pages. This costs a few microseconds of drive time per version and at least one second
// per 100,000 versions. The result is therefore cached for five minutes, or for ten times its
// duration if that is longer. Only one count runs at a time, and other callers wait for it. If
// fresh is set, a cached result is used only if it was started after the call. The count stops when
// ctx is done.
func (s *Store) ListUsage(ctx context.Context, fresh bool) (Usage, error) {
	reuse := coalesce.Reuse{For: usageCacheTime, Factor: 10, Fresh: fresh, Now: s.now}
	u, err := s.usage.Get(ctx, reuse, func() (Usage, error) { return s.listUsage(ctx) })
	return u, errs.Wrap("object.Usage", err)
}

func (s *Store) listUsage(ctx context.Context) (Usage, error) {
	const op = "Usage"
	u := Usage{At: s.now(), Listed: true}
	started := time.Now()
	for _, b := range s.control.Buckets() {
		n, err := s.countUsage(ctx, op, b)
		if errs.Is(err, errs.NotFound) {
			continue // deleted concurrently
		}
		if err != nil {
			return Usage{}, err
		}
		u.Buckets = append(u.Buckets, usageOf(&b, n))
	}
	u.Took, u.Exact = time.Since(started), u.At
	return u, nil
}

// countUsage computes the usage of one bucket.
func (s *Store) countUsage(ctx context.Context, op string, b Bucket) (n metadata.Usage, err error) {
	o := metadata.ScanOptions{Kind: metadata.KindObject, Limit: s.usage.page, Brief: true}
	err = s.forEachItem(ctx, op, &b, o, true, func(it *metadata.ScanItem) error {
		item := metadata.UsageItem{Kind: metadata.UsageMarkers, Count: 1}
		if it.Version.IsLive() {
			item = metadata.UsageItem{Kind: metadata.UsageNoncurrent, Class: it.Version.Class, Count: 1, Bytes: it.Version.Size + it.Version.Annotated}
			if it.Latest {
				item.Kind = metadata.UsageCurrent
			}
		}
		n = n.Add(item)
		return nil
	})
	if err != nil {
		return nil, err
	}
	o = metadata.ScanOptions{Kind: metadata.KindUpload, Limit: s.usage.page}
	return n, s.forEachItem(ctx, op, &b, o, false, func(it *metadata.ScanItem) error {
		if isFinished(it.State) {
			return nil
		}
		loc, err := s.locateIn(op, b, it.Address.Key)
		if err != nil {
			return err
		}
		// The parts of an applied completion are already counted as an object.
		inProgress, err := s.multipart(op, loc, it.Address.Upload).isInProgress(ctx, it.State)
		if err != nil || !inProgress {
			return err
		}
		item := metadata.UsageItem{Kind: metadata.UsageUploads, Count: 1}
		err = s.multipart(op, loc, it.Address.Upload).eachPart(ctx, 1, func(_ int, st *metadata.State) bool {
			item.Bytes += st.Current.Size
			return true
		})
		n = n.Add(item)
		return err
	})
}

// forEachItem calls f for every item of a scan, and pauses after each page.
func (s *Store) forEachItem(ctx context.Context, op string, b *Bucket, o metadata.ScanOptions, versions bool, f func(*metadata.ScanItem) error) error {
	for {
		page, err := s.scan(ctx, op, b, o, versions)
		if err != nil {
			return err
		}
		for i := range page.Items {
			if err := f(&page.Items[i]); err != nil {
				return err
			}
		}
		if !page.Truncated {
			return nil
		}
		o.After, o.AfterPrefix, o.AfterSub, o.AfterSeq = page.After, page.AfterPrefix, page.AfterSub, page.AfterSeq
		if !retry.Sleep(ctx, usagePause) {
			return errs.Wrap("object."+op, ctx.Err())
		}
	}
}
