package heal

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	auditAtOnce = 8 // registers that an audit verifies concurrently
	// auditTries is the number of attempts per register. An attempt can find too few shards because the
	// write is still in flight, or because the shards are being moved.
	auditTries = 3
	// maxAuditFindings is the number of findings after which an audit stops, because the answer is clear.
	maxAuditFindings = 32
)

// reliance is the extent to which data needs the drives that are to be removed, in ascending order.
type reliance uint8

const (
	independent reliance = iota
	weakened
	unverified
	dependent
)

// audit is a call of Audit in progress.
type audit struct {
	*work.Env
	drives     map[uint16]node.Drive // the online drives
	rebuilding map[uint16]bool
	without    []uint16

	mu     sync.Mutex      // guards the fields below
	found  map[string]bool // registers that are counted in result
	result health.Audit
}

// Audit verifies that the registers on the work lists of the online drives, local or remote, can be
// read without the given drives. It covers every write that was acknowledged before the call, and
// reads shards regardless of the pause and the rate limit of healing.
//
// Audit judges each register by its current shards instead of waiting for its repair. It therefore
// succeeds under a write load that never lets the lists become empty.
func Audit(ctx context.Context, e *work.Env, online map[uint16]node.Drive, rebuilding map[uint16]bool, without []uint16) health.Audit {
	var silent []uint16
	a := &audit{Env: e, drives: online, rebuilding: rebuilding, without: without, found: map[string]bool{}}
	var running sync.WaitGroup
	slots, complete := make(chan struct{}, auditAtOnce), true
	// A decision moves a register from the first list to the second, so the opposite order could miss it.
	for _, read := range []listReader{readUnsettled, readRepairs} {
		silent = append(silent, a.eachListed(ctx, read, func(row metadata.RepairRow) bool {
			if complete = complete && ctx.Err() == nil && !a.hasEnough(); complete && a.isSuspect(row) {
				slots <- struct{}{}
				running.Go(func() {
					defer func() { <-slots }()
					a.check(ctx, row.Address)
				})
			}
			return complete
		})...)
	}
	running.Wait()
	a.result.Without, a.result.Complete = without, complete && ctx.Err() == nil
	slices.Sort(silent)
	a.result.Silent = slices.Compact(silent)
	return a.result
}

func (a *audit) removes(num uint16) bool { return slices.Contains(a.without, num) }
func (a *audit) remains(num uint16) bool { return a.drives[num] != nil && !a.removes(num) }

func (a *audit) hasEnough() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.found) >= maxAuditFindings
}

// isSuspect reports whether a row casts doubt on a drive that the decision relies on. The rows that
// accumulate while a drive is offline list only that drive, and need no verification.
func (a *audit) isSuspect(row metadata.RepairRow) bool {
	l := a.Layout()
	g := l.Group(l.PartitionOf(row.Address.Bucket, row.Address.Key))
	all := true // A row that lists every member also stands for chunks in other partitions.
	for pos, num := range g.Drives {
		listed := slices.Contains(row.Positions, uint8(pos))
		if listed && a.remains(num) && !a.rebuilding[num] {
			return true
		}
		all = all && listed
	}
	return all || len(row.Positions) == 0
}

// check verifies one register and adds it to the result.
func (a *audit) check(ctx context.Context, addr metadata.Address) {
	is := a.verifyRegister(ctx, addr)
	if is == independent {
		return
	}
	if _, exists, err := a.Buckets.BucketEpoch(ctx, addr.Bucket); err == nil && !exists {
		return
	}
	for try := 1; try < auditTries && retry.Sleep(ctx, markSettleTime); try++ {
		if is = a.verifyRegister(ctx, addr); is == independent {
			return
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	key := string(append(addr.AppendTo(nil), byte(is)))
	if !a.found[key] {
		f := [...]*health.Finding{weakened: &a.result.Weakened, unverified: &a.result.Unverified, dependent: &a.result.Dependent}[is]
		a.found[key], f.Count, f.Example = true, f.Count+1, fmt.Sprintf("bucket %d, key %q", addr.Bucket, addr.Key)
	}
}

func (a *audit) verifyRegister(ctx context.Context, addr metadata.Address) (is reliance) {
	l := a.Layout()
	g := l.Group(l.PartitionOf(addr.Bucket, addr.Key))
	views := a.candidates(ctx, g, addr)
	if views == nil {
		return unverified
	}
	for _, view := range views {
		err := a.Bodies(ctx, g, addr, view, func(d *metadata.Data) error {
			for i := uint32(0); i < d.Chunks() && is != dependent && ctx.Err() == nil; i++ {
				is = max(is, a.verifyChunk(ctx, work.ChunkGroup(l, g, d, i), d, work.ChunkOf(addr, d, i)))
			}
			return ctx.Err()
		})
		if err != nil {
			is = max(is, unverified)
		}
	}
	return is
}

// candidates returns the states of a register that a read could return, or nil if they are unknown.
// Without a write quorum, a read cannot settle an interrupted write, so the members' rows are used.
func (a *audit) candidates(ctx context.Context, g placement.Group, addr metadata.Address) []*metadata.View {
	members := slices.DeleteFunc(slices.Clone(g.Drives), func(num uint16) bool { return a.drives[num] == nil })
	if len(members) >= g.Quorum.W {
		view, err := a.Meta.Read(ctx, g, addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
		if err != nil {
			return nil
		}
		return []*metadata.View{view}
	}
	views, replies := []*metadata.View{}, 0
	for _, num := range members {
		header := metadata.Header{Drive: num, Partition: g.Partition, Epoch: g.Epoch, BucketEpoch: ^uint64(0)}
		r, err := a.drives[num].Read(ctx, &metadata.ReadRequest{Header: header, Address: addr})
		if err != nil {
			continue
		}
		replies++
		if r.Row != nil && !slices.ContainsFunc(views, func(v *metadata.View) bool { return v.State.ID == r.Row.State.ID }) {
			views = append(views, &metadata.View{State: &r.Row.State, Ballot: r.Row.Ballot})
		}
	}
	if replies < g.Quorum.R {
		return nil
	}
	return views
}

// verifyChunk reads the shards of a chunk on the remaining drives, until it has found enough.
func (a *audit) verifyChunk(ctx context.Context, g placement.Group, d *metadata.Data, c erasure.Chunk) reliance {
	places, err := work.PlacesOf(g, d)
	if err != nil {
		return unverified
	}
	holders := make([][]uint16, len(places)) // by shard: the source drive of a move, and the member
	k, want := int(d.Profile.Data), 0
	for j, pos := range places {
		holders[j] = []uint16{g.Drives[pos]}
		if former, ok := g.FormerAt(pos); ok {
			holders[j] = []uint16{former, g.Drives[pos]}
		}
		for _, num := range holders[j] {
			if a.removes(num) && a.drives[num] != nil {
				want = placement.ShardQuorum(d.Profile, g.Spread)
			} else if a.removes(num) {
				want = max(want, k)
			}
		}
	}
	var shards [shardIntact + 1]int
	for j := 0; j < len(holders) && shards[shardIntact] < want; j++ {
		shards[a.verifyShard(ctx, holders[j], c, j)]++
	}
	switch intact := shards[shardIntact]; {
	case intact >= want:
		return independent
	case intact >= k:
		return weakened
	case intact+shards[shardUnread] >= k:
		return unverified
	case len(holders)-shards[shardMissing] < k:
		return independent // The data is already lost, and must not block the rebuild of other data.
	}
	return dependent
}

// shardEvidence is the result of verifying one shard, from worst to best.
type shardEvidence uint8

const (
	shardMissing  shardEvidence = iota
	shardPossible               // partly damaged, or on a drive that does not count
	shardUnread                 // on a remaining drive that failed to respond
	shardIntact
)

func (a *audit) verifyShard(ctx context.Context, holders []uint16, c erasure.Chunk, j int) (is shardEvidence) {
	for _, num := range holders {
		if !a.remains(num) {
			is = max(is, shardPossible)
			continue
		}
		switch err := a.drives[num].VerifyShard(ctx, c, j, func(context.Context, int) error { return nil }); {
		case err == nil:
			return shardIntact
		case errs.Is(err, errs.Corrupt):
			is = max(is, shardPossible)
		case !errs.Is(err, errs.NotFound):
			is = shardUnread
		}
	}
	return is
}
