package replication

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/policy"
)

// Earlier releases accepted rules that are now rejected, and such rules keep running. A rule does not
// record its creator, so this file looks for the identities that could have added it only then.

// maxReviews limits the pairs of a rule and an identity that one status of a bucket evaluates.
const maxReviews = 20_000

// review finds the warnings for the rules of one bucket.
type review struct {
	*Service
	b       *bucket.Bucket
	keys    auth.ConditionKeys // of the status request
	editors []auth.Identity    // may change the bucket's rules
	err     error              // from listing the editors
	left    int                // of maxReviews
}

// addWarnings sets the warnings of the bucket's rules, which list describes in the same order.
func (s *Service) addWarnings(ctx context.Context, b *bucket.Bucket, list []adminapi.ReplicationRule) {
	rules := b.Config.Replication().Rules
	var r *review
	for i := range rules {
		rule := &rules[i]
		if rule.Checked || rule.Disabled {
			continue
		}
		if r == nil {
			r = &review{Service: s, b: b, keys: admin.BucketConditionKeys(ctx, b), left: maxReviews}
			r.editors, r.err = r.findEditors(ctx)
		}
		// The grant was created for the first rule of its destination, unless that rule was replaced.
		first := &rules[slices.IndexFunc(rules, func(o bucket.ReplicationRule) bool { return o.Destination() == rule.Destination() })]
		if !strings.HasPrefix(rule.Prefix, first.Prefix) && s.grants.IsAutomatic(b, rule.Remote, rule.Bucket) {
			list[i].Warnings = append(list[i].Warnings, "its automatic grant may have been created only for the prefix "+strconv.Quote(first.Prefix))
		}
		if warning := r.readWarning(ctx, rule); warning != "" {
			list[i].Warnings = append(list[i].Warnings, warning)
		}
	}
}

// findEditors returns the root user, users, service accounts and roles of the bucket's account that may
// change its rules.
func (r *review) findEditors(ctx context.Context) ([]auth.Identity, error) {
	account := r.grants.AccountOf(r.b)
	users, usersErr := r.env.IAM.Users.All(account)
	roles, rolesErr := r.env.IAM.Roles.All(account)
	all := []auth.Identity{{AccountID: r.b.Owner, Root: true, UserName: "root"}}
	for _, u := range users {
		id := auth.Identity{AccountID: r.b.Owner, UniqueID: u.ID, UserName: u.Name}
		all = append(all, id)
		for _, k := range u.Keys {
			if k.Service != nil && k.Service.Policy != "" {
				id.AccessKeyID, id.ServiceAccount = k.ID, true
				all = append(all, id)
			}
		}
	}
	for _, role := range roles {
		all = append(all, auth.Identity{AccountID: r.b.Owner, UniqueID: role.ID, UserName: role.Name,
			Session: &auth.Session{Type: policy.AssumedRole, Name: op, Issued: time.Now()}})
	}
	return slices.DeleteFunc(all, func(id auth.Identity) bool {
		return !r.allows(ctx, &id, "s3:PutReplicationConfiguration", "")
	}), errors.Join(usersErr, rolesErr)
}

// allows reports whether an identity may perform an action on the bucket's ARN with a suffix.
func (r *review) allows(ctx context.Context, id *auth.Identity, action auth.Action, suffix string) bool {
	return auth.Decide(ctx, r.env.IAM, &auth.AccessRequest{Identity: id, Action: action, Bucket: r.b, Keys: r.keys,
		Resource: auth.Resource{ARN: "arn:aws:s3:::" + r.b.Name + suffix, Owner: r.b.Owner}}) == nil
}

// readWarning describes an editor whose request for the rule was accepted earlier and is rejected now.
// It returns "" if there is none.
func (r *review) readWarning(ctx context.Context, rule *bucket.ReplicationRule) string {
	if r.left -= len(r.editors); r.left < 0 || r.err != nil {
		return "the server could not check whether it sends objects that its creator cannot read"
	}
	for i := range r.editors {
		id := &r.editors[i]
		if !r.allows(ctx, id, "s3:GetObject", "/"+rule.Prefix+"*") || auth.AllowReplication(ctx, r.env.IAM, id, r.keys, r.b, rule) == nil {
			continue
		}
		name := "a user or role"
		if admin.BucketUserOf(ctx) == nil { // Other callers might not be allowed to list users.
			name = id.UserName
		}
		return name + " could have added it, but may be unable to read some of its objects"
	}
	return ""
}
