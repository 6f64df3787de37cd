package cluster

import (
	"bytes"
	"fmt"
	"log/slog"
	"reflect"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file starts and stops the Raft servers of this process.

// voter is a Raft server in this process. It is a learner until the leader gives it a vote.
type voter struct {
	num   uint16 // the drive that stores its log, or 0 if the server runs in memory
	id    raft.ServerID
	raft  *raft.Raft
	trans *transport
	store *storage
	// copy writes the control plane state to the voter's drive. When the drive is reopened, it gets
	// a new writer.
	copy  *stateCopy
	ended chan struct{} // closed once the server has stopped

	transferTerm uint64 // term of the last leadership transfer attempt; guarded by Control.membership
}

// await waits until f resolves or the voter stops.
func (v *voter) await(f raft.Future) error {
	v.resolveOnShutdown(f)
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-v.ended:
		return raft.ErrRaftShutdown
	}
}

// resolveOnShutdown makes a raft future resolve when the voter stops. On shutdown, raft abandons
// entries that are committed but not yet applied, so their waiters would block forever. Every raft
// future has a ShutdownCh field to prevent this, but raft leaves the field unset in some futures.
// resolveOnShutdown sets it.
func (v *voter) resolveOnShutdown(f raft.Future) {
	future := reflect.ValueOf(f)
	if future.Kind() != reflect.Pointer {
		return // The future is already resolved.
	}
	if end := future.Elem().FieldByName("ShutdownCh"); end.IsValid() && end.CanSet() && end.IsNil() {
		end.Set(reflect.ValueOf(v.ended))
	}
}

// voterID returns the Raft ID of a drive's first voter. Later voters append a random suffix to it.
func voterID(num uint16) string { return fmt.Sprintf("drive-%d-1", num) }

// driveOf returns the number of the drive that stores a voter, or 0 if the ID contains none.
func driveOf(id raft.ServerID) uint16 {
	var num uint16
	if _, err := fmt.Sscanf(string(id), "drive-%d-", &num); err != nil {
		return 0
	}
	return num
}

// useVoter starts the voter stored on a drive. If the drive should have a voter but the voter's
// rows are lost or damaged, the drive gets a voter with a new ID as soon as there is a leader.
func (k *Control) useVoter(d DriveStore) {
	if k.startClaim.awaitsNumber.Load() {
		return
	}
	rolledBack := k.c.Ceiling != nil && k.networked() && k.c.Ceiling(d.Num) < k.State().Ceiling(k.self(), d.Num)
	if rolledBack {
		k.log.Warn("a drive was rolled back to an older state and is excluded from the control plane", "drive", d.Num)
		return
	}

	id, err := k.startVoter(d)
	if err != nil {
		k.log.Error("failed to start the control plane member on a drive", "drive", d.Num, "err", err)
	}
	k.setServerID(d.Num, id)

	leaderAssignsVoters := k.clustered() || (k.networked() && !k.State().Initialized())
	if leaderAssignsVoters {
		if errs.Is(err, errs.Corrupt) {
			// The leader removes the old ID and decides on a replacement.
			if err := dropVoter(d.KV); err != nil {
				k.log.Error("failed to delete damaged Raft data from a drive", "drive", d.Num, "err", err)
			}
			k.setServerID(d.Num, "")
		}
		k.wakeAgent()
		return
	}

	// A standalone process changes the Raft configuration itself.
	if k.State().Initialized() && (err == nil || errs.Is(err, errs.Corrupt)) {
		cp := k.copyOn(d.Num)
		k.tasks.Go(func() { k.admitVoter(d, cp, id, err != nil) })
	}
}

// startVoter starts the voter stored on a drive and returns its ID. It returns "" if the drive has
// no voter, or if the voter belongs to another generation (Raft cluster; see generationID).
func (k *Control) startVoter(d DriveStore) (raft.ServerID, error) {
	k.lifecycle.Lock()
	defer k.lifecycle.Unlock()
	id, gen, err := readVoter(d.KV)
	if err != nil || id == "" {
		return "", err
	}
	s := k.State()
	if s.Initialized() && gen != s.gen.generationID {
		k.log.Warn("not starting the control plane member on a drive: either the drive or this node has missed a control plane recovery",
			"drive", d.Num, "drive_recovery", gen.number, "node_recovery", s.gen.number)
		return "", nil
	}

	k.mu.Lock()
	running := k.voters[d.Num] != nil
	late := k.timedOutWrites[k.copies[d.Num]]
	closed := k.closed
	k.mu.Unlock()
	if running || closed {
		return id, nil
	}
	if late {
		// A timed-out write to the drive is still in flight. The voter is started again when that
		// write finishes.
		return id, errs.E("cluster.startVoter", errs.Drive, "the drive is not responding")
	}
	return id, k.startServer(d, id)
}

// startServer starts a raft server from the rows stored on a drive. The caller holds the
// k.lifecycle lock.
func (k *Control) startServer(d DriveStore, id raft.ServerID) (err error) {
	if err := k.Behind(); err != nil {
		return err
	}

	v := &voter{num: d.Num, id: id, copy: k.copyOn(d.Num), ended: make(chan struct{})}
	onFailure := func(err error, late <-chan error) { k.isolateFailedVoter(d, v, err, late) }
	v.store, err = openStorage(d.KV, onFailure)
	if err != nil {
		return err
	}
	v.store.diverged = func() { k.tasks.Go(func() { k.restartVoter(d, v) }) }

	localTransport := func(addr raft.ServerAddress) *transport {
		if v := k.localServer(raft.ServerID(addr)); v != nil {
			return v.trans
		}
		return nil
	}
	v.trans = newTransport(id, k.dialRaft(), localTransport, k.log.With("voter", string(id)))
	v.raft, err = raft.NewRaft(k.raftConfig(id), &fsm{k: k, v: v, s: k.State()}, v.store, v.store, v.store, v.trans)
	if err != nil {
		v.trans.cut()
		return err
	}
	v.trans.server.Store(v.raft)

	k.mu.Lock()
	for _, other := range k.voters {
		other.trans.Connect(v.trans.LocalAddr(), v.trans.InmemTransport)
		v.trans.Connect(other.trans.LocalAddr(), other.trans.InmemTransport)
	}
	k.voters[d.Num] = v
	k.serverIDs[d.Num] = id
	closed := k.closed
	k.mu.Unlock()
	if closed { // Close listed the voters while this one was starting.
		k.stopVoterLocked(d.Num, v)
	}
	return nil
}

// raftConfig returns the configuration of the Raft server with the given ID.
func (k *Control) raftConfig(id raft.ServerID) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = id
	c.HeartbeatTimeout = raftHeartbeatTimeout
	c.ElectionTimeout = raftHeartbeatTimeout
	// No request relies on the leader lease alone, so the lease can be as long as the election
	// timeout.
	c.LeaderLeaseTimeout = raftHeartbeatTimeout
	// CommitTimeout can be long, because applyAt informs followers of a commit immediately.
	c.CommitTimeout = raftHeartbeatTimeout / 2
	c.SnapshotThreshold = k.c.SnapshotAfter
	c.TrailingLogs = k.c.SnapshotAfter / 4
	c.SnapshotInterval = k.c.SnapshotEvery
	c.NoLegacyTelemetry = true
	c.Logger = raftLog(k.log.With("voter", string(id)))
	return c
}

// isolateFailedVoter isolates a voter whose storage failed. raft calls isolateFailedVoter with the
// storage lock held, so the voter is shut down in another goroutine.
//
// If the write timed out instead of failing, the last argument is a channel that delivers the
// write's eventual result. If the write succeeds in the end, the voter restarts.
func (k *Control) isolateFailedVoter(d DriveStore, v *voter, err error, late <-chan error) {
	k.log.Error("a drive failed, so its control plane member was stopped", "drive", v.num, "err", err)
	v.trans.cut()
	if late != nil {
		k.mu.Lock()
		k.timedOutWrites[v.copy] = true
		k.mu.Unlock()
	}

	k.tasks.Go(func() {
		k.stopVoter(v.num, v)
		if late == nil {
			return
		}
		select {
		case err = <-late:
		case <-k.closing:
			return
		}
		k.mu.Lock()
		delete(k.timedOutWrites, v.copy)
		k.mu.Unlock()
		if err == nil && k.copyOn(d.Num) == v.copy {
			// The drive was not lost or reopened in the meantime.
			k.useVoter(d)
			k.elect()
		}
	})
}

// restartVoter stops a voter and starts it again from its storage.
func (k *Control) restartVoter(d DriveStore, v *voter) {
	k.log.Info("restarting a drive's control plane member to load a newer snapshot", "drive", v.num, "voter", string(v.id))
	stopped := k.stopVoter(v.num, v)
	if !stopped {
		return
	}
	switch {
	case v.num == 0:
		k.startInMemoryServer()
	case k.copyOn(d.Num) == v.copy: // The drive was not lost or reopened in the meantime.
		k.useVoter(d)
		k.elect()
	}
}

// stopVoter stops the voter on a drive and reports whether it did. If v is not nil, only that voter
// is stopped.
func (k *Control) stopVoter(num uint16, v *voter) bool {
	k.lifecycle.Lock()
	defer k.lifecycle.Unlock()
	defer k.elect() // The voter may have been the leader.
	return k.stopVoterLocked(num, v)
}

// stopVoterLocked is like stopVoter, but the caller already holds the k.lifecycle lock.
func (k *Control) stopVoterLocked(num uint16, v *voter) bool {
	k.mu.Lock()
	running := k.voters[num]
	if running == nil || (v != nil && running != v) {
		k.mu.Unlock()
		return false
	}
	delete(k.voters, num)
	for _, o := range k.voters {
		o.trans.Disconnect(running.trans.LocalAddr())
	}
	k.mu.Unlock()

	running.trans.cut()
	if err := running.raft.Shutdown().Error(); err != nil {
		k.log.Warn("the control plane member on a drive did not stop cleanly", "drive", num, "err", err)
	}
	close(running.ended)
	return true
}

// raftLog forwards raft's log to l at debug level, including its warnings, because elections are
// routine.
func raftLog(l *slog.Logger) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: "raft", Level: hclog.Info, Output: slogWriter{l}, DisableTime: true})
}

// slogWriter logs each write as a debug message.
type slogWriter struct{ l *slog.Logger }

func (w slogWriter) Write(p []byte) (int, error) {
	w.l.Debug(string(bytes.TrimSpace(p)))
	return len(p), nil
}
