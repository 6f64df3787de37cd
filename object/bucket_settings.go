package object

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/metadata"
)

// This file keeps writes from acting on outdated bucket settings. Versioning, Object Lock and default
// encryption start a new bucket epoch, so the drives reject older writers. Client requests also carry a
// freshness.Check, which covers all other settings.

// catchUpTimeout is how long a request that drives have rejected waits for their nodes' state.
const catchUpTimeout = 2 * time.Second

// errBucketChanged ends a round whose location has an outdated revision of the bucket.
var errBucketChanged = errs.E("object", errs.Conflict, "the bucket's settings have changed")

// defaults records the decisions that a write has based on the bucket's defaults.
type defaults struct {
	// encrypted is set if the data was prepared for the default encryption of config.
	encrypted bool
	config    *bucket.Config
	// retained is the new version if it has no retention of its own. Each round must copy it.
	retained *metadata.Version
}

// useDefaultEncryption records that the caller has chosen the encryption by the settings in handle. It
// fails if they have changed since, and so does every later refresh of loc.
func (loc *keyLocation) useDefaultEncryption(op string, handle Bucket) error {
	loc.defaults.encrypted, loc.defaults.config = true, handle.Config
	return loc.checkEncryption(op)
}

func (loc *keyLocation) checkEncryption(op string) error {
	choice := func(c *bucket.Config) (algorithm [2]string) {
		if e := c.Encryption(); e != nil {
			algorithm = [2]string{e.Algorithm, e.KeyID}
		}
		return algorithm
	}
	if loc.defaults.encrypted && choice(loc.defaults.config) != choice(loc.bucket.Config) {
		return errs.E("object."+op, errs.Unavailable, "the bucket's default encryption changed during the request; send the request again")
	}
	return nil
}

// reapplyDefaults updates a write after the bucket of loc has been refreshed. was is the
// previous configuration.
func (s *Store) reapplyDefaults(ctx context.Context, op string, loc *keyLocation, was *bucket.Config) error {
	if err := loc.checkEncryption(op); err != nil {
		return err
	}
	v := loc.defaults.retained
	if v == nil || was.Retention() == loc.bucket.Config.Retention() {
		return nil
	}
	v.RetainMode, v.RetainUntil = 0, 0
	return s.retain(ctx, op, loc, v)
}

// checkSettings completes the request's freshness.Check once a round has its promises. It returns
// errBucketChanged if the round must be repeated with the current revision of the bucket. It
// keeps doing so until the update has reloaded loc, because a round can be repeated before its error
// reaches the update.
func (s *Store) checkSettings(ctx context.Context, loc *keyLocation) error {
	changed, err := freshness.AfterQuorum(ctx)
	if err != nil || !changed || loc.checked {
		return err
	}
	b, _ := s.control.BucketByID(loc.bucket.ID)
	if b.Epoch != loc.bucket.Epoch || b.Versioning != loc.bucket.Versioning || b.Config != loc.bucket.Config {
		return errBucketChanged
	}
	return nil
}

// advancedLocally reports whether the local state has a newer layout or bucket epoch than loc. If
// not, it first catches up with the nodes that have replied, which needs no leader.
func (s *Store) advancedLocally(ctx context.Context, loc *keyLocation) bool {
	advanced := func() bool {
		b, ok := s.control.BucketByID(loc.bucket.ID)
		// Only the leader knows whether a deletion is still in progress.
		return ok && !b.Deleting && (b.Epoch != loc.bucket.Epoch || s.control.Layout().Number() != loc.layout.Number())
	}
	if s.c.Freshness == nil {
		return false
	}
	if !advanced() {
		ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		_ = s.c.Freshness.CatchUp(ctx, freshness.Mark{}) // After an error, the caller asks the leader.
	}
	return advanced()
}

// fenceSettings makes the drives reject writers that have missed a change of b's versioning, Object Lock
// or default encryption. It runs even if the request has changed nothing, because an earlier attempt may
// have stopped before its fence.
func (s *Store) fenceSettings(ctx context.Context, op string, b Bucket) error {
	if s.drives == nil { // A draft has no drives.
		return nil
	}
	b, err := s.bucket(ctx, op, b, true)
	if err != nil || b.Epoch == 1 {
		return err
	}
	if err := s.fenceDrives(ctx, b, false); err != nil {
		return &errs.Error{Op: "object." + op, Kind: errs.Unavailable, Err: err,
			Msg: "the setting is stored, but too few drives are online to enforce it; bring the drives back online, and repeat the request"}
	}
	return nil
}
