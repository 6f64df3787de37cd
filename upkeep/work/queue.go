package work

import (
	"time"

	"github.com/ostraka/ostraka/node"
)

// seekTime is the mean read latency from which a drive counts as a hard disk.
const seekTime = 2 * time.Millisecond

// QueueDepth returns how many large shards to write to a drive at a time. The depth is doubled for
// a local drive that reads faster than a hard disk, on which more streams would only add seeks.
func (e *Env) QueueDepth(d node.Drive) int {
	if local, ok := node.LocalStatusOf(d); ok {
		if reads := local.Latencies().UncachedRead; reads.Total < seekTime*time.Duration(reads.Count()) {
			return 2 * e.Concurrency
		}
	}
	return e.Concurrency
}
