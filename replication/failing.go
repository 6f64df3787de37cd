package replication

import (
	"context"
	"fmt"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/object"
)

// failingTargets returns the failing destinations that this node knows of, without contacting them or
// reading a drive. Each node has the errors of its own transfers, and the leader also has the surveys.
func (s *Service) failingTargets(ctx context.Context) (list []adminapi.FailingTarget) {
	for _, b := range object.NewReplicator(s.env.Engine.Objects).Buckets() {
		if b.Config.HasUnstartedRules() { // Nothing has been tried yet, and the pause has its own finding.
			continue
		}
		rules, surveys := b.Config.Replication(), s.sender.StatusesOf(b)
		for _, destination := range rules.Destinations() {
			rule := rules.EnabledRule(destination)
			if rule == nil {
				continue
			}
			survey := findSurvey(surveys, destination)
			status := describeDestination(destination, survey, true, s.destinationProblem(ctx, b, rule, survey, false))
			problem := status.Error
			reach := s.sender.ReachOf(b, rule)
			switch {
			case problem == stalledProblem: // Another node sends these changes.
				problem += ": " + status.Stalled[0].Problem
			case problem != "":
			case status.Failed > 0:
				problem = fmt.Sprintf("%d of its changes failed; fix the cause, and run `ostraka admin replication retry %s`", status.Failed, b.Name)
				if status.HasConflicts {
					problem += "; if the status still lists a conflict, examine both objects, and add `--keep source` or `--keep destination`"
				}
			case reach.Overdue:
				problem = describeOutage(reach)
			case survey.Surveyed.IsZero():
				problem = s.sender.LaneError(b, destination)
			}
			if problem != "" {
				list = append(list, adminapi.FailingTarget{Kind: adminapi.TargetReplication, Bucket: b.Name, Name: destination, Error: problem,
					Tenant: s.isOfTenant(b)})
			}
		}
	}
	return append(list, s.stagedTargets()...)
}

// isOfTenant reports whether an account other than the operator's owns a bucket.
func (s *Service) isOfTenant(b object.Bucket) bool {
	return b.Owner != "" && b.Owner != s.env.Operator.Canonical
}
