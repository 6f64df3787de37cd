package rewind

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestResultWarnsUnlessAStrictWindowCoversTheTime(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		days         uint32
		strict       bool
		completeFor  time.Duration
		age          time.Duration // of the target time
		wantsWarning bool
	}{
		"no window":               {age: time.Hour, wantsWarning: true},
		"ordinary window":         {days: 7, completeFor: 30 * day, age: time.Hour, wantsWarning: true},
		"strict window":           {days: 7, strict: true, completeFor: 30 * day, age: time.Hour},
		"a moment ago":            {days: 7, strict: true, completeFor: 2 * time.Second, age: time.Second},
		"before the window began": {days: 7, strict: true, completeFor: time.Minute, age: time.Hour, wantsWarning: true},
		"beyond the window":       {days: 7, strict: true, completeFor: 30 * day, age: 8 * day, wantsWarning: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := upkeeptest.New(t, bucket.Enabled)
			control := w.OpenControl()
			b, err := control.CreateBucket(t.Context(), bucket.Bucket{Name: "bkt", Owner: iamtest.Canonical})
			if err != nil {
				t.Fatal(err)
			}
			w.Control.Only.ID = b.ID
			w.Control.Only.Owner = b.Owner
			now := w.Clock.Now()
			if c.days > 0 {
				window := bucket.UndoWindow{Days: c.days, Since: now.Add(-c.completeFor).Unix(), Strict: c.strict}
				if c.strict {
					window.CompleteFrom = window.Since
				}
				if err := control.SetBucketConfig(t.Context(), b.ID, bucket.UndoWindowDocument, window.Document()); err != nil {
					t.Fatal(err)
				}
			}

			// The history was complete at the start, so the job itself must notice if it no longer is.
			j := &job{BucketID: b.ID, HistoryComplete: true}
			j.Status = adminapi.Rewind{Bucket: b.Name, State: adminapi.RewindRunning, To: now.Add(-c.age), Started: now}
			j.Caller.Identity = auth.Identity{AccountID: b.Owner, Root: true}
			if err := jobs.Set(t.Context(), docstore.On(control), b.Name, j); err != nil {
				t.Fatal(err)
			}
			s := &service{slots: make(chan struct{}, 1)}
			s.Env = feature.Env{
				Control: cancelOnError{control},
				Engine:  &engine.Engine{Objects: w.Store.Store},
				IAM:     iamtest.New(new(clustertest.Documents), iam.Config{}),
				Logger:  slog.New(slog.DiscardHandler),
			}
			if err := s.run(t.Context(), b.Name); err != nil {
				t.Fatal(err)
			}

			if j, _, err = jobs.Get(control.State(), b.Name); err != nil {
				t.Fatal(err)
			}
			if got := j.report(); got.State != adminapi.RewindDone || (len(got.Warnings) > 0) != c.wantsWarning {
				t.Errorf("%s: got the result %+v, want done, with a warning: %t", name, got, c.wantsWarning)
			}
		})
	}
}
