package admin

import (
	"math"
	"slices"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// recommendedProfile returns the erasure profile that the next plan should widen to, or "" if that plan
// should only rebalance. It is the one source of this advice for the CLI and the console.
//
// A widening cannot be undone, and it raises the number of drives that must remain. It is therefore
// recommended only if the current profile has no parity. The new profile has the parity of a new
// deployment on the same drives. It has fewer data shards if the sizes of the drives differ so much that
// this gives more capacity.
func recommendedProfile(l *adminapi.LayoutReport) string {
	current, err := erasure.ParseProfile(l.Profile)
	if err != nil || current.Parity > 0 || l.Expects > 0 {
		return ""
	}
	var sizes []uint64
	for _, d := range l.Drives {
		if !d.GivenUp {
			sizes = append(sizes, d.Capacity)
		}
	}
	if len(sizes) <= current.N() {
		return ""
	}

	best, err := placement.DefaultProfile(len(sizes))
	if err != nil {
		return ""
	}
	if best.N() <= current.N() { // The default profiles have at most 12 shards.
		best.Data = current.Data + 1 - best.Parity
	}
	if !best.Valid() {
		return ""
	}
	if slices.Contains(sizes, 0) { // A size is unknown.
		return best.String()
	}

	slices.Sort(sizes)
	for p := best; p.Data > 0 && p.N() > current.N(); p.Data-- {
		if objectCapacity(p, sizes) > objectCapacity(best, sizes) {
			best = p
		}
	}
	return best.String()
}

// objectCapacity returns the bytes of objects that fit on drives of the given sizes, which are in
// ascending order. A drive stores at most one shard of an object, so without the i largest drives, the
// others must still hold all but i of its shards.
func objectCapacity(p erasure.Profile, sizes []uint64) float64 {
	var remaining float64
	for _, size := range sizes {
		remaining += float64(size)
	}
	perShard := math.Inf(1)
	for i := range p.N() {
		perShard = min(perShard, remaining/float64(p.N()-i))
		remaining -= float64(sizes[len(sizes)-1-i])
	}
	return perShard * float64(p.Data)
}
