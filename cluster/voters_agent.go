package cluster

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// This file is a node's side of the exchange with the leader; voters_leader.go has the other side.
// Once a second, each node reports its online drives and their Raft servers. The leader replies
// with the drives that should start a server and the servers that are no longer members, and it
// adds running servers to the Raft configuration. A node that knows of no leader queries its peers.

// drive is short for placement.Drive.
type drive = placement.Drive

const (
	// reportLifetime is the time without a report after which a node counts as offline.
	reportLifetime = 3 * time.Second
	// maxRoundsWithoutServer is the number of agent rounds that a node may go without a Raft
	// server. After that, the node starts one in memory.
	maxRoundsWithoutServer = 5
	// maxLearnerLag is the number of commands by which a learner may lag and still be promoted.
	maxLearnerLag = 256
	// defaultGatewayExpiry is the time without a report after which a node without drives is
	// removed.
	defaultGatewayExpiry = time.Hour
	maxPeersQueried      = 16                  // peers queried concurrently to find the leader
	maxReportedDrives    = placement.MaxDrives // drives in one report
)

// report is the status that a node sends to the leader.
type report struct {
	runID        uint64 // random ID of this run of the process
	seq          uint64 // incremented with each report
	gen          generationID
	applied      uint64
	drives       map[uint16]driveServer // the online drives and their Raft servers
	memoryServer raft.ServerID          // ID of the in-memory server, if any
}

func (r *report) encode() []byte {
	b := fields.AppendUint(nil, 1, r.runID)
	b = fields.AppendUint(b, 2, r.seq)
	b = fields.AppendBytes(b, 3, appendGenerationID(nil, r.gen))
	b = fields.AppendUint(b, 4, r.applied)
	for _, num := range slices.Sorted(maps.Keys(r.drives)) {
		hosted := r.drives[num]
		entry := fields.AppendUint(nil, 1, uint64(num))
		entry = fields.AppendString(entry, 2, string(hosted.id))
		entry = fields.AppendBool(entry, 3, hosted.running)
		b = fields.AppendBytes(b, 5, entry)
	}
	return fields.AppendString(b, 6, string(r.memoryServer))
}

func decodeReport(b []byte) (*report, error) {
	status := &report{drives: map[uint16]driveServer{}}
	err := eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			status.runID = f.integer
		case 2:
			status.seq = f.integer
		case 3:
			status.gen, err = decodeGenerationID(f.bytes)
		case 4:
			status.applied = f.integer
		case 5:
			if len(status.drives) == maxReportedDrives {
				return true, errMalformed()
			}
			var num uint16
			var hosted driveServer
			err = eachField(f.bytes, func(f field) (known bool, err error) {
				switch f.num {
				case 1:
					num, err = decodeDriveNum(f.integer)
				case 2:
					hosted.id = raft.ServerID(f.bytes)
				case 3:
					hosted.running = f.integer != 0
				default:
					return false, nil
				}
				return true, err
			})
			status.drives[num] = hosted
		case 6:
			status.memoryServer = raft.ServerID(f.bytes)
		default:
			return false, nil
		}
		return true, err
	})
	return status, err
}

// wakeAgent wakes the agent for an immediate round.
func (c *Control) wakeAgent() { signal(c.agentWakeup) }

// runAgent runs the loop that reports this node's status to the leader. It returns when Close is
// called.
func (c *Control) runAgent() {
	ctx, cancel := c.untilClosed()
	defer cancel()
	tick := time.NewTicker(voterCheckInterval)
	defer tick.Stop()
	roundsWithoutServer := 0 // consecutive rounds without a local Raft server
	for round := 0; ; round++ {
		if c.startClaim.awaitsNumber.Load() {
			select {
			case <-tick.C:
				continue
			case <-c.agentWakeup:
				continue
			case <-ctx.Done():
				return
			}
		}
		c.runAgentRound(ctx, round)
		// If this node has had no Raft server for several rounds, start one in memory.
		//
		// This happens when all of the node's drives have failed or left the layout, because the
		// leader never tells a node to start a server on such drives. The node may not even know
		// that its drives left the layout: the leader can remove their servers from the Raft
		// configuration before the layout change reaches the node.
		roundsWithoutServer++
		if c.hasServer() {
			roundsWithoutServer = 0
		}
		if !c.config.Gateway && roundsWithoutServer >= maxRoundsWithoutServer && c.isClustered() {
			c.startInMemoryServer()
		}
		select {
		case <-tick.C:
		case <-c.agentWakeup:
		case <-ctx.Done():
			return
		}
	}
}

// hasServer reports whether this process runs a Raft server.
func (c *Control) hasServer() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.voters) > 0
}

// runAgentRound sends hellos, reports to the leader, and carries out the leader's reply.
func (c *Control) runAgentRound(ctx context.Context, round int) {
	c.sendHellos(ctx, round)

	status := c.makeReport()
	leader := c.leaderNode()
	var response *reply
	var err error
	switch {
	case c.localLeader() != nil:
		response = &reply{gen: c.State().gen.generationID}
		err = c.recordReport(ctx, c.self(), status, response)
	case c.isOtherNode(leader):
		response, err = c.call(ctx, leader, methodReport, status.encode(), callTimeout)
	default:
		return
	}
	if err != nil {
		c.log.Debug("failed to report to the control plane leader", "err", err)
		return
	}

	if response.isLeader {
		c.mu.Lock()
		c.lastLeaderReply = time.Now()
		c.mu.Unlock()
		c.applyReportReply(ctx, response)
	}
}

// makeReport builds the report of this node's drives and Raft servers.
func (c *Control) makeReport() *report {
	s := c.State()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reportCount++
	status := &report{
		runID:   c.runID,
		seq:     c.reportCount,
		gen:     s.gen.generationID,
		applied: s.Applied,
		drives:  map[uint16]driveServer{},
	}
	for num := range c.copies {
		if v := c.voters[num]; v != nil {
			status.drives[num] = driveServer{id: v.id, running: true}
		} else {
			status.drives[num] = driveServer{id: c.serverIDs[num]}
		}
	}

	if v := c.voters[0]; v != nil {
		status.memoryServer = v.id
	}
	return status
}

// sendHellos sends a hello to the next peer in round-robin order. It sends one to many peers if no
// leader is known, or if the local clock differs from readings that may be outdated. If a peer
// belongs to a later generation (a Raft cluster that a later Recover started), sendHellos fetches
// that peer's state. If it is merely ahead, the Follower catches up.
func (c *Control) sendHellos(ctx context.Context, round int) {
	defer c.tallyClocks()
	peers := c.peers()
	if len(peers) == 0 {
		return
	}

	count := 1
	leader := c.leaderNode()
	leaderUnknown := c.localLeader() == nil && !c.isOtherNode(leader)
	if leaderUnknown || c.CheckClock().Lead != 0 {
		count = min(maxPeersQueried, len(peers))
	}

	own := c.State().gen.generationID
	var queries sync.WaitGroup
	for i := range count {
		node := peers[(round*count+i)%len(peers)]
		queries.Go(func() {
			sent := time.Now()
			response, err := c.call(ctx, node, methodHello, appendGenerationID(nil, own), callTimeout/2)
			if err != nil {
				return
			}
			c.clocks.record(node, response.clock, sent)
			if c.CheckHistory(node) != nil {
				return // reviewHistories follows the node.
			}
			c.Follower.observeIndex(node, response.gen, response.index)
			onlyPeerHasState := !c.State().Initialized() && response.index > 0
			mayHaveDiverged := response.gen != own && !c.State().hasPassed(position{gen: response.gen, index: response.index})
			if response.gen.compare(own) > 0 || onlyPeerHasState || mayHaveDiverged {
				c.pullState(ctx, node)
			}
		})
	}
	queries.Wait()
}

// peers returns the other nodes, sorted by ID.
func (c *Control) peers() (list []disk.ID) {
	all := map[disk.ID]bool{}
	for _, n := range c.State().nodes {
		all[n.ID] = true
	}
	if c.config.Peers != nil {
		for _, id := range c.config.Peers() {
			all[id] = true
		}
	}
	delete(all, c.self())
	delete(all, disk.ID{})
	return slices.SortedFunc(maps.Keys(all), func(a, b disk.ID) int { return slices.Compare(a[:], b[:]) })
}

// pullState fetches another node's state, and adopts that state if it is newer than the local one.
// The fetched state contains only committed changes. pullState reports whether it received a usable
// state. A state is not usable if its history has diverged from the local one.
func (c *Control) pullState(ctx context.Context, node disk.ID) bool {
	s, ok := c.readPeerState(ctx, node)
	if !ok {
		return false
	}

	own := c.State()
	if !own.Initialized() || s.gen == own.gen {
		c.publish(0, nil, s)
	} else if own.hasDivergedFrom(s) || !c.adoptGeneration(s, true) {
		c.noteRival(node, s)
		return false
	}
	c.histories.clear(node, s.Revision())
	return true
}

// readPeerState fetches and checks the state of another storage node of this cluster.
func (c *Control) readPeerState(ctx context.Context, node disk.ID) (s *State, ok bool) {
	_, known := c.State().Node(node)
	if known && !c.State().isStorageNode(node) {
		return nil, false // Gateways are not trusted.
	}

	raw := c.fetchState(ctx, node)
	if len(raw) == 0 {
		return nil, false
	}
	s, err := decodeState(raw)
	if err != nil {
		c.log.Warn("failed to read another node's control plane state; if that node runs a newer version, upgrade this one",
			"node", node, "err", err)
		return nil, false
	}
	if c.config.Gateway && s.AtVersionZero() {
		s = s.withoutSecrets(c.redactTrust)
	}

	own := c.State()
	switch {
	case !c.config.Gateway && s.isMissingSecrets():
		return nil, false // It is a gateway's redacted state.
	case own.Initialized() && s.ClusterID != own.ClusterID:
		c.log.Error("a peer belongs to a different cluster", "node", node)
		return nil, false
	}
	return s, true
}

// applyReportReply carries out the leader's reply to a report.
func (c *Control) applyReportReply(ctx context.Context, response *reply) {
	s := c.State()
	if s.Initialized() && s.gen.generationID != response.gen {
		// This node and the leader belong to different generations (Raft clusters; see
		// generationID). The one in the older generation finds that out in sendHellos.
		return
	}

	for _, name := range response.servers {
		c.dropServer(raft.ServerID(name))
	}
	if c.Behind() != nil {
		return
	}
	if len(response.drives) > 0 && c.config.CheckDrives != nil {
		if !s.Initialized() {
			return // sendHellos fetches the state, and the leader repeats its request.
		}
		if err := c.config.CheckDrives(ctx, s); err != nil {
			c.log.Debug("not starting a control plane member, because the drives do not fit the control plane", "err", err)
			return
		}
	}

	for _, num := range response.drives {
		if err := c.startServerOnDrive(num, response.gen); err != nil {
			c.log.Warn("failed to start a control plane member on a drive; will retry", "drive", num, "err", err)
		}
	}
}

// dropServer stops a Raft server that is no longer in the Raft configuration, and deletes the
// server's rows from its drive.
func (c *Control) dropServer(id raft.ServerID) {
	num := driveOf(id)
	if num == 0 {
		if v := c.localServer(id); v != nil {
			c.stopVoter(0, v)
		}
		return
	}

	c.lifecycleLock.Lock()
	defer c.lifecycleLock.Unlock()
	writer := c.copyOn(num)
	if writer == nil {
		return
	}
	if storedID, _, err := readVoter(writer.kv); err != nil || storedID != id {
		return
	}
	if v := c.localServer(id); v != nil {
		c.stopVoterLocked(num, v)
	}
	c.deleteVoterRows(num, writer)
}

// deleteVoterRows deletes the rows of the stopped Raft server on a drive. The caller holds
// lifecycleLock.
func (c *Control) deleteVoterRows(num uint16, writer *copyWriter) {
	c.mu.Lock()
	hasTimedOutWrite := c.timedOutWrites[writer]
	c.mu.Unlock()
	if hasTimedOutWrite {
		// A write to the drive has timed out but is still in flight. Keep the rows for now.
		// Otherwise that write could complete later and end up among the rows of a new voter.
		return
	}
	if err := dropVoter(writer.kv); err != nil {
		c.log.Warn("failed to delete Raft data from a drive that is no longer a control plane member",
			"drive", num, "err", err)
		return
	}
	c.setServerID(num, "")
}

// setServerID caches the server ID stored on a drive, so that reports need no drive access.
func (c *Control) setServerID(num uint16, id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.serverIDs[num] = id
}

// startServerOnDrive starts a Raft server with a fresh ID on a drive that has none. The caller must
// hold no locks.
func (c *Control) startServerOnDrive(num uint16, gen generationID) error {
	writer := c.copyOn(num)
	if writer == nil {
		return errs.E("cluster.startOn", errs.Drive, "the drive is offline")
	}
	if done, err := c.storeVoterID(num, writer, gen); done || err != nil {
		return err
	}
	_, err := c.startVoter(DriveStore{Num: num, KV: writer.kv})
	return err
}

// storeVoterID writes the ID of a new voter to a drive, unless the drive already has one. It
// returns true if no voter must be started: one is running, the drive hangs, or the control plane
// is closed.
func (c *Control) storeVoterID(num uint16, writer *copyWriter, gen generationID) (skip bool, err error) {
	c.lifecycleLock.Lock()
	defer c.lifecycleLock.Unlock()
	c.mu.Lock()
	skip = c.voters[num] != nil || c.timedOutWrites[writer] || c.closed
	c.mu.Unlock()
	if skip {
		return true, nil
	}
	if id, storedGen, err := readVoter(writer.kv); err == nil && id != "" && storedGen == gen {
		return false, nil // The voter exists and only needs to be started.
	}
	id := withNode(newVoterID(num), c.self())
	if err := replaceVoter(writer.kv, id, gen); err != nil {
		return false, err
	}
	c.setServerID(num, id)
	return false, nil
}

// startInMemoryServer starts the in-memory Raft server of a node without drives, unless it is
// running.
func (c *Control) startInMemoryServer() {
	id := withNode(raft.ServerID(memoryIDPrefix+rand.Text()), c.self())
	c.lifecycleLock.Lock()
	defer c.lifecycleLock.Unlock()
	c.mu.Lock()
	skip := c.closed || c.voters[0] != nil
	c.mu.Unlock()
	if skip {
		return
	}
	d := DriveStore{KV: discardKV{}}
	if err := c.startServer(d, id); err != nil && c.Behind() == nil {
		c.log.Error("failed to start this node's in-memory copy of the control plane", "err", err)
	}
}

// discardKV is a key-value store that discards writes. The in-memory Raft server can use it because
// a voter's storage serves all reads from memory.
type discardKV struct{}

func (discardKV) Get([]byte) ([]byte, error)                    { return nil, nil }
func (discardKV) Apply(*metadata.Batch, bool) error             { return nil }
func (discardKV) NewIter([]byte, []byte) (metadata.Iter, error) { return emptyIter{}, nil }

// emptyIter is an iterator without rows.
type emptyIter struct{}

func (emptyIter) First() bool        { return false }
func (emptyIter) Last() bool         { return false }
func (emptyIter) Next() bool         { return false }
func (emptyIter) Prev() bool         { return false }
func (emptyIter) SeekGE([]byte) bool { return false }
func (emptyIter) SeekLT([]byte) bool { return false }
func (emptyIter) Key() []byte        { return nil }
func (emptyIter) Value() []byte      { return nil }
func (emptyIter) Err() error         { return nil }
func (emptyIter) Close() error       { return nil }
