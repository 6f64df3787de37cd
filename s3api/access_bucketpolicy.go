package s3api

import (
	"errors"
	"net/http"
	"strconv"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
	"github.com/ostraka/ostraka/policy"
)

// requirePolicyOwner rejects callers outside the bucket owner's account. Access to the bucket
// policy cannot be delegated to other accounts.
// https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutBucketPolicy.html
func (c *call) requirePolicyOwner() error {
	if c.auth.Identity.AccountID != c.info.Owner {
		return fail("MethodNotAllowed", "").with("Method", c.r.Method).with("ResourceType", "BUCKETPOLICY")
	}
	return nil
}

func (c *call) noPolicy() error { return fail("NoSuchBucketPolicy", "").with("BucketName", c.bucket) }

// policyText returns the bucket's policy with the current ARNs of its principals, or "".
func (c *call) policyText() string {
	now := func(arn, _ string) string { return arn }
	if c.h.Accounts != nil {
		now = c.h.Accounts.NameNow
	}
	return c.info.Config.PolicyText(now)
}

func (h *Handler) getBucketPolicy(c *call) (*response, error) {
	if err := c.requirePolicyOwner(); err != nil {
		return nil, err
	}
	text := c.policyText()
	if text == "" {
		return nil, c.noPolicy()
	}
	if h.Policies != nil {
		text = h.Policies.ShownPolicy(c.bucket, text, c.r.UserAgent())
	}
	return (&response{body: []byte(text)}).set("Content-Type", "application/json"), nil
}

func (h *Handler) getBucketPolicyStatus(c *call) (*response, error) {
	switch {
	case c.info.Config.Closed(): // Neither the policy nor the ACL is in effect.
		return policyStatus(false), nil
	case h.openBuckets():
		return c.openPolicyStatus(), nil
	case c.info.Config.Policy() == nil:
		return nil, c.noPolicy()
	}
	return policyStatus(c.info.Config.PolicyIsPublic()), nil
}

func policyStatus(public bool) *response {
	x := newXML("PolicyStatus", 160)
	x.bool("IsPublic", public)
	x.close("PolicyStatus")
	return respond(x)
}

// maxPolicyElements allows one JSON element for every ten bytes of the largest policy.
const maxPolicyElements = 2048

func (h *Handler) putBucketPolicy(c *call) (*response, error) {
	if err := c.requirePolicyOwner(); err != nil {
		return nil, err
	}
	confirmed, err := c.boolHeader("x-amz-confirm-remove-self-bucket-access")
	if err != nil {
		return nil, err
	}
	text, err := c.readDocument(maxConfigBody)
	if err != nil {
		return nil, err
	}
	if elements, _ := jsonscan.Count(text); elements > maxPolicyElements {
		return nil, fail("MalformedPolicy", "A policy can have at most "+strconv.Itoa(maxPolicyElements)+" JSON elements.")
	}
	text = c.accountsByID(text)
	if h.Policies != nil {
		text = h.Policies.StoredPolicy(c.bucket, text, c.policyText(), c.r.UserAgent())
		if h.Policies.RemovesPolicy(text) {
			return unconfigure(bucket.PolicyDocument)(h, c)
		}
	}
	put, bound, err := c.parsePolicy(text)
	if err != nil {
		return nil, err
	}
	if put.Public() && c.publicAccessBlock().BlockPublicPolicy {
		return nil, fail("AccessDenied", "Public policies are prevented by the BlockPublicPolicy setting in S3 Block Public Access.")
	}
	document := bucket.EncodePolicy(text, bound)
	if !confirmed {
		next := c.info
		next.Config = next.Config.With(bucket.PolicyDocument, document)
		if c.allow("s3:PutBucketPolicy", target{bucket: &next}) != nil {
			return nil, fail("AccessDenied", "This policy would remove your permission to change it. To confirm, send x-amz-confirm-remove-self-bucket-access: true.")
		}
	}
	ctx := cluster.WithCharge(c.ctx, cluster.Charge{Owner: c.info.Owner, Restricts: policy.Restricts(text)})
	if err := h.Store.SetBucketConfig(ctx, c.info, bucket.PolicyDocument, document); err != nil {
		return nil, err
	}
	return &response{status: http.StatusNoContent}, nil
}

// PolicyDialect gives bucket policies the meaning that they have on another store.
type PolicyDialect interface {
	// RemovesPolicy reports whether a result of StoredPolicy means that the bucket has none.
	RemovesPolicy(text string) bool
	// StoredPolicy returns the policy to validate and store for the one that a client sent.
	// current is the stored policy, or "".
	StoredPolicy(bucket, text, current, userAgent string) string
	// ShownPolicy returns the policy to show to a client for the stored one.
	ShownPolicy(bucket, stored, userAgent string) string
}

// parsePolicy parses a bucket policy and binds its users and roles to their unique IDs.
func (c *call) parsePolicy(text string) (*policy.Policy, []bucket.Binding, error) {
	var bound []bucket.Binding
	p, err := policy.ParseBucket(c.bucket, text)
	if err == nil {
		if err := auth.CheckNewActions(p, c.h.Features); err != nil {
			return nil, nil, fail("MalformedPolicy", errs.Public(err))
		}
		p, err = p.Bind(func(arn string) string {
			if c.h.Accounts == nil {
				return ""
			}
			id := c.h.Accounts.UniqueID(arn)
			bound = append(bound, bucket.Binding{ARN: arn, ID: id})
			return id
		})
	}
	if refused, ok := errors.AsType[*policy.Error](err); ok {
		return nil, nil, fail(refused.Code, errs.Public(err)).because(err)
	}
	return p, bound, err
}

func (h *Handler) deleteBucketPolicy(c *call) (*response, error) {
	if err := c.requirePolicyOwner(); err != nil {
		return nil, err
	}
	return unconfigure(bucket.PolicyDocument)(h, c)
}
