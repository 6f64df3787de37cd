package rewind

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestCanceledRewindCountsItsUnfinishedPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := upkeeptest.New(t, bucket.Enabled)
		control := w.OpenControl()
		b, err := control.CreateBucket(t.Context(), bucket.Bucket{Name: "bkt", Owner: iamtest.Canonical})
		if err != nil {
			t.Fatal(err)
		}
		w.Control.Only.ID, w.Control.Only.Owner = b.ID, b.Owner

		j := &job{BucketID: b.ID, Status: adminapi.Rewind{Bucket: b.Name, State: adminapi.RewindRunning}}
		j.Caller.Identity = auth.Identity{AccountID: b.Owner, Root: true}
		w.Put("good", 3)
		w.Put("bad", 3)
		w.Clock.Pass(time.Second)
		j.Status.To = w.Clock.Now()
		w.Clock.Pass(time.Second)
		w.Put("good", 5)
		w.Put("bad", 5)
		w.Clock.Pass(time.Second)
		j.Status.Started = w.Clock.Now()
		w.Settle()
		if err := jobs.Set(t.Context(), docstore.On(control), b.Name, j); err != nil {
			t.Fatal(err)
		}

		// A temporary error for one key leaves the page unfinished.
		fault := upkeeptest.Fault(func(_ uint16, request any) error {
			if m, ok := request.(*metadata.PrepareRequest); ok && string(m.Address.Key) == "bad" {
				return errs.E("test", errs.Drive, "the write failed")
			}
			return nil
		})
		w.Fault.Store(&fault)
		s := &service{slots: make(chan struct{}, 1)}
		s.Env = feature.Env{
			Control: cancelOnError{control}, Engine: &engine.Engine{Objects: w.Store.Store},
			IAM: iamtest.New(new(clustertest.Documents), iam.Config{}), Logger: slog.New(slog.DiscardHandler),
		}
		if err := s.run(t.Context(), b.Name); err != nil {
			t.Fatal(err)
		}
		if j, _, err = jobs.Get(control.State(), b.Name); err != nil {
			t.Fatal(err)
		}
		if got := j.Status; got.State != adminapi.RewindCanceled || got.Counts.Restored != 1 || got.Counts.Failed != 1 {
			t.Errorf("got %+v, want a canceled rewind with one restored and one failed key", got)
		}
	})
}

// cancelOnError is a control plane that cancels a rewind as soon as it has stored an error.
type cancelOnError struct{ feature.Control }

func (c cancelOnError) PutDocument(ctx context.Context, d cluster.Document) (cluster.Document, error) {
	stored, err := c.Control.PutDocument(ctx, d)
	if err != nil {
		return stored, err
	}
	return stored, jobs.Update(ctx, docstore.On(c.Control), d.Key, func(j *job) (*job, error) {
		if j.Status.State != adminapi.RewindRunning || j.Status.Error == "" {
			return nil, nil
		}
		j.Status.State = adminapi.RewindCanceling
		return j, nil
	})
}
