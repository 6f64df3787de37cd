package peer

import (
	"context"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/node"
)

// The role in a process's certificate determines which RPCs it may call. Nodes store all data and
// may call everything. A gateway may call only the methods below and those that node.ForGateways
// allows, and may request only the control plane changes that cluster.GatewayMay allows. Any other
// method is restricted to nodes.

// gatewayMethods lists the methods that gateways may call, in addition to those of the node
// protocol.
var gatewayMethods = map[rpc.Method]bool{
	1000: true, // get the control plane leader
	1001: true, // request a change, if cluster.GatewayMay allows it
	1002: true, // get the current index of the control plane
	1003: true, // get the status of a process's control plane copy
	1007: true, // get recent control plane changes, without secrets
	1008: true, // get the control plane state, without secrets
	1011: true, // wait until enough drives have stored a change

	methodStream:       true, // only with the credentials of a client that may read the stream
	methodCountStreams: true,
	methodFailingNames: true,
	methodFindings:     true, // only the codes and summaries

	methodRenew:      true,
	MethodDrives:     true,
	MethodSync:       true,
	MethodSigningKey: true,
	MethodSignedV2:   true,
	methodAdmin:      true,
	MethodDataKey:    true,
	methodUsage:      true, // needed to enforce quotas
	methodHistory:    true, // needed if an operator requests statistics from a gateway
	MethodCoverLock:  true, // needed to set a retention; it cannot move lock time
}

// roleAllows reports whether a role may call a method.
func roleAllows(role trust.Role, method rpc.Method) bool {
	return role == trust.Node || gatewayMethods[method] || node.ForGateways(method)
}

// authorize returns an error unless a peer may call a method. The RPC server calls it before
// reading the payload.
func (m *Mesh) authorize(ctx context.Context, from rpc.Peer, method rpc.Method) error {
	if err := m.rejectSuperseded(from, method); err != nil {
		return err
	}
	c := m.control.Load()
	switch {
	case roleAllows(trust.RoleOf(ctx), method):
		return nil
	case c == nil || !c.State().Initialized():
		// It is not known yet whether trustsGateways applies.
		return errs.E("server.allow", errs.Unavailable, "the node is starting")
	case m.trustsGateways():
		return nil
	}
	if _, told := m.logged.LoadOrStore(from.Node, true); !told {
		m.log.Warn("rejected a gateway's call to a method that is restricted to storage nodes", "gateway", disk.ID(from.Node), "method", method)
	}
	return errs.E("server.allow", errs.Denied, "a gateway is not allowed to use this method")
}

// authorizeChange returns an error unless a peer may request a control plane change.
func (m *Mesh) authorizeChange(ctx context.Context, from rpc.Peer, change []byte) error {
	if trust.RoleOf(ctx) == trust.Node || m.trustsGateways() {
		return nil
	}
	return cluster.GatewayMay(from.Node, change)
}
