package replication

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// This file reports the results of probes and verifications, and has the routes that control them.

const maxExpiryDays = 36500

// copyVerifier has the routes and findings of the verification, and implements replicate.Inspector. It does
// not contact a destination without a grant.
type copyVerifier struct{ *Service }

func (s copyVerifier) InspectCopy(
	ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule, c *replicate.Copy,
) (replicate.Fault, error) {
	if err := s.grants.Check(&source, rule.Remote, rule.Bucket, c.Version.Key); err != nil {
		return replicate.Fault{}, errs.E(op, errs.Precondition, errs.Public(err))
	}
	return s.transport.InspectCopy(ctx, source, rule, c)
}

func (s copyVerifier) ListSuspects(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule, after string,
	expect func(context.Context, *object.Info) (*replicate.Copy, error),
) (suspects []string, next string, err error) {
	if err := s.grants.Check(&source, rule.Remote, rule.Bucket, rule.Prefix); err != nil {
		return nil, "", errs.E(op, errs.Precondition, errs.Public(err))
	}
	return s.transport.ListSuspects(ctx, source, rule, after, expect)
}

// addEvidence adds the results of probes and verifications to a status that describes only the backlog.
func addEvidence(status *adminapi.ReplicationStatus, e replicate.Evidence) {
	status.LastAnswer = feature.OptionalTime(e.Answered)
	status.Verified = feature.OptionalTime(e.Verified)
	status.Compared = feature.OptionalTime(e.Compared)
	status.Verifying = e.Requested || e.After != "" && len(e.Misses) < replicate.MaxMisses && e.ComparisonError == ""
	status.NotVerified = e.NotVerified
	status.ExpiryDays = e.ExpiryDays
	status.MissingCopies = len(e.Misses)
	for _, m := range e.Misses {
		status.Misses = append(status.Misses, adminapi.KeyProblem{Key: m.Key, VersionID: m.VersionID, Problem: m.Problem})
	}
	if e.SupportsCurrent() {
		return
	}

	if e.SuggestsLoss() || e.AwaitsSample || !e.Known || status.LastAnswer == nil {
		status.Watermark = nil
	} else if status.Watermark != nil && status.Watermark.After(e.Answered) {
		status.Watermark = status.LastAnswer
	}
	switch {
	case status.Error != "" || status.State == adminapi.ReplicationFailing: // That problem comes first.
	case e.NoBucket:
		status.State = adminapi.ReplicationIncomplete
		status.Error = replicate.NoBucketProblem
	case e.Failure != "":
		status.State = adminapi.ReplicationUnreachable
		status.Error = e.Failure
	case len(e.Misses) > 0:
		status.State = adminapi.ReplicationIncomplete
		status.Error = e.Problem()
	case status.State == adminapi.ReplicationCurrent:
		status.State = adminapi.ReplicationUnknown
	}
}

// describeOutage describes a destination whose probes fail.
func describeOutage(r replicate.Reach) string {
	switch {
	case r.NoBucket:
		return replicate.NoBucketProblem
	case r.Answered.IsZero():
		return "unreachable: " + r.Failure
	}
	return "unreachable since " + r.Answered.UTC().Format(time.RFC3339) + ": " + r.Failure
}

// findings reports the destinations with misses, if this process is the leader.
func (s copyVerifier) findings() (list []admin.Finding) {
	if !s.env.Control.Leads() {
		return nil
	}
	byOwner := map[bool][]doctor.IncompleteCopy{} // true for tenants
	for _, b := range object.NewReplicator(s.env.Engine.Objects).Buckets() {
		rules := b.Config.Replication()
		for _, destination := range rules.Destinations() {
			rule := rules.EnabledRule(destination)
			if rule == nil {
				continue
			}
			if misses := len(s.sender.VerificationOf(b, rule).Misses); misses > 0 {
				tenant := s.isOfTenant(b)
				byOwner[tenant] = append(byOwner[tenant], doctor.IncompleteCopy{Bucket: b.Name, Destination: destination, Misses: misses})
			}
		}
	}
	for _, tenant := range []bool{false, true} {
		if copies := byOwner[tenant]; len(copies) > 0 {
			list = append(list, doctor.IncompleteReplication(copies, tenant))
		}
	}
	return list
}

// enabledRule returns a rule of a destination, or an error if all its rules are disabled.
func enabledRule(b object.Bucket, destination string) (*bucket.ReplicationRule, error) {
	if rule := b.Config.Replication().EnabledRule(destination); rule != nil {
		return rule, nil
	}
	return nil, errs.E(op, errs.Precondition, "the rules for "+destination+" are disabled; enable them, or specify another destination")
}

func (s copyVerifier) verify(r *http.Request, q *adminapi.ReplicationRequest) (*adminapi.ReplicationList, error) {
	return s.forDestinations(r.Context(), q, func(b object.Bucket, destination string) (string, error) {
		rule, err := enabledRule(b, destination)
		if err != nil {
			return "", err
		}
		note := "the copies at " + destination + " will be verified; `ostraka admin replication status " + b.Name + "` shows the result"
		return note, s.sender.RequestComparison(r.Context(), b, rule)
	})
}

func (s copyVerifier) declareExpiry(r *http.Request, q *adminapi.ReplicationExpiryRequest) (*adminapi.ReplicationList, error) {
	if q.Days != nil && (*q.Days < 0 || *q.Days > maxExpiryDays) {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the number of days must be between 0 and %d", maxExpiryDays))
	}
	if !s.env.Control.State().Supports(upgrade.CopyVerification) {
		return nil, upgrade.CopyVerification.NotFinalized(op, errs.Precondition)
	}
	selection := &adminapi.ReplicationRequest{Bucket: q.Bucket, Destination: q.Destination}
	return s.forDestinations(r.Context(), selection, func(b object.Bucket, destination string) (string, error) {
		if q.Destination == "" && len(b.Config.Replication().Destinations()) > 1 {
			return "", errs.E(op, errs.Invalid, "the bucket "+b.Name+" has several destinations: specify one")
		}
		rule, err := enabledRule(b, destination)
		if err != nil {
			return "", err
		}
		note := "the copies at " + destination + " are verified whatever their age"
		if q.Days != nil {
			note = fmt.Sprintf("the copies at %s are not verified once their objects have reached this age in days: %d", destination, *q.Days)
		}
		return note, s.sender.DeclareExpiry(r.Context(), b, rule, q.Days)
	})
}
