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
	// electsAfter is how long a starting node waits for a leader before it starts its own Raft
	// servers. It is longer than a typical election.
	electsAfter = 2 * time.Second
	// leaderless is how much longer a starting node waits for a leader after it has started its
	// Raft servers. It then continues without a start number (see ClaimStart).
	leaderless = 5 * time.Second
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
	run   uint64 // identifies the process; see Control.start
	// ceilings holds each drive's promise ceiling (see State.Ceiling), by drive number. Each value
	// was already durable on its drive when it was reported.
	ceilings map[uint16]uint64
	// over is true if the process shut down cleanly. The node's next start then need not wait for
	// it.
	over bool
}

func (g registeredStart) encode() []byte {
	b := fields.AppendBool(fields.AppendUint(fields.AppendUint(fields.AppendUint(nil, 1, g.number), 2, g.token), 3, g.run), 5, g.over)
	for _, num := range slices.Sorted(maps.Keys(g.ceilings)) {
		b = fields.AppendBytes(b, 4, fields.AppendUint(fields.AppendUint(nil, 1, uint64(num)), 2, g.ceilings[num]))
	}
	return b
}

func decodeRegisteredStart(b []byte) (g registeredStart, err error) {
	g.ceilings = map[uint16]uint64{}
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			g.number = f.u
		case 2:
			g.token = f.u
		case 3:
			g.run = f.u
		case 4:
			var num uint16
			var ceiling uint64
			err = eachField(f.bytes, func(f field) (known bool, err error) {
				switch f.num {
				case 1:
					num, err = driveNum(f.u)
				case 2:
					ceiling = f.u
				default:
					return false, nil
				}
				return true, err
			})
			g.ceilings[num] = ceiling
		case 5:
			g.over = f.u != 0
		default:
			return false, nil
		}
		return true, err
	})
	return g, err
}

func (s *State) lastStartOf(node disk.ID) (g registeredStart, revision uint64, err error) {
	d, ok := s.Document(startsCollection, node.String())
	if !ok {
		return g, 0, nil
	}
	g, err = decodeRegisteredStart(d.Value)
	return g, d.Revision, err
}

// Ceiling returns the last reported promise ceiling of a node's drive, or 0 if there is none. The
// ceiling is a number that the drive persists and only ever increases. If the drive now has a lower
// ceiling, it was rolled back and has lost promises.
func (s *State) Ceiling(node disk.ID, num uint16) uint64 {
	// The error can be ignored here, because ClaimStart rejects an unparsable document.
	g, _, _ := s.lastStartOf(node)
	return g.ceilings[num]
}

// StartNumber returns the number that the control plane assigned to a node's latest process start,
// or 0 if there is none. See ClaimStart.
func (s *State) StartNumber(node disk.ID) uint64 {
	// The error can be ignored here, because ClaimStart rejects an unparsable document.
	g, _, _ := s.lastStartOf(node)
	return g.number
}

// ClaimStart registers this process start with the control plane, so that a clone of the node can
// be detected. It obtains a start number, which counts the node's starts, and writes the matching
// token to the drives. No number is needed without drives, in a standalone store, or before the
// cluster is finalized.
//
// The error is of kind Denied if the drives are a clone, were rolled back, or belong to a node that
// is still running elsewhere. The caller must then not serve from them.
//
// The error is of kind Unavailable if no leader is found for several seconds or ctx is canceled.
// The caller may then continue, but must call ClaimStart again.
//
// If this node is the only one in the cluster, ClaimStart returns without waiting, and the node
// gets its number later. This is safe because a clone could harm no other node.
func (k *Control) ClaimStart(ctx context.Context) error { return k.startClaim.claim(ctx) }

// rejectedStartsCollection holds one document for each node whose clone was rejected. The document
// records when the rejection happened, and the number of the node's latest registered start at that
// time.
const rejectedStartsCollection = "starts-refused"

// recordRejectedStart records a rejected start for the operator. It writes at most once an hour,
// because a supervisor may restart the process every few seconds. It runs on the leader.
func (k *Control) recordRejectedStart(node disk.ID) {
	s := k.State()
	key := node.String()
	if at, ok := s.RejectedClone(node); ok && time.Since(at).Abs() < time.Hour {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), k.c.ChangeTimeout)
	defer cancel()
	was, _ := s.Document(rejectedStartsCollection, key)
	value := fields.AppendUint(fields.AppendUint(nil, 1, s.StartNumber(node)), 2, uint64(time.Now().Unix()))
	if _, err := k.PutDocument(ctx, Document{Collection: rejectedStartsCollection, Key: key, Revision: was.Revision, Value: value}); err != nil {
		k.log.Debug("a node's startup was rejected, but the rejection could not be recorded in the control plane", "node", node, "err", err)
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
			number = f.u
		case 2:
			seconds = f.u
		default:
			return false, nil
		}
		return true, nil
	})
	return time.Unix(int64(seconds), 0), err == nil && number == s.StartNumber(node)
}

// Claimed reports whether ClaimStart has registered this process start. It returns false if no
// registration is needed.
func (k *Control) Claimed() bool { return k.startClaim.claimed.Load() }

// Superseded returns an error of kind Denied if another process of this node has registered a later
// start (see ClaimStart).
func (k *Control) Superseded() error {
	if !k.startClaim.claimed.Load() {
		return nil
	}
	last, revision, err := k.State().lastStartOf(k.self())
	if err != nil || revision == 0 || last.number == 0 || last.run == k.start { // A restore resets the number.
		return nil
	}
	return errs.E("cluster.Superseded", errs.Denied, fmt.Sprintf("another process started with this node's identity (startup number %d) "+
		"while this process was unreachable; this process has stopped serving", last.number))
}

// CeilingsDue reports whether it is time to call ReportCeilings. It returns false if ClaimStart has
// not registered this process start.
func (k *Control) CeilingsDue() bool {
	elapsed := time.Since(time.Unix(0, k.startClaim.lastCeilingReport.Load())).Abs() // The clock may have been set back.
	return k.startClaim.claimed.Load() && elapsed >= max(ceilingReportInterval, time.Duration(len(k.State().nodes))*time.Second)
}

// ReportCeilings records the promise ceilings of the open local drives in the control plane, so
// that a later rollback of a drive can be detected (see State.Ceiling). The map is keyed by drive
// number, and its values must be durable on the drives. ReportCeilings writes nothing if no ceiling
// has increased.
func (k *Control) ReportCeilings(ctx context.Context, ceilings map[uint16]uint64) error {
	s := k.State()
	if !k.startClaim.claimed.Load() {
		return nil
	}
	k.startClaim.lastCeilingReport.Store(time.Now().UnixNano())
	g, revision, err := s.lastStartOf(k.self())
	if err != nil || revision == 0 || g.run != k.start {
		return err
	}
	maps.DeleteFunc(g.ceilings, func(num uint16, _ uint64) bool {
		node, ok := s.NodeOfDrive(num)
		return s.Retired(num) || ok && node != k.self()
	})
	increased := false
	for num, c := range ceilings {
		if c > g.ceilings[num] && !s.Retired(num) {
			g.ceilings[num] = c
			increased = true
		}
	}
	if !increased {
		return nil
	}
	_, err = k.PutDocument(ctx, Document{Collection: startsCollection, Key: k.self().String(), Revision: revision, Value: g.encode()})
	return err
}

// EndStart records that this process is shutting down cleanly, so that the node can restart without
// waiting. Call it after the final ReportCeilings.
func (k *Control) EndStart(ctx context.Context) error {
	g, revision, err := k.State().lastStartOf(k.self())
	if err != nil || revision == 0 || g.run != k.start || !k.startClaim.claimed.Load() {
		return err
	}
	g.over = true
	_, err = k.PutDocument(ctx, Document{Collection: startsCollection, Key: k.self().String(), Revision: revision, Value: g.encode()})
	return err
}

// Readmit lets a node start with its current drives, even if they are a clone or were rolled back.
// It clears the recorded promise ceilings that would reveal a rollback. By calling Readmit, the
// operator accepts that the data missing from those drives is lost.
func (k *Control) Readmit(ctx context.Context, node disk.ID) error {
	if err := k.Refresh(ctx); err != nil {
		return err
	}
	g, revision, err := k.State().lastStartOf(node)
	if err != nil || revision == 0 {
		return err
	}
	g.token = 0
	g.ceilings = nil
	_, err = k.PutDocument(ctx, Document{Collection: startsCollection, Key: node.String(), Revision: revision, Value: g.encode()})
	return err
}

// deleteStartRecords deletes the start records of a removed node on a best-effort basis.
func (k *Control) deleteStartRecords(ctx context.Context, node disk.ID) {
	for _, collection := range []string{startsCollection, rejectedStartsCollection} {
		if d, ok := k.State().Document(collection, node.String()); ok {
			if err := k.DeleteDocument(ctx, collection, d.Key, d.Revision); err != nil {
				k.log.Debug("failed to delete the startup records of a removed node", "node", node, "err", err)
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
	// tokens used to request the next number; only the last maxRequestTokens are stored
	next []uint64
}

const maxRequestTokens = 16

func (h driveStartRecord) encode() []byte {
	b := fields.AppendUint(fields.AppendUint(nil, 1, h.number), 2, h.token)
	for _, token := range h.next[max(0, len(h.next)-maxRequestTokens):] {
		b = fields.AppendUint(b, 3, token)
	}
	return b
}

func decodeDriveStartRecord(b []byte) (h driveStartRecord, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			h.number = f.u
		case 2:
			h.token = f.u
		case 3:
			h.next = append(h.next, f.u)
		default:
			return false, nil
		}
		return true, nil
	})
	return h, err
}

func (h driveStartRecord) is(g registeredStart) bool {
	return g.number == h.number && g.token == h.token || g.number == h.number+1 && slices.Contains(h.next, g.token)
}

// runStatusRequest asks the leader whether a certain process of a node is still reporting.
type runStatusRequest struct {
	start    uint64
	rejected bool    // Record that this start was rejected.
	node     disk.ID // Zero means the sender.
}

func (q runStatusRequest) encode() []byte {
	b := fields.AppendBool(fields.AppendUint(nil, 1, q.start), 2, q.rejected)
	if q.node != (disk.ID{}) {
		b = fields.AppendBytes(b, 3, q.node[:])
	}
	return b
}

// handleRunStatus serves queryRunStatus, or relays the query to the leader.
func (k *Control) handleRunStatus(ctx context.Context, from disk.ID, payload []byte, r *reply) error {
	q := runStatusRequest{}
	err := eachField(payload, func(f field) (bool, error) {
		switch f.num {
		case 1:
			q.start = f.u
		case 2:
			q.rejected = f.u != 0
		case 3:
			if copy(q.node[:], f.bytes) != len(q.node) {
				return true, errMalformed()
			}
		default:
			return false, nil
		}
		return true, nil
	})
	r.known = false
	if err != nil {
		return err
	}
	if k.leader() != nil {
		if q.node != (disk.ID{}) {
			from = q.node
		}
		k.replyRunStatus(from, q, r)
		return nil
	}
	node := k.leaderNode()
	if q.node != (disk.ID{}) || node == (disk.ID{}) || node == k.self() {
		return nil // The query was already relayed, or there is no leader.
	}
	q.node = from
	if response, err := k.call(ctx, node, methodRunStatus, q.encode(), callTimeout/2); err == nil {
		r.index = response.index
		r.known = response.known
		r.result = response.result
	}
	return nil
}

// replyRunStatus fills in the leader's reply to q.
func (k *Control) replyRunStatus(node disk.ID, q runStatusRequest, r *reply) {
	k.mu.Lock()
	r.index, r.known = k.reports.runStatus(node, q.start)
	k.mu.Unlock()
	r.result = []byte{1} // marks the reply as coming from the leader
	if q.rejected {
		k.mu.Lock()
		defer k.mu.Unlock()
		if !k.closed {
			k.tasks.Go(func() { k.recordRejectedStart(node) })
		}
	}
}
