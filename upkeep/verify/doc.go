// Package verify checks that no data is missing or corrupt.
//
// The integrity check (check.go) compares every register on all members and verifies the checksums
// of every shard. The state is healthy if a check finished within the scrub period with nothing
// left to repair, no drive has been offline or replaced since, and no work is pending. The result
// survives restarts. In a cluster, one process coordinates the check for all (coordinator.go). Data
// written since the last check is reported separately (coverage.go), and a new check starts
// automatically before the last one is too old. A drive that goes offline invalidates the result,
// and a partial check restores it (partial.go).
//
// Scrubs (scrub.go) verify each drive's shards independently, spread evenly over a period. A check
// that starts only because the last one is old therefore reads no shards, unless the scrubs are
// late or most shards are newer than the last scrub. A check that must read the shards starts a
// scrub round on every drive (rounds.go).
//
// Package heal repairs the damage that either finds, immediately or through a repair row.
package verify
