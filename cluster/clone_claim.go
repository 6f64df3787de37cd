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

// claim implements Control.ClaimStartWith.
func (c *startClaim) claim(ctx context.Context, recordReadmission func(context.Context) error) error {
	if c.claimed.Load() || !c.needsNumber() {
		c.startWaitingVoters()
		return nil
	}
	// lastReportSeq is the sequence number of the last report from the node's previous process.
	var lastReportSeq uint64
	lastHadLeader := time.Now()
	for {
		done, err := c.claimOnce(ctx, &lastReportSeq, recordReadmission)
		if errs.Is(err, errs.Denied) {
			// This query only notifies the leader of the rejection.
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

		timeWithoutLeader := time.Since(lastHadLeader)
		switch {
		case len(c.control.State().nodes) <= 1:
			c.startWaitingVoters()
			return nil
		case c.awaitsNumber.Load() && (timeWithoutLeader >= startVotersAfter || len(c.peersToQuery()) == 0):
			c.startWaitingVoters() // An election may need this node's votes.
			lastHadLeader = time.Now()
		case !c.awaitsNumber.Load() && timeWithoutLeader >= leaderlessTimeout:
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
	control := c.control
	if !control.isClustered() || control.config.Gateway || control.State().AtVersionZero() {
		return false
	}
	return len(control.config.Drives) > 0 || len(c.driveDatabases()) > 0
}

// startWaitingVoters starts the Raft servers on the drives if they were waiting for ClaimStart.
func (c *startClaim) startWaitingVoters() {
	if !c.awaitsNumber.Swap(false) {
		return
	}
	c.control.mu.Lock()
	var list []DriveStore
	for num, writer := range c.control.copies {
		list = append(list, DriveStore{Num: num, KV: writer.kv})
	}
	c.control.mu.Unlock()
	for _, d := range list {
		c.control.activateVoter(d)
	}
	c.control.wakeAgent()
}

// claimOnce makes one attempt to register this process start (see ClaimStart). It returns true if
// the start is registered. It updates lastReportSeq, so that the next attempt can tell whether the
// node's previous process is still reporting.
func (c *startClaim) claimOnce(
	ctx context.Context, lastReportSeq *uint64, recordReadmission func(context.Context) error,
) (done bool, err error) {
	const op = "cluster.ClaimStart"
	refreshErr := c.refreshBeforeClaim(ctx) // Even a stale state may be enough to reject the start.
	last, revision, err := c.control.State().lastStartOf(c.control.self())
	if err != nil {
		return false, err
	}

	hasStartedBefore := revision != 0
	if hasStartedBefore && last.runID == c.control.runID {
		// An earlier attempt with an unknown outcome succeeded.
		c.claimed.Store(true)
		return true, nil
	}
	if hasStartedBefore && !c.hasStartToken(last) {
		return false, errs.E(op, errs.Denied, fmt.Sprintf("these drives are a copy of node %s or were rolled back: "+
			"the node has started since the copy or snapshot was taken (startup number %d), so recent writes may be missing here. "+
			"Do not serve from them. If the newer drives are permanently lost, "+
			"run `ostraka admin node readmit` on another node to accept these drives", c.control.self(), last.number))
	}
	if hasStartedBefore && !last.stoppedCleanly {
		seq, mayBeAlive, err := c.queryRunStatus(ctx, last.runID, false)
		if err != nil {
			return false, err
		}
		hasReportedAgain := *lastReportSeq != 0 && seq > *lastReportSeq
		if hasReportedAgain {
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
	if refreshErr != nil {
		return false, refreshErr
	}

	isReadmitted := last.token == 0 && last.number != 0 // A restore resets both.
	if isReadmitted && recordReadmission != nil {
		if err := recordReadmission(ctx); err != nil {
			return false, errs.As(op, errs.Drive, err) // The kind Denied would reject the start.
		}
	}
	err = c.register(ctx, last, revision)
	return err == nil, err
}

// register requests the start number after last, which has the given document revision. It writes
// the new token to the drives first. If the outcome of the request is unknown, the next attempt
// finds the token there.
func (c *startClaim) register(ctx context.Context, last registeredStart, revision uint64) error {
	next := registeredStart{
		number:   last.number + 1,
		token:    randomUint64() | 1, // A token is never 0.
		runID:    c.control.runID,
		ceilings: last.ceilings,
	}
	tokens := append(c.tokensSentAfter(last), next.token)
	record := driveStartRecord{number: last.number, token: last.token, requestTokens: tokens}
	if err := c.writeStart(record); err != nil {
		return err
	}

	doc := Document{
		Collection: startsCollection,
		Key:        c.control.self().String(),
		Revision:   revision,
		Value:      next.encode(),
	}
	if _, err := c.control.PutDocument(ctx, doc); err != nil {
		return err
	}
	c.claimed.Store(true) // The document write was the commit point.
	c.control.log.Info("registered this node's startup with the control plane", "start", next.number)
	return nil
}

// refreshBeforeClaim brings the local state up to date. If this node is a clone, its Raft log
// entries may be delivered to the original node, so it falls back to fetching the state. A
// slightly stale state is safe, because ClaimStart registers the start with a compare-and-swap.
//
// If the original node is the leader, a clone cannot reach it, because both have the same node ID.
// It then adopts the state of other nodes, and returns an error because that state may be stale.
func (c *startClaim) refreshBeforeClaim(ctx context.Context) error {
	remoteLeader := func() disk.ID {
		if node := c.control.leaderNode(); node != c.control.self() {
			return node
		}
		return disk.ID{}
	}
	if c.control.localLeader() == nil && remoteLeader() == (disk.ID{}) {
		c.discoverLeader(ctx)
	}
	if c.control.localLeader() == nil && remoteLeader() == (disk.ID{}) {
		return errNoLeader
	}

	refreshCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := c.control.Refresh(refreshCtx)
	if node := remoteLeader(); err != nil && node != (disk.ID{}) && c.control.pullState(ctx, node) {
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
			response, err := c.control.call(ctx, node, methodHello, own, callTimeout/2)
			if err != nil {
				return
			}
			// A later generation can have a lower index. If returning nodes missed it, they could elect a
			// leader and register their starts, which would make the histories diverge.
			s := c.control.State()
			if response.index > s.Applied || response.gen.compare(s.gen.generationID) > 0 {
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
// ID, other nodes relay the query. runID identifies the other process. If rejected is true, the
// query reports that this process was rejected as a clone.
func (c *startClaim) queryRunStatus(ctx context.Context, runID uint64,
	rejected bool) (seq uint64, mayBeAlive bool, err error) {
	request := runStatusRequest{runID: runID, rejected: rejected}
	if c.control.localLeader() != nil {
		response := new(reply)
		c.control.replyRunStatus(c.control.self(), request, response)
		return response.index, response.known, nil
	}

	targets := c.peersToQuery()
	if node := c.control.leaderNode(); c.control.isOtherNode(node) {
		targets = []disk.ID{node}
	}
	for _, node := range targets {
		response, callErr := c.control.call(ctx, node, methodRunStatus, request.encode(), callTimeout)
		if callErr == nil && len(response.result) > 0 {
			return response.index, response.known, nil
		}
		if ctx.Err() != nil {
			break
		}
	}
	return 0, false, errNoLeader
}

// tokensSentAfter returns the tokens that this node has already sent to request the start number
// that follows the given start. The outcome of each request may still be unknown.
func (c *startClaim) tokensSentAfter(start registeredStart) (tokens []uint64) {
	for _, record := range c.driveStartRecords() {
		isSameStart := record.number == start.number && record.token == start.token
		if isSameStart && len(record.requestTokens) > len(tokens) {
			tokens = slices.Clone(record.requestTokens)
		}
	}
	return tokens
}

// hasStartToken reports whether a local drive has the token of a registered start. It also
// returns true if no drive has a start record. Such drives are new, or were last used before starts
// were registered. A rollback of those drives can be detected only by their promise ceilings (see
// State.Ceiling).
func (c *startClaim) hasStartToken(start registeredStart) bool {
	list := c.driveStartRecords()
	if start.token == 0 || len(list) == 0 {
		return true
	}
	return slices.ContainsFunc(list, func(record driveStartRecord) bool { return record.matches(start) })
}

// driveStartRecords returns the start records on the local drives. If no online drive has one, it
// returns the records that it last read. A drive that was offline during a start has the record of
// an earlier start.
func (c *startClaim) driveStartRecords() (list []driveStartRecord) {
	for _, kv := range c.driveDatabases() {
		b, err := getRow(kv, rowKey(rowStart))
		// A damaged database is no evidence of a clone. Its node must start in order to rebuild it.
		if err == nil && b == nil || errs.Is(err, errs.Drive) {
			continue
		}
		var record driveStartRecord
		if err == nil {
			record, err = decodeDriveStartRecord(b)
		}
		if err != nil {
			c.control.log.Warn("a drive's record of this node's last startup is unreadable", "err", err)
		}
		list = append(list, record) // An unreadable record matches no start.
	}

	if len(list) > 0 {
		c.cachedRecords.Store(&list)
	} else if cached := c.cachedRecords.Load(); cached != nil {
		return *cached
	}
	return list
}

// writeStart writes a start record to all drives. It is called before the next start number is
// requested, and succeeds if at least one write succeeds.
func (c *startClaim) writeStart(record driveStartRecord) (err error) {
	wrote := false
	for _, kv := range c.driveDatabases() {
		if writeErr := writeStartRecord(kv, record); writeErr != nil {
			err = errs.Wrap("cluster.ClaimStart", writeErr)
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
	start, revision, err := c.control.State().lastStartOf(c.control.self())
	isOwnStart := err == nil && revision != 0 && start.runID == c.control.runID
	if !isOwnStart || !c.claimed.Load() {
		return
	}
	if err := writeStartRecord(d.KV, driveStartRecord{number: start.number, token: start.token}); err != nil {
		c.control.log.Warn("failed to record this node's startup on a drive", "drive", d.Num, "err", err)
	}
}

// driveDatabases returns the databases of the online local drives.
func (c *startClaim) driveDatabases() (list []metadata.KV) {
	c.control.mu.Lock()
	defer c.control.mu.Unlock()
	for _, writer := range c.control.copies {
		list = append(list, writer.kv)
	}
	return list
}

func errNoNumber() error {
	return errs.E("cluster.ClaimStart", errs.Unavailable,
		"cannot register this node's startup: the control plane leader is unreachable")
}

// writeStartRecord writes a start record to one drive.
func writeStartRecord(kv metadata.KV, record driveStartRecord) error {
	var batch metadata.Batch
	setRow(&batch, rowKey(rowStart), record.encode())
	return kv.Apply(&batch, true)
}
