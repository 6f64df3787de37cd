package sim

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/lockclock"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/s3api"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/rebalance"
)

// These are the sizes and intervals of a simulated store. They match production, except where the
// production value would only make a run more expensive.
const (
	inlineLimit = 2 << 10
	chunkSize   = 64 << 10
	layoutBits  = 3
	orphanEvery = 40 * time.Minute
	orphanAge   = 30 * time.Minute
	rootAccess  = "AKSIMULATION"
	rootSecret  = "secret-of-the-simulation"
	rootAccount = "1111111111111111111111111111111111111111111111111111111111111111"
)

// server is one incarnation of a server process, from its start to its shutdown or crash.
type server struct {
	w       *world
	ctx     context.Context // canceled when the process ends
	cancel  context.CancelFunc
	crashed atomic.Bool // set just before a power cut; later results count as never delivered

	set     *engine.Drives
	links   *links
	clock   func() time.Time
	member  *member        // cluster-specific state, or nil for a single node
	inside  sync.WaitGroup // client operations in flight
	control control
	raft    *cluster.Control // nil if the run uses the in-memory control plane
	keys    *serverKeys      // nil unless the run checks encryption
	engine  *engine.Engine
	meta    *metadata.Client // meta, store and healer belong to the engine
	store   objecttest.Named
	healer  atomic.Pointer[upkeep.Runner]
	handler http.Handler
	healing sync.WaitGroup

	replacer *engine.Replacer
	sender   *replicate.Sender // nil unless the run replicates and the process has drives
}

// start starts the process with the existing contents of the drives.
func (w *world) start(ctx context.Context) (_ *server, err error) {
	s := &server{w: w, links: w.links, clock: w.now}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			err = errors.Join(err, s.stop())
		}
	}()
	log := w.log
	var paths []string
	for _, d := range w.drives {
		paths = append(paths, d.dir)
	}
	s.set, err = engine.OpenDrives(ctx, paths, node.Options{
		FS: w.fs, WatchEvery: 10 * time.Second, Now: w.now, Logger: log,
		Disk: disk.Options{MemTableSize: 512 << 10, SweepEvery: 20 * time.Second, PageCache: pageCache},
	})
	if err != nil {
		return nil, err
	}
	if err := s.openControl(ctx, log); err != nil {
		return nil, err
	}
	lost, now := func(uint16) {}, func() engine.Members { return w.table }
	if s.raft != nil {
		lost, now = s.raft.DriveLost, func() engine.Members { return s.raft.State() }
	}
	if s.raft != nil && w.features != nil {
		if err := s.openKeys(ctx); err != nil {
			return nil, err
		}
	}
	s.set.Serve(now, lost, nil, log)
	if s.raft != nil {
		if err := s.set.FinishAdding(ctx, s.raft); err != nil {
			w.tracef("a drive is not added yet: %v", err)
		}
	}
	s.assemble(engine.Alone{Found: gateway{s.links, s.set.Set}, Drives: s.set}, now, lost, upkeep.Config{OrphanEvery: orphanEvery, OrphanAge: orphanAge})
	return s, nil
}

// assemble builds and starts the components on top of the drives and the control plane. u holds the
// caller's specific upkeep settings.
func (s *server) assemble(c engine.Cluster, now func() engine.Members, lost func(uint16), u upkeep.Config) {
	log := s.w.log
	var self disk.ID
	slow := &slowRecoder{}
	if s.member != nil {
		self, slow.m, u.Recoder = s.member.id, s.member.m, slow
	}
	var plans rebalance.MoveControl
	if s.raft != nil {
		plans = engine.Control{Control: s.raft}
	}
	s.replacer = engine.NewReplacer(engine.ReplacerConfig{Drives: s.set, Now: now, Self: self, Lost: lost, Prepared: func() { s.engine.Healer.Trigger() },
		Explain: func(err error) string { return err.Error() }, Logger: log, Control: s.control, Plans: plans})
	local := gateway{s.links, s.set.Set}
	u.Every, u.Replacements, u.Local = time.Minute, s.replacer.Ready, func() (open []node.Drive) {
		for _, d := range s.set.Open() {
			if v, ok := local.Shards(d.Num()); ok {
				open = append(open, eventDrive{v.(linked), d, s.w})
			}
		}
		return open
	}
	objects := object.Config{InlineLimit: inlineLimit, CopyLimit: inlineLimit / 2, ChunkSize: chunkSize, MinPartSize: 1, CacheBytes: s.w.cache,
		RecodeAfter: 2 * time.Second, ShortPageDelay: time.Nanosecond}
	if f := s.w.features; f != nil {
		u.Targets, u.Day, objects.Locks = f, bucket.Day(lifecycleDay), trueClock{}
		if s.raft != nil {
			locks := lockclock.New(s.raft, log)
			s.healing.Go(func() { locks.Run(s.ctx) })
			objects.Locks = locks
		}
	}
	racing := s.member != nil && s.w.grid.contention != nil
	if racing {
		c := s.w.grid.contention
		u.Targets, objects.ClassProfile = c, c.classProfile
		u.ClassProfiles = func() string { return strconv.FormatBool(c.recast.Load()) }
	}
	if s.w.lacks(theFence) {
		c = unfencedCluster{c}
	} else if s.raft != nil {
		s.healing.Go(func() { engine.FinishFences(s.ctx, s.raft, s.set) })
	}
	s.engine = engine.New(engine.Config{Drives: s.set, Control: s.control, Cluster: c, Logger: log, Now: s.now, Upkeep: u, Objects: objects})
	s.meta, s.store = s.engine.Meta, objecttest.Named{Store: s.engine.Objects}
	if slow.Named = s.store; racing {
		s.w.grid.contention.recordLifecycle(s)
	}
	s.healer.Store(s.engine.Healer)
	if len(s.set.Status()) > 0 {
		// Only nodes with drives run repairs, because the repair queues are stored on the drives.
		s.healing.Go(func() { s.engine.Healer.Run(s.ctx) })
		s.healing.Go(func() { s.replacer.Run(s.ctx) })
		if s.w.site != nil {
			s.sender = s.engine.NewSender(siteLinks{s})
			if idle := &s.w.site.idle; idle.verifies.Load() {
				s.sender.EnableVerification(siteLinks{s}, &idle.records)
			}
			s.healing.Go(func() { s.sender.Run(s.ctx) })
		}
	}
	source := s.engine.Freshness
	if s.w.lacks(theRevisionCheck) {
		source = nil
	}
	verifier := auth.NewVerifier(auth.Config{Keys: stateKeys{s}, AnyRegion: true, Now: s.now})
	s.handler = s3api.New(s3api.Config{Store: s3api.Adapt(s.store.Store), Verifier: verifier, Authorizer: auth.RootOnly{}, AnyRegion: true,
		Logger: log, Now: s.now, MaxRequests: 100, HostID: "sim", Freshness: source, Encryption: s.keys.encryption()})
}

// now returns the time by this process's clock.
func (s *server) now() time.Time { return s.clock() }

func (s *server) openControl(ctx context.Context, log *slog.Logger) error {
	w := s.w
	if !w.raft {
		if s.set.Forming() {
			l, err := s.firstLayout()
			if err != nil {
				return err
			}
			w.table.SetLayout(l)
			if err := s.set.MarkFormed(ctx); err != nil {
				return err
			}
		}
		s.control = w.table
		return nil
	}
	c, err := cluster.Open(ctx, cluster.Config{Drives: s.set.Copies(), Logger: log})
	if err != nil {
		return err
	}
	s.raft, s.control = c, engine.Control{Control: c}
	if !c.State().Initialized() {
		if !s.set.Forming() {
			return errs.E("sim", errs.Corrupt, "no drive that is here has a copy of the control plane")
		}
		l, err := s.firstLayout()
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if err := c.Init(ctx, s.set.Cluster(), l, cluster.Account{ID: rootAccount, Name: "root"}, cluster.AccessKey{}); err != nil {
			return err
		}
	}
	if s.set.Forming() {
		if err := s.set.MarkFormed(ctx); err != nil {
			return err
		}
	}
	s.set.Tell(c)
	return nil
}

func (s *server) firstLayout() (*placement.Layout, error) {
	var list []placement.Drive
	for _, f := range s.set.Founders() {
		list = append(list, placement.Drive{Num: f.Num, ID: f.Drive})
	}
	l, err := placement.NewLayout(list, s.w.profile, layoutBits)
	if err != nil {
		return nil, err
	}
	// A profile with less parity would not survive the run's faults.
	return l.WithReduced(s.w.profile)
}

// stop ends the process. After a power cut, none of its writes reach a disk.
func (s *server) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	s.cancel()
	s.healing.Wait()
	var list []error
	if h := s.healer.Load(); h != nil {
		list = append(list, h.Wait(ctx))
	}
	if s.engine != nil {
		list = append(list, s.engine.Close(ctx))
	}
	if s.raft != nil {
		s.raft.Close()
	}
	if s.member != nil {
		list = append(list, s.member.stop(ctx))
	}
	if s.set != nil {
		list = append(list, s.set.Close(ctx))
	}
	return errors.Join(list...)
}

// rootKey is a key source that contains only the root key.
type rootKey struct{}

// Secret implements auth.KeySource.
func (rootKey) Secret(_ context.Context, id string) (string, auth.Identity, bool) {
	if id != rootAccess {
		return "", auth.Identity{}, false
	}
	return rootSecret, auth.Identity{AccountID: rootAccount, AccountName: "root", AccessKeyID: id, Root: true}, true
}
