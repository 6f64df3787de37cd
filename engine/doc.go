// Package engine assembles the storage side of a server: the local drives, the control plane, the
// metadata client, the object store and the background work, either standalone or as a node of a
// cluster. It opens no listeners and reads no settings. The file system, clock, network and gossip
// are injected, so that the simulation runs the same code as a server.
//
// Read it in this order:
//
//	engine.go    Engine: the components between drives and requests, and their startup and shutdown
//	drives.go    the local drives: their partitions, and notifications when one fails or returns
//	control.go   the control plane as requests, repairs and moves use it
//	cluster.go   Cluster: the other processes, implemented by Alone and Nodes
//	nodes.go     Nodes: which nodes and drives are online
//	starts.go    detection of copied nodes and rolled-back drives
//	replace.go   drive replacement
//
// Invariants: no drive serves requests before the control plane has provided its partition
// membership, and a drive that was replaced or rolled back never serves any.
package engine
