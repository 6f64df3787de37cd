// Package peer makes a server process a member of a cluster.
//
// Mesh is the transport: the node-to-node listener, mutual TLS, gossip, and RPC with authorization
// by role. Member builds on it to bootstrap, join or rejoin a cluster, and to keep the membership
// current. Proxy forwards the requests that a gateway must not serve itself to a node.
//
// The package does not implement storage RPCs (package node) or the control plane (package
// cluster); it only carries them. A standalone server does not use it.
//
// Invariants:
//
//   - Every startup step is idempotent, and is repeated at the next start after a crash.
//   - A gateway can call only the methods listed in authorize.go, and does not receive the Raft log.
package peer
