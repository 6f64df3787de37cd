package erasure

import (
	"fmt"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/silence"
)

// ErrSilent is wrapped in the error of a sink that was dropped before its timeout, because it is a
// silence.Reporter whose node is silent. The caller must then raise its shard quorum as
// Profile.QuorumWithoutSilent specifies. ErrSilent wraps ErrLagging.
var ErrSilent = fmt.Errorf("%w: its node does not respond", ErrLagging)

// QuorumWithoutSilent returns the number of shards that a write needs if it stops waiting for a
// silent node. That is its usual shard quorum, but at least k+1, because a shorter wait must never
// leave the data without redundancy.
func (p Profile) QuorumWithoutSilent(quorum int) int { return max(quorum, int(p.Data)+1) }

// dropSilent drops the writers that have not finished gr and whose nodes are silent, provided that
// enough others have finished it. The caller holds mu.
func (s *stream) dropSilent(gr *group) {
	finished := 0
	for _, w := range s.writers {
		if w.err == nil && w.wrote > gr.seq {
			finished++
		}
	}
	quorum := s.c.Profile.QuorumWithoutSilent(s.need)

	for _, w := range s.writers {
		// Check for silence even if too few have finished, so that the ping is sent early.
		if w.isWriting(gr) && silence.Is(w.sink) && finished >= quorum {
			s.drop(w, errs.As("erasure.Encode", errs.Timeout, ErrSilent))
			s.need = quorum
		}
	}
}
