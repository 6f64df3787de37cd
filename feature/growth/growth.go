// Package growth records the total size of all buckets a few times a day. The admin API uses the
// series to estimate when the store will be full.
package growth

import (
	"context"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
)

// collection holds the series under one key, so that it survives restarts.
var collection = &docstore.Collection[adminapi.Growth]{Name: "usage-history", Noun: "usage history", Restore: docstore.Local}

const key = "store"

// pollInterval is how often the job checks whether the next sample is due.
const pollInterval = time.Minute

// Module returns the usage history feature.
func Module(env feature.Env) feature.Module {
	m := feature.Module{
		Name: "growth",
		Routes: []admin.Route{
			// Returns the total usage at four-hour intervals.
			admin.Get("usage/history", "admin:GetUsage", func(*http.Request) (adminapi.Growth, error) { return Load(env.Control), nil }),
		},
		Collections: docstore.Catalog{collection},
	}
	if !env.IsGateway() {
		m.Jobs = []feature.Job{func(ctx context.Context) { run(ctx, env) }}
	}
	return m
}

// Load returns the recorded series. Its slices are empty, but not nil, if there are no samples.
func Load(control feature.Control) adminapi.Growth {
	g, _ := load(control)
	return g
}

// load is like Load, but also returns the revision of the document. A damaged series counts as
// empty.
func load(control feature.Control) (adminapi.Growth, uint64) {
	g, revision, _ := collection.Get(control.State(), key)
	if g == nil || g.At == nil || len(g.At) != len(g.Bytes) {
		return adminapi.Growth{At: []int64{}, Bytes: []int64{}}, revision
	}
	return *g, revision
}

func run(ctx context.Context, env feature.Env) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if err := Sample(ctx, env, time.Now()); err != nil {
			env.Logger.Debug("failed to record the usage history", "err", err)
		}
	}
}

// Sample appends the current usage to the series, if this process is the leader, a sample is due
// and the usage is known. A clock that is known to be wrong dates no sample.
func Sample(ctx context.Context, env feature.Env, now time.Time) error {
	g, revision := load(env.Control)
	if !env.Control.Leads() || !g.Due(now) || env.Engine.Objects.CheckClock().IsWrong() {
		return nil
	}
	usage, known := env.Engine.Objects.KnownUsage(ctx)
	if !known {
		return nil
	}
	var bytes int64
	for _, b := range usage.Buckets {
		bytes += b.Bytes + b.UploadBytes
	}
	if n := len(g.Bytes); n > 0 && g.Bytes[n-1] == bytes && !env.Engine.Healer.InWindow() {
		return nil // The write would wake the drives.
	}
	_, err := collection.Put(ctx, env.Control, key, revision, new(g.With(now, bytes)))
	return err
}
