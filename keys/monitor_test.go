package keys

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
)

func TestMonitorLogsCountsAndSharesProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		var broken atomic.Bool
		nodes := []cluster.Node{{ID: disk.ID{1}, Name: "one"}, {ID: disk.ID{2}, Name: "two"}}
		c := MonitorConfig{Store: memoryStore(), Nodes: func() []cluster.Node { return nodes }, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		gateway := NewMonitor(c)
		c.Node, c.Probes = nodes[0].ID, map[string][]Probe{"kms": {Poll(func() []string {
			if broken.Load() {
				return []string{"the token has expired"}
			}
			return nil
		})}}
		m := NewMonitor(c)
		ctx, stop := context.WithCancel(t.Context())
		go m.Run(ctx)
		advance := func(d time.Duration) {
			<-time.After(d)
			synctest.Wait()
		}

		broken.Store(true)
		advance(90 * time.Minute)
		if got := m.Warnings(); m.Count("kms") != 1 || m.Count("acme") != 0 || !slices.Equal(got, []string{"the token has expired"}) {
			t.Errorf("the node counts %d problems and warns of %q", m.Count("kms"), got)
		}
		if got := gateway.Warnings(); !slices.Equal(got, []string{"node one: the token has expired"}) {
			t.Errorf("another process warns of %q", got)
		}
		if got := m.Findings(); len(got) != 1 || got[0].Code != "KMS_FAILING" || !slices.Equal(got[0].Details, m.Own()) {
			t.Errorf("the findings are %+v, want KMS_FAILING with the problem", got)
		}
		broken.Store(false)
		advance(time.Minute)
		if got := append(m.Warnings(), gateway.Warnings()...); len(got)+len(m.Findings()) > 0 || m.Count("kms") != 0 {
			t.Errorf("after the fix: warnings %q, count %d", got, m.Count("kms"))
		}
		stop()
		synctest.Wait()
		if text := log.String(); strings.Count(text, "the token has expired") != 2 || strings.Count(text, "resolved") != 1 {
			t.Errorf("want the problem, one hourly reminder and the resolution in the log:\n%s", text)
		}
	})
}
