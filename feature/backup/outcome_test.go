package backup

import (
	"os"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestBackupMetricsFollowTheAttempts(t *testing.T) {
	o, registry := &Outcome{status: adminapi.BackupStatus{Dir: "/media/safe"}}, prometheus.NewRegistry()
	registry.MustRegister(o.metrics()...)
	for i, c := range []struct {
		err       error
		succeeded bool
	}{{os.ErrPermission, false}, {nil, true}, {os.ErrPermission, true}} {
		o.record(c.err)
		families, err := registry.Gather() // sorted by name
		if err != nil {
			t.Fatal(err)
		}
		failing, last := families[0].GetMetric()[0].GetGauge().GetValue(), families[1].GetMetric()[0].GetGauge().GetValue()
		if (failing == 1) != (c.err != nil) || (last > 0) != c.succeeded {
			t.Errorf("attempt %d returned %v, but failing is %v and the last success is at %v", i, c.err, failing, last)
		}
	}
}
