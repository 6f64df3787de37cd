// Package node provides access to local and remote drives. [Drive] is the interface that gateways
// and repair use, regardless of where a drive is. [Set] manages the drives of this process: it
// creates a new cluster from empty directories, opens the drives, detects when one goes offline,
// and reopens it when it returns.
//
// The package makes no decisions about records or placement, and it never formats a directory that
// is not empty.
//
// # Forming a cluster
//
// If all directories are empty, OpenSet generates IDs for a cluster and its drives. It writes an
// identity to each directory, marked as forming and listing all founding drives. If a crash
// interrupts this, the next OpenSet reads that list from any formatted drive and writes the
// remaining identities to the remaining empty directories. The caller completes the process with
// MarkFormed once the control plane has its first state. If one founding drive is already formed,
// OpenSet marks the others as formed too.
//
// In a formed cluster, an empty directory is assumed to be a missing mount and is not touched.
//
// # Offline drives
//
// One goroutine per directory checks it every second, and immediately when its drive reports a
// fault. If the directory has disappeared or been swapped, the drive is closed and reported as
// lost. When the directory is back with the same identity, the drive is reopened and reported as
// returned. It may also return at the path of another offline drive (see moveddrive.go).
//
// A drive whose write or sync has failed is closed, and is reopened after a delay that grows while it
// keeps failing. Reopening recovers from the disk like a restart, so it trusts nothing that the failed
// sync may have dropped. A drive that ran out of space is reopened once there is free space. Only an
// operator can return a drive that was rolled back, or that an operator has quarantined.
//
// A drive whose calls make no progress for a minute is closed too (see hung.go). Its path is neither
// reopened nor formatted until all of these calls have returned.
//
// # Goroutines
//
// The Set owns one watcher goroutine per directory, and one goroutine that detects hangs. Each drive
// has its own goroutines. A goroutine that is blocked on a hung disk can outlive the Set.
package node
