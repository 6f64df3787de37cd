package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// This file prevents a cloned node from serving in place of the original. A "run" is the lifetime
// of one process of a node.
//
// Each time a node with drives starts, it obtains a start number from the control plane. The number
// counts the node's starts. The node writes a matching token to its drives. At its next start, the
// node must present the token of the latest number. It gets a new number only after the previous
// run has stopped reporting to the leader.
//
// Each run also reports the promise ceiling of each of its drives. The ceiling is a number that the
// drive persists and only ever increases. If a drive's ceiling is lower than the one reported
// earlier, the drive was rolled back.
//
// clone_claim.go has the steps by which a process obtains its number.
//
// See docs/internals/decisions/0015-start-numbers.md for the rationale and the remaining
// gaps.

// startsCollection holds one document per storage node, keyed by node ID.
const startsCollection = "starts"

const (
	// runPollInterval is the interval for checking whether the node's previous process still
	// reports to the leader.
	runPollInterval = 250 * time.Millisecond
	// startVotersAfter is how long a starting node waits for a leader before it starts its own Raft
	// servers. It is longer than a typical election.
	startVotersAfter = 2 * time.Second
	// leaderlessTimeout is how much longer a starting node waits for a leader after it has started
	// its Raft servers. It then continues without a start number (see ClaimStart).
	leaderlessTimeout = 5 * time.Second
	// ceilingReportInterval is the minimum interval between two reports of the drives' promise
	// ceilings (see ReportCeilings). In a large cluster, the interval is one second per node if
	// that is longer.
	ceilingReportInterval = 10 * time.Second
)

// registeredStart is the control plane's record of a node's latest process start. It holds the
// start number, which counts the node's starts, and the data that this process has reported since.
type registeredStart struct {
	number uint64
	// token is a random value that the process chose and wrote to its drives. Readmit sets it to 0,
	// which lets the node start with any of its drives.
	token uint64
	runID uint64 // identifies the process; see Control.runID
	// ceilings holds each drive's promise ceiling (see State.Ceiling), by drive number. Each value
	// was already durable on its drive when it was reported.
	ceilings map[uint16]uint64
	// stoppedCleanly is true if the process shut down cleanly. The node's next start then need not
	// wait for it.
	stoppedCleanly bool
}

func (s registeredStart) encode() []byte {
	b := fields.AppendUint(nil, 1, s.number)
	b = fields.AppendUint(b, 2, s.token)
	b = fields.AppendUint(b, 3, s.runID)
	b = fields.AppendBool(b, 5, s.stoppedCleanly)
	for _, num := range slices.Sorted(maps.Keys(s.ceilings)) {
		entry := fields.AppendUint(nil, 1, uint64(num))
		entry = fields.AppendUint(entry, 2, s.ceilings[num])
		b = fields.AppendBytes(b, 4, entry)
	}
	return b
}

func decodeRegisteredStart(b []byte) (start registeredStart, err error) {
	start.ceilings = map[uint16]uint64{}
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			start.number = f.integer
		case 2:
			start.token = f.integer
		case 3:
			start.runID = f.integer
		case 4:
			var num uint16
			var ceiling uint64
			err = eachField(f.bytes, func(f field) (known bool, err error) {
				switch f.num {
				case 1:
					num, err = decodeDriveNum(f.integer)
				case 2:
					ceiling = f.integer
				default:
					return false, nil
				}
				return true, err
			})
			start.ceilings[num] = ceiling
		case 5:
			start.stoppedCleanly = f.integer != 0
		default:
			return false, nil
		}
		return true, err
	})
	return start, err
}

// lastStartOf returns a node's latest start and the revision of its document. The revision is 0 if
// the node has registered no start.
func (s *State) lastStartOf(node disk.ID) (start registeredStart, revision uint64, err error) {
	d, ok := s.Document(startsCollection, node.String())
	if !ok {
		return start, 0, nil
	}
	start, err = decodeRegisteredStart(d.Value)
	return start, d.Revision, err
}

// Ceiling returns the last reported promise ceiling of a node's drive, or 0 if there is none. The
// ceiling is a number that the drive persists and only ever increases. If the drive now has a lower
// ceiling, it was rolled back and has lost promises.
func (s *State) Ceiling(node disk.ID, num uint16) uint64 {
	// The error can be ignored here, because ClaimStart rejects an unparsable document.
	start, _, _ := s.lastStartOf(node)
	return start.ceilings[num]
}

// StartNumber returns the number that the control plane assigned to a node's latest process start,
// or 0 if there is none. See ClaimStart.
func (s *State) StartNumber(node disk.ID) uint64 {
	// The error can be ignored here, because ClaimStart rejects an unparsable document.
	start, _, _ := s.lastStartOf(node)
	return start.number
}

// ClaimStart registers this process start with the control plane, so that a clone of the node can
// be detected. It obtains a start number, which counts the node's starts, and writes the matching
// token to the drives. No number is needed without drives, in a standalone store, or at cluster
// version 0.
//
// The error is of kind Denied if the drives are a clone, were rolled back, or belong to a node that
// is still running elsewhere. The caller must then not serve from them.
//
// The error is of kind Unavailable if no leader is found for several seconds or ctx is canceled.
// The caller may then continue, but must call ClaimStart again.
//
// If this node is the only one in the cluster, ClaimStart returns without waiting, and the node
// gets its number later. This is safe because a clone could harm no other node.
func (c *Control) ClaimStart(ctx context.Context) error { return c.ClaimStartWith(ctx, nil) }

// ClaimStartWith is like ClaimStart. If this is the node's first start after Readmit, its drives may
// have been rolled back undetectably, and the registration erases the only sign of that. The start is
// therefore registered only after recordReadmission, if set, has succeeded. It may be called again.
func (c *Control) ClaimStartWith(ctx context.Context, recordReadmission func(context.Context) error) error {
	return c.startClaim.claim(ctx, recordReadmission)
}

// rejectedStartsCollection holds one document for each node whose clone was rejected. The document
// records when the rejection happened, and the number of the node's latest registered start at that
// time.
const rejectedStartsCollection = "starts-refused"

// recordRejectedStart records a rejected start for the operator. It writes at most once an hour,
// because a supervisor may restart the process every few seconds. It runs on the leader.
func (c *Control) recordRejectedStart(node disk.ID) {
	s := c.State()
	key := node.String()
	if at, ok := s.RejectedClone(node); ok && time.Since(at).Abs() < time.Hour {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.config.ChangeTimeout)
	defer cancel()
	previous, _ := s.Document(rejectedStartsCollection, key)
	value := fields.AppendUint(nil, 1, s.StartNumber(node))
	value = fields.AppendUint(value, 2, uint64(time.Now().Unix()))
	rejection := Document{Collection: rejectedStartsCollection, Key: key, Revision: previous.Revision, Value: value}
	if _, err := c.PutDocument(ctx, rejection); err != nil {
		c.log.Debug("a node's startup was rejected, but the rejection could not be recorded in the control plane",
			"node", node, "err", err)
	}
}

// RejectedClone returns when a clone of a node was last rejected, if that happened since the node's
// last start.
func (s *State) RejectedClone(node disk.ID) (at time.Time, ok bool) {
	d, ok := s.Document(rejectedStartsCollection, node.String())
	if !ok {
		return at, false
	}
	var number, seconds uint64
	err := eachField(d.Value, func(f field) (bool, error) {
		switch f.num {
		case 1:
			number = f.integer
		case 2:
			seconds = f.integer
		default:
			return false, nil
		}
		return true, nil
	})
	return time.Unix(int64(seconds), 0), err == nil && number == s.StartNumber(node)
}

// Claimed reports whether ClaimStart has registered this process start. It returns false if no
// registration is needed.
func (c *Control) Claimed() bool { return c.startClaim.claimed.Load() }

// Superseded returns an error of kind Denied if another process of this node has registered a later
// start (see ClaimStart).
func (c *Control) Superseded() error {
	if !c.startClaim.claimed.Load() {
		return nil
	}
	last, revision, err := c.State().lastStartOf(c.self())
	isRegistered := err == nil && revision != 0 && last.number != 0 // A restore resets the number.
	if !isRegistered || last.runID == c.runID {
		return nil
	}
	return errs.E("cluster.Superseded", errs.Denied,
		fmt.Sprintf("another process started with this node's identity (startup number %d) "+
			"while this process was unreachable; this process has stopped serving", last.number))
}

// CeilingsDue reports whether it is time to call ReportCeilings. It returns false if ClaimStart has
// not registered this process start.
func (c *Control) CeilingsDue() bool {
	reportedAt := time.Unix(0, c.startClaim.lastCeilingReport.Load())
	elapsed := time.Since(reportedAt).Abs() // The clock may have been set back.
	interval := max(ceilingReportInterval, time.Duration(len(c.State().nodes))*time.Second)
	return c.startClaim.claimed.Load() && elapsed >= interval
}

// ReportCeilings records the promise ceilings of the open local drives in the control plane, so
// that a later rollback of a drive can be detected (see State.Ceiling). The map is keyed by drive
// number, and its values must be durable on the drives. ReportCeilings writes nothing if no ceiling
// has increased.
func (c *Control) ReportCeilings(ctx context.Context, ceilings map[uint16]uint64) error {
	s := c.State()
	if !c.startClaim.claimed.Load() {
		return nil
	}
	c.startClaim.lastCeilingReport.Store(time.Now().UnixNano())
	start, revision, err := s.lastStartOf(c.self())
	if err != nil {
		return err
	}
	if revision == 0 || start.runID != c.runID {
		return nil // The latest start is not that of this process.
	}

	maps.DeleteFunc(start.ceilings, func(num uint16, _ uint64) bool {
		node, ok := s.NodeOfDrive(num)
		hasMoved := ok && node != c.self()
		return s.Retired(num) || hasMoved
	})
	increased := false
	for num, ceiling := range ceilings {
		if ceiling > start.ceilings[num] && !s.Retired(num) {
			start.ceilings[num] = ceiling
			increased = true
		}
	}

	if !increased {
		return nil
	}
	return c.putRegisteredStart(ctx, c.self(), start, revision)
}

// putRegisteredStart replaces the record of a node's latest start, if it still has the given
// revision.
func (c *Control) putRegisteredStart(ctx context.Context, node disk.ID, start registeredStart, revision uint64) error {
	_, err := c.PutDocument(ctx, Document{
		Collection: startsCollection,
		Key:        node.String(),
		Revision:   revision,
		Value:      start.encode(),
	})
	return err
}

// EndStart records that this process is shutting down cleanly, so that the node can restart without
// waiting. Call it after the final ReportCeilings.
func (c *Control) EndStart(ctx context.Context) error {
	start, revision, err := c.State().lastStartOf(c.self())
	if err != nil {
		return err
	}
	if revision == 0 || start.runID != c.runID || !c.startClaim.claimed.Load() {
		return nil // The latest start is not that of this process.
	}
	start.stoppedCleanly = true
	return c.putRegisteredStart(ctx, c.self(), start, revision)
}

// Readmit lets a node start with its current drives, even if they are a clone or were rolled back.
// It clears the recorded promise ceilings that would reveal a rollback. By calling Readmit, the
// operator accepts that the data missing from those drives is lost.
func (c *Control) Readmit(ctx context.Context, node disk.ID) error {
	if err := c.Refresh(ctx); err != nil {
		return err
	}
	start, revision, err := c.State().lastStartOf(node)
	if err != nil || revision == 0 {
		return err
	}
	start.token = 0
	start.ceilings = nil
	return c.putRegisteredStart(ctx, node, start, revision)
}

// deleteStartRecords deletes the start records of a removed node on a best-effort basis.
func (c *Control) deleteStartRecords(ctx context.Context, node disk.ID) {
	for _, collection := range []string{startsCollection, rejectedStartsCollection} {
		if d, ok := c.State().Document(collection, node.String()); ok {
			if err := c.DeleteDocument(ctx, collection, d.Key, d.Revision); err != nil {
				c.log.Debug("failed to delete the startup records of a removed node", "node", node, "err", err)
			}
		}
	}
}

// driveStartRecord is a drive's record of its node's last process start. It holds the previous
// start number and token. It also holds the new tokens that the node has sent to request the next
// number. Even if the node crashes during such a request, the record therefore contains the token
// that the control plane has, whether or not the request succeeded.
type driveStartRecord struct {
	number, token uint64
	// requestTokens holds the tokens sent to request the next number. Only the last
	// maxRequestTokens are stored.
	requestTokens []uint64
}

const maxRequestTokens = 16

func (r driveStartRecord) encode() []byte {
	b := fields.AppendUint(nil, 1, r.number)
	b = fields.AppendUint(b, 2, r.token)
	skipped := max(0, len(r.requestTokens)-maxRequestTokens)
	for _, token := range r.requestTokens[skipped:] {
		b = fields.AppendUint(b, 3, token)
	}
	return b
}

func decodeDriveStartRecord(b []byte) (record driveStartRecord, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			record.number = f.integer
		case 2:
			record.token = f.integer
		case 3:
			record.requestTokens = append(record.requestTokens, f.integer)
		default:
			return false, nil
		}
		return true, nil
	})
	return record, err
}

// matches reports whether the record has the token of a registered start.
func (r driveStartRecord) matches(start registeredStart) bool {
	isRecorded := start.number == r.number && start.token == r.token
	wasRequested := start.number == r.number+1 && slices.Contains(r.requestTokens, start.token)
	return isRecorded || wasRequested
}

// runStatusRequest asks the leader whether a certain process of a node is still reporting.
type runStatusRequest struct {
	runID    uint64
	rejected bool    // Record that this start was rejected.
	node     disk.ID // Zero means the sender.
}

func (q runStatusRequest) encode() []byte {
	b := fields.AppendUint(nil, 1, q.runID)
	b = fields.AppendBool(b, 2, q.rejected)
	if q.node != (disk.ID{}) {
		b = fields.AppendBytes(b, 3, q.node[:])
	}
	return b
}

func decodeRunStatusRequest(payload []byte) (request runStatusRequest, err error) {
	err = eachField(payload, func(f field) (bool, error) {
		switch f.num {
		case 1:
			request.runID = f.integer
		case 2:
			request.rejected = f.integer != 0
		case 3:
			if copy(request.node[:], f.bytes) != len(request.node) {
				return true, errMalformed()
			}
		default:
			return false, nil
		}
		return true, nil
	})
	return request, err
}

// handleRunStatus serves queryRunStatus, or relays the query to the leader. The response uses three
// fields of reply in its own way:
//
//   - known is true if the process may still be alive.
//   - index is the sequence number of the process's last report.
//   - result is not empty if the leader has set the other two.
func (c *Control) handleRunStatus(ctx context.Context, from disk.ID, payload []byte, response *reply) error {
	request, err := decodeRunStatusRequest(payload)
	response.known = false // Handle has set it to whether the sender is registered.
	if err != nil {
		return err
	}
	if c.localLeader() != nil {
		if request.node != (disk.ID{}) {
			from = request.node
		}
		c.replyRunStatus(from, request, response)
		return nil
	}

	node := c.leaderNode()
	if request.node != (disk.ID{}) || !c.isOtherNode(node) {
		return nil // The query was already relayed, or there is no leader.
	}
	request.node = from
	if fromLeader, err := c.call(ctx, node, methodRunStatus, request.encode(), callTimeout/2); err == nil {
		response.index = fromLeader.index
		response.known = fromLeader.known
		response.result = fromLeader.result
	}
	return nil
}

// replyRunStatus fills in the leader's reply to request.
func (c *Control) replyRunStatus(node disk.ID, request runStatusRequest, response *reply) {
	c.mu.Lock()
	response.index, response.known = c.reports.runStatus(node, request.runID)
	c.mu.Unlock()
	response.result = []byte{1} // marks the reply as coming from the leader
	if request.rejected {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.closed {
			c.tasks.Go(func() { c.recordRejectedStart(node) })
		}
	}
}
