package auth

import (
	"context"
	"errors"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// AllowReplication returns an error of kind Denied unless an identity may read every object that a
// replication rule of b can select. keys provides the condition keys of the caller and its
// connection. A decision that depends on an individual key, version or tag counts as a denial.
func AllowReplication(ctx context.Context, d Decider, id *Identity, keys ConditionKeys, b *bucket.Bucket, rule *bucket.ReplicationRule) error {
	const op = "auth.AllowReplication"
	actions := []Action{"s3:GetObject", "s3:GetObjectVersion"}
	if b.Versioning == bucket.Unversioned {
		actions = actions[:1]
	}
	for i, action := range actions {
		r := AccessRequest{
			Identity: id, Action: action, Bucket: b, Object: newObject{}, Keys: anyObject{keys, rule.Tags, i == 1},
			Resource: Resource{ARN: "arn:aws:s3:::" + b.Name + "/" + rule.Prefix, Owner: b.Owner}, Prefix: true,
		}
		need := "to replicate objects, you need the permission " + string(action) + " on " + r.Resource.ARN + "*"
		switch err := Decide(ctx, d, &r); {
		case errors.Is(err, ErrUndecided):
			return errs.E(op, errs.Denied, need+", but a policy may exclude some of these objects: choose a narrower prefix")
		case errs.Is(err, errs.Denied):
			return errs.E(op, errs.Denied, need)
		case err != nil:
			return err
		}
	}
	return nil
}

// anyObject reports the condition keys that differ between objects as unread.
type anyObject struct {
	ConditionKeys
	tags      []policy.Tag // the tags that all objects have
	byVersion bool
}

func (k anyObject) ConditionKey(name string) (values []string, unread bool) {
	if name == "s3:VersionId" {
		return nil, k.byVersion
	}
	key, ok := strings.CutPrefix(name, "s3:ExistingObjectTag/")
	if !ok {
		return k.ConditionKeys.ConditionKey(name)
	}
	for _, t := range k.tags {
		if strings.EqualFold(t.Key, key) {
			values = append(values, t.Value)
		}
	}
	return values, values == nil
}
