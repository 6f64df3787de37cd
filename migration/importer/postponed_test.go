package importer

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// shrinkingSource is a bucket with one version per key. Its nth listing has the first listed[n] versions.
type shrinkingSource struct {
	remote.Reader
	all      []remote.Version
	listed   []int
	listings int
}

func (s *shrinkingSource) current() []remote.Version { return s.all[:s.listed[s.listings-1]] }

func (s *shrinkingSource) KeysIn(context.Context, remote.Range) iter.Seq2[[]remote.Version, error] {
	s.listings++
	return func(yield func([]remote.Version, error) bool) {
		for _, v := range s.current() {
			if !yield([]remote.Version{v}, nil) {
				return
			}
		}
	}
}

func (s *shrinkingSource) ListKey(_ context.Context, key string) ([]remote.Version, error) {
	return slices.DeleteFunc(slices.Clone(s.current()), func(v remote.Version) bool { return v.Key != key }), nil
}

// The methods below are called only for keys that are not listed, or need no result.
func (*shrinkingSource) Current(context.Context, string) (*remote.Version, error)      { return nil, nil }
func (*shrinkingSource) Exists(context.Context, string, string) (bool, error)          { return false, nil }
func (*shrinkingSource) CheckPermissions(context.Context, *remote.Version, bool) error { return nil }

func TestPassListsAgainIfItHasPostponedTooManyKeys(t *testing.T) {
	const copies, limit = 12, 3
	for _, c := range []struct {
		name     string
		listed   []int // by listing
		held     bool
		wantLeft int
	}{
		{name: "as many as the pass remembers", listed: []int{copies - limit}, wantLeft: copies - limit},
		{name: "half of the copies", listed: []int{6, 6}, wantLeft: 6},
		{name: "more than half", listed: []int{5}, held: true, wantLeft: copies},
		{name: "a source that is emptied after the count", listed: []int{7, 0}, wantLeft: 7},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := upkeeptest.New(t, object.Unversioned)
			stored := func() []object.Info {
				page, err := w.Store.Store.ListVersions(t.Context(), w.Control.Only, object.ListVersionsOptions{Limit: copies})
				if err != nil {
					t.Fatal(err)
				}
				return page.Versions
			}
			for i := range copies {
				w.Put(fmt.Sprintf("key%02d", i), 1)
			}
			source := &shrinkingSource{listed: c.listed}
			for _, l := range stored() {
				source.all = append(source.all, remote.Version{Key: l.Key, ID: l.VersionID, ModTime: l.ModTime, ETag: l.ETag, Size: l.Size})
			}

			s := new(service)
			s.Logger = slog.New(slog.DiscardHandler)
			p := newPass(s, "old", &job{Pass: 1, Concurrency: 4})
			p.maxPostponed = limit
			b := newBucketPass(p, w.Control.Only, &record{})
			pair := &compare.Buckets{Storage: compare.Storage{Objects: w.Store.Store}, Source: &remote.Bucket{Reader: source}, Local: b.local}
			err := b.syncKeys(t.Context(), &copier{Buckets: pair, progress: b}, cursor{})

			r := b.snapshot()
			if c.held != (r.Hold != nil) || c.held != (err != nil) || c.held && !errs.Is(err, errs.Precondition) {
				t.Errorf("got the hold %+v and the error %v, want a hold: %t", r.Hold, err, c.held)
			}
			if left := len(stored()); left != c.wantLeft || source.listings != len(c.listed) || r.Status.ProblemCount != 0 {
				t.Errorf("got %d copies after %d listings, with the problems %v; want %d after %d",
					left, source.listings, r.Status.Problems, c.wantLeft, len(c.listed))
			}
		})
	}
}
