package heal

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// verification is the result of fully verifying a register on all drives that responded. It must
// not be modified once it is stored in the register's retry state (backoffState.verified).
type verification struct {
	state           metadata.Ballot // the verified state
	repairRows      []repairRowRef  // the repair rows at that time; a later row may report new damage
	offline         []uint16        // drives that did not respond and may be missing rows or shards
	spansPartitions bool            // some shards may be on drives outside the register's partition
	epoch           uint64          // the partition's epoch
	layoutNumber    uint64          // the layout number
	// intactData is the data whose shards are intact, apart from those on the offline drives. It is
	// empty if no drive is offline.
	intactData []erasure.DataID
	// requests holds the repair rows that existed before the verification began.
	requests []repairRowRef
}

// Passes processes the work lists of the local drives, starting with the registers that have the
// least remaining redundancy.
type Passes struct {
	*work.Env
	workLists        *Lists
	Tombs            *TombstoneCollector // "Tombs" is short for tombstones, which it removes
	garbageCollector *Garbage
	Lost             *Lost
	Repairs          *Repairs
	// unsettledWriteTimeout is how long a write may stay unsettled (not confirmed for all members).
	// After this time, the write counts as abandoned by its writer.
	unsettledWriteTimeout time.Duration
	Limits                passLimits

	mu               sync.Mutex // guards the fields below
	progress         health.Progress
	passRequestsSeen uint64                   // the value of Lists.passRequests when the lists were last read
	backlog          int                      // registers seen on the lists so far
	waiting          waitingCount             // those of them that wait for offline drives without a backoff
	listsPartlyRead  bool                     // the last pass read only a part of the lists
	backoffs         map[string]*backoffState // registers in backoff, by address
	freeSpace        freeSpaceState
	// returnedAt holds the time at which each drive came back online. An entry exists only while
	// the drive's repairs have priority.
	returnedAt map[uint16]time.Time

	driveReturnCount atomic.Uint64 // number of calls to Passes.prioritizeRepairsOf

	// The fields below are used only by the goroutine that runs passes.
	Gathering time.Duration // how long it took to read the lists
	// The cursors field holds the cursors into each drive's work lists. The readOrderOffset field
	// selects which drive and which list are read first.
	cursors         map[uint16]workListCursors
	readOrderOffset int
	examinations    map[string]examination // by task key; nil unless healing is paused
}

const (
	maxTasksPerPass = 100_000 // registers in one pass
	minBackoff      = 5 * time.Second
	maxBackoff      = 10 * time.Minute
)

// passLimits holds the sizes that tests reduce.
type passLimits struct {
	Pending int // registers per pass; the rest wait for the next pass
	Page    int // work list rows per read
}

// NewPasses returns a Passes. unsettledWriteTimeout is how long a write may stay unsettled (not
// confirmed for all members) before it counts as abandoned by its writer.
func NewPasses(repairer *Repairs, unsettledWriteTimeout time.Duration) *Passes {
	return &Passes{Env: repairer.Env, workLists: repairer.Lists, Tombs: repairer.tombstoneCollector, garbageCollector: repairer.garbageCollector,
		Lost: repairer.lostRecords, Repairs: repairer, unsettledWriteTimeout: unsettledWriteTimeout,
		Limits: passLimits{maxTasksPerPass, work.ListPage}, backoffs: make(map[string]*backoffState),
		cursors:    make(map[uint16]workListCursors),
		returnedAt: make(map[uint16]time.Time)}
}

// Pass processes the work lists of the local drives once. It skips registers that are in backoff.
func (p *Passes) Pass(ctx context.Context) error {
	if p.Layout() == nil {
		return nil
	}
	if err := p.Buckets.ResumeDeletions(ctx); err != nil && ctx.Err() == nil {
		p.Logger.Info("failed to finish a bucket deletion; will retry", "err", err)
	}
	started, passRequests, driveReturnCount := time.Now(), p.workLists.passRequests.Load(), p.driveReturnCount.Load()
	tasks, err := p.readWorkLists(ctx)
	p.Gathering = time.Since(started)
	if err != nil {
		return errs.Wrap("heal.Pass", err)
	}
	paused := p.Paused()
	if paused {
		p.examineDamage(ctx, tasks)
		tasks = nil
	} else {
		p.examinations = nil
	}
	p.mu.Lock()
	p.progress.Pending = len(tasks)
	p.progress.Passes++
	p.passRequestsSeen = passRequests
	readAllLists := !p.listsPartlyRead
	p.mu.Unlock()
	p.runTasks(ctx, tasks, func() bool { return ctx.Err() == nil && !p.Paused() && p.driveReturnCount.Load() == driveReturnCount })
	p.refillLostList(readAllLists && !paused && !p.Paused() && ctx.Err() == nil && p.driveReturnCount.Load() == driveReturnCount)
	if len(tasks) >= p.Limits.Pending || len(tasks) > 0 && p.driveReturnCount.Load() != driveReturnCount { // there may be more
		p.workLists.Nudge()
	}
	return errs.Wrap("heal.Pass", ctx.Err())
}

// runTasks repairs the tasks in the order of their urgency, for as long as mayContinue returns true.
func (p *Passes) runTasks(ctx context.Context, tasks []*repairTask, mayContinue func() bool) {
	if len(tasks) == 0 {
		return
	}
	p.markOwnTasks(tasks)
	queue := newTaskQueue(tasks)
	driveCatchingUp := slices.ContainsFunc(tasks, func(task *repairTask) bool { return task.missedByReturnedDrive })
	largeSlots := make(chan struct{}, p.Concurrency)
	pool := &workerPool{busy: p.Concurrency, most: min(max(maxRepairWorkers, p.Concurrency), len(tasks)), hasRequests: p.Pace.HasRequests}

	pool.run(func() bool {
		if !mayContinue() {
			return false
		}
		for _, task := range queue.takeUnmeasured(measureBatchSize) {
			pool.measure(ctx, func(ctx context.Context) { p.measureRedundancy(ctx, task) })
			queue.addMeasured(task)
		}
		task := queue.next()
		if task == nil { // Other workers may have taken the tasks that this one has measured.
			return queue.hasUnmeasured()
		}
		if !task.small {
			largeSlots <- struct{}{}
			defer func() { <-largeSlots }()
		}

		ctx := ctx
		if driveCatchingUp && (task.missedByReturnedDrive || task.redundancy <= 0) {
			ctx = work.WithPriority(ctx)
		}
		pool.measure(ctx, func(ctx context.Context) {
			if mayContinue() && p.Pace.Take(ctx, work.NominalBytes) == nil {
				p.runTask(ctx, task)
			}
		})
		return true
	})
}

// markOwnTasks marks the tasks with which this process starts. The nodes of a partition have the same
// tasks, and would otherwise all write the same shards at the same time. A hash of the key therefore
// assigns each task to one of the online members that have the register.
func (p *Passes) markOwnTasks(tasks []*repairTask) {
	layout := p.Layout()
	online := p.onlineDrives(layout)
	local := make(map[uint16]bool)
	for _, drive := range p.Open() {
		local[drive.Num()] = true
	}

	var candidates []uint16
	for _, task := range tasks {
		group := layout.Group(layout.PartitionOf(task.Addr.Bucket, task.Addr.Key))
		listsAllMembers := len(task.positions) >= len(group.Drives)
		candidates = candidates[:0]
		for pos, driveNum := range group.Drives {
			if online[driveNum] && (listsAllMembers || !slices.Contains(task.positions, uint8(pos))) {
				candidates = append(candidates, driveNum)
			}
		}
		task.own = len(candidates) == 0 || local[candidates[xxh3.HashString(task.Key)%uint64(len(candidates))]]
	}
}

const (
	// smallTaskBytes is the most data that a register may have for its repair to overlap with more than
	// Env.Concurrency others.
	smallTaskBytes = 2 << 20
	// noDataRedundancy is the redundancy assigned to a register without data, which needs only its
	// rows repaired.
	noDataRedundancy = 1 << 10
	// maxDataIDsPerRegister limits how many data IDs of a register are examined. maxChunksPerDataID
	// limits how many chunks of each are examined.
	maxDataIDsPerRegister, maxChunksPerDataID = 16, 16
	// measureBatchSize is the number of tasks whose redundancy is measured before each repair.
	measureBatchSize = 32
)

// measureRedundancy measures a register's remaining redundancy by counting its existing shards. It
// is cheap, because it reads only rows. If it fails, the estimate is unchanged.
func (p *Passes) measureRedundancy(ctx context.Context, task *repairTask) {
	layout := p.Layout()
	group := layout.Group(layout.PartitionOf(task.Addr.Bucket, task.Addr.Key))
	view, err := p.Meta.Read(ctx, group, task.Addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return
	}
	redundancy, dataCount := noDataRedundancy, 0
	var size int64
	errLimitReached := errors.New("stopped measuring an object's redundancy: it has too many versions or parts")
	err = p.Versions(group, task.Addr, view, work.ExistingThroughout).EachData(ctx, nil, func(data *metadata.Data) error {
		size += data.Size
		for chunkIndex := range min(data.Chunks(), maxChunksPerDataID) {
			redundancy = min(redundancy, p.Spare(ctx, layout, group, data, chunkIndex))
		}
		if dataCount++; dataCount == maxDataIDsPerRegister {
			return errLimitReached
		}
		return ctx.Err()
	})
	if err == nil || errors.Is(err, errLimitReached) {
		task.redundancy = redundancy
	}
	task.small = err == nil && size <= smallTaskBytes
}
