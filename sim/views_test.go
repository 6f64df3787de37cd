package sim

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
)

// This file reads the views of every recorded moment in the runs of undostrict_test.go, with and without
// a fault. Between the pages of a listing, the bucket and its window keep changing. Every read must equal
// the recorded past, or fail. Without a fault, only a time that the window does not cover may fail.

func TestSimViews(t *testing.T) {
	skipIfShort(t)
	want := []string{"view read", "view listed", "view read during a fault", "view refused", "old version in a view", "absent from a view",
		"view listed with markers", "view listed with tokens", "short page of a view", "mostly deleted folder listed"}
	playUndoSeeds(t, want, func(u *undoRun) {
		r := viewRun{strictRun: newStrictRun(u)}
		r.checks = []func(){r.readViews, r.readViewsDuringFault, sync.OnceFunc(r.addDeletedKeys), r.rotateLogs}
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
		past.at = past.at.Truncate(time.Second) // The name of a view has whole seconds.
		r.compareListing(past, "")
		r.compareListing(past, "-")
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
