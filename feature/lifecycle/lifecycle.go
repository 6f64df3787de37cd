// Package lifecycle provides the admin routes and metrics for bucket lifecycle rules: the status of
// the last run, and a dry run. Package upkeep/lifecycle applies the rules.
package lifecycle

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/s3api"
)

// statusTimeout limits how long a status request waits for the drives.
const statusTimeout = 2 * time.Second

// actionNames are the values of adminapi.LifecycleRule.Action.
var actionNames = map[bucket.LifecycleAction]string{
	0: "abort_upload", bucket.Expire: "delete", bucket.Remove: "remove_version", bucket.Transition: "transition",
}

// Module returns the lifecycle feature.
func Module(env feature.Env) feature.Module {
	s := service{env}
	return feature.Module{
		Name: "lifecycle",
		Routes: []admin.Route{
			// Reports the last lifecycle run, summed over the drives that respond.
			admin.Get("lifecycle", "admin:GetLifecycle", s.status),
			// Simulates a run at the next midnight UTC. The body may exceed 64 KiB.
			admin.PostUpTo("lifecycle/try", "admin:TryLifecycle", 2*adminapi.MaxRules, s.dryRun),
		},
		Metrics: []prometheus.Collector{newCollector(env.Engine.Healer.Parts.Aging.Total)},
	}
}

type service struct{ feature.Env }

func (s service) status(r *http.Request) (*adminapi.LifecycleStatus, error) {
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	run := s.Engine.Healer.Parts.Aging.Status(ctx)
	d := &run.Done
	return &adminapi.LifecycleStatus{
		Buckets: run.Buckets, Looked: run.Rows, Silent: run.Silent,
		Begun: feature.OptionalTime(run.Begun), Ended: feature.OptionalTime(run.Ended), Next: feature.OptionalTime(run.Next),
		Removed: d.Versions, RemovedBytes: d.Bytes, RemovedMarkers: d.Markers, Marked: d.Marked,
		Transitions: d.Transitions, TransitionsBytes: d.Moved, Aborted: d.Uploads, Locked: d.Locked, Failed: d.Failed,
	}, nil
}

// dryRun reports the actions that the rules in the request, or else the bucket's own rules, would
// take at the start of the next day.
func (s service) dryRun(r *http.Request, q *adminapi.LifecycleTry) (*adminapi.LifecycleTrial, error) {
	const op = "lifecycle.dryRun"
	if q.Bucket == "" {
		return nil, errs.E(op, errs.Invalid, "bucket is required")
	}
	var rules *bucket.Lifecycle
	if q.Rules != "" {
		var err error
		if rules, err = s3api.ReadLifecycle(q.Rules); err != nil {
			return nil, err
		}
	}
	b, err := s.Engine.Objects.HeadBucket(r.Context(), q.Bucket)
	if err != nil {
		return nil, err
	}
	if rules == nil {
		rules = b.Config.Lifecycle()
	}
	if rules == nil {
		return nil, errs.E(op, errs.Precondition, "the bucket has no lifecycle rules; use --file to try rules from a file")
	}
	day := bucket.Day(s.Settings.TestDay)
	at := day.After(time.Now(), 0)
	list, err := s.Engine.Objects.TryLifecycle(r.Context(), b, rules, at, day)
	if err != nil {
		return nil, err
	}
	out := &adminapi.LifecycleTrial{At: at.UTC(), Rules: []adminapi.LifecycleRule{}}
	for _, t := range list {
		out.Rules = append(out.Rules, adminapi.LifecycleRule{
			ID: t.Rule, Action: actionNames[t.Action], Class: t.Class, Objects: t.Objects, Bytes: t.Bytes, Locked: t.Locked,
		})
	}
	return out, nil
}
