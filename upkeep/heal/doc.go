// Package heal repairs rows and shards that a drive missed while it was offline and shards that
// fail their checksums. It also collects dead data (data that no record references any more) and
// tombstones.
//
// # Work lists
//
// All work lists are stored durably on the drives (worklists.go). There are three:
//
//   - Repair rows: a member of a register's partition is missing the row or a shard.
//   - Unsettled marks: a write was accepted, and a crash may have occurred before its decision.
//   - Garbage: dead data whose shards must be deleted.
//
// The lists are processed at startup, when a drive returns, when a read queues a repair (Nudge), on
// request, and periodically. Each register is repaired as a whole (register.go, shards.go):
//
//	read from a quorum
//	→ verify every shard of every chunk of every version
//	→ rebuild bad shards, persist them and read them back
//	→ update the rows → delete dead data → clear the list entries
//
// The decisions between these steps are pure functions (repairplan.go).
//
// Registers with the least remaining redundancy come first (pass.go). The order is first estimated
// from the repair rows and then refined by counting shards.
//
// A register cannot be fully repaired if drives are offline or full, or if too few shards remain.
// It then keeps its repair rows and is retried with exponential backoff. The backoff ends when a
// drive returns or has free space again (freespace.go). A stored timestamp in the future is not
// trusted, because the clock must have been set back. A register that only waits for offline drives
// is not retried, and its shards are not read again (waiting.go).
//
// # Returning drives
//
// A drive that was offline is compared with the others by digests, and only the differences are
// examined (returned.go).
//
// # Data loss
//
// If a chunk cannot be rebuilt, package loss decides whether it is lost. A lost register keeps its
// repair row and is retried, because a shard may still reappear. Its rows and its other chunks are
// repaired as usual, and nothing is deleted.
//
// Lost data does not block a rebuild or an integrity check. In the finished job, the counter Bad
// then exceeds the counter Repaired by the number of lost registers. The state is degraded, and the
// status lists up to ten such registers (lost.go), until they are repaired, overwritten, deleted or
// written off. A written-off register leaves the work lists, and each check retries it (writeoff.go).
// While healing is paused, the damage that reads report is still examined for losses (paused.go).
//
// # Garbage collection
//
// Dead data is deleted from the online drives through the work lists (garbage.go). Once a day,
// according to a timestamp on each drive, unreferenced shards older than a day are examined
// (orphan.go). They include the dead data of a drive that was offline. They are deleted if a
// consensus round on their register shows that no write can still reference them. A tombstone is
// dropped soon after the deletion, once all members have it as decided (tombstones.go). If
// too few drives respond, nothing is deleted: the item is counted as blocked and retried.
package heal
