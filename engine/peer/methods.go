package peer

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/silence"
)

// These are the RPC methods of the server. Each comment gives the request and, after the arrow, the
// response. A method number is never reused.
const (
	methodRenew      rpc.Method = 2000 // a certificate request → a certificate
	MethodDrives     rpc.Method = 2001 // nothing → the status of the node's drives, as JSON
	methodCheck      rpc.Method = 2002 // a message to the coordinator of the integrity check → its status
	MethodSync       rpc.Method = 2003 // nothing → nothing, once the node has applied all committed changes
	MethodSigningKey rpc.Method = 2004 // an access key and a scope → a signing key and its identity
	MethodSignedV2   rpc.Method = 2005 // a version 2 signature and candidate strings → the one that was signed
	methodAdmin      rpc.Method = 2006 // a signed admin, IAM or STS request → the response; see adminproxy.go
	MethodMasterKeys rpc.Method = 2007 // master keys → nothing, once the node has stored them
	methodUsage      rpc.Method = 2010 // nothing, sent to the leader → bucket usage, as a metadata.UsageReply
	MethodDataKey    rpc.Method = 2012 // an object's data key → the wrapped key, or the reverse
	methodHistory    rpc.Method = 2013 // a number of seconds, as text → request statistics of that period, as JSON
	MethodCoverLock  rpc.Method = 2014 // a retention date in Unix milliseconds → nothing, once the lock clock covers it
)

// These are the RPC methods of live streams; see streams.go.
const (
	methodStream       rpc.Method = 2040 // a live.Request → a stream of live.Message lines
	methodCountStreams rpc.Method = 2041 // nothing → the number of streams that clients have open, as text
)

// These are the RPC methods that report failing deliveries; see delivery.go.
const (
	methodFailingTargets rpc.Method = 2050 // nothing → a list of admin.FailingTarget, as JSON
	methodFailingNames   rpc.Method = 2051 // nothing → the same list without the errors
)

// methodFindings reports a process's own problems to the doctor; see findings.go.
const methodFindings rpc.Method = 2052 // nothing → an admin.ProcessReport as JSON, without details for a gateway

// methodAlerts coordinates the sending of alerts; see alerts.go.
const methodAlerts rpc.Method = 2070 // a signed call of package alerts → its signed reply

// The methods of the control plane.
const firstControl, lastControl, changeMethod rpc.Method = 1000, 1063, 1001

// Handler serves one RPC method.
type Handler func(ctx context.Context, payload []byte) ([]byte, error)

// Handle sets the handler of a method. It can be called while the mesh is serving. Until then,
// calls of the method fail with errs.Unavailable.
func (m *Mesh) Handle(method rpc.Method, h Handler) { m.handlers[method].Store(&h) }

// registerMethods adds all methods to the RPC router in advance, because the router cannot be
// changed once it is serving.
func (m *Mesh) registerMethods() {
	errStarting := errs.E("peer.Serve", errs.Unavailable, "the node is starting")
	for method := firstControl; method <= lastControl; method++ {
		m.mux.Handle(method, func(ctx context.Context, from rpc.Peer, payload []byte) ([]byte, error) {
			c := m.control.Load()
			if c == nil {
				return nil, errStarting
			}
			if method == changeMethod {
				if err := m.authorizeChange(ctx, from, payload); err != nil {
					return nil, err
				}
			}
			return c.Handle(ctx, from.Node, uint16(method), payload)
		})
	}
	m.mux.Handle(methodRenew, func(_ context.Context, from rpc.Peer, csr []byte) ([]byte, error) {
		return m.manager.Load().Issue(csr, from.Node)
	})
	m.mux.HandleStream(methodStream, NewStreams(m).serveStream)
	m.handlers = map[rpc.Method]*atomic.Pointer[Handler]{}
	for _, method := range []rpc.Method{
		methodCountStreams, methodFailingTargets, methodFailingNames, methodFindings, methodAlerts,
		MethodDrives, methodCheck, MethodSync, MethodSigningKey, MethodSignedV2,
		methodAdmin, MethodMasterKeys, methodUsage, MethodDataKey, methodHistory, MethodCoverLock,
	} {
		slot := new(atomic.Pointer[Handler])
		m.handlers[method] = slot
		m.mux.Handle(method, func(ctx context.Context, _ rpc.Peer, payload []byte) ([]byte, error) {
			if h := slot.Load(); h != nil {
				return (*h)(ctx, payload)
			}
			return nil, errStarting
		})
	}
	// A process that serves no clients yet has nothing to synchronize.
	m.Handle(MethodSync, func(context.Context, []byte) ([]byte, error) { return nil, nil })
}

// CallOneNode calls a method on one reachable storage node, preferably the leader. It does not repeat
// a call that was sent, because a call can take effect even if no response arrives.
func (m *Mesh) CallOneNode(ctx context.Context, method rpc.Method, payload []byte) ([]byte, error) {
	return callOneNode(ctx, m.storageNodes(), m.ping, func(id disk.ID) ([]byte, error) {
		return m.Client(id).Call(ctx, method, payload)
	})
}

// CallAnyNode calls a method that any storage node can serve. It tries the leader first, and then
// the other nodes in turn.
func (m *Mesh) CallAnyNode(ctx context.Context, method rpc.Method, payload []byte) ([]byte, error) {
	return m.CallAnyNodeWithin(ctx, method, payload, attemptTimeout)
}

// CallAnyNodeWithin is like CallAnyNode for a method that can be slow. It waits up to timeout for
// each node, but no longer than CallAnyNode for a node that does not answer pings.
func (m *Mesh) CallAnyNodeWithin(ctx context.Context, method rpc.Method, payload []byte, timeout time.Duration) ([]byte, error) {
	return callInTurn(ctx, m.storageNodes(), func(id disk.ID) ([]byte, error) {
		return callUnlessSilent(ctx, m.Client(id), method, payload, timeout)
	})
}

// callInTurn calls one node after the other, until one gives a result that another would not change.
func callInTurn(ctx context.Context, nodes []disk.ID, call func(disk.ID) ([]byte, error)) (b []byte, err error) {
	err = errs.E("server.askNode", errs.Unavailable, "no storage node responded")
	for _, id := range nodes {
		b, err = call(id)
		switch errs.KindOf(err) {
		case errs.Unavailable, errs.Timeout, errs.Busy, errs.Unsupported, errs.Unknown, errs.Canceled:
			if err != nil && ctx.Err() == nil {
				continue
			}
		}
		return b, err
	}
	return nil, err
}

func callUnlessSilent(ctx context.Context, client *rpc.Client, method rpc.Method, payload []byte, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if timeout <= attemptTimeout {
		return client.Call(ctx, method, payload)
	}
	start := time.Now()
	ctx, watch := silence.StartWatch(ctx, func() bool { return client.IsSilent() && time.Since(start) >= attemptTimeout })
	response, err := client.Call(ctx, method, payload)
	if abandoned := watch.Stop(); abandoned && err != nil {
		return nil, errs.E("server.askNode", errs.Unavailable, "the storage node does not respond")
	}
	return response, err
}

// storageNodes returns the other storage nodes that are alive, with the leader first. Nodes that
// have stopped responding to this process come last, even the leader.
func (m *Mesh) storageNodes() (list []disk.ID) {
	c, g := m.control.Load(), m.group.Load()
	if c == nil || g == nil {
		return nil
	}
	view, leader := g.View(), c.Leader()
	for _, n := range c.State().Nodes() {
		if is, ok := view.Member(n.ID); n.ID == m.self || n.Roles&cluster.RoleStorage == 0 || !ok || is.State != gossip.Alive {
			continue
		}
		if list = append(list, n.ID); n.ID == leader {
			list[0], list[len(list)-1] = n.ID, list[0]
		}
	}
	var reachable, unreachable []disk.ID
	for _, id := range list {
		if ok, _ := m.reach.IsReachable(id); ok {
			reachable = append(reachable, id)
		} else {
			unreachable = append(unreachable, id)
		}
	}
	return append(reachable, unreachable...)
}

// attemptTimeout is how long CallAnyNode waits for one node.
const attemptTimeout = 2500 * time.Millisecond
