package importer

import (
	"context"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/parallel"
)

// A listing is a chain of requests, each of which needs the previous response. While writes are paused, a
// finish therefore lists several key ranges at a time. Ordinary passes use one listing, which spares the
// source and lets them resume at a checkpoint, and choose the ranges as they go.
//
// The comparison still starts only after all ranges of all buckets have been copied, and lists every key
// again. That second listing detects a writer that was not stopped.

const (
	maxRanges = 16
	// minRangeVersions limits the overhead of a range, whose last page extends into the next range.
	minRangeVersions = 4000
	maxSamples       = 16 * maxRanges
)

// splitter chooses keys that divide a listing evenly, in constant memory.
type splitter struct {
	samples   []sample
	step      int64 // versions between samples
	total     int64
	unordered bool // The source does not list keys in byte order, so ranges could overlap.
}

// sample is a key, with the number of versions up to and including it.
type sample struct {
	key      string
	versions int64
}

// add records the next key of the listing.
func (s *splitter) add(k *compare.Key) {
	if k.Unlisted {
		return
	}
	s.unordered = s.unordered || !k.Resumable
	s.total += int64(len(k.Source))
	// The key is stored as JSON, which changes invalid UTF-8.
	if n := len(s.samples); n > 0 && s.total-s.samples[n-1].versions < s.step || !utf8.ValidString(k.Name) {
		return
	}
	if s.samples = append(s.samples, sample{k.Name, s.total}); len(s.samples) == maxSamples {
		for i := range maxSamples / 2 {
			s.samples[i] = s.samples[2*i+1]
		}
		s.samples, s.step = s.samples[:maxSamples/2], s.total/(maxSamples/2)
	}
}

// choose returns the last key of each range except the last one.
func (s *splitter) choose() (keys []string) {
	if s.unordered {
		return nil
	}
	n := min(s.total/minRangeVersions, maxRanges)
	for i := int64(1); i < n; i++ {
		if at := slices.IndexFunc(s.samples, func(x sample) bool { return x.versions >= s.total*i/n }); at >= 0 {
			keys = append(keys, s.samples[at].key)
		}
	}
	return slices.Compact(keys)
}

// rangesOf returns the ranges into which sorted keys divide all keys.
func rangesOf(splits []string) (ranges []remote.Range) {
	after := ""
	for _, key := range splits {
		ranges, after = append(ranges, remote.Range{After: after, Until: key}), key
	}
	return append(ranges, remote.Range{After: after})
}

// bucketWalk is one walk over the keys of a bucket.
type bucketWalk struct {
	*bucketPass
	pair        *compare.Buckets
	visit       keyFunc
	parallel    bool // There are several ranges. Such a walk has no checkpoints.
	permissions sync.Once

	// The following fields are guarded by bucketPass.mu.
	seen               cursor // the listed keys
	unlistedAttributes int64  // the number of versions whose attributes the listing omits
	splits             splitter
}

// run visits the keys of the ranges, until one range fails.
func (w *bucketWalk) run(ctx context.Context, ranges []remote.Range) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// Each range gets enough workers to use the default concurrency alone.
	workers := max(cap(w.slots)/len(ranges), min(cap(w.slots), defaultConcurrency))
	parallel.For(len(ranges), len(ranges), func(i int) {
		o := compare.WalkOptions{After: ranges[i].After, Until: ranges[i].Until, Workers: workers, Queue: listAhead, Listed: w.keyListed, Visit: w.visitKey}
		if w.parallel {
			w.listing <- struct{}{}
			defer func() { <-w.listing }()
		}
		if err := w.pair.Walk(ctx, o); err != nil {
			stop(err)
		}
	})
	return context.Cause(ctx)
}

func (w *bucketWalk) keyListed(k *compare.Key) bool {
	versions, bytes := k.Size()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen = (cursor{k.Name, w.seen.Versions + versions, w.seen.Bytes + bytes}); versions > 0 && k.Source[0].Listed == nil {
		w.unlistedAttributes += versions
	}
	if w.job.State == adminapi.ImportFinishing {
		w.record.trackNewest(k.Source)
	}
	if !w.parallel {
		w.splits.add(k)
		if w.pending[k.Position] = w.listed; k.Resumable {
			w.listed = w.seen
		}
	}
	return true
}

func (w *bucketWalk) visitKey(ctx context.Context, k *compare.Key) (err error) {
	w.slots <- struct{}{}
	defer func() { <-w.slots }()
	if i := slices.IndexFunc(k.Source, func(v remote.Version) bool { return !v.DeleteMarker }); i >= 0 {
		w.permissions.Do(func() { err = w.checkPermissions(ctx, w.pair, &k.Source[i]) })
	}
	if err != nil {
		return err
	}
	versions, bytes := k.Size()
	read := int64(0)
	problem, err := w.visit(ctx, k, &read)
	if problem != nil && w.skip != nil && w.skip(w.name, problem) {
		problem = nil
	}
	if err == nil {
		w.keyDone(k.Position, versions, bytes-read, problem)
	}
	return err
}
