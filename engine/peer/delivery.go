package peer

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
)

// ShareFailingTargets makes the results of local available to the other processes. It returns a
// function that queries all online storage nodes, and also returns the names of those that did not
// respond. Gateways do not receive the errors, which can contain the addresses of targets.
func (m *Member) ShareFailingTargets(
	local func(context.Context) []adminapi.FailingTarget, gateway bool,
) func(context.Context) ([]adminapi.FailingTarget, []string) {
	serve := func(withErrors bool) Handler {
		return func(ctx context.Context, _ []byte) ([]byte, error) {
			list := local(ctx)
			for i := range list {
				if !withErrors {
					list[i].Error = ""
				}
			}
			b, err := json.Marshal(list)
			return b, errs.As("peer.FailingTargets", errs.Internal, err)
		}
	}
	m.mesh.Handle(methodFailingTargets, serve(true))
	m.mesh.Handle(methodFailingNames, serve(false))
	method := methodFailingTargets
	if gateway {
		method = methodFailingNames
	}
	return func(ctx context.Context) (all []adminapi.FailingTarget, unknown []string) {
		all = local(ctx)
		var calls sync.WaitGroup
		var mu sync.Mutex // guards all and unknown
		for _, id := range m.mesh.storageNodes() {
			calls.Go(func() {
				var list []adminapi.FailingTarget
				raw, err := m.mesh.Client(id).Call(ctx, method, nil)
				if err == nil {
					err = json.Unmarshal(raw, &list)
				}
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					all = append(all, list...)
				} else if n, ok := m.mesh.control.Load().State().Node(id); ok {
					unknown = append(unknown, controlplane.NodeName(n))
				}
			})
		}
		calls.Wait()
		slices.Sort(unknown)
		return all, unknown
	}
}
