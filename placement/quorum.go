package placement

import (
	"fmt"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// Quorum is the record quorum of a partition.
type Quorum struct {
	N int // members
	W int // promises and accepts that a write needs
	R int // replies that a read needs; reading inline data queries max(R, k)
	Z int // members that a membership change must stop from serving the old epoch
}

// RecordQuorum returns the record quorum of a partition with profile p and at most f shards in one
// failure domain. An f below 1 counts as 1.
func RecordQuorum(p erasure.Profile, f int) Quorum {
	n, k := p.N(), int(p.Data)
	w := max(n/2+1, k+spare(p, f))
	q := Quorum{N: n, W: w, R: max(n-w+1, min(k, n/2+1))}
	q.Z = WedgeQuorum(q)
	return q
}

// Allows reports whether a partition with profile p can serve reads and writes while the given number
// of its members are online.
func (q Quorum) Allows(p erasure.Profile, online int) (reads, writes bool) {
	return online >= max(q.R, int(p.Data)), online >= q.W
}

// WedgeQuorum returns Z, the number of members that a membership change must stop from serving the
// old epoch. The remaining members are then too few for a write or a read. Z follows from N, W and
// R. A retired drive never responds again, so it counts as stopped.
func WedgeQuorum(q Quorum) int { return max(q.N-q.W+1, q.N-q.R+1) }

// ShardQuorum returns how many shards of data with profile p must be durable before a record may
// reference the data. The argument f is the maximum number of shards in one failure domain. The
// result is k+1 if more than k shards remain after the loss of f shards, and k otherwise.
func ShardQuorum(p erasure.Profile, f int) int { return int(p.Data) + spare(p, f) }

// FullLimit returns the number of full drives at which a write of data with profile p must fail.
// Healing cannot write to a full drive, so the other drives must be able to store k+1 shards. Without
// parity, they must be able to store k.
func FullLimit(p erasure.Profile) int { return max(int(p.Parity), 1) }

// spare returns r, the number of shards beyond k that a write requires: 1 if m > f, and 0
// otherwise.
func spare(p erasure.Profile, f int) int { return min(max(int(p.Parity)-max(f, 1), 0), 1) }

// DefaultProfile returns the profile for a new cluster with the given number of drives if the
// operator specifies none. The profile tolerates one drive failure with at least 2 drives, two
// failures with 4 drives, three with 8, and four with 12.
func DefaultProfile(drives int) (erasure.Profile, error) {
	if drives < 1 {
		return erasure.Profile{}, errs.E("placement.DefaultProfile", errs.Invalid,
			fmt.Sprintf("a cluster needs at least one drive, not %d", drives))
	}
	m := 0
	switch {
	case drives >= 12:
		drives, m = 12, 4
	case drives >= 8:
		m = 3
	case drives >= 4:
		m = 2
	case drives >= 2:
		m = 1
	}
	return profile(drives-m, m), nil
}

// ReducedProfile returns the REDUCED_REDUNDANCY profile for the standard profile p: the same k with
// one parity shard fewer. If p has at most one parity shard, it returns p.
func ReducedProfile(p erasure.Profile) erasure.Profile {
	if p.Parity <= 1 {
		return p
	}
	return profile(int(p.Data), int(p.Parity)-1)
}
