package cluster

import (
	"bytes"
	"log/slog"
	"reflect"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file starts and stops the Raft servers of this process.

// voter is a Raft server in this process. Despite the name, it is a learner until the leader gives
// it a vote.
type voter struct {
	num       uint16 // the drive that stores its log, or 0 if the server runs in memory
	id        raft.ServerID
	raft      *raft.Raft
	transport *transport
	store     *storage
	// copyWriter writes the control plane state to the voter's drive. When the drive is reopened,
	// it gets a new writer.
	copyWriter *copyWriter
	stopped    chan struct{} // closed once the server has stopped

	transferTerm uint64 // term of the last leadership transfer attempt; guarded by Control.membershipLock
}

// await waits until f resolves or the voter stops.
func (v *voter) await(f raft.Future) error {
	v.resolveOnShutdown(f)
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-v.stopped:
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
	if shutdownCh := future.Elem().FieldByName("ShutdownCh"); shutdownCh.IsValid() && shutdownCh.CanSet() && shutdownCh.IsNil() {
		shutdownCh.Set(reflect.ValueOf(v.stopped))
	}
}

// activateVoter starts the voter stored on a drive. If the drive should have a voter but the
// voter's rows are lost or damaged, the drive gets a voter with a new ID as soon as there is a
// leader.
func (c *Control) activateVoter(d DriveStore) {
	if c.startClaim.awaitsNumber.Load() {
		return
	}
	rolledBack := c.config.Ceiling != nil && c.hasNetwork() && c.config.Ceiling(d.Num) < c.State().Ceiling(c.self(), d.Num)
	if rolledBack {
		c.log.Warn("a drive was rolled back to an older state and is excluded from the control plane", "drive", d.Num)
		return
	}

	id, err := c.startVoter(d)
	if err != nil {
		c.log.Error("failed to start the control plane member on a drive", "drive", d.Num, "err", err)
	}
	c.setServerID(d.Num, id)

	leaderAssignsVoters := c.isClustered() || (c.hasNetwork() && !c.State().Initialized())
	if leaderAssignsVoters {
		if errs.Is(err, errs.Corrupt) {
			// The leader removes the old ID and decides on a replacement.
			if err := dropVoter(d.KV); err != nil {
				c.log.Error("failed to delete damaged Raft data from a drive", "drive", d.Num, "err", err)
			}
			c.setServerID(d.Num, "")
		}
		c.wakeAgent()
		return
	}

	// A standalone process changes the Raft configuration itself.
	if c.State().Initialized() && (err == nil || errs.Is(err, errs.Corrupt)) {
		writer := c.copyOn(d.Num)
		damaged := err != nil
		c.tasks.Go(func() { c.admitVoter(d, writer, id, damaged) })
	}
}

// startVoter starts the voter stored on a drive and returns its ID. It returns "" if the drive has
// no voter, or if the voter belongs to another generation (Raft cluster; see generationID).
func (c *Control) startVoter(d DriveStore) (raft.ServerID, error) {
	c.lifecycleLock.Lock()
	defer c.lifecycleLock.Unlock()
	id, gen, err := readVoter(d.KV)
	if err != nil || id == "" {
		return "", err
	}
	s := c.State()
	if s.Initialized() && gen != s.gen.generationID {
		c.log.Warn("not starting the control plane member on a drive: either the drive or this node has missed a control plane recovery",
			"drive", d.Num, "drive_recovery", gen.number, "node_recovery", s.gen.number)
		return "", nil
	}

	c.mu.Lock()
	running := c.voters[d.Num] != nil
	hasTimedOutWrite := c.timedOutWrites[c.copies[d.Num]]
	closed := c.closed
	c.mu.Unlock()
	if running || closed {
		return id, nil
	}
	if hasTimedOutWrite {
		// A timed-out write to the drive is still in flight. The voter is started again when that
		// write finishes.
		return id, errs.E("cluster.startVoter", errs.Drive, "the drive is not responding")
	}
	return id, c.startServer(d, id)
}

// startServer starts a raft server from the rows stored on a drive. The caller holds the
// lifecycleLock.
func (c *Control) startServer(d DriveStore, id raft.ServerID) (err error) {
	if err := c.Behind(); err != nil {
		return err
	}

	v := &voter{num: d.Num, id: id, copyWriter: c.copyOn(d.Num), stopped: make(chan struct{})}
	onFailure := func(err error, late <-chan error) { c.isolateFailedVoter(d, v, err, late) }
	v.store, err = openStorage(d.KV, onFailure)
	if err != nil {
		return err
	}
	v.store.onDivergence = func() { c.tasks.Go(func() { c.restartVoter(d, v) }) }

	localTransport := func(addr raft.ServerAddress) *transport {
		if v := c.localServer(raft.ServerID(addr)); v != nil {
			return v.transport
		}
		return nil
	}
	v.transport = newTransport(id, c.dialRaft(), localTransport, c.log.With("voter", string(id)))
	v.transport.attachStorage(v.store)
	machine := &fsm{control: c, voter: v, state: c.State()}
	v.raft, err = raft.NewRaft(c.raftConfig(id), machine, v.store, v.store, v.store, v.transport)
	if err != nil {
		v.transport.shutDown()
		return err
	}
	v.transport.server.Store(v.raft)

	c.mu.Lock()
	for _, other := range c.voters {
		other.transport.Connect(v.transport.LocalAddr(), v.transport.InmemTransport)
		v.transport.Connect(other.transport.LocalAddr(), other.transport.InmemTransport)
	}
	c.voters[d.Num] = v
	c.serverIDs[d.Num] = id
	closed := c.closed
	c.mu.Unlock()
	if closed { // Close listed the voters while this one was starting.
		c.stopVoterLocked(d.Num, v)
	}
	return nil
}

// raftConfig returns the configuration of the Raft server with the given ID.
func (c *Control) raftConfig(id raft.ServerID) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = id
	config.HeartbeatTimeout = raftHeartbeatTimeout
	config.ElectionTimeout = raftHeartbeatTimeout
	// No request relies on the leader lease alone, so the lease can be as long as the election
	// timeout.
	config.LeaderLeaseTimeout = raftHeartbeatTimeout
	// CommitTimeout can be long, because submitToLocalLeader informs followers of a commit
	// immediately.
	config.CommitTimeout = raftHeartbeatTimeout / 2
	config.SnapshotThreshold = c.config.SnapshotAfter
	config.TrailingLogs = max(c.config.SnapshotAfter/4, 2)
	// If a response is lost, the leader repeats the batch, and the follower must still have the entry
	// before it. Otherwise the follower would reject the batch, and also the leader's older snapshot.
	config.MaxAppendEntries = int(min(uint64(config.MaxAppendEntries), config.TrailingLogs-1))
	config.SnapshotInterval = c.config.SnapshotEvery
	config.NoLegacyTelemetry = true
	config.Logger = raftLog(c.log.With("voter", string(id)))
	return config
}

// isolateFailedVoter isolates a voter whose storage failed. raft calls isolateFailedVoter with the
// storage lock held, so the voter is shut down in another goroutine.
//
// If the write timed out instead of failing, lateResult delivers the write's eventual result. If
// the write succeeds in the end, the voter restarts.
func (c *Control) isolateFailedVoter(d DriveStore, v *voter, err error, lateResult <-chan error) {
	c.log.Error("a drive failed, so its control plane member was stopped", "drive", v.num, "err", err)
	v.transport.shutDown()
	if lateResult != nil {
		c.mu.Lock()
		c.timedOutWrites[v.copyWriter] = true
		c.mu.Unlock()
	}

	c.tasks.Go(func() {
		c.stopVoter(v.num, v)
		if lateResult == nil {
			return
		}
		select {
		case err = <-lateResult:
		case <-c.closing:
			return
		}
		c.mu.Lock()
		delete(c.timedOutWrites, v.copyWriter)
		c.mu.Unlock()
		if err == nil && c.copyOn(d.Num) == v.copyWriter {
			// The drive was not lost or reopened in the meantime.
			c.activateVoter(d)
			c.triggerElection()
		}
	})
}

// restartVoter stops a voter and starts it again from its storage.
func (c *Control) restartVoter(d DriveStore, v *voter) {
	c.log.Info("restarting a drive's control plane member to load a newer snapshot", "drive", v.num, "voter", string(v.id))
	stopped := c.stopVoter(v.num, v)
	if !stopped {
		return
	}
	switch {
	case v.num == 0:
		c.startInMemoryServer()
	case c.copyOn(d.Num) == v.copyWriter: // The drive was not lost or reopened in the meantime.
		c.activateVoter(d)
		c.triggerElection()
	}
}

// stopVoter stops the voter on a drive and reports whether it did. If v is not nil, only that voter
// is stopped.
func (c *Control) stopVoter(num uint16, v *voter) bool {
	c.lifecycleLock.Lock()
	defer c.lifecycleLock.Unlock()
	defer c.triggerElection() // The voter may have been the leader.
	return c.stopVoterLocked(num, v)
}

// stopVoterLocked is like stopVoter, but the caller already holds lifecycleLock.
func (c *Control) stopVoterLocked(num uint16, v *voter) bool {
	c.mu.Lock()
	running := c.voters[num]
	if running == nil || (v != nil && running != v) {
		c.mu.Unlock()
		return false
	}
	delete(c.voters, num)
	for _, other := range c.voters {
		other.transport.Disconnect(running.transport.LocalAddr())
	}
	c.mu.Unlock()

	running.transport.shutDown()
	if err := running.raft.Shutdown().Error(); err != nil {
		c.log.Warn("the control plane member on a drive did not stop cleanly", "drive", num, "err", err)
	}
	close(running.stopped)
	return true
}

// raftLog forwards raft's log to l at debug level, including its warnings, because elections are
// routine.
func raftLog(l *slog.Logger) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: "raft", Level: hclog.Info, Output: slogWriter{l}, DisableTime: true})
}

// slogWriter logs each write as a debug message.
type slogWriter struct{ logger *slog.Logger }

func (w slogWriter) Write(p []byte) (int, error) {
	w.logger.Debug(string(bytes.TrimSpace(p)))
	return len(p), nil
}
