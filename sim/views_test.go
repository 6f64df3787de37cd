package sim

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
)

// This file reads the views of every recorded moment in the runs of undostrict_test.go, with and without
// a fault. Between the pages of a listing, the bucket and its window keep changing. Every read must equal
// the recorded past, or fail. Without a fault, only a time that the window does not cover may fail.

func TestSimViews(t *testing.T) {
	want := []string{"view read", "view listed", "view read during a fault", "view refused", "old version in a view", "absent from a view"}
	playUndoSeeds(t, want, func(u *undoRun) {
		r := viewRun{strictRun: newStrictRun(u)}
		r.checks = []func(){r.readViews, r.readViewsDuringFault}
		r.run()
	})
}

// viewRun is one run of the simulation.
type viewRun struct {
	*strictRun
	faulty bool // whether a fault is active
}

func (r viewRun) readViewsDuringFault() {
	endFault := r.grid.fault(options{faults: undoFaults})
	r.faulty = true
	r.readViews()
	if endFault != nil {
		endFault()
	}
	r.grid.booting.Wait()
}

func (r viewRun) readViews() {
	for _, past := range r.history.states {
		r.listKeys(past)
		r.listFolders(past)
		for _, key := range []string{"key-0", "key-1", "key-2"} {
			r.get(past, key)
		}
	}
}

// request sends one request to the view of a moment, and reports whether it has succeeded.
func (r viewRun) request(past pastState, send func(context.Context, *server) error) bool {
	var err error
	if r.faulty {
		err = r.try(5*time.Second, send)
		r.w.countIf(err == nil, "view read during a fault")
		return err == nil
	}

	wasCovered := r.isCovered(past.at)
	r.must("reading a view", func(ctx context.Context, s *server) error {
		err = send(ctx, s)
		if errors.Is(err, object.ErrViewUnavailable) && !r.isCovered(past.at) {
			r.w.count("view refused")
			return nil
		}
		return err
	})
	if err == nil && !wasCovered && !r.isCovered(past.at) {
		r.w.failf("the view at %v is served, although the window does not cover it", past.at)
	}
	return err == nil
}

func (r viewRun) get(past pastState, key string) {
	var etag string
	read := r.request(past, func(ctx context.Context, s *server) error {
		etag = ""
		o, err := s.store.Get(ctx, replicatedBucket, key, object.GetOptions{At: past.at})
		if errors.Is(err, object.ErrNoSuchKey) {
			r.w.count("absent from a view")
			return nil
		}
		if err != nil {
			return err
		}
		r.w.countIf(!o.Info.IsLatest, "old version in a view")
		var data bytes.Buffer
		_, err = o.WriteTo(&data)
		etag = etagOf(data.Bytes())
		return errors.Join(err, o.Close())
	})
	r.w.countIf(read, "view read")
	if read && !past.unknown[key] && etag != past.etags[key] {
		r.w.failf("in the view at %v, %s has the ETag %q, want %q", past.at, key, etag, past.etags[key])
	}
}

// page returns one page of a view's listing. ok is false if the request has failed.
func (r viewRun) page(past pastState, o object.ListOptions) (page object.ListResult, ok bool) {
	o.At = past.at
	ok = r.request(past, func(ctx context.Context, s *server) (err error) {
		page, err = s.store.List(ctx, replicatedBucket, o)
		return err
	})
	return page, ok
}

func (r viewRun) listKeys(past pastState) {
	etags := map[string]string{}
	o := object.ListOptions{Limit: 1 + r.client.intn(2)}
	for {
		page, ok := r.page(past, o)
		if !ok {
			return
		}
		for _, info := range page.Objects {
			etags[info.Key] = info.ETag
		}
		if !page.Truncated {
			break
		}
		if page.Next <= o.After {
			r.w.failf("in the view at %v, the page after %q has the marker %q", past.at, o.After, page.Next)
			return
		}
		o.After = page.Next

		if !r.faulty && r.client.intn(8) == 0 {
			r.changeWindow()
		} else {
			r.change()
		}
	}
	r.w.count("view listed")
	if difference := past.difference(etags); difference != "" {
		r.w.failf("in the listing of a view, %s", difference)
	}
}

// listFolders treats "key-" as a folder, which must be listed exactly if one of its keys existed.
func (r viewRun) listFolders(past pastState) {
	page, ok := r.page(past, object.ListOptions{Prefix: "key", Delimiter: "-", Limit: object.MaxListKeys})
	if !ok || slices.Contains(slices.Collect(maps.Values(past.unknown)), true) {
		return
	}
	existed := slices.ContainsFunc(slices.Collect(maps.Keys(past.etags)), func(key string) bool { return strings.HasPrefix(key, "key-") })
	if slices.Contains(page.Prefixes, "key-") != existed {
		r.w.failf("the view at %v has the folders %q, but the bucket had %v", past.at, page.Prefixes, past.etags)
	}
}
