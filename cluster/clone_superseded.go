package cluster

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// This file detects superseded processes: those whose node has since been started again elsewhere.
//
// Each process start normally gets a new number from the control plane (see clone_starts.go). A process
// that cannot obtain one continues under the old number, and a clone would do the same. When two
// nodes connect, each therefore presents the ID of its process and the start records on its drives.
// If the peer knows of a later start of that node, the peer limits the connection to control plane
// traffic. The superseded process learns of the later start through that traffic, and exits.

const maxShown = 8 // maximum number of distinct start records presented

// StartProof returns the ID of this process and the start records on its drives. Peers pass this
// value to PeerSuperseded. StartProof returns "" on a gateway and before the cluster is finalized.
func (k *Control) StartProof() string {
	if !k.State().Supports(upgrade.CloneDetection) || k.c.Gateway {
		return ""
	}
	b := fields.AppendUint(nil, 1, k.start)
	shown := map[string]bool{}
	for _, h := range k.startClaim.driveStartRecords() {
		if row := h.encode(); !shown[string(row)] && len(shown) < maxShown {
			shown[string(row)] = true
			b = fields.AppendBytes(b, 2, row)
		}
	}
	return string(b)
}

// verdicts caches the results of PeerSuperseded until the state changes, because it is called for
// every request.
type verdicts struct {
	of    sync.Map // peerClaim → verdict
	count atomic.Int32
}

type peerClaim struct {
	node  disk.ID
	shown string
}

type verdict struct {
	applied uint64
	gen     generation
	past    bool
}

// PeerSuperseded reports whether a peer is known to be superseded. The string argument is the
// result of the peer's StartProof method. A peer is superseded if a later start of the same node
// has been registered. This means that the peer's drives are a clone or were rolled back.
func (k *Control) PeerSuperseded(node disk.ID, shown string) (superseded bool) {
	if shown == "" {
		return false
	}
	s, key := k.State(), peerClaim{node, shown}
	if v, ok := k.supersededCache.of.Load(key); ok {
		if v := v.(verdict); v.applied == s.Applied && v.gen == s.gen {
			return v.past
		}
	} else if k.supersededCache.count.Add(1) > maxNodes { // Evict the entries of old connections.
		k.supersededCache.of.Clear()
		k.supersededCache.count.Store(1)
	}
	past := s.isSuperseded(node, shown)
	k.supersededCache.of.Store(key, verdict{s.Applied, s.gen, past})
	return past
}

// isSuperseded implements PeerSuperseded for one state. A peer that may have newer information than
// s is not superseded.
func (s *State) isSuperseded(node disk.ID, shown string) bool {
	g, revision, err := s.lastStartOf(node)
	if err != nil || revision == 0 || g.token == 0 {
		return false
	}
	var run uint64
	var rows []driveStartRecord
	err = eachField([]byte(shown), func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			run = f.u
		case 2:
			var h driveStartRecord
			h, err = decodeDriveStartRecord(f.bytes)
			rows = append(rows, h)
		default:
			return false, nil
		}
		return true, err
	})
	if err != nil || run == g.run || len(rows) == 0 {
		return false
	}
	return !slices.ContainsFunc(rows, func(h driveStartRecord) bool { return h.is(g) || h.number > g.number })
}
