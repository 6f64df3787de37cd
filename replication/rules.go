package replication

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// This file implements the routes that change a bucket's replication.

// bucket returns the current state of the bucket that a request selects.
func (s *Service) bucket(ctx context.Context, name string) (object.Bucket, error) {
	if name == "" {
		return object.Bucket{}, errs.E(op, errs.Invalid, "bucket is required")
	}
	b, err := s.env.Engine.Objects.LatestBucket(ctx, name)
	if u := admin.BucketUserOf(ctx); err == nil && u != nil && u.Bucket.ID != b.ID {
		return object.Bucket{}, errs.E(op, errs.Denied, "the bucket was deleted and created again during the request")
	}
	return b, err
}

// changeRules replaces the rules of b with the result of change, which receives a copy of them. The
// rules in granted get an automatic grant.
func (s *Service) changeRules(ctx context.Context, b object.Bucket, granted []bucket.ReplicationRule, change func(*bucket.Replication) error) error {
	return s.grants.ChangeRules(ctx, b, granted, func(c *bucket.Config) ([]byte, error) {
		if c.StagedReplication() != nil {
			return nil, errs.E(op, errs.Precondition, stagedProblem(b.Name))
		}
		var next bucket.Replication
		if is := c.Replication(); is != nil {
			next.Role, next.Rules = is.Role, slices.Clone(is.Rules)
		}
		if err := change(&next); err != nil {
			return nil, err
		}
		return c.WithReplication(&next), nil
	})
}

func (s *Service) add(r *http.Request, q *adminapi.ReplicationAddRequest) (*adminapi.ReplicationList, error) {
	ctx := r.Context()
	b, err := s.bucket(ctx, q.Bucket)
	if err != nil {
		return nil, err
	}
	rule := bucket.ReplicationRule{Prefix: q.Prefix, DeleteMarkers: q.DeleteMarkers, Deletes: q.Deletes, Existing: q.Existing,
		Bandwidth: int64(q.Bandwidth), ReplicaModifications: b.Versioning == bucket.Enabled}
	if rule.Remote, rule.Bucket, _ = strings.Cut(q.Destination, "/"); rule.Remote == "" || !object.WellFormedBucketName(rule.Bucket) {
		return nil, errs.E(op, errs.Invalid, "the destination must have the form REMOTE/BUCKET, such as dr/photos")
	}
	setOptions(&rule, b.Config.Replication(), q)
	if rule.Bandwidth < 0 {
		return nil, errs.E(op, errs.Invalid, "the bandwidth must not be negative")
	}
	if err := addRule(new(bucket.Replication), rule, b.Versioning); err != nil {
		return nil, err
	}
	if err := s.authorizeRule(ctx, b, &rule); err != nil {
		return nil, err
	}
	var notes []string
	if q.CreateDestination {
		if notes, err = s.createDestination(ctx, b, &rule); err != nil {
			return nil, err
		}
	}
	needsGrant, err := s.prepareDestination(ctx, b, &rule)
	if err != nil {
		return nil, err
	}
	var granted []bucket.ReplicationRule
	if needsGrant {
		notes = append(notes, "granted "+rule.Destination()+" to this bucket, for the keys of this rule")
		granted = append(granted, rule)
	}
	if err := s.storeRule(ctx, b, rule, granted); err != nil {
		return nil, err
	}
	if !rule.Existing {
		notes = append(notes, "objects that already exist are not replicated; to include them, repeat the command with --existing")
	}
	if b.Versioning == bucket.Unversioned {
		notes = append(notes, "the bucket is unversioned, so the destination mirrors its current state, including overwrites")
	}
	return s.report(ctx, b.Name, notes...)
}

// storeRule adds a rule to those of b. The rules in granted get an automatic grant.
func (s *Service) storeRule(ctx context.Context, b object.Bucket, rule bucket.ReplicationRule, granted []bucket.ReplicationRule) error {
	if admin.BucketUserOf(ctx) != nil {
		ctx = cluster.WithCharge(ctx, cluster.Charge{Owner: b.Owner})
	}
	return s.changeRules(ctx, b, granted, func(rules *bucket.Replication) error {
		// The authorization depends on the stored rules, which may have changed.
		rule := rule // authorizeRule modifies it.
		now := b
		now.Config = b.Config.With(bucket.ReplicationDocument, rules.Encode())
		if err := s.authorizeRule(ctx, now, &rule); err != nil {
			return err
		}
		return addRule(rules, rule, b.Versioning)
	})
}

// allowRead checks that a caller without admin permissions may read the objects that a rule selects.
func allowRead(ctx context.Context, b *object.Bucket, rule *bucket.ReplicationRule) error {
	if u := admin.BucketUserOf(ctx); u != nil {
		return u.AllowReplication(ctx, b, rule)
	}
	return nil
}

// authorizeRule checks that the caller may add a rule to those of b, and sets its field Checked. A rule
// that sends no more than a stored one is always accepted.
func (s *Service) authorizeRule(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) error {
	covered, checked := b.Config.Replication().Covers(rule)
	err := allowRead(ctx, &b, rule)
	if rule.Checked = checked || err == nil; covered || admin.OperatorMay(ctx, "admin:GrantRemote") {
		return nil
	}
	return cmp.Or(err, s.grants.Check(&b, rule.Remote, rule.Bucket, rule.Prefix))
}

// createDestination creates a rule's destination bucket with versioning. A grant does not allow that,
// because it covers only objects.
func (s *Service) createDestination(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) (notes []string, err error) {
	if !admin.OperatorMay(ctx, "admin:GrantRemote") {
		return nil, errs.E(op, errs.Denied, "to create the destination, you need the permissions admin:SetReplication and admin:GrantRemote")
	}
	if rule.UnversionedDestination {
		return nil, errs.E(op, errs.Invalid, "--create-destination enables versioning, so the rule cannot have --unversioned-destination")
	}
	ctx, cancel := context.WithTimeout(ctx, 2*checkTimeout)
	defer cancel()
	return s.transport.Create(ctx, b, rule)
}

// prepareDestination checks a rule's destination. It reports whether the rule needs an automatic grant,
// which only a caller who may grant remotes can give.
func (s *Service) prepareDestination(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) (needsGrant bool, err error) {
	stored := b.Config.Replication()
	if !admin.OperatorMay(ctx, "admin:GrantRemote") {
		if covered, _ := stored.Covers(rule); covered {
			return false, nil
		}
		return false, withoutAddress(s.checkDestination(ctx, b, rule))
	}
	if err := s.grants.RequireRemote(rule.Remote); err != nil {
		return false, err
	}
	if err := s.checkDestination(ctx, b, rule); err != nil || s.grants.Check(&b, rule.Remote, rule.Bucket, rule.Prefix) == nil {
		return false, err
	}
	// A rule without a grant would hold up the destination. Before the cluster is finalized, the
	// automatic grant would even restart it.
	for i := 0; stored != nil && i < len(stored.Rules); i++ {
		o := &stored.Rules[i]
		if o.Destination() == rule.Destination() && !strings.HasPrefix(o.Prefix, rule.Prefix) && s.grants.Check(&b, o.Remote, o.Bucket, o.Prefix) != nil {
			return false, errs.E(op, errs.Precondition, "the rule "+o.ID+" also replicates to "+o.Destination()+", and has no grant: "+
				"remove that rule, or grant the destination with `ostraka admin remote grant`")
		}
	}
	return true, nil
}

// addRule adds a rule with the highest priority, or replaces the rule that has the same destination and
// filter.
func addRule(r *bucket.Replication, rule bucket.ReplicationRule, v bucket.Versioning) error {
	rule.Priority = 1
	r.ConvertLegacyRules()
	for i := range r.Rules {
		rule.Priority = max(rule.Priority, r.Rules[i].Priority+1)
	}
	if at := replacedBy(r, &rule); at >= 0 {
		rule.ID, rule.Priority, rule.Class = r.Rules[at].ID, r.Rules[at].Priority, r.Rules[at].Class
		r.Rules[at] = rule
		return r.Validate(v)
	}
	rule.ID = rule.Remote + "-" + rule.Bucket
	for n := 2; slices.ContainsFunc(r.Rules, func(o bucket.ReplicationRule) bool { return o.ID == rule.ID }); n++ {
		rule.ID = fmt.Sprintf("%s-%s-%d", rule.Remote, rule.Bucket, n)
	}
	r.Rules = append(r.Rules, rule)
	return r.Validate(v)
}

// replacedBy returns the index of the rule that addRule replaces with rule, or -1. r may be nil.
func replacedBy(r *bucket.Replication, rule *bucket.ReplicationRule) int {
	if r == nil {
		return -1
	}
	return slices.IndexFunc(r.Rules, func(o bucket.ReplicationRule) bool {
		return o.Destination() == rule.Destination() && o.Prefix == rule.Prefix && len(o.Tags) == 0
	})
}

// setOptions sets the optional settings of a request. An omitted one keeps the value of the rule that
// is being replaced.
func setOptions(rule *bucket.ReplicationRule, stored *bucket.Replication, q *adminapi.ReplicationAddRequest) {
	var was bucket.ReplicationRule
	if at := replacedBy(stored, rule); at >= 0 {
		was = stored.Rules[at]
	}
	rule.SetReplicas(cmp.Or(q.Replicas, was.Replicas))
	rule.DropTags, rule.UnversionedDestination = *cmp.Or(q.DropTags, &was.DropTags), *cmp.Or(q.UnversionedDestination, &was.UnversionedDestination)
}

func (s *Service) remove(r *http.Request, q *adminapi.ReplicationRemoveRequest) (*adminapi.ReplicationList, error) {
	ctx := r.Context()
	b, err := s.bucket(ctx, q.Bucket)
	if err != nil {
		return nil, err
	}
	var statuses []adminapi.ReplicationStatus
	began := time.Now()
	if !q.Force {
		statuses = s.describe(ctx, b, removeTimeout).Destinations
	}
	err = s.changeRules(ctx, b, nil, func(rules *bucket.Replication) error {
		before := len(rules.Rules)
		rules.Rules = slices.DeleteFunc(rules.Rules, func(o bucket.ReplicationRule) bool {
			return (q.Destination == "" || q.Destination == o.Destination()) && (q.ID == "" || q.ID == o.ID)
		})
		if len(rules.Rules) == before {
			return errs.E(op, errs.NotFound, "the bucket "+b.Name+" has no such replication rule")
		}
		kept := rules.Destinations()
		for _, x := range statuses {
			unknown := x.Surveyed == nil || x.Surveyed.Before(began) || x.State == adminapi.ReplicationBackfilling
			if (x.Pending > x.MissingReplicas || unknown) && !slices.Contains(kept, x.Destination) {
				return errs.E(op, errs.Precondition, "some changes might not have reached "+x.Destination+
					": run `ostraka admin replication wait` first, or discard the pending changes with --force")
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.report(ctx, b.Name)
}

func (s *Service) resync(r *http.Request, q *adminapi.ReplicationResyncRequest) (*adminapi.ReplicationList, error) {
	selection := &adminapi.ReplicationRequest{Bucket: q.Bucket, Destination: q.Destination}
	return s.forDestinations(r.Context(), selection, func(b object.Bucket, destination string) (string, error) {
		note := "all objects that match a rule will be sent to " + destination + " again"
		skips := func(o bucket.ReplicationRule) bool {
			return o.Replicas == bucket.SkipReplicas && o.Destination() == destination
		}
		if slices.ContainsFunc(b.Config.Replication().Rules, skips) {
			note += ", except the replicas that a rule skips; to include them, add the rule again with --replicas forward and repeat the resync"
		}
		for _, rule := range b.Config.Replication().Rules {
			if rule.Disabled || rule.Destination() != destination {
				continue
			}
			if err := allowRead(r.Context(), &b, &rule); err != nil {
				return "", err
			}
		}
		if q.ForgetWithheld {
			if err := s.sender.ForgetWithheld(r.Context(), b, destination); err != nil {
				return "", err
			}
		}
		return note, s.sender.Resync(r.Context(), b, destination)
	})
}

func (s *Service) retry(r *http.Request, q *adminapi.ReplicationRetryRequest) (*adminapi.ReplicationList, error) {
	switch {
	case q.Keep != "" && q.Keep != adminapi.KeepSource && q.Keep != adminapi.KeepDestination:
		return nil, errs.E(op, errs.Invalid, "--keep must be source or destination")
	case q.Key != "" && q.Keep == "":
		return nil, errs.E(op, errs.Invalid, "--key selects a conflict, so it requires --keep")
	case len(q.Key) > object.MaxKeyLen:
		return nil, errs.E(op, errs.Invalid, "an object key can have at most 1,024 bytes")
	}

	selection := &adminapi.ReplicationRequest{Bucket: q.Bucket, Destination: q.Destination}
	return s.forDestinations(r.Context(), selection, func(b object.Bucket, destination string) (string, error) {
		if q.Keep != "" {
			n, err := s.sender.ResolveConflicts(r.Context(), b, destination, q.Key, q.Keep == adminapi.KeepSource)
			return fmt.Sprintf("keeping the %s's objects for %s; number of conflicts resolved: %d", q.Keep, destination, n), err
		}
		n, err := s.sender.RetryFailed(r.Context(), b, destination)
		return fmt.Sprintf("retrying replication to %s; number of changes to retry: %d", destination, n), err
	})
}

// forDestinations calls f for each destination that q selects, and reports the notes that f returns.
func (s *Service) forDestinations(ctx context.Context, q *adminapi.ReplicationRequest,
	f func(b object.Bucket, destination string) (note string, err error),
) (*adminapi.ReplicationList, error) {
	b, err := s.bucket(ctx, q.Bucket)
	if err != nil {
		return nil, err
	}
	var notes []string
	for _, destination := range b.Config.Replication().Destinations() {
		if q.Destination == "" || q.Destination == destination {
			note, err := f(b, destination)
			if err != nil {
				return nil, err
			}
			notes = append(notes, note)
		}
	}
	if len(notes) == 0 {
		return nil, errs.E(op, errs.NotFound, "the bucket "+b.Name+" has no such replication rule")
	}
	return s.report(ctx, b.Name, notes...)
}
