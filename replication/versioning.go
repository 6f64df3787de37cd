package replication

import (
	"bytes"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// This file enables the versioning of a mirrored bucket. The control plane rejects that while the
// bucket has rules, so it takes four changes, after the mirror has sent the existing objects:
//
//  1. Stop the bucket's writes, and wait until the mirror has sent all changes, and until new versions
//     will sort above its copies.
//  2. Remove the rules, and stage their successors in the same document.
//  3. Enable versioning.
//  4. Activate the staged rules, which lets the writes continue.
//
// After an interruption, the leader undoes step 1, or completes the steps after step 2. While rules
// are staged, every node reports their destinations as failing.

const (
	resumeEvery   = 30 * time.Second       // between checks for interrupted requests
	retryEvery    = 2 * time.Second        // likewise, while there is one
	idlePollEvery = 100 * time.Millisecond // between the surveys of a mirror that is being written
)

func (s *Service) enableVersioning(r *http.Request, q *adminapi.ReplicationVersioningRequest) (*adminapi.ReplicationList, error) {
	ctx := r.Context()
	if !admin.OperatorMay(ctx, "admin:GrantRemote") { // The new rules may send more than the old ones.
		return nil, errs.E(op, errs.Denied, "to replace a mirror's rules, you need the permissions admin:SetReplication and admin:GrantRemote")
	}
	b, err := s.bucket(ctx, q.Bucket)
	if err != nil {
		return nil, err
	}
	// Versioning cannot be turned off again, and admin permissions do not cover it.
	if err := admin.AllowOperator(ctx, b, "s3:PutBucketVersioning"); err != nil {
		return nil, err
	}

	switch {
	case b.Config.StagedReplication() != nil: // An earlier request was interrupted.
	case b.Config.WriteHold() != "":
		return nil, errs.E(op, errs.Conflict, "another request is replacing the rules, or was interrupted; try again in a minute")
	case b.Config.Replication() == nil:
		return nil, errs.E(op, errs.NotFound, "the bucket "+b.Name+" has no replication rules: enable its versioning with any S3 client")
	case b.Versioning == bucket.Enabled:
		return s.report(ctx, b.Name, "versioning is already enabled")
	default:
		plan, err := s.planSwitch(ctx, b)
		if err == nil && !q.DryRun {
			err = s.stage(ctx, b, plan)
		}
		if err != nil {
			return nil, err
		}
	}
	if q.DryRun {
		return s.report(ctx, b.Name, "dry run: versioning can be enabled; nothing was changed")
	}

	if err := s.activateStaged(ctx, b.Name); err != nil {
		return nil, errs.E(op, errs.KindOf(err), errs.Public(err)+"; "+stagedProblem(b.Name))
	}
	return s.report(ctx, b.Name, "enabled versioning; all objects that match a rule will be sent again")
}

// switchPlan describes how the rules of a mirror are replaced.
type switchPlan struct {
	next      *bucket.Replication
	ordered   []string      // the destinations at which a mirror's copy can hide a version
	clockLead time.Duration // the highest transport.MirrorCopies.ClockLead
}

// planSwitch returns an error unless versioned rules can replace those of the mirrored bucket b now.
func (s *Service) planSwitch(ctx context.Context, b object.Bucket) (*switchPlan, error) {
	next := b.Config.Replication().ForVersionedBucket()
	plan := &switchPlan{next: next}
	if b.Config.ImportedFrom() != "" {
		return nil, errs.E(op, errs.Precondition, "the bucket is being imported: run `ostraka admin import finish` first")
	}
	if err := next.Validate(bucket.Enabled); err != nil {
		return nil, err
	}
	if err := s.sender.CheckAllOnline(); err != nil {
		return nil, err
	}
	versioned := b
	versioned.Versioning = bucket.Enabled
	for i := range next.Rules {
		rule := &next.Rules[i]
		if err := s.grants.Check(&b, rule.Remote, rule.Bucket, rule.Prefix); err != nil {
			return nil, err
		}
		copies, err := s.transport.CheckMirrorCopies(ctx, rule)
		if err != nil {
			return nil, err
		}
		if copies.MayHideVersions {
			plan.ordered = append(plan.ordered, rule.Destination())
		}
		plan.clockLead = max(plan.clockLead, copies.ClockLead)
		if err := s.checkDestination(ctx, versioned, rule); err != nil {
			return nil, err
		}
	}

	// Writes must not stop for a destination that is unreachable or far behind.
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if _, err := s.sender.Wait(ctx, b.Name); err != nil {
		return nil, mirrorError(ctx, b.Name, err)
	}
	return plan, nil
}

// awaitIdleMirror waits until a survey finds no pending change. A pending deletion would be dropped
// with its rule. A pending overwrite would be sent as a null version, which an Ostraka destination
// stores below the mirror's outdated copy.
//
// Unlike Sender.Wait, it does not wait for the scan of existing objects, which the hold has restarted.
func (s *Service) awaitIdleMirror(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := s.sender.FinishWrites(ctx, name); err != nil {
		return mirrorError(ctx, name, err)
	}

	hasChanges := func(x replicate.Status) bool { return x.Pending > 0 || x.Failed > 0 }
	for {
		surveys, err := s.sender.Survey(ctx, name)
		isIdle := err == nil && !slices.ContainsFunc(surveys, hasChanges)
		if isIdle {
			isIdle, err = s.sender.Confirm(ctx, name, surveys)
		}
		if isIdle && err == nil {
			return nil
		}
		if errs.Is(err, errs.Precondition) || !retry.Sleep(ctx, idlePollEvery) {
			return mirrorError(ctx, name, err)
		}
	}
}

// mirrorError explains why a wait for the mirror has failed.
func mirrorError(ctx context.Context, name string, err error) error {
	if ctx.Err() != nil {
		return errs.E(op, errs.Precondition, "the destination has not received all changes yet: "+
			"pause the writes to the bucket, and try again when the copy is up to date")
	}
	return errs.E(op, errs.KindOf(err), errs.Public(err)+"; see `ostraka admin replication status "+name+"`")
}

// stage runs steps 1 and 2: it removes the rules of b, and stores their successors.
func (s *Service) stage(ctx context.Context, b object.Bucket, plan *switchPlan) (err error) {
	if b, err = s.mirrorExisting(ctx, b, plan.ordered); err != nil {
		return err
	}

	id := rand.Text()
	defer func() {
		if err != nil {
			s.endWriteHold(context.WithoutCancel(ctx), b, id)
		}
	}()

	held := b.Config.WithWriteHold(id)
	if err := s.swapRules(ctx, b, b.Config.Document(bucket.ReplicationDocument), held); err != nil {
		return err
	}
	if err := s.awaitIdleMirror(ctx, b.Name); err != nil {
		return err
	}
	if plan.clockLead > 0 && !retry.Sleep(ctx, plan.clockLead) {
		return errs.Wrap(op, ctx.Err())
	}
	return s.swapRules(ctx, b, held, b.Config.WithStagedReplication(plan.next)) // This is the commit point.
}

// swapRules replaces the replication document of b, if it still has the contents from.
func (s *Service) swapRules(ctx context.Context, b object.Bucket, from, to []byte) error {
	return s.env.Engine.Objects.ChangeBucketConfig(ctx, b, bucket.ReplicationDocument, func(c *bucket.Config) ([]byte, error) {
		if !bytes.Equal(c.Document(bucket.ReplicationDocument), from) {
			return nil, errs.E(op, errs.Conflict, "another request has changed the replication rules; try again")
		}
		return to, nil
	})
}

// activateStaged enables versioning and activates the staged rules, if the bucket has any. It can be
// repeated, and can run concurrently.
func (s *Service) activateStaged(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, resumeEvery)
	defer cancel()
	objects := s.env.Engine.Objects
	b, err := objects.LatestBucket(ctx, name)
	if err != nil || b.Config.StagedReplication() == nil {
		return err
	}
	if err := objects.SetVersioning(ctx, b, bucket.Enabled); err != nil {
		return err
	}
	return objects.ChangeBucketConfig(ctx, b, bucket.ReplicationDocument, func(c *bucket.Config) ([]byte, error) {
		if staged := c.StagedReplication(); staged != nil {
			return c.WithReplication(staged), nil
		}
		return c.Document(bucket.ReplicationDocument), nil
	})
}

// resumeStaged undoes or completes the interrupted requests on the leader, until ctx is done.
func (s *Service) resumeStaged(ctx context.Context) {
	var holds map[string]time.Time
	for {
		changed := s.env.Control.Changed()
		if s.env.Control.Leads() {
			holds = s.endAbandonedHolds(ctx, holds)
			for _, b := range s.stagedBuckets() {
				if err := s.activateStaged(ctx, b.Name); err != nil && ctx.Err() == nil {
					s.env.Logger.Warn("failed to enable versioning and restart replication; will retry", "bucket", b.Name, "err", err)
				}
			}
		}

		// An election is no change of the state, so poll while a bucket rejects writes.
		limit := resumeEvery
		if slices.ContainsFunc(s.env.Control.State().Buckets(), func(b object.Bucket) bool { return b.Config.ReplacesMirror() }) {
			limit = retryEvery
		}
		if !tick.AwaitChange(ctx, changed, limit) {
			return
		}
	}
}

func (s *Service) stagedBuckets() (list []object.Bucket) {
	for _, b := range s.env.Control.State().Buckets() {
		if b.Config.StagedReplication() != nil {
			list = append(list, b)
		}
	}
	return list
}

// stagedTargets returns the destinations that receive nothing because their rules are staged.
func (s *Service) stagedTargets() (list []adminapi.FailingTarget) {
	for _, b := range s.stagedBuckets() {
		for _, destination := range b.Config.StagedReplication().Destinations() {
			list = append(list, adminapi.FailingTarget{
				Kind:   adminapi.TargetReplication,
				Bucket: b.Name,
				Name:   destination,
				Error:  stagedProblem(b.Name),
				Tenant: s.isOfTenant(b),
			})
		}
	}
	return list
}

func stagedProblem(name string) string {
	return "writes and replication have stopped until the server has enabled versioning; " +
		"if this lasts, run `ostraka admin replication enable-versioning " + name + "`"
}
