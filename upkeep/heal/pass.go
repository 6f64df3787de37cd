package heal

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// sound is the result of fully verifying a register on all drives that responded. It must not be
// modified once it is stored in the register's retry state (pause.sound).
type sound struct {
	state  metadata.Ballot // the verified state
	asked  []asked         // the repair rows at that time; a later row may report new damage
	away   []uint16        // drives that did not respond and may be missing rows or shards
	wide   bool            // some shards may be on drives outside the register's partition
	epoch  uint64          // the partition's epoch
	layout uint64          // the layout number
}

// Passes processes the work lists of the local drives, starting with the registers that have the
// least remaining redundancy.
type Passes struct {
	*work.Env
	lists   *Lists
	Tombs   *Tombs
	garbage *Garbage
	Lost    *Lost
	Repairs *Repairs
	// settleAfter is how long a write may stay unsettled (not confirmed for all members). After
	// this time, the write counts as abandoned by its writer.
	settleAfter time.Duration
	Limits      limits

	mu       sync.Mutex // guards the fields below
	progress health.Progress
	read     uint64            // the value of Lists.asked when the lists were last read
	backlog  int               // registers seen on the lists so far
	partial  bool              // the last pass read only a part of the lists
	retry    map[string]*pause // registers in backoff, by address
	room     room
	// returnedAt holds the time at which each drive came back online. An entry exists only while
	// the drive's repairs have priority.
	returnedAt map[uint16]time.Time

	returns atomic.Uint64 // number of calls to Passes.prioritize

	// The fields below are used only by the goroutine that runs passes.
	Gathering time.Duration // how long it took to read the lists
	// The from field holds the cursors into each drive's work lists. The turn field selects which
	// drive and which list are read first.
	from map[uint16]places
	turn int
}

const (
	maxPending   = 100_000 // registers in one pass
	firstPause   = 5 * time.Second
	longestPause = 10 * time.Minute
)

// limits holds the sizes that tests reduce.
type limits struct {
	Pending int // registers per pass; the rest wait for the next pass
	Page    int // work list rows per read
}

// NewPasses returns a Passes. settleAfter is how long a write may stay unsettled (not confirmed for
// all members) before it counts as abandoned by its writer.
func NewPasses(r *Repairs, settleAfter time.Duration) *Passes {
	return &Passes{Env: r.Env, lists: r.Lists, Tombs: r.tombs, garbage: r.garbage, Lost: r.lost, Repairs: r, settleAfter: settleAfter,
		Limits: limits{maxPending, work.ListPage}, retry: make(map[string]*pause), from: make(map[uint16]places),
		returnedAt: make(map[uint16]time.Time)}
}

// Pass processes the work lists of the local drives once. It skips registers that are in backoff.
func (h *Passes) Pass(ctx context.Context) error {
	if h.Layout() == nil {
		return nil
	}
	if err := h.Buckets.ResumeDeletions(ctx); err != nil && ctx.Err() == nil {
		h.Logger.Info("failed to finish a bucket deletion; will retry", "err", err)
	}
	begun, asked, returns := time.Now(), h.lists.asked.Load(), h.returns.Load()
	tasks, err := h.readWorkLists(ctx)
	h.Gathering = time.Since(begun)
	if err != nil {
		return errs.Wrap("heal.Pass", err)
	}
	if h.Paused() {
		tasks = nil
	}
	h.mu.Lock()
	h.progress.Pending = len(tasks)
	h.progress.Passes++
	h.read = asked
	h.mu.Unlock()
	q := newQueue(tasks)
	catchingUp := slices.ContainsFunc(tasks, func(t *task) bool { return t.catchUp })
	var wg sync.WaitGroup
	for range min(h.Concurrency, len(tasks)) {
		wg.Go(func() {
			for ctx.Err() == nil && !h.Paused() && h.returns.Load() == returns {
				for _, t := range q.takeUnmeasured(lookAhead) {
					h.measureRedundancy(ctx, t)
					q.addMeasured(t)
				}
				t := q.next()
				if t == nil {
					return
				}
				ctx := ctx
				if catchingUp && (t.catchUp || t.spare <= 0) {
					ctx = work.WithPriority(ctx)
				}
				if h.Pace.Take(ctx, work.NominalBytes) != nil {
					return
				}
				h.repairRecord(ctx, t)
			}
		})
	}
	wg.Wait()
	if len(tasks) >= h.Limits.Pending || len(tasks) > 0 && h.returns.Load() != returns { // there may be more
		h.lists.Nudge()
	}
	return errs.Wrap("heal.Pass", ctx.Err())
}

const (
	// noBodies is the redundancy assigned to a register without data, which needs only its rows
	// repaired.
	noBodies = 1 << 10
	// maxMeasuredData limits how many data IDs of a register are examined. maxMeasuredChunks limits
	// how many chunks of each are examined.
	maxMeasuredData, maxMeasuredChunks = 16, 16
	// lookAhead is the number of tasks whose redundancy is measured before each repair.
	lookAhead = 32
)

// measureRedundancy measures a register's remaining redundancy by counting its existing shards. It
// is cheap, because it reads only rows. If it fails, the estimate is unchanged.
func (h *Passes) measureRedundancy(ctx context.Context, t *task) {
	l := h.Layout()
	g := l.Group(l.PartitionOf(t.Addr.Bucket, t.Addr.Key))
	view, err := h.Meta.Read(ctx, g, t.Addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return
	}
	spare, bodies := noBodies, 0
	enough := errors.New("enough")
	err = h.Bodies(ctx, g, t.Addr, view, func(d *metadata.Data) error {
		for i := range min(d.Chunks(), maxMeasuredChunks) {
			spare = min(spare, h.Spare(ctx, l, g, d, i))
		}
		if bodies++; bodies == maxMeasuredData {
			return enough
		}
		return ctx.Err()
	})
	if err == nil || errors.Is(err, enough) {
		t.spare = spare
	}
}
