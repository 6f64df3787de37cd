package compat

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/object"
)

// MinIO aborts abandoned multipart uploads without a lifecycle rule, so its users have no such rule.

const (
	defaultUploadExpiry  = 24 * time.Hour // after the last part, as on MinIO
	defaultCheckInterval = time.Hour
	maxStaleUploads      = 100_000 // remembered between two checks; further ones wait for a later check
)

// uploadStore is the part of object.Store that uploadExpirer uses.
type uploadStore interface {
	ListUploads(ctx context.Context, b object.Bucket, o object.ListUploadsOptions) (object.ListUploadsResult, error)
	ListParts(ctx context.Context, b object.Bucket, key, uploadID string, after, limit int) (object.ListPartsResult, error)
	AbortUpload(ctx context.Context, b object.Bucket, key, uploadID string) error
	CheckClock() wallclock.Status
}

// uploadExpirer aborts an upload if two consecutive checks find it expired and unchanged. An upload
// that still receives parts therefore survives a clock that jumps ahead.
type uploadExpirer struct {
	store  uploadStore
	expiry time.Duration
	log    *slog.Logger
	stale  map[string]time.Time // the last activity of the uploads that the previous check found expired, by ID
}

// expireUploads is the job that aborts abandoned uploads. Only the leader does so.
func expireUploads(ctx context.Context, env feature.Env) {
	if env.Settings.UploadExpiry < 0 {
		return
	}
	e := &uploadExpirer{store: env.Engine.Objects, expiry: cmp.Or(env.Settings.UploadExpiry, defaultUploadExpiry), log: env.Logger}
	for retry.Sleep(ctx, cmp.Or(env.Settings.UploadCheckInterval, min(defaultCheckInterval, e.expiry))) {
		for !env.Engine.Healer.InWindow() {
			if !retry.Sleep(ctx, time.Minute/2) {
				return
			}
		}
		if env.Control.Leads() && env.MinIODefaults() {
			e.check(ctx, env.Control.State().Buckets())
		}
	}
}

func (e *uploadExpirer) check(ctx context.Context, buckets []object.Bucket) {
	if e.store.CheckClock().IsWrong() {
		return
	}
	stale := map[string]time.Time{}
	for _, b := range buckets {
		if b.Deleting || b.Config.Paused() != "" {
			continue
		}
		if err := e.checkBucket(ctx, b, stale); err != nil && ctx.Err() == nil && !errors.Is(err, object.ErrNoSuchBucket) {
			e.log.Warn("failed to abort abandoned multipart uploads; will retry", "bucket", b.Name, "err", err)
		}
	}
	e.stale = stale
}

// checkBucket aborts the uploads that are still expired, and adds newly expired ones to stale. After a
// failure it continues with the next upload, and returns the first error.
func (e *uploadExpirer) checkBucket(ctx context.Context, b object.Bucket, stale map[string]time.Time) (failure error) {
	aborted := 0
	defer func() {
		if aborted > 0 {
			e.log.Info("aborted abandoned multipart uploads", "bucket", b.Name, "uploads", aborted, "expiry", e.expiry)
		}
	}()
	for o := (object.ListUploadsOptions{Limit: object.MaxListKeys}); ; {
		page, err := e.store.ListUploads(ctx, b, o)
		if err != nil {
			return err
		}
		for i := range page.Uploads {
			u := &page.Uploads[i]
			last, err := e.lastActivity(ctx, b, u)
			switch {
			case err != nil || time.Since(last) < e.expiry:
			case e.stale[u.UploadID].Equal(last):
				if err = e.store.AbortUpload(ctx, b, u.Key, u.UploadID); err == nil {
					aborted++
				}
			case len(stale) < maxStaleUploads:
				stale[u.UploadID] = last
			}
			if !errors.Is(err, object.ErrNoSuchUpload) {
				failure = cmp.Or(failure, err)
			}
		}
		if !page.Truncated {
			return failure
		}
		o.KeyMarker, o.UploadMarker = page.NextKeyMarker, page.NextUploadMarker
	}
}

// lastActivity returns the time of an upload's newest part, or any time that is too recent to expire.
func (e *uploadExpirer) lastActivity(ctx context.Context, b object.Bucket, u *object.Upload) (time.Time, error) {
	last := u.Initiated
	for page := (object.ListPartsResult{Truncated: true}); page.Truncated && time.Since(last) >= e.expiry; {
		var err error
		if page, err = e.store.ListParts(ctx, b, u.Key, u.UploadID, page.Next, object.MaxListKeys); err != nil {
			return last, err
		}
		for _, part := range page.Parts {
			if part.ModTime.After(last) {
				last = part.ModTime
			}
		}
	}
	return last, nil
}
