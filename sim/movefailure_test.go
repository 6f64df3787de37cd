package sim

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
)

// This file drains the first drive of a standalone server, and fails the destination permanently at
// each stage of the move. Once the move is published, a client deletes, overwrites and adds keys. The
// store must lose nothing that the source still had, and may revive a deleted key only after the
// operator has accepted a loss.

var (
	withoutParity = erasure.Profile{Data: 1}
	withParity    = erasure.Profile{Data: 2, Parity: 1}
)

// movePhase is a part of the scenario.
type movePhase string

const (
	switching movePhase = "switch" // the change of membership
	copying   movePhase = "copy"   // the copy and the verification of the shards
	preparing movePhase = "revert" // after a revert, until the partitions are stopped
	returning movePhase = "return" // the rest of the way back to the source
)

// moveStage is the moment at which the destination fails: before a call to any drive in a phase.
type moveStage struct {
	phase movePhase
	call  string
}

func moveStages(profile erasure.Profile) []moveStage {
	stages := []moveStage{
		{switching, "Wedge"}, {switching, "Digests"}, {switching, "InstallEpoch"},
		{copying, "Installed"}, {copying, "PersistInline"}, {copying, "CreateShard"}, {copying, "ShardRows"},
		{returning, "Wedge"}, {returning, "Digests"}, {returning, "Transfer"}, {returning, "InstallEpoch"}, {returning, "CreateShard"},
	}
	if profile == withoutParity { // Only then are all records copied during a change of membership.
		stages = append(stages, moveStage{switching, "Transfer"}, moveStage{returning, "Lookup"},
			moveStage{preparing, "Lookup"}, moveStage{preparing, "PersistInline"}, moveStage{preparing, "CreateShard"})
	}
	return stages
}

// moveBug is a planted bug.
type moveBug string

const (
	deletesRecordsEarly moveBug = "the source deletes its records when the move is published"
	keepsDeletedKeys    moveBug = "a returning source keeps the records of deleted keys"
	ignoresJoinEpochs   moveBug = "a drive that has rejoined while offline keeps its records"
)

func TestSimDestinationFails(t *testing.T) {
	seed := cmp.Or(*flagSeed, *flagFrom)
	t.Logf("seed %d", seed)
	for _, profile := range []erasure.Profile{withoutParity, withParity} {
		for i, stage := range moveStages(profile) {
			for j, replaces := range []bool{false, true} {
				if testing.Short() && (seed+uint64(2*i+j))%9 != 0 {
					continue
				}
				t.Run(fmt.Sprintf("%v,%s,%s,replace=%v", profile, stage.phase, stage.call, replaces), func(t *testing.T) {
					problems := runMoveScenario(t, seed, profile, "", func(m *moveScenario) { m.failDestination(stage, replaces) })
					for _, problem := range problems {
						t.Error(problem)
					}
				})
			}
		}
	}
}

func TestSimOfflineDriveRejoins(t *testing.T) {
	seed := cmp.Or(*flagSeed, *flagFrom)
	for _, problem := range runMoveScenario(t, seed, withParity, "", (*moveScenario).rejoinWhileOffline) {
		t.Errorf("seed %d: %s", seed, problem)
	}
}

func TestSimMoveMutations(t *testing.T) {
	failAt := func(stage moveStage) func(*moveScenario) {
		return func(m *moveScenario) { m.failDestination(stage, false) }
	}
	for _, tc := range []struct {
		bug     moveBug
		profile erasure.Profile
		run     func(*moveScenario)
		want    string
	}{
		{deletesRecordsEarly, withoutParity, failAt(moveStage{copying, "CreateShard"}), "is lost"},
		{keepsDeletedKeys, withoutParity, failAt(moveStage{returning, "CreateShard"}), "has returned"},
		{ignoresJoinEpochs, withParity, (*moveScenario).rejoinWhileOffline, "has returned"},
	} {
		seed := cmp.Or(*flagSeed, *flagFrom)
		problems := runMoveScenario(t, seed, tc.profile, tc.bug, tc.run)
		if !slices.ContainsFunc(problems, func(problem string) bool { return strings.Contains(problem, tc.want) }) {
			t.Errorf("seed %d: %s, but the problems are %q, want one with %q", seed, tc.bug, problems, tc.want)
		}
	}
}

// moveScenario is one run. Only the main goroutine uses it, apart from beforeCall and bug.
type moveScenario struct {
	*world
	bug                 moveBug
	source, destination *simDrive
	// before and after hold the objects at the start of the move, and after the client's changes.
	before, after map[string][]byte

	hookMu sync.Mutex // guards hook
	hook   func(call string, drive uint16) error
}

func runMoveScenario(t *testing.T, seed uint64, profile erasure.Profile, bug moveBug, run func(*moveScenario)) []string {
	t.Helper()
	m := &moveScenario{bug: bug}
	left := bubble(t, func() {
		m.world = newWorldOf(seed, rand.New(rand.NewPCG(seed, 3)), profile, profile.N(), *flagTrace)
		m.raft = true
		m.cache = -1
		m.links.wrap = func(d node.Drive) node.Drive { return hookedDrive{d, m} }
		defer m.bury()
		defer m.shutDown()
		if m.prepare() {
			run(m)
		}
	})
	fmt.Print(m.trace.String())
	if left != "" {
		return append(m.problems, left)
	}
	return m.problems
}

// prepare creates the objects and adds the destination.
func (m *moveScenario) prepare() bool {
	if !m.create() {
		return false
	}
	m.after = map[string][]byte{}
	for i := range 16 {
		m.put(fmt.Sprint("key-", i), []int{100, inlineLimit - 1, 10 << 10, 2*chunkSize + 1}[i%4])
	}
	m.before = maps.Clone(m.after)
	m.source = m.drives[0]
	m.destination = m.addEmptyDrive()
	m.source.num = m.numberAt(m.source)
	return !m.failed()
}

func (m *moveScenario) addEmptyDrive() *simDrive {
	for _, d := range m.attachDisks(1) {
		m.addDrive(d)
		return d
	}
	return nil
}

func (m *moveScenario) numberAt(d *simDrive) uint16 {
	paths := m.cur.set.Status()
	return paths[slices.IndexFunc(paths, func(p node.PathStatus) bool { return p.Path == d.dir })].Num
}

func (m *moveScenario) put(key string, size int) {
	content := make([]byte, size)
	for i := range content {
		content[i] = byte(m.rng.Uint32())
	}
	_, err := m.cur.store.Put(m.cur.ctx, plainBucket, key, bytes.NewReader(content), object.PutOptions{Size: int64(size)})
	m.must("writing "+key, err)
	m.after[key] = content
}

func (m *moveScenario) must(what string, err error) {
	if err != nil {
		m.failf("%s: %v", what, err)
	}
}

// submit runs a command of the control plane, which may be electing a leader.
func (m *moveScenario) submit(what string, command func(context.Context) error) {
	ctx, cancel := context.WithTimeout(m.cur.ctx, time.Minute)
	defer cancel()
	m.must(what, insist(ctx, func() error { return command(ctx) }))
	m.cur.engine.Healer.Trigger()
}

func (m *moveScenario) setHook(hook func(call string, drive uint16) error) {
	m.hookMu.Lock()
	defer m.hookMu.Unlock()
	m.hook = hook
}

func (m *moveScenario) beforeCall(call string, drive uint16) error {
	m.hookMu.Lock()
	defer m.hookMu.Unlock()
	if m.hook == nil {
		return nil
	}
	return m.hook(call, drive)
}

var errHeldBack = errs.E("sim", errs.Unavailable, "simulated failure: the scenario holds the call back")

// holdBack returns a hook that fails all calls of one kind.
func holdBack(held string) func(string, uint16) error {
	return func(call string, _ uint16) error {
		if call == held {
			return errHeldBack
		}
		return nil
	}
}

// startDrain starts to move all slots of the source to the destination.
func (m *moveScenario) startDrain() {
	layout := m.cur.control.Layout()
	var moves []placement.Move
	for _, partition := range layout.PartitionsOf(m.source.num) {
		position := layout.Group(partition).Position(m.source.num)
		moves = append(moves, placement.Move{Partition: partition, Position: position, From: m.source.num, To: m.destination.num})
	}
	m.submit("starting the drain", func(ctx context.Context) error {
		_, err := m.cur.raft.ApplyPlan(ctx, layout.Number(), moves, []uint16{m.source.num}, placement.Profiles{})
		if _, open := m.cur.raft.State().Plan(); open && errs.Is(err, errs.Unknown) {
			return nil // The destination has failed before it stored the plan.
		}
		return err
	})
}

// publishAndChangeKeys publishes the moves, but holds the copy back. It then changes keys, and waits
// until the tombstones are dropped.
func (m *moveScenario) publishAndChangeKeys() {
	m.setHook(holdBack("Installed"))
	m.startDrain()
	m.awaitWithin(jobPatience, "the publication", func() bool { return len(m.cur.control.Layout().PartitionsOf(m.source.num)) == 0 })
	layout := m.cur.control.Layout()
	if m.bug == deletesRecordsEarly {
		_, err := m.cur.meta.Leave(m.cur.ctx, layout, m.source.num, layout.PartitionsOf(m.destination.num))
		m.must("planting the bug", err)
	}

	for i := range 4 {
		key := fmt.Sprint("key-", i)
		_, err := m.cur.store.Delete(m.cur.ctx, plainBucket, key, object.DeleteOptions{})
		m.must("deleting "+key, err)
		delete(m.after, key)
	}
	m.put("key-4", 20<<10)
	m.put("key-5", 100)
	m.put("key-7", 3*chunkSize)
	m.put("new", 20<<10)
	m.awaitWithin(jobPatience, "the tombstones to be dropped", func() bool {
		drive, _ := m.cur.set.Local(m.destination.num)
		page, err := drive.Rows(m.cur.ctx, &metadata.RowsRequest{})
		isTombstone := func(r metadata.RegisterRow) bool { return r.Row.State.Current == nil }
		return err == nil && !slices.ContainsFunc(page.Rows, isTombstone)
	})
	m.checkObjects(false)
}

// failDestination fails the destination at a stage, and recovers as an operator would. The operator
// either replaces the destination or force-removes it.
func (m *moveScenario) failDestination(stage moveStage, replaces bool) {
	dead := m.destination.num
	if stage.phase != switching {
		m.publishAndChangeKeys()
	}
	if stage.phase == preparing || stage.phase == returning {
		m.setHook(func(string, uint16) error { return errHeldBack })
		plan, _ := m.cur.raft.State().Plan()
		moves := m.cur.control.Layout().Moving()
		m.submit("reverting the plan", func(ctx context.Context) error { return m.cur.raft.RevertPlanAndMoves(ctx, plan.ID, moves) })
	}
	inPhase := stage.phase != returning
	m.setHook(func(call string, drive uint16) error {
		inPhase = inPhase || call == "Wedge"
		if inPhase && call == stage.call {
			m.destination.Gone.Store(true)
		}
		if drive == dead && m.destination.Gone.Load() {
			return errs.E("sim", errs.Drive, "simulated failure: the drive is dead")
		}
		return nil
	})
	if stage.phase == switching {
		m.startDrain()
	}
	m.cur.engine.Healer.Trigger()
	m.awaitWithin(jobPatience, "the stage", m.destination.Gone.Load)
	sleep(30 * time.Second)
	m.setHook(nil)
	if m.failed() {
		return
	}

	m.recoverControlPlane()
	if replaces && m.cur.raft.State().ChangesThatNeed(dead) == 0 {
		if l := (&liveness{world: m.world}); !l.replaceDisk(m.destination) {
			m.failf("the replacement does not start")
		}
	} else {
		m.forceRemove(m.destination)
	}
	loss, _ := m.cur.raft.State().PendingLoss()
	acceptsLoss := loss.Partitions != nil
	if acceptsLoss {
		if m.profile == withParity {
			m.failf("one failed drive has caused a loss despite parity")
		}
		sleep(time.Minute)
		m.checkDeletedKeys()
		m.submit("accepting the loss", func(ctx context.Context) error { return m.cur.raft.AcceptLoss(ctx, loss.Number) })
	}
	m.awaitMoves()

	if !acceptsLoss {
		m.checkDeletedKeys()
	}
	m.checkObjects(m.profile == withoutParity)
	if acceptsLoss && stage.phase == copying {
		m.checkObject("key-4", m.before["key-4"])
	}
	for _, key := range []string{"key-4", "key-5", "key-7"} { // An overwritten object has one of its versions.
		if got, err := m.read(key); err != nil || !bytes.Equal(got, m.before[key]) {
			m.checkObject(key, m.after[key])
		}
	}
	m.put("written after the recovery", 100)
}

// recoverControlPlane chooses new voters if the failed drive was needed for a majority.
func (m *moveScenario) recoverControlPlane() {
	if _, err := m.cur.raft.PlanRecovery(); err == nil {
		_, err := m.cur.raft.Recover(m.cur.ctx)
		m.must("recovering the control plane", err)
	}
}

func (m *moveScenario) forceRemove(d *simDrive) {
	m.submit("force-removing a drive", func(ctx context.Context) error {
		successors, err := m.cur.raft.State().Successors([]uint16{d.num}, func(uint16) bool { return true })
		if err != nil {
			return err
		}
		return m.cur.raft.ForceRemove(ctx, []uint16{d.num}, successors)
	})
}

// awaitMoves waits until no moves or replacements remain. After a loss, the plan stays open.
func (m *moveScenario) awaitMoves() {
	m.awaitWithin(jobPatience, "the moves to finish", func() bool {
		plan, open := m.cur.raft.State().Plan()
		return (!open || len(plan.Moves) == 0) && len(m.cur.control.Replacements()) == 0
	})
}

// rejoinWhileOffline returns the slots to the source while it is offline, so that the mover cannot
// empty it. That takes a started move whose destination is force-removed.
func (m *moveScenario) rejoinWhileOffline() {
	successor := m.addEmptyDrive()
	m.publishAndChangeKeys()

	m.setHook(holdBack("InstallEpoch"))
	m.destination.Gone.Store(true)
	sleep(30 * time.Second)
	m.forceRemove(m.destination) // The source is being drained, so the other drive takes over.
	m.awaitWithin(jobPatience, "the moves to the other drive to start", func() bool {
		plan, _ := m.cur.raft.State().Plan()
		started := 0
		for _, move := range plan.Moves {
			if move.To == successor.num && move.State != placement.MovePlanned {
				started++
			}
		}
		return started == int(m.cur.control.Layout().Partitions())
	})

	plan, _ := m.cur.raft.State().Plan()
	m.submit("ending the drain", func(ctx context.Context) error { return m.cur.raft.RevertPlan(ctx, plan.ID) })
	m.source.Gone.Store(true)
	successor.Gone.Store(true)
	sleep(30 * time.Second)
	m.recoverControlPlane()
	m.forceRemove(successor)
	m.setHook(nil)
	m.awaitWithin(jobPatience, "the source to rejoin", func() bool {
		layout := m.cur.control.Layout()
		return len(layout.PartitionsOf(m.source.num)) == int(layout.Partitions())
	})

	m.source.Gone.Store(false)
	m.awaitMoves()
	m.drives[1].Gone.Store(true) // Every read now includes the source.
	sleep(30 * time.Second)
	m.checkDeletedKeys()
	m.checkObjects(false)
}

// checkDeletedKeys checks that no deleted key is served. The store may be unavailable.
func (m *moveScenario) checkDeletedKeys() {
	for key := range m.before {
		if m.after[key] != nil {
			continue
		}
		if o, err := m.cur.store.Head(m.cur.ctx, plainBucket, key, object.GetOptions{}); err == nil {
			o.Close()
			m.failf("the deleted object %s has returned", key)
		}
	}
}

// checkObjects checks that the objects are readable. If onlyUnchanged is true, it skips those that
// were written after the publication.
func (m *moveScenario) checkObjects(onlyUnchanged bool) {
	for _, key := range slices.Sorted(maps.Keys(m.after)) {
		if !onlyUnchanged || bytes.Equal(m.before[key], m.after[key]) {
			m.checkObject(key, m.after[key])
		}
	}
}

func (m *moveScenario) read(key string) ([]byte, error) {
	var got bytes.Buffer
	o, err := m.cur.store.Get(m.cur.ctx, plainBucket, key, object.GetOptions{})
	if err == nil {
		_, err = o.WriteTo(&got)
		o.Close()
	}
	return got.Bytes(), err
}

func (m *moveScenario) checkObject(key string, want []byte) {
	if got, err := m.read(key); err != nil || !bytes.Equal(got, want) {
		m.failf("the object %s is lost: read %d bytes, want %d (error: %v)", key, len(got), len(want), err)
	}
}

// hookedDrive passes the calls of a move to the scenario's hook, and has the planted bugs.
type hookedDrive struct {
	node.Drive
	m *moveScenario
}

func afterHook[T any](d hookedDrive, call string, f func() (T, error)) (result T, err error) {
	if err := d.m.beforeCall(call, d.Num()); err != nil {
		return result, err
	}
	return f()
}

func (d hookedDrive) Wedge(ctx context.Context, request *metadata.WedgeRequest) (*metadata.WedgeReply, error) {
	call := "Wedge"
	if request.Floor.IsZero() {
		call = "probe"
	}
	return afterHook(d, call, func() (*metadata.WedgeReply, error) { return d.Drive.Wedge(ctx, request) })
}

func (d hookedDrive) Digests(ctx context.Context) ([]metadata.Digest, error) {
	return afterHook(d, "Digests", func() ([]metadata.Digest, error) { return d.Drive.Digests(ctx) })
}

func (d hookedDrive) Lookup(ctx context.Context, request *metadata.LookupRequest) (*metadata.RowsReply, error) {
	return afterHook(d, "Lookup", func() (*metadata.RowsReply, error) { return d.Drive.Lookup(ctx, request) })
}

func (d hookedDrive) Transfer(ctx context.Context, request *metadata.TransferRequest) (*metadata.TransferReply, error) {
	prunes := request.Transition != 0 && request.Floor.IsZero()
	discards := len(request.Rows) > 0 && request.Rows[0].JoinEpoch != 0
	if prunes && d.m.bug == keepsDeletedKeys || discards && d.m.bug == ignoresJoinEpochs {
		return new(metadata.TransferReply), nil
	}
	return afterHook(d, "Transfer", func() (*metadata.TransferReply, error) { return d.Drive.Transfer(ctx, request) })
}

func (d hookedDrive) InstallEpoch(ctx context.Context, request *metadata.InstallEpochRequest) error {
	if err := d.m.beforeCall("InstallEpoch", d.Num()); err != nil {
		return err
	}
	return d.Drive.InstallEpoch(ctx, request)
}

func (d hookedDrive) Installed(ctx context.Context, partitions []uint32) ([]uint64, error) {
	return afterHook(d, "Installed", func() ([]uint64, error) { return d.Drive.Installed(ctx, partitions) })
}

func (d hookedDrive) PersistInline(ctx context.Context, shards []disk.InlineShard) error {
	if err := d.m.beforeCall("PersistInline", d.Num()); err != nil {
		return err
	}
	return d.Drive.PersistInline(ctx, shards)
}

func (d hookedDrive) CreateShard(ctx context.Context, spec disk.ShardSpec) (disk.ShardWriter, error) {
	return afterHook(d, "CreateShard", func() (disk.ShardWriter, error) { return d.Drive.CreateShard(ctx, spec) })
}

func (d hookedDrive) ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]disk.ShardRow, error) {
	return afterHook(d, "ShardRows", func() ([]disk.ShardRow, error) { return d.Drive.ShardRows(ctx, after, chunk, limit) })
}
