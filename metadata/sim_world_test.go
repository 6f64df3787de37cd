package metadata

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

const (
	simBucket = 7
	simDay    = uint64(24 * time.Hour / time.Microsecond)
)

// simConfig is an erasure profile together with a record quorum. The quorum is either the profile's
// usual one or has the lowest safe read quorum R.
type simConfig struct {
	q placement.Quorum
	k int
}

func (c simConfig) String() string {
	return fmt.Sprintf("n=%d W=%d R=%d k=%d", c.q.N, c.q.W, c.q.R, c.k)
}

// need returns the configuration's shard quorum.
func (c simConfig) need() int {
	return placement.ShardQuorum(c.profile(), 1)
}

func (c simConfig) profile() erasure.Profile {
	return erasure.Profile{Data: uint8(c.k), Parity: uint8(c.q.N - c.k)}
}

func simProfile(k, m int) simConfig {
	return simConfig{placement.RecordQuorum(erasure.Profile{Data: uint8(k), Parity: uint8(m)}, 1), k}
}

func simLeast(k, m int) simConfig {
	c := simProfile(k, m)
	c.q.R = c.q.N - c.q.W + 1
	return c
}

// simConfigs lists the server's default profiles, and configurations whose quorums barely
// intersect.
var simConfigs = []simConfig{
	simProfile(1, 0),
	simProfile(1, 1),
	simProfile(2, 1),
	{placement.Quorum{N: 3, W: 2, R: 2, Z: 2}, 1},
	simProfile(2, 2),
	{placement.Quorum{N: 5, W: 3, R: 3, Z: 3}, 2},
	simLeast(4, 2),
	simProfile(4, 2),
	simProfile(8, 4),
	simLeast(8, 4),
}

type simDrive struct {
	kv     *simKV
	shards *simShards
	acc    *Acceptor // nil while the drive is down
	gone   bool      // permanently lost
	cut    bool      // unreachable
	skew   uint64    // offset of the drive's clock, modulo 2^64
	simCopy
}

// simMsg is a message in flight to a drive (ask) or back to a process (reply).
type simMsg struct {
	drive int // destination drive, or -1 for a reply to a process
	from  int // for a reply: the drive that sent it
	to    *proc
	ask   func(a *Acceptor) func()
	reply func()
	what  string
}

// features selects the optional behaviors of a schedule.
type features struct {
	wide    bool // data may have two chunks, and keys are in two partitions
	uploads bool // multipart uploads run
	bucket  bool // the bucket is deleted
	skew    bool // clocks differ by a day, and jump
	pause   bool // gateways pause for days
	swap    bool // drives are replaced
	away    bool // with swap: long outages, joining drives crash, and writes are interrupted
	// one key is repeatedly written and deleted; duplicates arrive very late; gateways pause
	tombstones bool
	lag        bool // drives and gateways have outdated copies of the control plane
	sides      bool // with lag: a gateway and some drives are cut off from all others
	oneWay     bool // requests or replies between a gateway and some drives are lost
	movers     bool // movers crash in each phase, and others take over
	onward     bool // listings buffer entries and continue from each drive's last one
	widen      bool // partitions become wider
	shared     bool // objects are copied onto themselves
	copies     bool // small objects are stored as full copies
	turns      bool // members are force-removed during a membership change
	events     bool // changes create notification events
	drops      bool // tombstones of many registers are dropped together
	hasty      bool // healing repairs and drops a tombstone right after a member has sent its old row
	// the ring omits finished operations and grows under contention; preempted catch-ups are retried
	contention bool
}

type sim struct {
	cfg      simConfig
	mut      mutations
	rng      *rand.Rand
	with     features
	drives   []*simDrive
	layout   []placement.Group // the published layout, by partition
	stood    [][][]uint16      // by partition and position: current and past members
	wide     simConfig         // with features.widen: the target configuration
	log      []simView         // with features.lag: the control plane after each of its changes
	gates    []*simGate        // used only with features.lag or features.oneWay
	slowness int               // steps between updates of a control plane copy
	lonely   *simGate          // if set, this gateway and the drives in minor are cut off from the rest
	minor    uint32
	bucket   simBucketState
	moving   *transition // transition in progress, or nil
	swaps    int
	fallen   int  // number of faults that mover.falls has injected
	lost     bool // true once a drive was lost with its shards
	widened  bool // true once a widening has started
	moved    int  // number of epochs that were published
	turned   int  // number of partitions whose change was redirected (see sim_turn_test.go)
	keys     []*register
	regs     []*register // all object, upload and part registers
	uploads  []*upload
	bodies   map[int]*body    // by operation
	seqsOf   map[int][]uint64 // by operation: sequence numbers under which its version was proposed
	msgs     []simMsg
	slow     []simMsg // delayed duplicates
	procs    []*proc  // unfinished processes
	now      uint64
	clock    int64 // logical time for the operation history
	ops      int
	uniq     uint64
	err      string
	trace    bool
	commits  int
	copied   map[int]*register // by operation: the object that it copied onto itself
	checked  int
	viaCodec bool
	promises int
	notes    simNotes
	finished *finishedOps // with features.contention; shared by all gateways, so that more is omitted
}

func (s *sim) tr(format string, args ...any) {
	if s.trace {
		fmt.Printf(format+"\n", args...)
	}
}

// fail records the first failure.
func (s *sim) fail(format string, args ...any) {
	if s.err == "" {
		s.err = fmt.Sprintf(format, args...)
		s.tr("WRONG: %s", s.err)
	}
}

func newSim(seed uint64, cfg simConfig, mut mutations, trace bool) *sim {
	rng := rand.New(rand.NewPCG(seed, 7))
	s := &sim{cfg: cfg, mut: mut, rng: rng, now: 1000 * simDay, seqsOf: map[int][]uint64{}, bodies: map[int]*body{}, copied: map[int]*register{}, trace: trace,
		viaCodec: rng.IntN(16) == 0, promises: 64}
	if rng.IntN(4) == 0 {
		s.promises = 4 // Use a small promise table to force evictions.
	}
	s.with = features{wide: rng.IntN(4) == 0, uploads: rng.IntN(4) == 0, bucket: rng.IntN(8) == 0, skew: rng.IntN(4) == 0, pause: rng.IntN(6) == 0,
		swap: rng.IntN(4) == 0, tombstones: rng.IntN(6) == 0}
	// Use a separate random generator for these features, so that the schedule's other random
	// choices are not affected.
	more := rand.New(rand.NewPCG(seed, 8))
	s.with.lag, s.with.oneWay, s.with.movers = more.IntN(3) == 0, more.IntN(5) == 0, more.IntN(3) == 0
	s.with.sides = more.IntN(2) == 0
	s.with.onward = more.IntN(2) == 0
	if mut.moves() {
		s.with.swap = true // Only schedules with a swap can detect this mutation.
	}
	if *simMoves {
		s.with.swap, s.with.lag = true, true
	}
	if mut != (mutations{}) && !mut.moves() && !mut.noFloorLow && !mut.noAborting {
		// These features are not needed to detect the remaining mutations.
		s.with.lag, s.with.sides, s.with.oneWay, s.with.movers = false, false, false, false
	}
	if mut != (mutations{}) {
		s.with.onward = mut.pastEnd
	}
	if mut.staleMover {
		s.with.lag, s.with.movers = true, true
	}
	if mut.WedgeTooFew || mut.NewZ || mut.awayGone {
		// These mutations are detectable only if some drives have an outdated layout, because a
		// drive with the current layout rejects the old epoch anyway.
		s.with.lag, s.with.sides = true, true
	}
	if mut.forgetPromises {
		// A drive that forgets promises would only stall the mover, which proves nothing.
		s.with.swap = false
	}
	if mut.noFloorLow {
		s.with.tombstones = true
	}
	if mut.noAborting {
		s.with.uploads, s.with.tombstones = true, false
	}
	s.with.sides = s.with.sides && s.with.lag
	s.with.away = s.with.swap && rng.IntN(2) == 0
	s.with.copies = rand.New(rand.NewPCG(seed, 11)).IntN(2) == 0 && mut == (mutations{}) || mut.copies()
	s.drawWidening(seed)
	s.drawTurns(seed)
	s.drawSharing(seed)
	s.drawEvents(seed)
	s.drawDrops(seed)
	s.drawHastyHealing(seed)
	s.with.contention = mut == (mutations{}) && rand.New(rand.NewPCG(seed, 53)).IntN(2) == 0
	if s.with.contention {
		s.finished = new(finishedOps)
	}
	n := cfg.q.N
	shift := 0
	if s.with.wide {
		shift = min(n, 2)
	}
	for p := range 1 + min(shift, 1) {
		g := placement.Group{Partition: uint32(p), Epoch: 1, Quorum: cfg.q, Profile: cfg.profile(), Spread: 1, First: n}
		for i := range n {
			g.Drives = append(g.Drives, uint16(i+p*shift))
		}
		s.layout = append(s.layout, g)
		s.stood = append(s.stood, nil)
		s.stands(p)
	}
	for range n + shift {
		s.addDrive()
	}
	s.bucket = simBucketState{epoch: 1}
	s.published()
	if s.with.lag {
		s.slowness = 10 << rng.IntN(6)
		for _, d := range s.drives {
			d.blind = rng.IntN(4) == 0
		}
	}
	if s.with.lag || s.with.oneWay {
		for range simGates {
			s.gates = append(s.gates, &simGate{simCopy: simCopy{blind: s.with.lag && rng.IntN(3) == 0}, skew: s.skew()})
		}
	}
	keys := 1 + rng.IntN(3)
	switch {
	case s.with.tombstones || s.with.away && rng.IntN(2) == 0:
		keys = 1
	case rng.IntN(8) == 0:
		keys = 8
	}
	for i := range keys {
		r := s.register(Address{Kind: KindObject, Bucket: simBucket, Key: []byte{'k', byte('0' + i)}}, i%len(s.layout))
		r.key, r.versioned = i, rng.IntN(2) == 0 && !s.with.tombstones
		s.keys = append(s.keys, r)
	}
	if s.with.uploads {
		for i := range 1 + rng.IntN(2) {
			s.newUpload(s.keys[min(i, keys-1)])
		}
	}
	return s
}

// addDrive adds an empty drive that is not a member of any partition.
func (s *sim) addDrive() {
	kv := &simKV{}
	// Mark the empty database as already having digests.
	kv.set(digestMarker(), withSum(digestMarker(), []byte{rowFormat}))
	s.drives = append(s.drives, &simDrive{kv: kv, shards: &simShards{map[simShard]bool{}, kv}, skew: s.skew()})
	d := s.drives[len(s.drives)-1]
	if len(s.log) > 0 {
		d.knows, d.blind = s.rng.IntN(len(s.log)), s.rng.IntN(5) == 0
	}
	s.boot(len(s.drives) - 1)
}

// skew returns a random clock offset.
func (s *sim) skew() uint64 {
	if !s.with.skew {
		return 0
	}
	return uint64(s.rng.IntN(3)-1) * simDay
}

func (s *sim) boot(i int) {
	d := s.drives[i]
	if d.gone {
		return
	}
	if s.with.lag && s.rng.IntN(3) == 0 {
		// A restarted drive may have only its last snapshot of the control plane, and not yet know
		// which later log entries are committed.
		d.knows = s.rng.IntN(d.knows + 1)
	}
	a, err := newAcceptor(AcceptorConfig{KV: d.kv, Shards: d.shards, Epoch: func(p uint32) (uint64, bool) { return s.epoch(p, i) },
		Now: func() time.Time { return time.UnixMicro(int64(s.now + d.skew)) }, Promises: s.promises, Ahead: 3 * time.Microsecond, stripes: 2}, s.mut)
	if err != nil {
		s.fail("boot: %v", err)
		return
	}
	d.acc = a
}

// epoch returns the epoch of partition p and whether drive i is a member, according to that drive's
// copy of the layout.
func (s *sim) epoch(p uint32, i int) (uint64, bool) {
	layout := s.known(i)
	if int(p) >= len(layout) {
		return 0, false
	}
	g := &layout[p]
	return g.Epoch, g.Position(uint16(i)) >= 0
}

func (s *sim) crash(i int) {
	s.tr("drive%d crashes", i)
	d := s.drives[i]
	d.acc = nil
	d.kv.crash(s.rng.IntN(len(d.kv.undo) + 1))
	if s.rng.IntN(2) == 0 {
		d.shards.crash()
	}
}

// simSend sends a request from c to drive i. reply runs when the response arrives.
func simSend[R any](c *proc, i int, what string, ask func(a *Acceptor) (R, error), reply func(R, error)) {
	if c.s.with.away && c.deaf>>i&1 > 0 {
		return
	}
	c.s.msgs = append(c.s.msgs, simMsg{drive: i, to: c, what: what, ask: func(a *Acceptor) func() {
		r, err := ask(a)
		if reply == nil {
			return nil
		}
		return func() { reply(r, err) }
	}})
}

var errDown = errs.E("sim", errs.Drive, "down")

// run executes the steps of one schedule.
func (s *sim) run() {
	rng := s.rng
	planned := 6 + rng.IntN(12)
	if s.with.lag && s.with.swap {
		planned += rng.IntN(12)
	}
	lost, doubled, crash := rng.Float64()*0.15, rng.Float64()*0.1, rng.Float64()*0.02
	started, closed := 0, 0
	for step := 0; step < 8000 && s.err == ""; step++ {
		s.now++
		if s.with.lag && rng.IntN(s.slowness) == 0 {
			s.learn()
		}
		if s.with.sides && rng.IntN(100) == 0 {
			s.divide()
		}
		if s.with.oneWay && rng.IntN(150) == 0 {
			s.split()
		}
		x := rng.Float64()
		active := 0
		live := s.procs[:0]
		for _, c := range s.procs {
			if !c.done {
				live = append(live, c)
				if !c.background {
					active++
				}
			}
		}
		s.procs = live
		switch {
		case started < planned && active < 4 && (x < 0.05 || active == 0 && len(s.msgs) == 0):
			started++
			s.startAny()
			continue
		case x < 0.05+crash:
			i := rng.IntN(len(s.drives))
			if s.drives[i].acc != nil {
				s.crash(i)
			} else {
				s.boot(i)
			}
			continue
		case x < 0.05+2*crash:
			if i := rng.IntN(len(s.drives)); s.drives[i].acc != nil {
				s.crash(i)
				s.boot(i)
			}
			continue
		case x < 0.05+2*crash+0.004:
			s.disturb()
			continue
		case s.with.away && x > 0.95 && x < 0.96:
			s.cutOff()
			continue
		}
		if len(s.msgs) == 0 || x > 0.97 {
			idle := len(s.procs) == 0
			for i := 0; i < len(s.procs); i++ {
				// If a timeout starts new processes, they are handled in the next pass.
				c := s.procs[i]
				if c.done || c.paused {
					continue
				}
				if c.tick++; c.tick > 20+rng.IntN(40) {
					c.tick = 0
					c.timeout()
				}
			}
			if len(s.msgs) == 0 {
				if idle && started >= planned {
					if len(s.slow) == 0 {
						break
					}
					s.msgs, s.slow, lost, doubled = s.slow, nil, 0, 0
					continue
				}
				if closed++; closed%10 == 0 {
					s.recover()
				}
				if closed%simReunite == 0 {
					s.reunite()
				}
				continue
			}
		}
		s.deliver(rng.IntN(len(s.msgs)), lost, doubled)
		if len(s.slow) > 0 && rng.IntN(100) == 0 {
			i := rng.IntN(len(s.slow))
			s.msgs = append(s.msgs, s.slow[i])
			s.slow = slices.Delete(s.slow, i, i+1)
		}
	}
	for _, c := range s.procs {
		if !c.done {
			c.kill()
		}
	}
}

// disturb crashes or pauses a gateway, or makes a clock jump.
func (s *sim) disturb() {
	rng := s.rng
	if len(s.procs) > 0 && rng.IntN(2) == 0 {
		c := s.procs[rng.IntN(len(s.procs))]
		s.tr("gateway of op%d crashes", c.op)
		c.kill()
		return
	}
	if s.with.skew {
		if rng.IntN(2) == 0 {
			s.drives[rng.IntN(len(s.drives))].skew = s.skew()
		} else if len(s.procs) > 0 {
			c := s.procs[rng.IntN(len(s.procs))]
			if c.skew = s.skew(); c.gate != nil {
				c.gate.skew = c.skew
			}
		}
	}
	if s.with.pause && len(s.procs) > 0 {
		c := s.procs[rng.IntN(len(s.procs))]
		if c.paused = !c.paused; c.paused {
			s.tr("gateway of op%d stands still", c.op)
			s.now += 2 * simDay
		}
	}
}

// deafness returns a random bit mask of drives that a process cannot reach. This is often about as
// many drives as the quorum tolerates, so that successive rounds leave the drives in different
// states.
func (s *sim) deafness(kind opKind) (mask uint32) {
	if !s.with.away {
		return 0
	}
	for i := range s.drives {
		if one := s.rng.IntN(20); kind == opSwap && one < 2 || kind != opSwap && one < 6 {
			mask |= 1 << i
		}
	}
	return mask
}

// cutOff injects one random fault: it crashes gateways in the middle of a write, disconnects a
// drive, or reconnects the disconnected drive.
func (s *sim) cutOff() {
	i := slices.IndexFunc(s.drives, func(d *simDrive) bool { return d.cut })
	switch {
	case s.rng.IntN(2) == 0:
		for _, c := range s.procs {
			if !c.done && c.main && c.p != nil && c.p.sent && s.rng.IntN(2) == 0 {
				s.tr("gateway of op%d crashes", c.op)
				c.kill()
			}
		}
	case i < 0:
		i = s.rng.IntN(len(s.drives))
		s.tr("drive%d is cut off", i)
		s.drives[i].cut = true
	case s.rng.IntN(2) == 0:
		s.tr("drive%d is reached again", i)
		s.drives[i].cut = false
	}
}

// recover restores every drive and gateway that is down, cut off or paused.
func (s *sim) recover() {
	for i, d := range s.drives {
		d.cut = false
		if d.acc == nil {
			s.boot(i)
		}
	}
	for _, c := range s.procs {
		c.paused = false
	}
}

// deliver delivers, drops or duplicates message i.
func (s *sim) deliver(i int, lost, doubled float64) {
	m := s.msgs[i]
	if m.drive < 0 && m.to.paused {
		if s.rng.IntN(50) == 0 {
			m.to.paused = false
		}
		return
	}
	if again := s.rng.Float64() < doubled; !again || s.with.tombstones {
		if again && m.drive >= 0 {
			s.slow = append(s.slow, m)
		}
		last := len(s.msgs) - 1
		s.msgs[i] = s.msgs[last]
		s.msgs[last] = simMsg{}
		s.msgs = s.msgs[:last]
	}
	if s.rng.Float64() < lost || s.blocked(&m) {
		return
	}
	if m.drive < 0 {
		m.reply()
		return
	}
	d := s.drives[m.drive]
	if d.acc == nil || d.cut {
		return
	}
	if s.trace {
		s.tr("  drive%d <- op%d %s", m.drive, m.to.op, m.what)
	}
	if g := m.ask(d.acc); g != nil {
		s.msgs = append(s.msgs, simMsg{drive: -1, from: m.drive, to: m.to, reply: g})
	}
	if s.with.hasty && (m.what == "read" || m.what == "prepare" || m.what == "scan") {
		s.healHastily(m.drive)
	}
}
