// Package reconfig changes the members of partitions: one drive replaces another, or drives join to
// widen a partition. "Change of membership" in docs/internals/protocol.md describes the protocol
// and why it is safe. The package stores no data and does not order writes. Reading and writing
// records does not depend on it.
//
// change.go is the state machine for one partition, without I/O. The simulation in package metadata
// runs it with lost and duplicated messages and with concurrent writers.
//
// swap.go is the driver. It probes the drives and wedges them, which stops them from serving the
// current epoch. It then copies the rows that differ, installs the next epoch and publishes it.
//
// join.go reinstates a member that was offline when an epoch started. leave.go removes the rows of
// a drive that is no longer a member. survival.go determines whether a partition survives the
// permanent loss of members.
package reconfig
