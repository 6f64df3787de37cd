package compat

import (
	"sync"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/policy"
)

// Policies reports the bucket policies that give other access than they did on MinIO, and that only the
// operator can correct.
type Policies struct {
	env feature.Env

	mu      sync.Mutex
	reviews map[*policy.Policy]declare.BucketPolicyReview // of the stored policies, which are immutable
}

type reviewedBucket struct {
	bucket.Bucket
	declare.BucketPolicyReview
}

// NewPolicies returns the reviewer of a process's bucket policies.
func NewPolicies(env feature.Env) *Policies { return &Policies{env: env} }

// Module returns the feature.
func (p *Policies) Module() feature.Module {
	m := feature.Module{Name: "bucket policies from MinIO"}
	if !p.env.IsGateway() {
		m.Findings = p.findings
	}
	return m
}

// problems returns the buckets whose policies need the operator's attention.
func (p *Policies) problems() (list []reviewedBucket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	current := make(map[*policy.Policy]declare.BucketPolicyReview, len(p.reviews))
	for _, b := range p.env.Control.State().Buckets() {
		stored := b.Config.Policy()
		// Conversions and imports fill only the operator's account.
		if stored == nil || b.Deleting || b.Owner != p.env.Operator.Canonical {
			continue
		}
		r, known := p.reviews[stored]
		if !known {
			r = declare.ReviewBucketPolicy(b.Name, stored.String())
		}
		current[stored] = r
		if r != (declare.BucketPolicyReview{}) {
			list = append(list, reviewedBucket{b, r})
		}
	}
	p.reviews = current
	return list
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
