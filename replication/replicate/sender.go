package replicate

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	pollEvery  = 50 * time.Millisecond // interval for polling the drives' recent marks
	quietEvery = time.Second           // interval for reading the replication rules
	cleanEvery = 5 * time.Minute       // interval for dropping the marks of buckets without rules
	findEvery  = 10 * time.Second      // interval for looking for buckets with marks in the local drives' indexes
	laneLinger = 90 * time.Second      // how long a bucket keeps its lanes after its last mark was seen
	page       = 256                   // index rows per call
)

// Sender replicates the partitions of one process's drives.
type Sender struct {
	// Freshness, if set, makes a delivery wait for the settings that the drives' nodes report, such as a
	// revoked grant. Set it before Run.
	Freshness freshness.Source

	env          *work.Env
	store        *object.Store
	marks        object.Replicator
	destinations Destinations
	leads        func() bool
	largeSize    int64       // the size from which an object counts as large
	survey       work.Signal // requests a survey
	inspector    Inspector   // if nil, no copies are verified
	records      Records

	mu       sync.Mutex           // guards the fields below
	surveys  uint64               // the number of surveys that have started
	plans    map[uint64]*plan     // of the buckets with rules, by bucket ID
	marked   map[uint64]time.Time // when marks were last seen, by bucket ID
	lanes    map[laneID]*lane
	retired  map[laneID]LaneStatus // the statistics of lanes that have stopped for lack of work
	progress map[laneID]*progress
	fenced   map[uint64]uint64      // the bucket epoch that this process has fenced, by bucket ID
	probes   map[string]*probeState // by recordKey
}

// laneID identifies a destination of a bucket.
type laneID struct {
	bucket      uint64
	destination string
}

// New returns a Sender. leads reports whether this process performs the cluster-wide tasks.
func New(env *work.Env, store *object.Store, destinations Destinations, leads func() bool) *Sender {
	return &Sender{env: env, store: store, marks: object.NewReplicator(store), destinations: destinations, leads: leads,
		largeSize: largeSize, survey: work.NewSignal(), records: new(MemoryRecords), probes: map[string]*probeState{},
		plans: map[uint64]*plan{}, marked: map[uint64]time.Time{}, retired: map[laneID]LaneStatus{},
		lanes: map[laneID]*lane{}, progress: map[laneID]*progress{}, fenced: map[uint64]uint64{}}
}

// Run replicates until ctx is done, and waits for its goroutines before it returns.
func (s *Sender) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	s.loadPlans()
	clean, backfill := work.NewSignal(), work.NewSignal()
	running.Go(func() {
		work.Every(ctx, s.env.Logger, clean, cleanEvery, "failed to clear the replication backlog of deleted rules; will retry", s.clean)
	})
	running.Go(func() {
		work.Every(ctx, s.env.Logger, backfill, time.Minute, "failed to mark existing objects for replication; will retry", s.backfill)
	})
	running.Go(func() { s.surveyAll(ctx) })
	running.Go(func() { s.probeAll(ctx) })
	running.Go(func() { s.verifyAll(ctx) })
	running.Go(func() { s.findMarked(ctx, &running) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	var read time.Time
	for active := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		var changed <-chan struct{}
		if now := time.Now(); !active || now.Sub(read) >= quietEvery {
			changed = s.env.NextChange()
			read = now
			plans, removed := s.loadPlans()
			if s.updateLanes(ctx, &running); removed {
				clean.Kick()
			}
			if active = len(plans) > 0; active {
				s.survey.Kick()
			}
			if slices.ContainsFunc(plans, func(p *plan) bool { return len(p.backfills) > 0 }) {
				backfill.Kick()
			}
		}
		if active {
			s.offerRecent(ctx, &running)
			timer.Reset(pollEvery)
		} else { // No bucket has rules.
			tick.AwaitChange(ctx, changed, time.Minute)
			timer.Reset(0)
		}
	}
}

// loadPlans reads the replication rules, and reports whether a destination has been removed.
func (s *Sender) loadPlans() (plans []*plan, removed bool) {
	for _, b := range s.marks.Buckets() {
		plans = append(plans, s.planOf(b))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(plans) == len(s.plans) && !slices.ContainsFunc(plans, func(p *plan) bool { return s.plans[p.bucket.ID] != p }) {
		return plans, false
	}
	was := s.plans
	s.plans = make(map[uint64]*plan, len(plans))
	for _, p := range plans {
		s.plans[p.bucket.ID] = p
	}
	for id, p := range was {
		removed = removed || slices.ContainsFunc(p.statuses, func(x Status) bool { return !s.plans[id].has(x.Destination) })
	}
	maps.DeleteFunc(s.progress, func(id laneID, _ *progress) bool { return !s.plans[id.bucket].has(id.destination) })
	maps.DeleteFunc(s.retired, func(id laneID, _ LaneStatus) bool { return !s.plans[id.bucket].has(id.destination) })
	maps.DeleteFunc(s.fenced, func(id, _ uint64) bool { return s.plans[id] == nil })
	return plans, removed
}

// updateLanes applies the rules to the lanes, and stops the lanes that have no rule or no work.
func (s *Sender) updateLanes(ctx context.Context, running *sync.WaitGroup) {
	share := sync.OnceValue(s.share)
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.marked, func(_ uint64, seen time.Time) bool { return time.Since(seen) > laneLinger })
	for id, l := range s.lanes {
		p := s.plans[id.bucket]
		_, marked := s.marked[id.bucket]
		if p.has(id.destination) && p.sends() && (marked || !l.idle()) {
			p.configure(l, share)
			l.offerRetries()
			continue
		}
		l.stop()
		if delete(s.lanes, id); p.has(id.destination) {
			s.retired[id] = l.statistics()
		}
	}
	for id := range s.marked {
		s.startLanes(ctx, id, running)
	}
}

// configure applies the plan to one of its lanes. share returns the fraction of the bandwidth limits that
// this process may use.
func (p *plan) configure(l *lane, share func() float64) {
	rules, fraction := p.bucket.Config.Replication(), 1.0
	if p.limited {
		fraction = share()
	}
	l.setLimits(rules, fraction)
	l.setRules(rules, p.statuses[slices.IndexFunc(p.statuses, func(s Status) bool { return s.Destination == l.id.destination })].rules)
}

// startLanes starts the missing lanes of a bucket. The caller holds s.mu.
func (s *Sender) startLanes(ctx context.Context, bucket uint64, running *sync.WaitGroup) {
	p, share := s.plans[bucket], sync.OnceValue(s.share)
	for i := 0; p.sends() && i < len(p.statuses); i++ {
		id := laneID{bucket, p.statuses[i].Destination}
		if s.lanes[id] != nil {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		l := newLane(s, id, s.statistics(p, id), stop)
		p.configure(l, share)
		s.lanes[id] = l
		running.Go(func() { l.run(ctx) })
	}
}

// findMarked starts the lanes of the buckets that the drives' indexes list. It also reads the other nodes'
// drives, because the responsible drive may be missing a key.
func (s *Sender) findMarked(ctx context.Context, running *sync.WaitGroup) {
	var readAll time.Time
	for ok := true; ok; ok = retry.Sleep(ctx, tick.Within(findEvery)) {
		s.mu.Lock()
		active := len(s.plans) > 0
		s.mu.Unlock()
		if !active {
			continue
		}
		drives := s.env.Local()
		if layout := s.env.Layout(); layout != nil && time.Since(readAll) >= quorumWalkEvery {
			readAll = time.Now()
			drives, _ = s.env.Members(layout)
		}
		_ = parallel.Try(len(drives), maxConcurrentReads, func(i int) error {
			buckets, _ := indexedBuckets(ctx, drives[i]) // The next round reads the drive again.
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, id := range buckets {
				s.marked[id] = time.Now()
				s.startLanes(ctx, id, running)
			}
			return nil
		})
	}
}

// offerRecent passes the keys that the local drives have recently seen marked to their lanes.
func (s *Sender) offerRecent(ctx context.Context, running *sync.WaitGroup) {
	for _, d := range s.env.Open() {
		source, ok := node.LocalFeedsOf(d)
		if !ok {
			continue
		}
		keys := map[uint64][]string{}
		for _, a := range source.RecentBacklog() {
			if s.owns(d, &a) {
				keys[a.Bucket] = append(keys[a.Bucket], string(a.Key))
			}
		}
		s.mu.Lock()
		for bucket, list := range keys {
			s.marked[bucket] = time.Now()
			s.startLanes(ctx, bucket, running)
			for i, p := 0, s.plans[bucket]; p.sends() && i < len(p.statuses); i++ {
				for _, key := range list {
					s.lanes[laneID{bucket, p.statuses[i].Destination}].offer(key)
				}
			}
		}
		s.mu.Unlock()
	}
}

// owner returns the drive that is responsible for the record a, or nil, and whether it is local.
func (s *Sender) owner(a *metadata.Address) (d node.Drive, local bool) {
	l := s.env.Layout()
	if l == nil {
		return nil, false
	}
	return sweep.Owner(s.env, l.Group(l.PartitionOf(a.Bucket, a.Key)))
}

// owns reports whether the drive d is responsible for the record a.
func (s *Sender) owns(d node.Drive, a *metadata.Address) bool {
	owner, _ := s.owner(a)
	return owner != nil && owner.Num() == d.Num()
}

// LaneStatus holds this process's statistics for one destination of a bucket.
type LaneStatus struct {
	Bucket, Destination string
	Sent, Bytes, Errors uint64
	Error               string    // the last temporary error; "" if no key is waiting for a retry
	Since               time.Time // when the errors started
}

// Lanes returns the statistics of this process for all destinations.
func (s *Sender) Lanes() (list []LaneStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.plans {
		for i := range p.statuses {
			list = append(list, s.statistics(p, laneID{id, p.statuses[i].Destination}))
		}
	}
	return list
}

// LaneError returns LaneStatus.Error for one destination of b.
func (s *Sender) LaneError(b object.Bucket, destination string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.lanes[laneID{b.ID, destination}]; l != nil {
		return l.statistics().Error
	}
	return ""
}

// statistics returns the statistics of a destination of p. The caller holds s.mu.
func (s *Sender) statistics(p *plan, id laneID) LaneStatus {
	if l := s.lanes[id]; l != nil {
		return l.statistics()
	}
	status := s.retired[id]
	status.Bucket, status.Destination = p.bucket.Name, id.destination
	return status
}
