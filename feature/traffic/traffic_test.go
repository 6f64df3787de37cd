package traffic

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/s3api"
)

// fakeDrive stores one job row. If it hangs, its calls return only when they are canceled.
type fakeDrive struct {
	hangs bool
	row   []byte
}

func (d *fakeDrive) Num() uint16        { return 1 }
func (d *fakeDrive) Fault() *disk.Fault { return nil }

func (d *fakeDrive) Job(ctx context.Context, _ string) ([]byte, error) {
	if d.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return d.row, nil
}

func (d *fakeDrive) SetJob(ctx context.Context, _ string, value []byte) error {
	if d.hangs {
		<-ctx.Done()
		return ctx.Err()
	}
	d.row = value
	return nil
}

func TestHungDriveDoesNotBlockTheTrafficHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		healthy := &fakeDrive{}
		drives := func() []Drive { return []Drive{&fakeDrive{hangs: true}, healthy} }
		log := slog.New(slog.DiscardHandler)

		metrics := admin.NewMetrics(admin.Sources{})
		before := Saver{History: admin.NewHistory(metrics), Drives: drives, Log: log}
		before.History.Keep(time.Now().Add(-admin.HistoryStep))
		metrics.Observe(t.Context(), &s3api.Record{Operation: "GetObject", Status: 200})
		before.Save(t.Context())

		after := Saver{History: admin.NewHistory(metrics), Drives: drives, Log: log}
		after.Restore(t.Context())
		c := after.History.Counts(time.Now(), time.Hour)
		if len(c.Counts) == 0 || c.Counts[len(c.Counts)-1][0]-c.Counts[0][0] != 1 {
			t.Errorf("the restored history is %v, want one request", c.Counts)
		}
	})
}
