package compat

import (
	"context"
	"errors"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/object"
)

// ACLs carries out bucket.ACLUpgrade, and reports the buckets in which it has revoked public access.
// It keeps watching, because a node that has not been upgraded, or the restore of an old backup, can
// create such a bucket at any time.
//
// Every step is a conditional change of one bucket document, so any number of processes can run it,
// and an interrupted upgrade resumes.
type ACLs struct {
	env feature.Env
	// searches has the position of each interrupted search for a public ACL, by bucket ID. Only the
	// job that runs reviewAll uses it.
	searches map[uint64]object.ListVersionsOptions
}

// NewACLs returns the upgrade of a process.
func NewACLs(env feature.Env) *ACLs {
	return &ACLs{env: env, searches: map[uint64]object.ListVersionsOptions{}}
}

// Module returns the feature.
func (a *ACLs) Module() feature.Module {
	m := feature.Module{Name: "ACLs in MinIO mode"}
	m.Jobs = append(m.Jobs, func(ctx context.Context) { a.repeat(ctx, a.applyAll) })
	if !a.env.IsGateway() {
		m.Jobs = append(m.Jobs, func(ctx context.Context) { a.repeat(ctx, a.reviewAll) })
		m.Findings = a.findings
	}
	return m
}

// ApplyAtStartup changes the buckets of a standalone server, before it serves its first request. A
// node of a cluster must start without a leader, so it leaves that to the job.
func (a *ACLs) ApplyAtStartup(ctx context.Context) {
	if !a.env.Settings.InCluster() {
		_ = a.applyAll(ctx) // The job retries, and logs the error.
	}
}

// repeat runs a pass whenever the control plane changes.
func (a *ACLs) repeat(ctx context.Context, pass func(context.Context) error) {
	for {
		changed := a.env.Control.Changed()
		if err := pass(ctx); err != nil && ctx.Err() == nil {
			a.env.Logger.Warn("failed to upgrade the ACL settings of a bucket; will retry", "err", err)
			retry.Sleep(ctx, recheckInterval)
			continue
		}

		// The timeout covers a change of leader.
		if !tick.AwaitChange(ctx, changed, time.Minute) {
			return
		}
	}
}

// applyAll stores the block in every bucket that still needs it.
func (a *ACLs) applyAll(ctx context.Context) error {
	// A storage node has no open-buckets setting, so only the processes that serve S3 can decide.
	if !a.env.MinIOMode() || a.env.Settings.OpenBuckets || a.env.Settings.Role == config.NodeRole {
		return nil
	}

	for _, b := range a.env.Control.State().Buckets() {
		if b.Deleting || !needsBlock(b.Config) && b.Config.ACLUpgrade() != bucket.ACLUpgradeStarted {
			continue
		}
		if err := a.apply(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// needsBlock reports whether a bucket lacks a public access block without its owner's choice.
func needsBlock(c *bucket.Config) bool {
	_, hasBlock := c.PublicAccessBlock()
	step := c.ACLUpgrade()
	return !hasBlock && (step == bucket.ACLUpgradeNotStarted || step == bucket.ACLUpgradeStarted)
}

// apply takes a bucket to bucket.ACLUpgradeApplied. It skips the steps that are no longer needed.
func (a *ACLs) apply(ctx context.Context, b bucket.Bucket) error {
	if err := a.change(ctx, b, bucket.ACLUpgradeDocument, []byte(bucket.ACLUpgradeStarted), needsBlock); err != nil {
		return err
	}

	// This is the commit point, after which public ACLs have no effect.
	if err := a.change(ctx, b, bucket.PublicAccessBlockDocument, bucket.IgnoringACLs.Encode(), needsBlock); err != nil {
		return err
	}

	return a.advance(ctx, b, bucket.ACLUpgradeStarted, bucket.ACLUpgradeApplied)
}

// advance records the next step, unless the bucket has already left the step from.
func (a *ACLs) advance(ctx context.Context, b bucket.Bucket, from, to bucket.ACLUpgrade) error {
	return a.change(ctx, b, bucket.ACLUpgradeDocument, []byte(to), func(c *bucket.Config) bool { return c.ACLUpgrade() == from })
}

var errNotNeeded = errors.New("the bucket no longer needs this change")

// change stores a document if the bucket still exists, and its current settings need the change.
func (a *ACLs) change(ctx context.Context, b bucket.Bucket, name string, value []byte, isNeeded func(*bucket.Config) bool) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()

	// The condition involves other documents, which the conditional update does not cover.
	if err := a.env.Control.Refresh(ctx); err != nil {
		return err
	}

	err := a.env.Engine.Objects.ChangeBucketConfig(ctx, b, name, func(current *bucket.Config) ([]byte, error) {
		if !isNeeded(current) {
			return nil, errNotNeeded
		}
		return value, nil
	})
	if errors.Is(err, errNotNeeded) || errors.Is(err, object.ErrNoSuchBucket) {
		return nil
	}
	return err
}

// reviewAll determines, on the leader, in which of the changed buckets the block has had an effect.
func (a *ACLs) reviewAll(ctx context.Context) (failure error) {
	for _, b := range a.env.Control.State().Buckets() {
		if b.Deleting || b.Config.ACLUpgrade() != bucket.ACLUpgradeApplied || !a.env.Control.Leads() {
			continue
		}
		if err := a.review(ctx, b); err != nil {
			failure = err // One unreadable bucket must not hide the others.
		}
	}
	return failure
}

func (a *ACLs) review(ctx context.Context, b bucket.Bucket) error {
	wasPublic, err := a.hasPublicACL(ctx, b)
	if err != nil {
		return err
	}
	delete(a.searches, b.ID)

	if !wasPublic {
		return a.advance(ctx, b, bucket.ACLUpgradeApplied, bucket.ACLUpgradeFinished)
	}
	a.env.Logger.Info("the public ACLs in a bucket no longer grant access in MinIO mode", "bucket", b.Name)
	return a.advance(ctx, b, bucket.ACLUpgradeApplied, bucket.ACLUpgradeRevoked)
}

// hasPublicACL reports whether the bucket or one of its versions has a public ACL that would apply
// without the bucket's block.
func (a *ACLs) hasPublicACL(ctx context.Context, b bucket.Bucket) (bool, error) {
	if !b.Config.Ownership().ACLs() || a.env.IAM.PublicAccessBlock(b.Owner).IgnorePublicACLs {
		return false, nil
	}
	if b.Config.ACL(b.Owner).IsPublic() {
		return true, nil
	}

	search := a.searches[b.ID]
	search.Limit = object.MaxListKeys
	search.Attributes = true
	for {
		page, err := a.env.Engine.Objects.ListVersions(ctx, b, search)
		if err != nil {
			a.searches[b.ID] = search
			return false, err
		}

		for i := range page.Versions {
			// An ACL that cannot be parsed grants nothing.
			if list, err := bucket.ParseACL(b.Owner, page.Versions[i].ACL); err == nil && list.IsPublic() {
				return true, nil
			}
		}
		if !page.Truncated {
			return false, nil
		}

		search.KeyMarker = page.NextKeyMarker
		search.VersionMarker = page.NextVersionMarker
	}
}

func (a *ACLs) findings() []doctor.Finding {
	var names []string
	for _, b := range a.env.Control.State().Buckets() {
		block, _ := b.Config.PublicAccessBlock()
		if b.Config.ACLUpgrade() == bucket.ACLUpgradeRevoked && block.IgnorePublicACLs && !b.Deleting {
			names = append(names, b.Name)
		}
	}
	return doctor.RevokedACLs(names)
}
