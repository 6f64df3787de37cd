package peer

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
)

// ServeHistory makes this process's request statistics available to the others.
func (m *Member) ServeHistory(h *admin.History) {
	m.mesh.Handle(methodHistory, func(_ context.Context, payload []byte) ([]byte, error) {
		const op = "peer.History"
		seconds, err := strconv.ParseUint(string(payload), 10, 32)
		if err != nil {
			return nil, errs.E(op, errs.Invalid, "invalid time range for request statistics: expected a number of seconds")
		}
		b, err := json.Marshal(h.Counts(time.Now(), time.Duration(seconds)*time.Second))
		return b, errs.As(op, errs.Internal, err)
	})
}

// Histories implements admin.OtherHistories. It queries all nodes and gateways concurrently.
func (m *Member) Histories(ctx context.Context, length time.Duration) (all []*admin.Counts, silent []string) {
	mesh := m.mesh
	q := strconv.AppendInt(nil, int64(length/time.Second), 10)
	var asking sync.WaitGroup
	var mu sync.Mutex // guards all and silent
	for _, is := range mesh.View().Members {
		n, known := mesh.control.Load().State().Node(is.Tags.Node)
		if is.Self || !known || is.State == gossip.Left {
			continue
		}
		asking.Go(func() {
			var c admin.Counts
			err := errs.E("server.histories", errs.Unavailable, "the process is offline")
			if is.State == gossip.Alive {
				var raw []byte
				if raw, err = mesh.Client(is.Tags.Node).Call(ctx, methodHistory, q); err == nil {
					err = json.Unmarshal(raw, &c)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				// One possible cause is that the process runs a version without this method.
				silent = append(silent, controlplane.NodeName(n))
				return
			}
			all = append(all, &c)
		})
	}
	asking.Wait()
	slices.Sort(silent)
	return all, silent
}
