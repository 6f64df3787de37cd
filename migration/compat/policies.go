package compat

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
)

// Policies removes the anonymous listing that releases up to 0.6.0 added to bucket policies, and
// reports the policies that only the operator can correct. It keeps watching, because a node that has
// not been upgraded, a restore or a declared state can store such a policy at any time.
type Policies struct {
	env feature.Env

	mu      sync.Mutex
	reviews map[*policy.Policy]review // of the stored policies, which are immutable
}

// review is the result of examining one stored policy.
type review struct {
	declare.BucketPolicyReview
	needsRepair bool
}

type reviewedBucket struct {
	bucket.Bucket
	review
}

// NewPolicies returns the watcher of a process's bucket policies.
func NewPolicies(env feature.Env) *Policies { return &Policies{env: env} }

// Module returns the feature.
func (p *Policies) Module() feature.Module {
	m := feature.Module{Name: "bucket policies from MinIO"}
	if !p.env.IsGateway() {
		m.Jobs = []feature.Job{p.run}
		m.Findings = p.findings
	}
	return m
}

// RepairAtStartup repairs the policies of a standalone server, before it serves its first request.
// A node of a cluster must start without a leader, so it leaves the repair to the job.
func (p *Policies) RepairAtStartup(ctx context.Context) {
	if !p.env.Settings.InCluster() {
		p.repairAll(ctx)
	}
}

// run repairs policies on every node, because the leader may still run the previous release.
func (p *Policies) run(ctx context.Context) {
	for {
		changed := p.env.Control.Changed()
		wait := time.Hour
		if !p.repairAll(ctx) {
			wait = syncInterval
		}
		if !tick.AwaitChange(ctx, changed, wait) {
			return
		}
	}
}

// problems returns the buckets whose policies need a repair or the operator's attention.
func (p *Policies) problems() (list []reviewedBucket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	current := make(map[*policy.Policy]review, len(p.reviews))
	for _, b := range p.env.Control.State().Buckets() {
		stored := b.Config.Policy()
		if stored == nil || b.Deleting {
			continue
		}
		r, known := p.reviews[stored]
		if !known {
			r.needsRepair = declare.RemoveImpliedListing(b.Name, stored.String()) != stored.String()
			if b.Owner == p.env.Operator.Canonical { // Conversions and imports fill only this account.
				r.BucketPolicyReview = declare.ReviewBucketPolicy(b.Name, stored.String())
			}
		}
		current[stored] = r
		if r != (review{}) {
			list = append(list, reviewedBucket{b, r})
		}
	}
	p.reviews = current
	return list
}

var errNothingToRepair = errors.New("the policy has been replaced or repaired")

// repairAll reports whether it has repaired every policy that needs it.
func (p *Policies) repairAll(ctx context.Context) (complete bool) {
	complete = true
	for _, b := range p.problems() {
		if !b.needsRepair {
			continue
		}
		switch err := p.repair(ctx, b.Bucket); {
		case err == nil:
			p.env.Logger.Info("removed the anonymous listing that an earlier release had added to a bucket policy", "bucket", b.Name)
		case errors.Is(err, errNothingToRepair), errors.Is(err, object.ErrNoSuchBucket):
		case ctx.Err() != nil:
			return false
		default:
			p.env.Logger.Warn("failed to remove the anonymous listing that an earlier release had added to a bucket policy; will retry",
				"bucket", b.Name, "err", err)
			complete = false
		}
	}
	return complete
}

// repair updates a policy conditionally, so it cannot overwrite a client's concurrent change.
func (p *Policies) repair(ctx context.Context, b bucket.Bucket) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	// Before the upgrade is finalized, the update of a restored policy is unconditional. A node that
	// has been offline must not overwrite a newer policy with the repair of its own outdated copy.
	if err := p.env.Control.Refresh(ctx); err != nil {
		return err
	}
	return p.env.Engine.Objects.ChangeBucketConfig(ctx, b, bucket.PolicyDocument, func(current *bucket.Config) ([]byte, error) {
		if current.Policy() == nil {
			return nil, errNothingToRepair
		}
		stored := current.Policy().String()
		repaired := declare.RemoveImpliedListing(b.Name, stored)
		if repaired == stored {
			return nil, errNothingToRepair
		}
		return current.PolicyWithText(repaired), nil
	})
}

func (p *Policies) findings() []doctor.Finding {
	var listings, denials []doctor.PolicyCorrection
	for _, b := range p.problems() {
		if b.WithoutListing != "" {
			listings = append(listings, doctor.PolicyCorrection{Bucket: b.Name, Policy: b.WithoutListing})
		}
		if b.AnonymousOnly != "" && p.env.MinIOMode() {
			denials = append(denials, doctor.PolicyCorrection{Bucket: b.Name, Policy: b.AnonymousOnly})
		}
	}
	return append(doctor.ListableBuckets(listings), doctor.PoliciesThatDenyUsers(denials)...)
}
