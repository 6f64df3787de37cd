package rebalance_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/rebalance"
	"github.com/ostraka/ostraka/upkeep/work"
)

// testNode is a process with one drive, which reaches the other drives over the node protocol.
type testNode struct {
	*upkeep.Runner
	*node.Fleet
	sent, received atomic.Int64 // bytes on all of its connections
}

// countedConn counts the bytes that it writes.
type countedConn struct {
	net.Conn
	from, to *testNode
}

func (c countedConn) Write(p []byte) (int, error) {
	c.from.sent.Add(int64(len(p)))
	c.to.received.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// followerControl is the control plane of a process that is not the leader.
type followerControl struct{ *fakeMoveControl }

func (c followerControl) Plan() (rebalance.MovePlan, bool) {
	plan, ok := c.fakeMoveControl.Plan()
	c.mu.Lock()
	defer c.mu.Unlock()
	plan.Elsewhere, plan.Term = true, c.term
	return plan, ok
}

// startNodes makes each drive of the world a node. The leader is the node of drive 1. Only the nodes'
// own copy jobs run in the background, and only if the callback returns true.
func (w *world) startNodes(t *testing.T, control *fakeMoveControl, shouldCopy func() bool) map[uint16]*testNode {
	nodes, servers := map[uint16]*testNode{}, map[uint16]*rpc.Server{}
	locations := map[uint16]node.NodeOfDrive{}
	for _, drive := range w.Control.Layout().Drives() {
		nodes[drive.Num], locations[drive.Num] = new(testNode), node.NodeOfDrive{Node: disk.ID{byte(drive.Num)}}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var goroutines sync.WaitGroup
	t.Cleanup(goroutines.Wait)
	for num, n := range nodes {
		self, mux := rpc.Identity{Cluster: [16]byte{1}, Node: locations[num].Node}, rpc.NewMux()
		local := singleLocalDrive{w, num}
		node.Serve(mux, local.Shards, node.ServeOptions{})
		servers[num] = rpc.NewServer(rpc.ServerConfig{Mux: mux, Self: self})
		peers := rpc.NewPeers(func(_ context.Context, id [16]byte) (net.Conn, error) {
			clientConn, serverConn := net.Pipe()
			to := uint16(id[0])
			goroutines.Go(func() { _ = servers[to].ServeConn(ctx, countedConn{serverConn, nodes[to], n}, self.Node) })
			return countedConn{clientConn, n, nodes[to]}, nil
		}, rpc.ClientConfig{Self: self})
		n.Fleet = node.NewFleet(node.FleetConfig{Self: self.Node, Local: local, Client: peers.Client})
		n.SetNodes(locations)
		config := w.Healer.Config
		config.Meta = metadata.NewClient(metadata.ClientConfig{Replicas: n.Fleet, Now: w.Clock.Now})
		config.Drives = n.Fleet
		config.Mover = config.Meta
		config.Page = 512
		config.Local = func() []node.Drive {
			drive, _ := local.Shards(num)
			return []node.Drive{drive}
		}
		if config.Moves = control; num != 1 {
			config.Moves = followerControl{control}
		}
		n.Runner = upkeep.New(config)
		t.Cleanup(func() {
			_ = config.Meta.Close(ctx)
			peers.Close()
			_ = servers[num].Close(ctx)
		})
	}
	t.Cleanup(cancel)
	for _, n := range nodes {
		goroutines.Go(func() {
			work.Every(ctx, n.Logger, nil, time.Second, "failed to copy moved shards", func(ctx context.Context) error {
				if !shouldCopy() {
					return nil
				}
				return n.Parts.Moves.FillLocal(ctx)
			})
		})
	}
	return nodes
}

type singleLocalDrive struct {
	w   *world
	num uint16
}

func (d singleLocalDrive) Shards(num uint16) (node.Drive, bool) {
	drive, ok := d.w.Set.Shards(num)
	return drive, ok && num == d.num
}

// newSevenDriveWorld returns a world with seven drives and 256 partitions. Its objects have the
// given number of chunks.
func newSevenDriveWorld(t *testing.T, objects, chunks int) (*world, map[string][]byte) {
	w := newWorldOf(t, object.Enabled, 7)
	if err := w.Relayout(func(layout *placement.Layout) (*placement.Layout, error) {
		return placement.NewLayout(layout.Drives(), layout.Profile(), 8)
	}); err != nil {
		t.Fatal(err)
	}
	want := map[string][]byte{}
	for i := range objects {
		key := fmt.Sprintf("backups/%03d.tar", i)
		want[key] = w.Put(key, chunks*64<<10)
	}
	w.Heal()
	return w, want
}

func (w *world) shardRows(driveNum uint16) []disk.ShardRow {
	drive, _ := w.Set.Shards(driveNum)
	rows, err := drive.ShardRows(context.Background(), erasure.DataID{}, 0, 1<<20)
	if err != nil {
		w.T.Fatal(err)
	}
	return rows
}

// runJobsFor runs the jobs of a node for at most the given virtual time.
func (n *testNode) runJobsFor(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_ = n.Parts.Moves.Work(ctx, false)
}

func alwaysCopy() bool { return true }

func TestDrainSpreadsTrafficOverTheNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, _ := newSevenDriveWorld(t, 0, 0)
		// The membership changes cost the leader about 2 MB, regardless of the amount of data.
		store := object.New(object.Config{Control: w.Control, Drives: w, Meta: w.Meta, Now: w.Clock.Now, ChunkSize: 256 << 10})
		content := make([]byte, 12*256<<10)
		for i := range 50 {
			if _, err := (objecttest.Named{Store: store}).Put(t.Context(), "bkt", fmt.Sprint("video-", i), bytes.NewReader(content),
				object.PutOptions{Size: int64(len(content))}); err != nil {
				t.Fatal(err)
			}
		}
		if err := store.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.Heal()
		var movedBytes int64
		layout, bytesByPartition := w.Control.Layout(), map[uint32]int64{}
		for _, row := range w.shardRows(7) {
			movedBytes += row.Size
			bytesByPartition[layout.ChunkPartition(row.ID.Data, row.ID.Chunk, layout.PartitionOf(1, row.Address.Key))] += row.Size
		}
		control := w.installFakeMoveControl()
		var moves []placement.Move
		// The planner gives each drive equally many partitions. With so few objects, that would not be
		// an even share of the bytes.
		assignedBytes := map[uint16]int64{}
		for _, move := range w.drainMoves(7) {
			for _, drive := range layout.Drives() {
				if layout.Group(move.Partition).Position(drive.Num) < 0 && assignedBytes[drive.Num] < assignedBytes[move.To] {
					move.To = drive.Num
				}
			}
			assignedBytes[move.To] += bytesByPartition[move.Partition]
			moves = append(moves, move)
		}
		control.startPlan(moves, 7)
		nodes := w.startNodes(t, control, alwaysCopy)
		nodes[1].runJobsFor(time.Hour)
		if _, open := control.Plan(); open {
			t.Fatalf("the plan did not finish: %+v", nodes[1].Status())
		}
		for num := uint16(1); num < 7; num++ {
			evenShare := float64(movedBytes) / 6
			sent, received := float64(nodes[num].sent.Load())/evenShare, float64(nodes[num].received.Load())/evenShare
			t.Logf("node %d sent %.2f and received %.2f times its even share of %d bytes", num, sent, received, movedBytes)
			if sent > 2 || received > 2 {
				t.Errorf("node %d transferred more than twice its even share of the moved bytes", num)
			}
		}
		if job := nodes[1].Ended()[0]; job.Bytes != movedBytes || job.Bad != 0 {
			t.Errorf("the finished job is %+v, want %d copied bytes and no failures", job, movedBytes)
		}
		w.Whole("video-0")
	})
}

func TestMoverRejectsReportsOfOtherAttempts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, _ := newSevenDriveWorld(t, 2, 3)
		control := w.installFakeMoveControl()
		control.startPlan(w.drainMoves(7), 7)
		leader := w.startNodes(t, control, func() bool { return false })[1]
		leader.runJobsFor(time.Minute)
		// forgeReports stores complete reports, and changes one field in that of drive 2.
		forgeReports := func(field string) {
			for num := uint16(1); num < 7; num++ {
				drive, _ := w.Shards(num)
				var request struct{ ID map[string]uint64 }
				if encoded, err := drive.Job(t.Context(), work.JobFillOrder); err != nil || json.Unmarshal(encoded, &request) != nil {
					t.Fatalf("drive %d has the copy request %q, want valid JSON (error: %v)", num, encoded, err)
				}
				report := map[string]any{"ID": request.ID, "Drives": []uint16{num}, "Walked": true}
				switch {
				case num != 2 || field == "":
				case field == "Drives":
					report[field] = []uint16{3}
				case field == "Err":
					report[field] = "the drive is full"
				default:
					request.ID[field]--
				}
				if err := work.Save(t.Context(), drive, work.JobFillReport, report); err != nil {
					t.Fatal(err)
				}
			}
			leader.runJobsFor(5 * time.Second)
		}
		for _, field := range []string{"Plan", "Term", "Round", "Epochs", "Drives", "Err"} {
			if forgeReports(field); leader.Parts.Moves.Current() == nil || leader.Parts.Moves.Current().State.Walked {
				t.Fatalf("the move job accepted a node's copy report with a wrong %s field", field)
			}
		}
		if job, _ := leader.Parts.Moves.Running(); !strings.Contains(job.LastErr, "drive 2: the drive is full") {
			t.Errorf("the move job is %+v, want it to show the error from the node's copy report", job)
		}
		// The nodes have copied nothing, which the mover's own comparison must find.
		forgeReports("")
		leader.runJobsFor(time.Minute)
		if _, open := control.Plan(); open {
			t.Fatalf("the plan did not finish although all nodes reported a complete copy: %+v", leader.Status())
		}
		w.Whole("backups/000.tar")
		w.Whole("backups/001.tar")
	})
}

// spyDrives reports the shard operations of background work.
type spyDrives struct {
	*world
	mu            sync.Mutex // guards calls
	calls         []string   // the operation and the drive
	onRebuildSave func(state []byte) error

	failShardRows atomic.Bool // drive 1 cannot list its shards
}

type spyDrive struct {
	node.Drive
	spy *spyDrives
}

func (spy *spyDrives) Shards(num uint16) (node.Drive, bool) {
	drive, ok := spy.World.Shards(num)
	return spyDrive{drive, spy}, ok
}

func (d spyDrive) record(op string) {
	d.spy.mu.Lock()
	defer d.spy.mu.Unlock()
	d.spy.calls = append(d.spy.calls, fmt.Sprint(op, " ", d.Num()))
}

func (d spyDrive) CreateShard(ctx context.Context, spec disk.ShardSpec) (disk.ShardWriter, error) {
	d.record("create")
	return d.Drive.CreateShard(ctx, spec)
}

func (d spyDrive) PersistChunk(ctx context.Context, id erasure.DataID, chunk uint32) error {
	d.record("persist")
	return d.Drive.PersistChunk(ctx, id, chunk)
}

func (d spyDrive) VerifyShard(ctx context.Context, c erasure.Chunk, index int, throttle func(context.Context, int) error) error {
	d.record("verify")
	return d.Drive.VerifyShard(ctx, c, index, throttle)
}

func (d spyDrive) ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]disk.ShardRow, error) {
	if d.Num() == 1 && d.spy.failShardRows.Load() {
		return nil, errs.E("test", errs.Unavailable, "simulated connection reset")
	}
	return d.Drive.ShardRows(ctx, after, chunk, limit)
}

func (d spyDrive) SetJob(ctx context.Context, name string, value []byte) error {
	if name == work.JobRebuild && d.spy.onRebuildSave != nil {
		if err := d.spy.onRebuildSave(value); err != nil {
			return err
		}
	}
	return d.Drive.SetJob(ctx, name, value)
}

// newWorldWithSpyDrives returns a healthy world with automatic checks, whose shard operations are
// observed.
func newWorldWithSpyDrives(t *testing.T) (*world, map[string][]byte, *spyDrives) {
	w, want := newSevenDriveWorld(t, 8, 5)
	upload, err := w.Store.CreateUpload(t.Context(), "bkt", "multipart", object.UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	want["multipart"] = bytes.Repeat([]byte("part"), 200<<10)
	part, err := w.Store.PutPart(t.Context(), "bkt", "multipart", upload.UploadID, 1, bytes.NewReader(want["multipart"]),
		object.PartOptions{Size: int64(len(want["multipart"]))})
	if err == nil {
		_, err = w.Store.CompleteUpload(t.Context(), "bkt", "multipart", upload.UploadID,
			[]object.CompletedPart{{Number: 1, ETag: part.ETag}}, object.CompleteOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	w.Heal()
	spy := &spyDrives{world: w}
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery, config.Drives = 1000*time.Hour, spy })
	if status := w.Check(); status.State != health.StateHealthy {
		t.Fatalf("test setup: the status is %+v, want healthy", status)
	}
	spy.calls = nil
	return w, want, spy
}

func TestRebuildReadsOnlyItsOwnShards(t *testing.T) {
	t.Parallel()
	w, want, spy := newWorldWithSpyDrives(t)
	lastCheckTime, shards := w.Healer.Status().Verified, len(w.shardRows(3))
	w.Replace(3, 9)
	w.Rebuilt()
	w.Heal()
	if status := w.Check(); status.State != health.StateHealthy || !status.Verified.Equal(lastCheckTime) {
		t.Errorf("after the rebuild, the status is %+v, want healthy without a new full integrity check", status)
	}
	verifyCalls := slices.DeleteFunc(slices.Clone(spy.calls), func(call string) bool { return !strings.HasPrefix(call, "verify") })
	if len(verifyCalls) != shards || !slices.Equal(slices.Compact(verifyCalls), []string{"verify 9"}) {
		t.Errorf("for %d rebuilt shards, the drive operations were %q, want one verification per shard, all on the new drive", shards, spy.calls)
	}
	// Each of the two passes needs one batch of three steps.
	if operationRuns := slices.Compact(spy.calls); len(operationRuns) > 6 {
		t.Errorf("the rebuild's drive operations, with consecutive duplicates removed, were %q, want at most 6 (create, persist and verify for each of two batches)", operationRuns)
	}
	for key := range want {
		w.Whole(key)
	}
}

// shardWithRecordOnOtherDrives returns a shard on a drive whose record is in none of the drive's
// partitions.
func (w *world) shardWithRecordOnOtherDrives(driveNum uint16) disk.ShardRow {
	layout := w.Control.Layout()
	rows := w.shardRows(driveNum)
	return rows[slices.IndexFunc(rows, func(row disk.ShardRow) bool {
		return layout.Group(layout.PartitionOf(row.Address.Bucket, row.Address.Key)).Position(driveNum) < 0
	})]
}

func (w *world) deleteShard(driveNum uint16, id erasure.ShardID) {
	drive, _ := w.Set.Shards(driveNum)
	err := drive.DeleteShard(context.Background(), metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("other")},
		id.Data, id.Chunk, metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)})
	if err != nil && !errs.Is(err, errs.NotFound) {
		w.T.Error(err)
	}
}

func TestRebuildComparesShardRowsBeforeItFinishes(t *testing.T) {
	t.Parallel()
	w, want, spy := newWorldWithSpyDrives(t)
	row, deleted := w.shardWithRecordOnOtherDrives(3), false
	spy.onRebuildSave = func(state []byte) error {
		if !deleted && bytes.Contains(state, []byte(`"Walked":true`)) {
			w.deleteShard(9, row.ID)
			deleted = true
		}
		return nil
	}
	w.Replace(3, 9)
	if w.Rebuilt(); !deleted {
		t.Fatal("test setup: no shard was deleted between the rebuild's copy and verification phases")
	}
	for key := range want {
		w.Whole(key)
	}
}

// A chunk has no shard left, so only a full check can find its loss. The process restarts before the
// request for that check is stored.
func TestRebuildAfterSeveralFailuresIsFollowedByAFullCheck(t *testing.T) {
	t.Parallel()
	w, _, _ := newWorldWithSpyDrives(t)
	row, layout := w.shardWithRecordOnOtherDrives(3), w.Control.Layout()
	for _, driveNum := range layout.Group(layout.ChunkPartition(row.ID.Data, row.ID.Chunk, 0)).Drives {
		w.deleteShard(driveNum, row.ID)
	}
	w.Replace(3, 9)
	w.Down[1].Store(true)
	for range 2 {
		if err := w.Healer.Parts.Rebuilds.Work(t.Context(), func() bool { return false }); err != nil {
			t.Fatal(err)
		}
		w.Down[1].Store(false)
		w.Healer.Parts.Returned.MarkReturned(1)
		w.Upkeep()
	}
	if open := w.Replaces.List(); len(open) > 0 {
		t.Fatalf("test setup: the rebuild has not finished: %+v", w.Healer.Status())
	}
	w.Reborn()
	w.Check()
	if lost, _ := w.Healer.Lost(); len(lost) != 1 || !bytes.Equal(lost[0].Key, row.Address.Key) {
		t.Errorf("after the rebuild and its integrity check, the records reported as lost are %v, want only key %s", lost, row.Address.Key)
	}
}

// A write has pinned its chunks on a drive that is then replaced. It must not commit as complete.
func TestRebuildPreemptsAWriteThatCountedTheOldDrive(t *testing.T) {
	t.Parallel()
	w, _ := newSevenDriveWorld(t, 0, 0)
	acceptDelayer := &acceptDelayingDrives{world: w, firstRequest: make(chan *metadata.AcceptRequest, 1), release: make(chan struct{})}
	release := sync.OnceFunc(func() { close(acceptDelayer.release) })
	defer release()
	w.Meta.Replicas = acceptDelayer
	client := metadata.NewClient(metadata.ClientConfig{Replicas: w, Now: w.Clock.Now})
	defer func() { _ = client.Close(t.Context()) }()
	w.Rewire(func(config *upkeep.Config) { config.Meta, config.Mover = client, client })
	done := make(chan error, 1)
	go func() { // The goroutine exits once the write is released.
		_, err := w.Store.Put(t.Context(), "bkt", "big", bytes.NewReader(make([]byte, 2<<20)), object.PutOptions{Size: 2 << 20})
		done <- err
	}()
	<-acceptDelayer.firstRequest
	layout, oldDrive := w.Control.Layout(), uint16(1)
	for layout.Group(layout.PartitionOf(1, []byte("big"))).Position(oldDrive) >= 0 {
		oldDrive++
	}
	w.Replace(oldDrive, 9)
	if err := w.Healer.Parts.Rebuilds.Work(t.Context(), func() bool { return false }); err != nil || len(w.Replaces.List()) > 0 {
		t.Fatalf("the rebuild did not finish: %+v (error: %v)", w.Healer.Status(), err)
	}
	release()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	w.Heal()
	w.Whole("big")
}

func TestEveryNodeReportsAPlanInProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, _ := newSevenDriveWorld(t, 1, 3)
		control := w.installFakeMoveControl()
		control.startPlan(w.drainMoves(7), 7)
		nodes := w.startNodes(t, control, alwaysCopy)
		for _, want := range []bool{true, false} { // At first, not even the leader has started the job.
			for num, n := range nodes {
				s := n.Status()
				moving := slices.ContainsFunc(s.Jobs, func(j health.Job) bool { return j.Kind == health.KindMove && j.State != health.JobDone })
				if moving != want || want && s.State != health.StateWorking {
					t.Errorf("node %d has the status %+v, want unfinished move job listed = %v (and StateWorking if one is listed)", num, s, want)
				}
			}
			nodes[1].runJobsFor(time.Hour)
		}
	})
}

func TestNodeIgnoresOrdersOfOtherAttempts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, _ := newSevenDriveWorld(t, 2, 3)
		control := w.installFakeMoveControl()
		control.startPlan(w.drainMoves(7), 7)
		nodes := w.startNodes(t, control, func() bool { return false })
		nodes[1].runJobsFor(time.Minute)
		drive, _ := w.Shards(2)
		encodedRequest, err := drive.Job(t.Context(), work.JobFillOrder)
		for _, field := range []string{"Plan", "Term", "Round", "Epochs", ""} {
			var request struct{ ID map[string]uint64 }
			if err != nil || json.Unmarshal(encodedRequest, &request) != nil {
				t.Fatalf("drive 2 has the copy request %q, want valid JSON (error: %v)", encodedRequest, err)
			}
			request.ID[field]--
			if err := errors.Join(work.Save(t.Context(), drive, work.JobFillOrder, request), nodes[2].Parts.Moves.FillLocal(t.Context())); err != nil {
				t.Fatal(err)
			}
			if report, _ := drive.Job(t.Context(), work.JobFillReport); (len(report) > 0) != (field == "") {
				t.Fatalf("with the stale field %q in the copy request, the node stored the report %q, want a report only if no field is stale", field, report)
			}
		}
	})
}

func (w *world) advanceRebuilds() {
	w.T.Helper()
	if err := w.Healer.Parts.Rebuilds.Work(context.Background(), func() bool { return false }); err != nil {
		w.T.Fatal(err)
	}
}

func TestRebuildDoesNotFinishWithoutTheShardRowsOfEveryMember(t *testing.T) {
	t.Parallel()
	w, want, spy := newWorldWithSpyDrives(t)
	spy.onRebuildSave = func(state []byte) error {
		spy.failShardRows.Store(bytes.Contains(state, []byte(`"Walked":true`)))
		return nil
	}
	w.Replace(3, 9)
	w.advanceRebuilds()
	w.advanceRebuilds()
	if jobs := w.Healer.Parts.Rebuilds.Running(); len(w.Replaces.List()) != 1 || jobs[0].Phase != health.PhaseVerify {
		t.Fatalf("while a member cannot list its shards, the jobs are %+v, want a rebuild still in the verify phase", jobs)
	}
	spy.onRebuildSave = nil
	spy.failShardRows.Store(false)
	w.Rebuilt()
	for key := range want {
		w.Whole(key)
	}
}

// replyLosingControl finishes a replacement, but reports a failure.
type replyLosingControl struct{ rebalance.Control }

func (c replyLosingControl) FinishReplace(ctx context.Context, id, term uint64) error {
	return errors.Join(c.Control.FinishReplace(ctx, id, term), errs.E("test", errs.Timeout, "the leader did not respond"))
}

// After a restart, the list of replacements is empty for a while. That must cost neither the rebuild's
// progress nor its full check, even if the rebuild never learns that it has finished.
func TestRestartDuringARebuildKeepsItsProgressAndItsFullCheck(t *testing.T) {
	t.Parallel()
	w, _, _ := newWorldWithSpyDrives(t)
	row, layout := w.shardWithRecordOnOtherDrives(3), w.Control.Layout()
	for _, driveNum := range layout.Group(layout.ChunkPartition(row.ID.Data, row.ID.Chunk, 0)).Drives {
		w.deleteShard(driveNum, row.ID)
	}
	w.Replace(3, 9)
	w.Down[1].Store(true)
	w.advanceRebuilds()
	w.Down[1].Store(false)
	w.Reborn()
	rebuilder := w.Healer.Parts.Rebuilds
	rebuilder.Replacements, rebuilder.Control = func() []rebalance.Replacement { return nil }, replyLosingControl{rebuilder.Control}
	for range 3 {
		w.advanceRebuilds()
	}
	drive, _ := w.Shards(9)
	if state, err := drive.Job(t.Context(), work.JobRebuild); !bytes.Contains(state, []byte(`"Walked":true`)) {
		t.Fatalf("after a restart, the rebuild's saved state is %q (error: %v), want it to still record a finished copy phase (Walked = true)", state, err)
	}
	rebuilder.Replacements = w.Replaces.List
	w.Healer.Parts.Returned.MarkReturned(1)
	w.Rebuilt()
	w.Heal()
	w.Check()
	if lost, _ := w.Healer.Lost(); len(lost) != 1 || !bytes.Equal(lost[0].Key, row.Address.Key) {
		t.Errorf("after the rebuild and its integrity check, the records reported as lost are %v, want only key %s", lost, row.Address.Key)
	}
}

// directSpyDrives returns drives whose shard writers are those of a local drive.
type directSpyDrives struct{ *spyDrives }

func (u directSpyDrives) Shards(num uint16) (node.Drive, bool) {
	drive, ok := u.Set.Shards(num)
	return spyDrive{drive, u.spyDrives}, ok
}

func TestRebuildOfALocalDriveCommitsWholeBatches(t *testing.T) {
	t.Parallel()
	w, want, spy := newWorldWithSpyDrives(t)
	w.Replace(3, 9)
	w.Rewire(func(config *upkeep.Config) { config.Drives = directSpyDrives{spy} })
	if err := w.Healer.Parts.Rebuilds.Work(t.Context(), func() bool { return false }); err != nil || len(w.Replaces.List()) > 0 {
		t.Fatalf("the rebuild has not finished (error: %v); status: %+v", err, w.Healer.Status())
	}
	if operationRuns := slices.Compact(spy.calls); !slices.Equal(operationRuns, []string{"create 9"}) {
		t.Errorf("the rebuild's drive operations were %q, want only shard creations, because a batch is persisted and verified as a whole", operationRuns)
	}
	for key := range want {
		w.Whole(key)
	}
}
