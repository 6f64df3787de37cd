package s3api

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/policy"
)

// MinIO mode stores a bucket policy as the client sent it, so the policy has AWS's meaning. An anonymous
// request must therefore also pass MinIO's rules where they are stricter. Otherwise, s3:* on the objects
// of a bucket would let anyone change their ACLs, for example.

// allowAsOnMinIO applies MinIO's rules to an action that AWS's rules allow an anonymous caller.
func (c *call) allowAsOnMinIO(action string, on target) error {
	if strings.HasSuffix(action, "Acl") && !strings.HasSuffix(c.op.name, "Acl") {
		return nil // MinIO accepts an upload with an ACL.
	}
	on.asMinIO = true
	on.hidesTags = on.isCopySource || slices.Contains(policy.MinIOUntaggedActions(), action)
	if err := c.allow(action, on); err != nil {
		return err
	}
	for _, required := range policy.MinIOPrerequisites(action) {
		if strings.HasSuffix(required, "BucketPolicy") {
			on = target{bucket: on.bucket, implied: true, asMinIO: true, asAnonymous: on.asAnonymous}
		}
		if err := c.allow(required, on); err != nil {
			return err
		}
	}
	return nil
}

// limitOpenAllows applies auth.LimitOpenAllows, with MinIO's rules for the anonymous request.
func (c *call) limitOpenAllows(q *accessQuery) error {
	return auth.LimitOpenAllows(c.ctx, c.h.Decider, &q.AccessRequest, func() error {
		on := q.on
		on.asAnonymous = true
		return c.allow(string(q.Action), on)
	})
}
