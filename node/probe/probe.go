// Package probe finds the drives that may have a shard, and turns their responses into evidence. It
// draws no conclusions: inspection, loss classification, repairs, audits and checks each decide what
// the evidence means for them.
package probe

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// ErrStaleLayout means that data was written to a wider partition than the local layout has.
var ErrStaleLayout = errs.E("probe.Locate", errs.Stale,
	"this node's layout is out of date: an object has more shards than its partition has drives")

// Holders are the drives that may have one shard.
type Holders struct {
	Member uint16 // the drive that is responsible for the shard
	Source uint16 // the drive from which the shard is being moved to Member, or 0
}

// All returns the member, followed by the source if there is one.
func (h Holders) All() []uint16 {
	if h.Source == 0 {
		return []uint16{h.Member}
	}
	return []uint16{h.Member, h.Source}
}

// Locate returns the holders of each shard of a chunk of d, by shard index. g is the chunk's group.
// The only error is ErrStaleLayout.
func Locate(g placement.Group, d *metadata.Data) ([]Holders, error) {
	positions := g.Places(d.Profile, d.Width, d.ID)
	if len(positions) != d.Profile.N() {
		return nil, ErrStaleLayout
	}
	holders := make([]Holders, len(positions))
	for index, pos := range positions {
		holders[index].Member = g.Drives[pos]
		holders[index].Source, _ = g.SourceAt(pos)
	}
	return holders, nil
}

// ChunkOf returns the description of chunk i of d, without its owner.
func ChunkOf(d *metadata.Data, i uint32) erasure.Chunk {
	c := erasure.Chunk{Data: d.ID, Index: i, Profile: d.Profile, Size: d.Size}
	if !d.Inline() {
		c.Size = min(d.Size-int64(i)*d.ChunkSize, d.ChunkSize)
	}
	return c
}

// Evidence is what one drive's response shows about a shard. Only Intact, Missing and Damaged are
// facts. The other values leave the shard's state unknown, and must never count toward a loss.
type Evidence uint8

// These are the values of Evidence.
const (
	Failed     Evidence = iota // The call failed for a reason that is not listed here.
	Offline                    // The drive was not called.
	Slow                       // The call timed out.
	Unreadable                 // The drive is faulty, or returns no shard data.
	Missing
	Damaged // This includes bad sectors. The shard may still have intact blocks.
	Intact  // The check found no damage.
)

// evidenceOf returns the evidence in the error of a Check.
func evidenceOf(err error) Evidence {
	if err == nil {
		return Intact
	}
	switch errs.KindOf(err) {
	case errs.NotFound:
		return Missing
	case errs.Corrupt:
		return Damaged
	case errs.Drive:
		return Unreadable
	case errs.Timeout:
		return Slow
	}
	return Failed
}

// Check examines one shard on a drive. It returns a zero ShardStat if it does not call StatShard.
type Check func(ctx context.Context, d node.Drive, c erasure.Chunk, index int) (disk.ShardStat, error)

// Stat is the Check that confirms that a shard exists and has the right length.
func Stat(ctx context.Context, d node.Drive, c erasure.Chunk, index int) (disk.ShardStat, error) {
	return d.StatShard(ctx, c.Shard(index))
}

// Verify returns the Check that reads a shard and verifies every checksum. It calls throttle with
// the length of each read.
func Verify(throttle func(context.Context, int) error) Check {
	return func(ctx context.Context, d node.Drive, c erasure.Chunk, index int) (disk.ShardStat, error) {
		return disk.ShardStat{}, d.VerifyShard(ctx, c, index, throttle)
	}
}

// Unthrottled is the throttle that never waits.
func Unthrottled(context.Context, int) error { return nil }

// Result is the outcome of probing one drive for one shard.
type Result struct {
	Evidence Evidence
	Num      uint16
	Drive    node.Drive // nil if the drive is offline
	Stat     disk.ShardStat
	Err      error // the error of the Check, if it was called
}

// Prober probes drives for shards.
type Prober struct {
	Drive func(num uint16) (node.Drive, bool) // returns false for an offline drive
	Check Check
}

// On probes one drive for the shard of c with the given index.
func (p Prober) On(ctx context.Context, num uint16, c erasure.Chunk, index int) Result {
	drive, online := p.Drive(num)
	if !online {
		return Result{Evidence: Offline, Num: num}
	}
	stat, err := p.Check(ctx, drive, c, index)
	return Result{Evidence: evidenceOf(err), Num: num, Drive: drive, Stat: stat, Err: err}
}

// Results are the outcomes of probing the holders of one shard, in order.
type Results []Result

// Find probes the given drives in order, until one has an intact shard.
func (p Prober) Find(ctx context.Context, drives []uint16, c erasure.Chunk, index int) (results Results) {
	for _, num := range drives {
		results = append(results, p.On(ctx, num, c, index))
		if results.Has(Intact) {
			break
		}
	}
	return results
}

// Last returns the last result with the given evidence.
func (r Results) Last(evidence Evidence) (result Result, found bool) {
	for i := len(r) - 1; i >= 0; i-- {
		if r[i].Evidence == evidence {
			return r[i], true
		}
	}
	return Result{}, false
}

// Has reports whether any result has the given evidence.
func (r Results) Has(evidence Evidence) bool {
	_, found := r.Last(evidence)
	return found
}

// Count returns the number of results with any of the given kinds of evidence.
func (r Results) Count(kinds ...Evidence) (n int) {
	for i := range r {
		if slices.Contains(kinds, r[i].Evidence) {
			n++
		}
	}
	return n
}

// Unknown returns the number of results that leave the shard's state unknown.
func (r Results) Unknown() int { return len(r) - r.Count(Intact, Missing, Damaged) }
