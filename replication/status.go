package replication

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

const (
	surveyTimeout = 5 * time.Second  // after this time, a status shows the last completed survey
	removeTimeout = time.Minute      // for the survey that precedes the removal of rules
	waitTimeout   = 10 * time.Second // of one wait request
	probeTimeout  = 2 * time.Second  // for finding out why a backlog does not shrink
	probeAfter    = 5 * time.Second  // age of the oldest pending change from which the destination is probed
)

const stalledProblem = "some changes keep failing, and are being retried"

func (s *Service) list(r *http.Request) (*adminapi.ReplicationList, error) {
	ctx := r.Context()
	if query := r.URL.Query(); query.Has("bucket") || admin.BucketUserOf(ctx) != nil {
		return s.report(ctx, query.Get("bucket"))
	}
	list := &adminapi.ReplicationList{Buckets: []adminapi.BucketReplication{}}
	for _, b := range object.NewReplicator(s.env.Engine.Objects).Buckets() {
		list.Buckets = append(list.Buckets, s.describe(ctx, b, 0))
		list.Notes = append(list.Notes, s.duplicateNotes(ctx, &b)...)
	}
	for _, b := range s.stagedBuckets() {
		list.Notes = append(list.Notes, stagedProblem(b.Name))
	}
	return list, nil
}

// report returns the current status of one bucket.
func (s *Service) report(ctx context.Context, name string, notes ...string) (*adminapi.ReplicationList, error) {
	b, err := s.bucket(ctx, name)
	if err != nil {
		return nil, err
	}
	notes = append(notes, s.duplicateNotes(ctx, &b)...)
	if b.Config.StagedReplication() != nil {
		notes = append(notes, stagedProblem(b.Name))
	}
	return &adminapi.ReplicationList{Buckets: []adminapi.BucketReplication{s.describe(ctx, b, surveyTimeout)}, Notes: notes}, nil
}

// describe returns the rules and the status of b. It surveys the backlog for at most the given time,
// and otherwise uses the last surveys.
func (s *Service) describe(ctx context.Context, b object.Bucket, limit time.Duration) adminapi.BucketReplication {
	out := adminapi.BucketReplication{Bucket: b.Name, Versioned: b.Versioning == bucket.Enabled, Granted: []string{},
		Rules: []adminapi.ReplicationRule{}, Destinations: []adminapi.ReplicationStatus{}}
	user := admin.BucketUserOf(ctx)
	if user == nil || user.InOwnerAccount() {
		out.Granted = s.grants.Of(&b)
	}
	rules := b.Config.Replication()
	if rules == nil {
		return out
	}
	for i := range rules.Rules {
		out.Rules = append(out.Rules, describeRule(&rules.Rules[i]))
	}
	if user == nil || user.InOwnerAccount() {
		s.addWarnings(ctx, &b, out.Rules)
	}
	var surveys []replicate.Status
	var surveyError string
	if limit > 0 {
		limited, cancel := context.WithTimeout(ctx, limit)
		identifying, cancelProbe := context.WithTimeout(ctx, probeTimeout)
		s.sender.Probe(identifying, b)
		cancelProbe()
		var err error
		if surveys, err = s.sender.Survey(limited, b.Name); err != nil && limited.Err() == nil {
			surveyError = "cannot read the backlog: " + errs.Public(err)
		}
		cancel()
	}
	if surveys == nil {
		surveys = s.sender.StatusesOf(b)
	}
	for _, destination := range rules.Destinations() {
		survey := findSurvey(surveys, destination)
		rule := rules.EnabledRule(destination)
		problem := surveyError
		if rule != nil && problem == "" {
			problem = s.destinationProblem(ctx, b, rule, survey, limit > 0)
		}
		status := describeDestination(destination, survey, rule != nil, problem)
		if rule != nil {
			addEvidence(&status, s.sender.EvidenceOf(b, rule))
		}
		if rule != nil && b.Config.Paused() != "" {
			status.State, status.Watermark = adminapi.ReplicationPaused, nil
		}
		if user != nil {
			redact(&status, user.Allow(ctx, "s3:ListBucketVersions", "") == nil)
		}
		out.Destinations = append(out.Destinations, status)
	}
	return out
}

// redact removes the remote's address from a status and, unless the caller may list them, the keys.
func redact(status *adminapi.ReplicationStatus, mayList bool) {
	status.Error = remote.WithoutAddress(status.Error)
	status.NotVerified = remote.WithoutAddress(status.NotVerified)
	if !mayList {
		status.Failures, status.Stalled, status.Withheld, status.TagsDroppedKey = nil, nil, nil, ""
		status.Lost = nil
		status.Misses = nil
	}
	for _, list := range [][]adminapi.KeyProblem{status.Failures, status.Stalled} {
		for i := range list {
			list[i].Problem = remote.WithoutAddress(list[i].Problem)
		}
	}
}

// findSurvey returns the survey of a destination, or an empty one.
func findSurvey(surveys []replicate.Status, destination string) *replicate.Status {
	if i := slices.IndexFunc(surveys, func(x replicate.Status) bool { return x.Destination == destination }); i >= 0 {
		return &surveys[i]
	}
	return new(replicate.Status)
}

// destinationProblem explains why changes cannot be delivered, or returns "".
func (s *Service) destinationProblem(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule, survey *replicate.Status,
	probe bool,
) string {
	if reason := b.Config.Paused(); reason != "" {
		return replicate.PauseProblem(reason)
	}
	prefixes := b.Config.Replication().Prefixes(rule.Destination()) // A grant can cover only some of them.
	if err := s.grants.Check(&b, rule.Remote, rule.Bucket, prefixes...); err != nil {
		return errs.Public(err)
	}
	if problem := survey.Problem(); problem != "" {
		return problem
	}
	if problem := s.sender.LaneError(b, rule.Destination()); problem != "" && survey.Pending > 0 {
		return problem
	}
	if !probe || survey.Pending == survey.Failed || time.Since(survey.Oldest).Abs() < probeAfter {
		return ""
	}
	// Another node may be the one that sends the pending changes.
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := s.transport.Check(ctx, b, rule); err != nil && ctx.Err() == nil {
		return errs.Public(err)
	}
	return ""
}

func describeRule(r *bucket.ReplicationRule) adminapi.ReplicationRule {
	out := adminapi.ReplicationRule{ID: r.ID, Priority: r.Priority, Disabled: r.Disabled, Destination: r.Destination(), Prefix: r.Prefix,
		Tags: map[string]string{}, StorageClass: r.Class, DeleteMarkers: r.DeleteMarkers, Deletes: r.Deletes,
		ReplicaModifications: r.ReplicaModifications, Existing: r.Existing, Bandwidth: r.Bandwidth,
		Replicas: cmp.Or(r.Replicas, bucket.VerifyReplicas), DropTags: r.DropTags, UnversionedDestination: r.UnversionedDestination}
	for _, t := range r.Tags {
		out.Tags[t.Key] = t.Value
	}
	return out
}

func describeDestination(destination string, survey *replicate.Status, enabled bool, problem string) adminapi.ReplicationStatus {
	out := adminapi.ReplicationStatus{Destination: destination, State: adminapi.ReplicationCurrent, Error: problem,
		Pending: survey.Pending, PendingBytes: survey.Bytes, Failed: survey.Failed, Oldest: feature.OptionalTime(survey.Oldest),
		Watermark: feature.OptionalTime(survey.Watermark), Surveyed: feature.OptionalTime(survey.Surveyed),
		MissingReplicas: survey.Missing, Rechecks: survey.Rechecks, TagsDropped: survey.State.TagsDropped != "", TagsDroppedKey: survey.State.TagsDropped}
	out.UnansweredKeys = survey.Unanswered
	out.LostVersions = survey.Lost
	out.WithheldDeletions = survey.Withheld
	for _, key := range survey.WithheldKeys {
		out.Withheld = append(out.Withheld, adminapi.KeyProblem{Key: key, Problem: "its data was lost here, so its deletion was not sent"})
	}
	out.Failures = describeFailures(survey.Failures)
	out.HasConflicts = slices.ContainsFunc(survey.Failures, func(f replicate.Failure) bool {
		return strings.HasPrefix(f.Reason, object.ConflictPrefix)
	})
	out.Stalled = describeFailures(survey.Stalled)
	out.Lost = describeFailures(survey.LostVersions)
	if problem == "" && enabled && len(out.Stalled) > 0 {
		out.Error = stalledProblem
	}
	switch {
	case !enabled: // Changes are not marked, so an empty backlog proves nothing.
		out.State, out.Watermark = adminapi.ReplicationDisabled, nil
	case survey.State.Replaced || survey.State.Deleted:
		out.State, out.Watermark = adminapi.ReplicationUnknown, nil
	case out.Error != "" || survey.Failed > 0:
		out.State = adminapi.ReplicationFailing
	case survey.Surveyed.IsZero():
		out.State = adminapi.ReplicationUnknown
	case survey.Backfilling:
		out.State = adminapi.ReplicationBackfilling
	case survey.Pending > 0:
		out.State = adminapi.ReplicationPending
	}
	return out
}

func describeFailures(failures []replicate.Failure) (list []adminapi.KeyProblem) {
	for _, f := range failures {
		list = append(list, adminapi.KeyProblem{Key: f.Key, VersionID: f.VersionID, Problem: f.Reason})
	}
	return list
}

// wait waits for a limited time, so that it works through proxies and does not delay a shutdown. Its
// token holds the time of the first request, which later requests compare with the watermark. Another
// process has another clock, so it starts over.
func (s *Service) wait(r *http.Request, q *adminapi.ReplicationWaitRequest) (*adminapi.ReplicationWait, error) {
	ctx, since := r.Context(), time.Now()
	if text, ok := strings.CutPrefix(q.Token, s.process+"-"); ok {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			since = time.Unix(0, n)
		}
	}
	b, err := s.bucket(ctx, q.Bucket)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	surveys, waitErr := s.sender.Wait(limited, b.Name)
	if b, err = s.bucket(ctx, q.Bucket); err != nil {
		return nil, err
	}
	out := &adminapi.ReplicationWait{Token: fmt.Sprintf("%s-%d", s.process, since.UnixNano())}
	behind := func(x replicate.Status) bool { return !x.Watermark.After(since) }
	out.Done = waitErr == nil
	if !out.Done && len(surveys) > 0 && !slices.ContainsFunc(surveys, behind) {
		// The watermarks cover the changes. Missing replicas that arrived later do not matter.
		for i := range surveys {
			surveys[i].Missing = 0
		}
		limited, cancel := context.WithTimeout(ctx, waitTimeout)
		defer cancel()
		out.Done, waitErr = s.sender.Confirm(limited, b.Name, surveys)
	}
	out.Status = s.describe(ctx, b, surveyTimeout)
	switch {
	case out.Done:
	case errs.Is(waitErr, errs.NotFound):
		return nil, waitErr
	case errs.Is(waitErr, errs.Precondition):
		return nil, errs.E(op, errs.Precondition, errs.Public(waitErr)+"; see `ostraka admin replication status "+b.Name+"`")
	case errs.Is(waitErr, errs.Unavailable): // A check that fails blocks the wait, although nothing is pending.
		problem := errs.Public(waitErr)
		if admin.BucketUserOf(ctx) != nil {
			problem = remote.WithoutAddress(problem)
		}
		for i := range out.Status.Destinations {
			if d := &out.Status.Destinations[i]; d.Error == "" && strings.Contains(problem, " "+d.Destination+": ") {
				d.Error = problem
			}
		}
	}
	return out, nil
}
