package peer

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
)

// Reports exchanges the doctor's reports between the processes of a cluster.
type Reports struct {
	mesh      *Mesh
	control   *controlplane.Control
	nodes     *engine.Nodes
	isolation isolation
	reachable func(disk.ID) (ok bool, why string)
	local     func() admin.ProcessReport
}

// NewReports makes the result of local available to the other processes. Call it once, after m.Open.
func NewReports(m *Member, local func() admin.ProcessReport) *Reports {
	x := &Reports{mesh: m.mesh, control: m.control, nodes: m.Nodes, isolation: isolationOf(m), reachable: m.Reachable, local: local}
	m.mesh.Handle(methodFindings, x.serve)
	return x
}

func (x *Reports) serve(ctx context.Context, _ []byte) ([]byte, error) {
	r := x.own()
	if trust.RoleOf(ctx) != trust.Node {
		r = r.WithoutDetails()
	}
	b, err := json.Marshal(r)
	return b, errs.As("peer.Findings", errs.Internal, err)
}

// Collect returns the reports of all online nodes and gateways, including this process, sorted by name.
func (x *Reports) Collect(ctx context.Context) (all []admin.ProcessReport) {
	var calls sync.WaitGroup
	var mu sync.Mutex // guards all
	for _, n := range x.control.State().Nodes() {
		calls.Go(func() {
			r, ok := x.fetch(ctx, n)
			if !ok {
				return
			}
			r.Node = cmp.Or(n.Name, n.ID.String())
			r.ID = n.ID.String()
			mu.Lock()
			defer mu.Unlock()
			all = append(all, r)
		})
	}
	calls.Wait()
	slices.SortFunc(all, func(a, b admin.ProcessReport) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

// fetch returns the report of a process. ok is false if the process is offline.
func (x *Reports) fetch(ctx context.Context, n cluster.Node) (r admin.ProcessReport, ok bool) {
	if n.ID == x.mesh.self {
		return x.own(), true
	}
	if !x.nodes.Alive(n.ID) {
		return r, false
	}
	if reachable, _ := x.reachable(n.ID); !reachable && n.Roles&cluster.RoleStorage != 0 {
		return r, false
	}
	raw, err := x.mesh.Client(n.ID).Call(ctx, methodFindings, nil)
	if err == nil {
		err = json.Unmarshal(raw, &r)
	}
	if err != nil {
		return admin.ProcessReport{Silent: true}, true
	}
	r.Ahead = r.Clock.Sub(x.mesh.now())
	return r, true
}

// settleTime is how long after a start the other nodes may still consider a node offline.
const settleTime = 15 * time.Second

// own returns this process's report, with its clock and its view of the other nodes.
func (x *Reports) own() admin.ProcessReport {
	r := x.local()
	r.Clock = x.mesh.now()
	r.Settled = time.Since(x.mesh.started) >= settleTime
	r.Isolated = x.isolation.missingPeers() != nil
	r.Unreachable = map[string]string{}
	state := x.control.State()
	for _, n := range state.Nodes() {
		if n.ID == x.mesh.self || len(state.DrivesOf(n.ID)) == 0 {
			continue
		}
		if reachable, why := x.reachable(n.ID); !x.nodes.Alive(n.ID) {
			r.Unreachable[n.ID.String()] = "it gets no gossip from the node, whose address is " + n.Address
		} else if !reachable {
			r.Unreachable[n.ID.String()] = why
		} else if err := x.mesh.Client(n.ID).CheckDialing(); err != nil {
			cause := describeFailure(err, x.mesh.addresses(n.ID))
			r.Findings = append(r.Findings, doctor.FailingConnections(controlplane.NodeName(n), cause))
		}
	}
	return r
}
