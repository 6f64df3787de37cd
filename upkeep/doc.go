// Package upkeep runs the background work: it repairs missing and corrupt data, collects garbage,
// moves data to the drives that it belongs on, and verifies that nothing is missing. None of it is
// on the path of a request.
//
// Read the subpackages in this order. Each depends only on those above it.
//
//	health     status types and settings
//	safety     the decision whether drives can be taken out of service
//	work       shared infrastructure: drive calls with timeouts, rate limit, loops, job state
//	sweep      resumable walks over all registers or shards
//	heal       repair queues, repair of single registers, garbage collection, returning drives
//	verify     integrity checks and scrubs
//	lost       the list of objects that a loss of drives has affected
//	rebalance  rebuilding lost drives, moving data between drives, widening partitions
//	recode     re-encoding data whose profile no longer matches its storage class
//	lifecycle  expiration and transitions by lifecycle rules
//	merge      deduplication of identical versions
//	replicate  bucket replication to other stores; a feature module runs it
//	upkeep     Runner, which wires them together
//
// The package schedules, limits and tracks this work. It makes no decisions about records: it reads
// the chosen state from a quorum and installs rows through the register's own repair. It rebuilds
// only data that a chosen record references, and deletes only data that a chosen record lists as
// dead.
//
// Invariants:
//
//   - A repair row is cleared only after the data was read back and verified.
//   - Data is never deleted merely because no reference to it was found.
//   - Each pass and each job works on at most Config.Concurrency registers at a time.
//   - All work shares one rate limiter.
package upkeep
