package peer

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
)

// This test lists the RPC methods that gateways may call. When you add a method, decide whether it
// belongs here. All other methods are restricted to nodes.
func TestMethodsAllowedForGateways(t *testing.T) {
	want := []rpc.Method{
		1, 2, 3, 4, 5, 7, 8, 9, // records: prepare, accept, decide, read, versions, pin, scan, fence
		20, 21, 22, // batched prepare and accept, and accept for a record with very many versions
		25,                                 // a merged scan of several drives
		30, 31, 32, 33, 34, 36, 37, 38, 39, // shards: create, abort, open, read, inline, seal a chunk, stat, verify, delete
		44, 60, 62, 63, // usage, job status, and reading and adding repair requests
		1000, 1001, 1002, 1003, 1007, 1008, 1011, // control plane methods that expose no secrets
		2000, 2001, 2003, 2004, 2005, 2006, 2010,
		2012, // data keys of objects, which a gateway caches for a minute
		2013, // request statistics, which reveal nothing about objects or users
		2014, // a retention date, which can only keep the lock clock running longer
		2040, // live streams, which the node authorizes with the credentials of the gateway's client
		2041, // the number of open streams
		2051, // the names of failing targets, which the control plane state already has
		2052, // the codes and summaries of findings, for the gateway's metrics
	}
	for _, role := range []trust.Role{trust.Gateway, trust.NoRole} {
		var got []rpc.Method
		for m := range rpc.Method(5000) {
			if roleAllows(role, m) {
				got = append(got, m)
			}
			if !roleAllows(trust.Node, m) {
				t.Fatalf("a node may not use method %d", m)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("a process with the role %s may use\n%v, want\n%v", role, got, want)
		}
	}
}

// A starting node does not know yet whether its cluster is finalized. Until it does, it must reject
// node-only methods from gateways, and still allow the gateway methods.
func TestStartingNodeGrantsGatewaysNoExtraMethods(t *testing.T) {
	m := &Mesh{}
	if err := m.authorize(t.Context(), rpc.Peer{}, 12); !errs.Is(err, errs.Unavailable) {
		t.Errorf("a method for nodes returned %v, want Unavailable", err)
	}
	if err := m.authorize(t.Context(), rpc.Peer{}, 1); err != nil {
		t.Errorf("a method for gateways: %v", err)
	}
}
