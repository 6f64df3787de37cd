package quota

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// The leader collects the usage for all processes. It also saves the usage of the buckets under a quota
// in the control plane, so that a process that starts without a leader can still enforce quotas.

const (
	// saveInterval is the minimum time between two changes of the saved usage.
	saveInterval = time.Minute
	// tolerance is the share of its saved usage by which a bucket may change before it is saved again.
	tolerance = 0.01

	savedUsageKey = "buckets"
)

// bucketUsage is the total of a bucket's versions, delete markers and open uploads.
type bucketUsage struct {
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
}

// usageByBucket is the saved usage by bucket ID. It omits empty buckets.
type usageByBucket map[uint64]bucketUsage

var savedUsage = &docstore.Collection[usageByBucket]{Name: "quota-usage", Noun: "saved usage", Restore: docstore.Local}

// SavedUsage returns a function for object.Config.SavedUsage. The function returns nil if no usage is saved.
func SavedUsage(control docstore.Control) func() *object.UsageReport {
	var mu sync.Mutex // guards the two variables below
	var revision uint64
	var report *object.UsageReport

	return func() *object.UsageReport {
		d, ok := control.State().Document(savedUsage.Name, savedUsageKey)
		if !ok {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if report != nil && d.Revision == revision {
			return report
		}

		saved, err := savedUsage.Decode(d.Key, d.Value)
		if err != nil {
			return nil // The leader replaces a damaged document.
		}
		revision = d.Revision
		report = &object.UsageReport{Buckets: map[uint64]metadata.Usage{}, Inexact: true}
		for id, u := range *saved {
			report.Buckets[id] = metadata.Usage{{Kind: metadata.UsageCurrent, Count: u.Records, Bytes: u.Bytes}}
		}
		return report
	}
}

// keepUsageSaved saves the usage while this process is the leader. Every write under a quota causes a
// usage query, so without a new query or a new quota, the drives are left idle.
func (s *Service) keepUsageSaved(ctx context.Context) {
	var savedReport *object.UsageReport
	var savedBuckets []uint64
	for retry.Sleep(ctx, tick.Within(saveInterval)) {
		state := s.env.Control.State()
		if !s.env.Control.Leads() || !state.Supports(upgrade.SavedUsage) {
			continue
		}
		buckets := s.bucketsUnderQuota(state)
		mayHaveGrown := len(buckets) > 0 && s.env.Engine.Objects.LastUsageReport() != savedReport
		if !mayHaveGrown && slices.Equal(buckets, savedBuckets) {
			continue
		}

		report, err := s.SaveUsage(ctx)
		if err != nil {
			s.env.Logger.Debug("failed to save the usage of buckets with quotas; will retry", "err", err)
			continue
		}
		savedReport = report
		savedBuckets = buckets
	}
}

// bucketsUnderQuota returns the IDs of the buckets that have a quota, or whose account has one.
func (s *Service) bucketsUnderQuota(state *cluster.State) (ids []uint64) {
	for _, b := range state.Buckets() {
		if b.Config.Quota().Bytes > 0 || s.accounts.Get(b.Owner).Bytes > 0 {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// SaveUsage queries the usage, saves it unless it is almost unchanged, and returns it.
func (s *Service) SaveUsage(ctx context.Context) (*object.UsageReport, error) {
	report, err := s.env.Engine.Objects.QueryUsageReport(ctx)
	if err != nil {
		return nil, err
	}
	if report.Inexact {
		return nil, errs.E("quota.SaveUsage", errs.Unavailable, "some drives are still counting their records")
	}

	state := s.env.Control.State()
	current := usageByBucket{}
	for _, id := range s.bucketsUnderQuota(state) {
		var total bucketUsage
		for _, item := range report.Buckets[id] {
			total.Records += item.Count
			total.Bytes += item.Bytes
		}
		if total.Records > 0 {
			current[id] = total
		}
	}

	previous, revision, err := savedUsage.Get(state, savedUsageKey)
	if previous == nil {
		previous = &usageByBucket{}
	}
	if err == nil && maps.EqualFunc(*previous, current, isClose) {
		return report, nil
	}
	_, err = savedUsage.Put(ctx, s.env.Control, savedUsageKey, revision, &current)
	return report, err
}

// isClose reports whether the current usage of a bucket is within the tolerance of the saved one.
func isClose(saved, current bucketUsage) bool {
	within := func(a, b int64) bool { return float64(max(a-b, b-a)) <= tolerance*float64(a) }
	return within(saved.Records, current.Records) && within(saved.Bytes, current.Bytes)
}
