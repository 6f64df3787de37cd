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
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// This file implements the exchange between each node and the leader. Once a second, each node
// reports its online drives and their Raft servers. The leader replies with the drives that should
// start a server and the servers that are no longer members, and it adds running servers to the
// Raft configuration. A node that knows of no leader queries its peers.

type drive = placement.Drive

const (
	reportLifetime = 3 * time.Second // A node that has not reported for longer is offline.
	// withoutServer is the number of agent rounds that a node may go without a Raft server. After
	// that, the node starts one in memory.
	withoutServer = 5
	// lagAllowed is the number of commands by which a learner may lag and still be promoted.
	lagAllowed = 256
	// A node without drives is removed after it has not reported for this long.
	gatewayExpiry   = time.Hour
	maxPeersQueried = 16 // peers queried concurrently to find the leader
	maxReport       = placement.MaxDrives
)

// report is the status that a node sends to the leader.
type report struct {
	start   uint64 // random ID of this run of the process
	seq     uint64 // incremented with each report
	gen     generationID
	applied uint64
	drives  map[uint16]onDrive
	memory  raft.ServerID
}

func (r *report) encode() []byte {
	b := fields.AppendUint(nil, 1, r.start)
	b = fields.AppendUint(b, 2, r.seq)
	b = fields.AppendBytes(b, 3, appendGenerationID(nil, r.gen))
	b = fields.AppendUint(b, 4, r.applied)
	for _, num := range slices.Sorted(maps.Keys(r.drives)) {
		on := r.drives[num]
		b = fields.AppendBytes(b, 5, fields.AppendBool(fields.AppendString(fields.AppendUint(nil, 1, uint64(num)), 2, string(on.server)), 3, on.runs))
	}
	return fields.AppendString(b, 6, string(r.memory))
}

func decodeReport(b []byte) (*report, error) {
	r := &report{drives: map[uint16]onDrive{}}
	return r, eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			r.start = f.u
		case 2:
			r.seq = f.u
		case 3:
			r.gen, err = decodeGenerationID(f.bytes)
		case 4:
			r.applied = f.u
		case 5:
			if len(r.drives) == maxReport {
				return true, errMalformed()
			}
			var num uint16
			var on onDrive
			err = eachField(f.bytes, func(f field) (known bool, err error) {
				switch f.num {
				case 1:
					num, err = driveNum(f.u)
				case 2:
					on.server = raft.ServerID(f.bytes)
				case 3:
					on.runs = f.u != 0
				default:
					return false, nil
				}
				return true, err
			})
			r.drives[num] = on
		case 6:
			r.memory = raft.ServerID(f.bytes)
		default:
			return false, nil
		}
		return true, err
	})
}

// wakeAgent wakes the agent for an immediate round.
func (k *Control) wakeAgent() { signal(k.wake) }

// runAgent runs the loop that reports this node's status to the leader. It returns when Close is
// called.
func (k *Control) runAgent() {
	ctx, cancel := k.untilClosed()
	defer cancel()
	tick := time.NewTicker(voterCheckInterval)
	defer tick.Stop()
	without := 0 // consecutive rounds without a local Raft server
	for round := 0; ; round++ {
		if k.startClaim.awaitsNumber.Load() {
			select {
			case <-tick.C:
				continue
			case <-k.wake:
				continue
			case <-ctx.Done():
				return
			}
		}
		k.runAgentRound(ctx, round)
		// If this node has had no Raft server for several rounds, start one in memory.
		//
		// This happens when all of the node's drives have failed or left the layout, because the
		// leader never tells a node to start a server on such drives. The node may not even know
		// that its drives left the layout: the leader can remove their servers from the Raft
		// configuration before the layout change reaches the node.
		if without++; k.hasServer() {
			without = 0
		}
		if k.c.Gateway {
			k.manageGatewayServer()
		} else if without >= withoutServer && k.clustered() {
			k.startInMemoryServer()
		}
		select {
		case <-tick.C:
		case <-k.wake:
		case <-ctx.Done():
			return
		}
	}
}

// hasServer reports whether this process runs a Raft server.
func (k *Control) hasServer() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.voters) > 0
}

// runAgentRound runs one round of the agent.
func (k *Control) runAgentRound(ctx context.Context, round int) {
	k.sendHellos(ctx, round)
	rep := k.makeReport()
	var r *reply
	var err error
	if node := k.leaderNode(); k.leader() != nil {
		r = new(reply)
		r.gen = k.State().gen.generationID
		err = k.recordReport(ctx, k.self(), rep, r)
	} else if node != (disk.ID{}) && node != k.self() {
		r, err = k.call(ctx, node, methodReport, rep.encode(), callTimeout)
	} else {
		return
	}
	if err != nil {
		k.log.Debug("failed to report to the control plane leader", "err", err)
		return
	}
	if r.leads {
		k.mu.Lock()
		k.lastLeaderReply = time.Now()
		k.mu.Unlock()
		k.applyReportReply(ctx, r)
	}
}

// makeReport builds the report of this node's drives and Raft servers.
func (k *Control) makeReport() *report {
	s := k.State()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reportCount++
	r := &report{start: k.start, seq: k.reportCount, gen: s.gen.generationID, applied: s.Applied, drives: map[uint16]onDrive{}}
	for num := range k.copies {
		if v := k.voters[num]; v != nil {
			r.drives[num] = onDrive{v.id, true}
		} else {
			r.drives[num] = onDrive{server: k.serverIDs[num]}
		}
	}
	if v := k.voters[0]; v != nil {
		r.memory = v.id
	}
	return r
}

// sendHellos sends a hello to the next peer in round-robin order. It sends one to many peers if no
// leader is known, or if the local clock differs from readings that may be outdated. If a peer
// belongs to a later generation (a Raft cluster that a later Recover started), greet fetches that
// peer's state. If it is merely ahead, the Follower catches up.
func (k *Control) sendHellos(ctx context.Context, round int) {
	defer k.countClocks()
	peers := k.peers()
	if len(peers) == 0 {
		return
	}
	n := 1
	leader := k.leaderNode()
	if k.leader() == nil && (leader == disk.ID{} || leader == k.self()) || k.CheckClock().Lead != 0 {
		n = min(maxPeersQueried, len(peers))
	}
	own := k.State().gen.generationID
	var queries sync.WaitGroup
	for i := range n {
		node := peers[(round*n+i)%len(peers)]
		queries.Go(func() {
			sent := time.Now()
			r, err := k.call(ctx, node, methodHello, appendGenerationID(nil, own), callTimeout/2)
			if err == nil {
				k.clocks.record(node, r.clock, sent)
				k.Follower.observeIndex(node, r.gen, r.index)
			}
			if err == nil && (r.gen.compare(own) > 0 || !k.State().Initialized() && r.index > 0) {
				k.pullState(ctx, node)
			}
		})
	}
	queries.Wait()
}

// peers returns the other nodes, sorted by ID.
func (k *Control) peers() (list []disk.ID) {
	all := map[disk.ID]bool{}
	for _, n := range k.State().nodes {
		all[n.ID] = true
	}
	if k.c.Peers != nil {
		for _, id := range k.c.Peers() {
			all[id] = true
		}
	}
	delete(all, k.self())
	delete(all, disk.ID{})
	return slices.SortedFunc(maps.Keys(all), func(a, b disk.ID) int { return slices.Compare(a[:], b[:]) })
}

// pullState fetches another node's state, and adopts that state if it is newer than the local one.
// The fetched state contains only committed changes. pullState reports whether it received a usable
// state.
func (k *Control) pullState(ctx context.Context, node disk.ID) bool {
	if own := k.State(); own.Supports(upgrade.GatewayRole) {
		if _, known := own.Node(node); known && !own.isStorageNode(node) {
			return false // Gateways are not trusted.
		}
	}
	raw := k.fetchState(ctx, node)
	if len(raw) == 0 {
		return false
	}
	s, err := decodeState(raw)
	if err != nil {
		k.log.Warn("failed to read another node's control plane state; if that node runs a newer version, upgrade this one", "node", node, "err", err)
		return false
	}
	own := k.State()
	switch {
	case !k.c.Gateway && s.isMissingSecrets():
		// The state has no secrets. A gateway that runs an older version serves such a redacted
		// state.
		return false
	case own.Initialized() && s.ClusterID != own.ClusterID:
		k.log.Error("a peer belongs to a different cluster", "node", node)
		return false
	case own.Initialized() && s.gen != own.gen && s.newerThan(own):
		k.enter(s)
	default:
		k.publish(0, nil, s)
	}
	return true
}

// applyReportReply carries out the leader's reply to a report.
func (k *Control) applyReportReply(ctx context.Context, r *reply) {
	s := k.State()
	if s.Initialized() && s.gen.generationID != r.gen {
		// This node and the leader belong to different generations (Raft clusters; see
		// generationID). The one in the older generation finds that out when it calls greet.
		return
	}
	for _, name := range r.servers {
		k.dropServer(raft.ServerID(name))
	}
	if k.Behind() != nil {
		return
	}
	if len(r.drives) > 0 && k.c.CheckDrives != nil {
		if !s.Initialized() {
			return // greet fetches the state, and the leader repeats its request.
		}
		if err := k.c.CheckDrives(ctx, s); err != nil {
			k.log.Debug("not starting a control plane member, because the drives do not fit the control plane", "err", err)
			return
		}
	}
	for _, num := range r.drives {
		if err := k.startOn(num, r.gen); err != nil {
			k.log.Warn("failed to start a control plane member on a drive; will retry", "drive", num, "err", err)
		}
	}
}

// dropServer stops a Raft server that is no longer in the Raft configuration, and deletes the
// server's rows from its drive.
func (k *Control) dropServer(id raft.ServerID) {
	num := driveOf(id)
	if num == 0 {
		if v := k.localServer(id); v != nil {
			k.stopVoter(0, v)
		}
		return
	}
	k.lifecycle.Lock()
	defer k.lifecycle.Unlock()
	cp := k.copyOn(num)
	if cp == nil {
		return
	}
	if is, _, err := readVoter(cp.kv); err != nil || is != id {
		return
	}
	if v := k.localServer(id); v != nil {
		k.stopVoterLocked(num, v)
	}
	k.mu.Lock()
	late := k.timedOutWrites[cp]
	k.mu.Unlock()
	if late {
		// A write to the drive has timed out but is still in flight. Keep the rows for now.
		// Otherwise that write could complete later and end up among the rows of a new voter.
		return
	}
	if err := dropVoter(cp.kv); err != nil {
		k.log.Warn("failed to delete Raft data from a drive that is no longer a control plane member", "drive", num, "err", err)
		return
	}
	k.setServerID(num, "")
}

// setServerID caches the server ID stored on a drive, so that reports need no drive access.
func (k *Control) setServerID(num uint16, id raft.ServerID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.serverIDs[num] = id
}

// startOn starts a Raft server with a fresh ID on a drive that has none. The caller must hold no
// locks.
func (k *Control) startOn(num uint16, gen generationID) error {
	cp := k.copyOn(num)
	if cp == nil {
		return errs.E("cluster.startOn", errs.Drive, "the drive is offline")
	}
	if done, err := k.storeVoterID(num, cp, gen); done || err != nil {
		return err
	}
	_, err := k.startVoter(DriveStore{num, cp.kv})
	return err
}

// storeVoterID writes the ID of a new voter to a drive, unless the drive already has one.
func (k *Control) storeVoterID(num uint16, cp *stateCopy, gen generationID) (has bool, err error) {
	k.lifecycle.Lock()
	defer k.lifecycle.Unlock()
	k.mu.Lock()
	has = k.voters[num] != nil || k.timedOutWrites[cp] || k.closed
	k.mu.Unlock()
	if has {
		return true, nil
	}
	if id, of, err := readVoter(cp.kv); err == nil && id != "" && of == gen {
		return false, nil // The voter exists and only needs to be started.
	}
	id := withNode(raft.ServerID(voterID(num)+"-"+rand.Text()), k.self())
	if err := replaceVoter(cp.kv, id, gen); err != nil {
		return false, err
	}
	k.setServerID(num, id)
	return false, nil
}

// startInMemoryServer starts the in-memory Raft server of a node without drives, unless it is
// running.
func (k *Control) startInMemoryServer() {
	id := withNode(raft.ServerID(memoryID+rand.Text()), k.self())
	k.lifecycle.Lock()
	defer k.lifecycle.Unlock()
	k.mu.Lock()
	stop := k.closed || k.voters[0] != nil
	k.mu.Unlock()
	if stop {
		return
	}
	d := DriveStore{KV: discardKV{}}
	if err := k.startServer(d, id); err != nil && k.Behind() == nil {
		k.log.Error("failed to start this node's in-memory copy of the control plane", "err", err)
	}
}

// discardKV is a key-value store that discards writes. The in-memory Raft server can use it because
// a voter's storage serves all reads from memory.
type discardKV struct{}

func (discardKV) Get([]byte) ([]byte, error)                    { return nil, nil }
func (discardKV) Apply(*metadata.Batch, bool) error             { return nil }
func (discardKV) NewIter([]byte, []byte) (metadata.Iter, error) { return nothing{}, nil }

type nothing struct{}

func (nothing) First() bool        { return false }
func (nothing) Last() bool         { return false }
func (nothing) Next() bool         { return false }
func (nothing) Prev() bool         { return false }
func (nothing) SeekGE([]byte) bool { return false }
func (nothing) SeekLT([]byte) bool { return false }
func (nothing) Key() []byte        { return nil }
func (nothing) Value() []byte      { return nil }
func (nothing) Err() error         { return nil }
func (nothing) Close() error       { return nil }

// handleReport decodes a report from another node and passes it to recordReport.
func (k *Control) handleReport(ctx context.Context, from disk.ID, payload []byte, r *reply) error {
	rep, err := decodeReport(payload)
	if err != nil {
		return err
	}
	if rep.gen.compare(r.gen) > 0 {
		k.wakeAgent()
	}
	return k.recordReport(ctx, from, rep, r)
}

// recordReport records a report and fills in the instructions for the reporting node. It does
// nothing unless this process is the leader.
func (k *Control) recordReport(ctx context.Context, from disk.ID, rep *report, r *reply) error {
	v := k.leader()
	if v == nil {
		return nil
	}
	s := k.State()
	k.mu.Lock()
	accepted := k.reports.record(s, from, rep)
	k.mu.Unlock()
	if !accepted {
		r.leads = true
		// Another process is running with the same node ID. Ignore the duplicate's report, or its
		// drives would be mistaken for those of the real node.
		return nil
	}
	select {
	case k.membership <- struct{}{}:
		defer k.membership.Unlock()
	case <-ctx.Done():
		return errs.Wrap("cluster.report", ctx.Err())
	}
	s = k.State()
	if _, known := s.Node(from); !known || rep.gen != s.gen.generationID && rep.applied > 0 {
		r.leads = true
		// The node gets no instructions yet. Either it is not registered, or it still has to adopt
		// the current generation (see generationID).
		return nil
	}
	m, err := k.membershipNow(v, k.isBad(nil))
	if err != nil {
		return err
	}
	_, start := m.next()
	drop := m.dropped(from, func(num uint16) bool { return slices.Contains(start, num) || slices.Contains(k.starting, num) })
	if len(drop) > 0 {
		// Verify that this process is still the leader. A deposed leader must not tell a node to
		// drop a voter.
		if err := v.await(v.raft.VerifyLeader()); err != nil {
			return errs.As("cluster.report", errs.Unavailable, err)
		}
		k.mu.Lock()
		k.reports.pruneReport(from, drop)
		k.mu.Unlock()
	}
	for _, id := range drop {
		r.servers = append(r.servers, string(id))
	}
	for _, num := range append(start, k.starting...) {
		if is, online := m.reports[from].drives[num]; online && is.server == "" && !slices.Contains(r.drives, num) {
			r.drives = append(r.drives, num)
		}
	}
	r.leads = true
	return nil
}

// recentReports returns the recent reports of all nodes, including a fresh one for this node.
func (k *Control) recentReports() map[disk.ID]recentReport {
	own := k.makeReport()
	s := k.State()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reports.nodeReports[k.self()] = reported{own, time.Now()}
	return k.reports.recent(s)
}

// onlineDriveNums returns the layout's drives that are online on this node or in a recent report,
// in ascending order.
func (k *Control) onlineDriveNums() (nums []uint16) {
	s := k.State()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, num := range s.unretiredDrives() {
		node, _ := s.NodeOfDrive(num)
		if k.copies[num] != nil || node != k.self() && k.reports.isDriveOnline(node, num) {
			nums = append(nums, num)
		}
	}
	return nums
}

// membershipNow collects the information needed to choose the next change to the Raft
// configuration. The caller holds the k.membership lock.
func (k *Control) membershipNow(leader *voter, bad func(num uint16) bool) (*membership, error) {
	f := leader.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, err
	}
	isUnresponsive := func(node disk.ID) bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.reports.isUnresponsive(node)
	}
	return &membership{s: k.State(), servers: f.Configuration().Servers, reports: k.recentReports(), bad: bad, isUnresponsive: isUnresponsive}, nil
}

// isBad returns a predicate that matches the drives that must not host a Raft server. These are
// retired drives, and drives that have been offline for the duration voterOfflineTimeout. The
// caller may pass an optional predicate that marks further drives as bad.
func (k *Control) isBad(alsoBad func(num uint16) bool) func(num uint16) bool {
	s := k.State()
	k.mu.Lock()
	offlineSince := maps.Clone(k.reports.offlineSince)
	k.mu.Unlock()
	now := time.Now()
	return func(num uint16) bool {
		at, offline := offlineSince[num]
		return s.Retired(num) || offline && now.Sub(at) >= voterOfflineTimeout || alsoBad != nil && alsoBad(num)
	}
}

// reviewMembership tracks offline drives, applies pending Raft membership changes and removes
// inactive gateways. It runs on the leader of a cluster, where the background maintenance loop
// (Control.maintainVoters) calls it periodically.
func (k *Control) reviewMembership(leader *voter) {
	s := k.State()
	term := leader.raft.CurrentTerm()
	online := k.onlineDriveNums()
	now := time.Now()
	k.mu.Lock()
	k.reports.observeTerm(term, now)
	k.reports.observeDrives(s.unretiredDrives(), online, now)
	k.mu.Unlock()
	for range maxSteps {
		kind, _, err := k.stepMembership(nil)
		if err != nil {
			k.log.Debug("failed to change the control plane's voting members; will retry", "err", err)
		}
		if kind == noStep || err != nil {
			break
		}
	}
	k.removeInactiveGateways(s, now)
	k.retryConfirmation()
}

const maxSteps = 32 // maxSteps limits the Raft membership changes in one call of reviewMembership.

// removeInactiveGateways removes nodes without drives that have not reported for a long time. Such
// nodes accumulate because a gateway gets a new ID at each start. If another node has since
// reported from the same address, the timeout is shortened to voterOfflineTimeout.
//
// For a new node, the timeout starts when the leader first sees the node. Without this rule, a new
// node could be removed before its first report: the previous node at the same address may have
// reported a moment ago, which shortens the timeout.
func (k *Control) removeInactiveGateways(s *State, now time.Time) {
	for _, n := range s.nodes {
		if n.Roles&RoleStorage != 0 {
			continue
		}
		k.mu.Lock()
		last, replaced := k.reports.observeGateway(s, n, now)
		k.mu.Unlock()
		limit := k.c.gatewayExpiry
		if replaced {
			limit = min(limit, voterOfflineTimeout)
		}
		if n.ID != k.self() && n.Roles&RoleStorage == 0 && now.Sub(last) >= limit && len(s.DrivesOf(n.ID)) == 0 {
			ctx, cancel := context.WithTimeout(context.Background(), k.c.ChangeTimeout)
			var err error
			if k.c.Forgets != nil {
				err = k.c.Forgets(ctx, n.ID)
			}
			if err == nil {
				err = k.RemoveNode(ctx, n.ID)
			}
			if err == nil {
				k.log.Info("removed an inactive gateway from the cluster", "node", n.ID)
			}
			cancel()
			return // One removal per round is enough.
		}
	}
}

// moveVoterOff performs the next step toward moving a voter off a drive. It returns true if the
// drive has no voter or if no further step is possible.
func (k *Control) moveVoterOff(num uint16) (done bool, err error) {
	kind, pending, err := k.stepMembership(func(n uint16) bool { return n == num })
	if kind != noStep || pending || err != nil {
		return false, err
	}
	return true, nil
}

// stepMembership performs the next step toward the desired Raft membership. The result named
// pending is true if a server must start or catch up before the next step.
func (k *Control) stepMembership(alsoBad func(num uint16) bool) (did stepKind, pending bool, err error) {
	leader := k.leader()
	if leader == nil {
		return noStep, false, errNoLeader
	}
	k.membership.Lock()
	defer k.membership.Unlock()
	m, err := k.membershipNow(leader, k.isBad(alsoBad))
	if err != nil {
		return noStep, false, err
	}
	st, start := m.next()
	k.starting = start
	for _, num := range start {
		if is, online := m.reports[k.self()].drives[num]; online && is.server == "" {
			if err := k.startOn(num, m.s.gen.generationID); err != nil {
				return noStep, true, err
			}
		}
	}
	if st.kind == noStep {
		return noStep, len(start) > 0, nil
	}
	switch st.kind {
	case addLearner:
		err = leader.await(leader.raft.AddNonvoter(st.id, raft.ServerAddress(st.id), 0, k.c.ChangeTimeout))
	case addVoter:
		err = k.promote(leader, st.id)
	default:
		err = k.demoteOrRemove(leader, st)
	}
	if err == nil {
		k.log.Info("Raft membership changed", "change", st.kind.String(), "server", string(st.id))
	}
	return st.kind, false, err
}

// promote turns a learner into a voter.
//
// It works around a race in the raft library. The library replicates the configuration change
// before it counts the learner as a voter. If the learner acknowledges the change between these two
// steps, the library discards the acknowledgment. If that acknowledgment is needed for a majority,
// the change commits only together with a later log entry. promote therefore appends an entry if
// the change takes too long.
func (k *Control) promote(leader *voter, id raft.ServerID) error {
	f := leader.raft.AddVoter(id, raft.ServerAddress(id), 0, k.c.ChangeTimeout)
	// The Barrier call returns when raft accepts the entry or shuts down.
	later := time.AfterFunc(voterCheckInterval, func() { leader.raft.Barrier(0) })
	defer later.Stop()
	return leader.await(f)
}

// demoteOrRemove demotes a voter or removes a server. If the affected server is the leader, take
// first tries to transfer leadership to another server. It makes one such attempt per term (see
// handOver).
func (k *Control) demoteOrRemove(leader *voter, st step) error {
	if st.id == leader.id {
		if term := leader.raft.CurrentTerm(); leader.transferTerm != term {
			leader.transferTerm = term
			return leader.await(leader.raft.LeadershipTransfer())
		}
		// Remove the leader instead of demoting it: raft would stop a demoted leader but keep it as
		// a member.
		st.kind = remove
	}
	if st.kind == demote {
		return leader.await(leader.raft.DemoteVoter(st.id, 0, k.c.ChangeTimeout))
	}
	return leader.await(leader.raft.RemoveServer(st.id, 0, k.c.ChangeTimeout))
}

func (s stepKind) String() string {
	return [...]string{"none", "learner added", "voter added", "voter demoted to learner", "server removed"}[s]
}
