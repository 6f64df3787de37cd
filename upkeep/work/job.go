package work

// The names under which jobs store their state on the drives.
const (
	JobRebuild = "rebuild"    // on the replacement drive: rebuild progress
	JobCheck   = "check"      // on every local drive; the newest copy wins
	JobScrub   = "scrub"      // per drive: scrub progress
	JobOrphans = "orphans"    // per drive: the last orphan collection
	JobTombs   = "tombstones" // per drive: the last tombstone scan
	JobMove    = "move"       // on every local drive; the newest copy wins
	JobLost    = "lost"       // on every local drive in a cluster: the lost registers
	JobLeft    = "left"       // per drive: the layout for which moved shards are deleted
	JobRecode  = "recode"     // per drive: re-encoding progress
	JobAging   = "lifecycle"  // per drive: the last lifecycle walk and its results
	JobMerge   = "merge"      // per drive: the last deduplication walk and its results

	JobAgingTime = "lifecycle-time" // on every local drive; the latest time wins

	JobFillOrder  = "fill-order"  // on the destination drives of moves: the mover's request
	JobFillReport = "fill-report" // on the destination drives of moves: their node's progress
)
