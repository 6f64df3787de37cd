// Package startupbuckets creates the buckets that must exist when a server is ready: those of the
// settings, and those that empty directories in the drive stand for.
package startupbuckets

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
)

// CheckNames rejects the names of --buckets that are invalid in every mode. It is called
// before any drive is formatted.
func CheckNames(cfg *config.Server) error {
	for _, b := range cfg.StartupBuckets() {
		if b.Required && !object.WellFormedBucketName(b.Name) {
			return errs.E("server", errs.Invalid,
				fmt.Sprintf("%s: %q is not a valid bucket name; use 3 to 63 lowercase letters, digits, dots and hyphens", b.Source, b.Name))
		}
	}
	return nil
}

// Creator creates buckets in the operator's account.
type Creator struct {
	Settings *config.Server
	Control  *controlplane.Control
	Owner    string // canonical ID of the operator's account
	// Create is s3api.Handler.CreateStartupBucket.
	Create func(ctx context.Context, owner, name string, public bool) (isPublic bool, err error)
	// HasOtherNodes reports whether another node could have changed the control plane.
	HasOtherNodes func() bool
	// IsMinIOBucket reports whether a directory belongs to a MinIO volume, and must be left alone.
	IsMinIOBucket func(name string) bool
	Log           *slog.Logger
}

// CreateWithRetries is like CreateListed, but retries until the control plane is available. It
// returns ctx.Err() if ctx is done first.
func (s Creator) CreateWithRetries(ctx context.Context) error {
	backoff := retry.Backoff{First: 250 * time.Millisecond, Max: 5 * time.Second}
	for wait := backoff.First; ; wait = backoff.Next(wait) {
		err := s.CreateListed(ctx)
		if err == nil || ctx.Err() == nil && !isTransient(err) {
			return err
		}
		if ctx.Err() == nil {
			s.Log.Warn("cannot create the startup buckets until the control plane is available; will retry", "err", errs.Public(err))
		}
		if !retry.Sleep(ctx, wait) {
			return ctx.Err()
		}
	}
}

// isTransient reports whether a change to the control plane may succeed if it is repeated.
func isTransient(err error) bool {
	switch errs.KindOf(err) {
	case errs.Invalid, errs.Precondition, errs.Unsupported, errs.Denied, errs.Full:
		return false
	}
	return true
}

// CreateListed creates the missing buckets of the settings.
func (s Creator) CreateListed(ctx context.Context) error {
	for _, b := range s.Settings.StartupBuckets() {
		if _, err := s.ensureBucket(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// ensureBucket creates a bucket in the operator account, unless the name is taken. If a bucket that
// is not required is rejected, or if the bucket is being deleted, ensureBucket logs the reason and
// returns false. An interrupted deletion resumes only once the server runs, so it must not stop the start.
func (s Creator) ensureBucket(ctx context.Context, b config.StartupBucket) (exists bool, err error) {
	const beingDeleted = "did not create a bucket, because a bucket with this name is being deleted; create it again afterward"
	log := s.Log.With("bucket", b.Name, "source", b.Source)
	owner := s.Owner
	if found, ok := s.Control.Bucket(b.Name); ok {
		if found.Deleting {
			log.Warn(beingDeleted)
			return false, nil
		}
		if found.Owner != owner {
			log.Warn("did not create a bucket, because another account has a bucket with this name")
		} else if b.Public && !found.Config.PolicyIsPublic() {
			log.Info("did not make a bucket public, because it already exists; set a bucket policy instead")
		}
		return true, nil
	}
	ctx = audit.WithCause(ctx, &audit.Entry{Action: "--buckets", Principal: "server"})
	public := false
	if b.Public && s.HasOtherNodes() { // The account's public access block must be current.
		err = s.Control.Refresh(ctx)
	}
	if err == nil {
		public, err = s.Create(ctx, owner, b.Name, b.Public)
	}
	switch {
	case errs.Is(err, errs.Exists): // Another node created it.
	case errors.Is(err, object.ErrBucketDeleting):
		log.Warn(beingDeleted)
		return false, nil
	case err != nil && (b.Required || isTransient(err)):
		return false, errs.E("server", errs.KindOf(err), fmt.Sprintf("cannot create the bucket %q of %s: %s", b.Name, b.Source, errs.Public(err)))
	case err != nil:
		log.Error("failed to create a bucket; starting without it", "err", errs.Public(err))
		return false, nil
	case public:
		log.Warn("created a public bucket: anonymous clients can download its objects")
	case b.Public:
		log.Warn("created a private bucket instead of a public one, because the account's public access block forbids public policies")
	default:
		log.Info("created a bucket")
	}
	return true, nil
}
