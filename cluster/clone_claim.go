package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
)

// startClaim obtains this process's start number, and maintains the start records on the local
// drives. See clone_starts.go for how they detect clones.
type startClaim struct {
	control *Control

	// claimed is true once the cluster has given this process its start number.
	claimed atomic.Bool
	// awaitsNumber is true while the Raft servers must not start, because this process has no start
	// number yet.
	awaitsNumber atomic.Bool
	// cachedRecords holds the start records that were last read from the drives.
	cachedRecords atomic.Pointer[[]driveStartRecord]
	// lastCeilingReport is the time, in Unix nanoseconds, when this node last reported the promise
	// ceilings of its drives (see Config.Ceiling).
	lastCeilingReport atomic.Int64
}

// claim implements Control.ClaimStart.
func (c *startClaim) claim(ctx context.Context) error {
	if c.claimed.Load() || !c.needsNumber() {
		c.startWaitingVoters()
		return nil
	}
	// lastReportSeq is the sequence number of the last report from the node's previous process.
	var lastReportSeq uint64
	for lastHadLeader := time.Now(); ; {
		done, err := c.claimOnce(ctx, &lastReportSeq)
		if errs.Is(err, errs.Denied) {
			if _, _, err := c.queryRunStatus(ctx, 0, true); err != nil {
				c.control.log.Debug("this node's startup was rejected, but the other nodes could not be notified", "err", err)
			}
			return err
		}
		if done {
			c.startWaitingVoters()
			return nil
		}
		if err != nil {
			c.control.log.Debug("failed to register this startup with the control plane; will retry", "err", err)
		}
		if !errs.Is(err, errs.Unavailable) {
			lastHadLeader = time.Now()
		}
		switch without := time.Since(lastHadLeader); {
		case len(c.control.State().nodes) <= 1:
			c.startWaitingVoters()
			return nil
		case c.awaitsNumber.Load() && (without >= electsAfter || len(c.peersToQuery()) == 0):
			c.startWaitingVoters() // An election may need this node's votes.
			lastHadLeader = time.Now()
		case !c.awaitsNumber.Load() && without >= leaderless:
			return errNoNumber()
		}
		select {
		case <-time.After(runPollInterval):
		case <-ctx.Done():
			c.startWaitingVoters()
			return errNoNumber()
		case <-c.control.closing:
			return errs.E("cluster.ClaimStart", errs.Unavailable, "the control plane is closed")
		}
	}
}

// needsNumber reports whether this process must register its start (see ClaimStart), according to
// the local state.
func (c *startClaim) needsNumber() bool {
	k := c.control
	if !k.clustered() || k.c.Gateway || !k.State().Supports(upgrade.CloneDetection) {
		return false
	}
	return len(k.c.Drives) > 0 || len(c.kvs()) > 0
}

// startWaitingVoters starts the Raft servers on the drives if they were waiting for ClaimStart.
func (c *startClaim) startWaitingVoters() {
	if !c.awaitsNumber.Swap(false) {
		return
	}
	c.control.mu.Lock()
	var list []DriveStore
	for num, cp := range c.control.copies {
		list = append(list, DriveStore{num, cp.kv})
	}
	c.control.mu.Unlock()
	for _, d := range list {
		c.control.useVoter(d)
	}
	c.control.wakeAgent()
}

// claimOnce makes one attempt to register this process start (see ClaimStart). It writes the token
// to the drives before it submits the change. If the outcome of the change is unknown, the next
// attempt finds the token there.
func (c *startClaim) claimOnce(ctx context.Context, lastReportSeq *uint64) (done bool, err error) {
	const op = "cluster.ClaimStart"
	behind := c.refreshBeforeClaim(ctx) // Even a stale state may be enough to reject the start.
	last, revision, err := c.control.State().lastStartOf(c.control.self())
	if err != nil {
		return false, err
	}
	if revision != 0 && last.run == c.control.start {
		// An earlier attempt with an unknown outcome succeeded.
		c.claimed.Store(true)
		return true, nil
	}
	if revision != 0 && !c.hasStartToken(last) {
		return false, errs.E(op, errs.Denied, fmt.Sprintf("these drives are a copy of node %s or were rolled back: "+
			"the node has started since the copy or snapshot was taken (startup number %d), so recent writes may be missing here. "+
			"Do not serve from them. If the newer drives are permanently lost, "+
			"run `ostraka admin node readmit` on another node to accept these drives", c.control.self(), last.number))
	}
	if revision != 0 && !last.over {
		seq, mayBeAlive, err := c.queryRunStatus(ctx, last.run, false)
		if err != nil {
			return false, err
		}
		if *lastReportSeq != 0 && seq > *lastReportSeq {
			return false, errs.E(op, errs.Denied, fmt.Sprintf("node %s is already running elsewhere (startup number %d); "+
				"these drives are a copy of its drives and will not be used", c.control.self(), last.number))
		}
		*lastReportSeq = seq
		if mayBeAlive {
			// The node's previous process reported recently. Wait until it either times out or
			// reports again.
			return false, nil
		}
	}
	if behind != nil {
		return false, behind
	}
	next := registeredStart{number: last.number + 1, token: random() | 1, run: c.control.start, ceilings: last.ceilings}
	if err := c.writeStart(driveStartRecord{last.number, last.token, append(c.tokensSentAfter(last), next.token)}); err != nil {
		return false, err
	}
	doc := Document{
		Collection: startsCollection,
		Key:        c.control.self().String(),
		Revision:   revision,
		Value:      next.encode(),
	}
	if _, err := c.control.PutDocument(ctx, doc); err != nil {
		return false, err
	}
	c.claimed.Store(true) // The document write was the commit point.
	c.control.log.Info("registered this node's startup with the control plane", "start", next.number)
	return true, nil
}

// refreshBeforeClaim brings the local state up to date. If this node is a clone, its Raft log
// entries may be delivered to the original node, so it falls back to fetching the state. A
// slightly stale state is safe, because ClaimStart registers the start with a compare-and-swap.
//
// If the original node is the leader, a clone cannot reach it, because both have the same node ID.
// It then adopts the state of other nodes, and returns an error because that state may be stale.
func (c *startClaim) refreshBeforeClaim(ctx context.Context) error {
	far := func() disk.ID {
		if node := c.control.leaderNode(); node != c.control.self() {
			return node
		}
		return disk.ID{}
	}
	if c.control.leader() == nil && far() == (disk.ID{}) {
		c.discoverLeader(ctx)
	}
	if c.control.leader() == nil && far() == (disk.ID{}) {
		return errNoLeader
	}
	short, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := c.control.Refresh(short)
	if node := far(); err != nil && node != (disk.ID{}) && c.control.pullState(ctx, node) {
		return ctx.Err()
	}
	return err
}

// discoverLeader queries other nodes for the leader, and adopts their states if they are newer.
func (c *startClaim) discoverLeader(ctx context.Context) {
	own := appendGenerationID(nil, c.control.State().gen.generationID)
	var queries sync.WaitGroup
	for _, node := range c.peersToQuery() {
		queries.Go(func() {
			r, err := c.control.call(ctx, node, methodHello, own, callTimeout/2)
			if err == nil && r.index > c.control.State().Applied {
				c.control.pullState(ctx, node)
			}
		})
	}
	queries.Wait()
}

// peersToQuery returns up to maxPeersQueried peers.
func (c *startClaim) peersToQuery() []disk.ID {
	list := c.control.peers()
	return list[:min(len(list), maxPeersQueried)]
}

// queryRunStatus asks the leader whether another process of this node is still reporting. It
// returns the leader's result of runStatus. If this node is a clone of the leader and shares its
// ID, other nodes relay the query.
func (c *startClaim) queryRunStatus(ctx context.Context, start uint64, rejected bool) (seq uint64, mayBeAlive bool, err error) {
	q := runStatusRequest{start: start, rejected: rejected}
	if c.control.leader() != nil {
		r := new(reply)
		c.control.replyRunStatus(c.control.self(), q, r)
		return r.index, r.known, nil
	}
	targets := c.peersToQuery()
	if node := c.control.leaderNode(); node != (disk.ID{}) && node != c.control.self() {
		targets = []disk.ID{node}
	}
	for _, node := range targets {
		r, failed := c.control.call(ctx, node, methodRunStatus, q.encode(), callTimeout)
		if failed == nil && len(r.result) > 0 {
			return r.index, r.known, nil
		}
		if ctx.Err() != nil {
			break
		}
	}
	return 0, false, errNoLeader
}

// tokensSentAfter returns the tokens that this node has already sent to request the start number
// that follows g. The outcome of each request may still be unknown.
func (c *startClaim) tokensSentAfter(g registeredStart) (tokens []uint64) {
	for _, h := range c.driveStartRecords() {
		if h.number == g.number && h.token == g.token && len(h.next) > len(tokens) {
			tokens = slices.Clone(h.next)
		}
	}
	return tokens
}

// hasStartToken reports whether a local drive has the token of the registered start g. It also
// returns true if no drive has a start record. Such drives are new, or were last used before starts
// were registered. A rollback of those drives can be detected only by their promise ceilings (see
// State.Ceiling).
func (c *startClaim) hasStartToken(g registeredStart) bool {
	list := c.driveStartRecords()
	return g.token == 0 || len(list) == 0 || slices.ContainsFunc(list, func(h driveStartRecord) bool { return h.is(g) })
}

// driveStartRecords returns the start records on the local drives. If no online drive has one, it
// returns the records that it last read. A drive that was offline during a start has the record of
// an earlier start.
func (c *startClaim) driveStartRecords() (list []driveStartRecord) {
	for _, kv := range c.kvs() {
		b, err := get(kv, rowKey(rowStart))
		if err == nil && b == nil {
			continue
		}
		var h driveStartRecord
		if err == nil {
			h, err = decodeDriveStartRecord(b)
		}
		if err != nil {
			c.control.log.Warn("a drive's record of this node's last startup is unreadable", "err", err)
		}
		list = append(list, h) // An unreadable record matches no start.
	}
	if len(list) > 0 {
		c.cachedRecords.Store(&list)
	} else if was := c.cachedRecords.Load(); was != nil {
		return *was
	}
	return list
}

// writeStart writes the start record h to all drives. It is called before the next start number is
// requested, and succeeds if at least one write succeeds.
func (c *startClaim) writeStart(h driveStartRecord) (err error) {
	wrote := false
	for _, kv := range c.kvs() {
		if e := putStart(kv, h); e != nil {
			err = errs.Wrap("cluster.ClaimStart", e)
		} else {
			wrote = true
		}
	}
	if wrote {
		return nil
	}
	return err
}

// copyStartRecord writes the current start record to a drive that comes online later, so that the
// node can restart with only that drive.
func (c *startClaim) copyStartRecord(d DriveStore) {
	g, revision, err := c.control.State().lastStartOf(c.control.self())
	if err != nil || revision == 0 || g.run != c.control.start || !c.claimed.Load() {
		return
	}
	if err := putStart(d.KV, driveStartRecord{number: g.number, token: g.token}); err != nil {
		c.control.log.Warn("failed to record this node's startup on a drive", "drive", d.Num, "err", err)
	}
}

// kvs returns the databases of the online local drives.
func (c *startClaim) kvs() (list []metadata.KV) {
	c.control.mu.Lock()
	defer c.control.mu.Unlock()
	for _, cp := range c.control.copies {
		list = append(list, cp.kv)
	}
	return list
}

func errNoNumber() error {
	return errs.E("cluster.ClaimStart", errs.Unavailable, "cannot register this node's startup: the control plane leader is unreachable")
}

func putStart(kv metadata.KV, h driveStartRecord) error {
	var b metadata.Batch
	key := rowKey(rowStart)
	b.Set(key, withSum(key, h.encode()))
	return kv.Apply(&b, true)
}
