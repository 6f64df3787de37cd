package compat

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/object"
)

// fakeUploads maps the ID of each upload to its start time and the times of its parts. It returns one
// item per page.
type fakeUploads map[string][]time.Time

func (f fakeUploads) ListUploads(_ context.Context, _ object.Bucket, o object.ListUploadsOptions) (object.ListUploadsResult, error) {
	for _, id := range slices.Sorted(maps.Keys(f)) {
		if id > o.UploadMarker {
			return object.ListUploadsResult{Uploads: []object.Upload{{UploadID: id, Initiated: f[id][0]}}, Truncated: true, NextUploadMarker: id}, nil
		}
	}
	return object.ListUploadsResult{}, nil
}

func (f fakeUploads) ListParts(_ context.Context, _ object.Bucket, _, id string, after, _ int) (object.ListPartsResult, error) {
	if id == "a-unreadable" {
		return object.ListPartsResult{}, errs.E("test", errs.Unavailable, "too few drives")
	}
	if after+1 == len(f[id]) {
		return object.ListPartsResult{}, nil
	}
	return object.ListPartsResult{Parts: []object.PartInfo{{ModTime: f[id][after+1]}}, Truncated: true, Next: after + 1}, nil
}

func (f fakeUploads) AbortUpload(_ context.Context, _ object.Bucket, _, id string) error {
	delete(f, id)
	return nil
}

func (fakeUploads) CheckClock() wallclock.Status { return wallclock.Status{} }

// fastLeader is a store whose clock is ahead of most nodes.
type fastLeader struct{ fakeUploads }

func (fastLeader) CheckClock() wallclock.Status { return wallclock.Status{Lead: 72 * time.Hour} }

func TestFastLeaderAbortsNoUpload(t *testing.T) {
	uploads := fakeUploads{"new": {time.Now().Add(-72 * time.Hour)}}
	e := &uploadExpirer{store: fastLeader{uploads}, expiry: defaultUploadExpiry, log: slog.New(slog.DiscardHandler)}
	for range 2 {
		e.check(t.Context(), []object.Bucket{{}})
	}
	if len(uploads) != 1 {
		t.Error("the upload was aborted")
	}
}

func TestUploadsExpireAfterTheirLastPart(t *testing.T) {
	old, recent := time.Now().Add(-72*time.Hour), time.Now().Add(-time.Hour)
	uploads := fakeUploads{"a-unreadable": {old}, "abandoned": {old, old}, "empty": {old}, "new": {recent}, "slow": {old, old, recent, old}, "skewed": {old}}
	e := &uploadExpirer{store: uploads, expiry: defaultUploadExpiry, log: slog.New(slog.DiscardHandler)}
	check := func(b object.Bucket, want ...string) {
		t.Helper()
		e.check(t.Context(), []object.Bucket{b})
		if got := slices.Sorted(maps.Keys(uploads)); !slices.Equal(got, want) {
			t.Fatalf("the remaining uploads are %q, want %q", got, want)
		}
	}
	all := slices.Sorted(maps.Keys(uploads))
	paused := object.Bucket{Config: bucket.Parse(map[string][]byte{bucket.PausedDocument: []byte("restore")})}
	check(paused, all...)
	check(paused, all...)
	check(object.Bucket{}, all...)
	// This part comes from a node whose clock is days behind.
	uploads["skewed"] = append(uploads["skewed"], old.Add(time.Hour))
	check(object.Bucket{}, "a-unreadable", "new", "skewed", "slow")
	check(object.Bucket{}, "a-unreadable", "new", "slow")
}
