package cluster

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/fields"
)

// This file detects superseded processes: those whose node has since been started again elsewhere.
//
// Each process start normally gets a new number from the control plane (see clone_starts.go). A
// process that cannot obtain one continues under the old number, and a clone would do the same.
// When two nodes connect, each therefore presents the ID of its process and the start records on
// its drives. If the peer knows of a later start of that node, the peer limits the connection to
// control plane traffic. The superseded process learns of the later start through that traffic, and
// exits.

// maxProofRecords is the maximum number of distinct start records in a StartProof.
const maxProofRecords = 8

// StartProof returns the ID of this process and the start records on its drives. Peers pass this
// value to PeerSuperseded. StartProof returns "" on a gateway and at cluster version 0.
func (c *Control) StartProof() string {
	if c.State().AtVersionZero() || c.config.Gateway {
		return ""
	}
	b := fields.AppendUint(nil, 1, c.runID)
	included := map[string]bool{}
	for _, record := range c.startClaim.driveStartRecords() {
		row := record.encode()
		if !included[string(row)] && len(included) < maxProofRecords {
			included[string(row)] = true
			b = fields.AppendBytes(b, 2, row)
		}
	}
	return string(b)
}

// verdictCache caches the results of PeerSuperseded until the state changes, because it is called
// for every request.
type verdictCache struct {
	byClaim sync.Map // peerClaim → verdict
	count   atomic.Int32
}

// peerClaim is a peer with the StartProof that it has presented.
type peerClaim struct {
	node  disk.ID
	proof string
}

// verdict is the result of PeerSuperseded for the state with the given index and generation.
type verdict struct {
	applied    uint64
	gen        generation
	superseded bool
}

// PeerSuperseded reports whether a peer is known to be superseded. proof is the
// result of the peer's StartProof method. A peer is superseded if a later start of the same node
// has been registered. This means that the peer's drives are a clone or were rolled back.
func (c *Control) PeerSuperseded(node disk.ID, proof string) (superseded bool) {
	if proof == "" {
		return false
	}
	s := c.State()
	key := peerClaim{node: node, proof: proof}
	if value, ok := c.supersededCache.byClaim.Load(key); ok {
		cached := value.(verdict)
		if cached.applied == s.Applied && cached.gen == s.gen {
			return cached.superseded
		}
	} else if c.supersededCache.count.Add(1) > maxNodes { // Evict the entries of old connections.
		c.supersededCache.byClaim.Clear()
		c.supersededCache.count.Store(1)
	}
	superseded = s.isSuperseded(node, proof)
	c.supersededCache.byClaim.Store(key, verdict{applied: s.Applied, gen: s.gen, superseded: superseded})
	return superseded
}

// isSuperseded implements PeerSuperseded for one state. A peer that may have newer information than
// s is not superseded.
func (s *State) isSuperseded(node disk.ID, proof string) bool {
	start, revision, err := s.lastStartOf(node)
	if err != nil || revision == 0 || start.token == 0 {
		return false
	}
	var runID uint64
	var records []driveStartRecord
	err = eachField([]byte(proof), func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			runID = f.integer
		case 2:
			var record driveStartRecord
			record, err = decodeDriveStartRecord(f.bytes)
			records = append(records, record)
		default:
			return false, nil
		}
		return true, err
	})
	if err != nil || runID == start.runID || len(records) == 0 {
		return false
	}

	isCurrentOrNewer := func(record driveStartRecord) bool {
		return record.matches(start) || record.number > start.number
	}
	return !slices.ContainsFunc(records, isCurrentOrNewer)
}
