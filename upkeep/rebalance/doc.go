// Package rebalance copies data to drives when the members of partitions change.
//
// A drive joins a partition to replace a lost drive (rebuild.go), to take over from a live drive
// (move.go), or to widen the partition (widen.go). It first becomes a member. It then receives its
// rows and shards (fill.go, laterchunks.go), in batches (queue.go, inline.go) that its own node writes
// (delegate.go). It is finally compared with the other members. The progress is stored on the
// destination drive.
//
// Membership changes wait for bucket deletions in progress (deletions.go). A source drive deletes
// each moved shard only after the new copy has been verified (cleanup.go).
package rebalance
