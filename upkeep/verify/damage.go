package verify

import "slices"

// damageHistory tracks whether the scrub rounds of a drive keep finding damage.
type damageHistory struct {
	// Rounds counts the finished rounds that found damage since the last one that found none.
	Rounds int `json:",omitempty"`
	// Repaired is true if the round in progress has repaired a damaged shard.
	Repaired bool `json:",omitempty"`
}

// needsProof reports whether the round in progress must repair a finding itself, to learn whether the
// damage is new. Every round finds the shards of a lost object again, although the drive may be sound.
func (h damageHistory) needsProof() bool { return h.Rounds > 0 && !h.Repaired }

// afterRound returns the history after a round that found the given number of damaged shards.
func (h damageHistory) afterRound(damaged int64) damageHistory {
	switch {
	case damaged == 0:
		return damageHistory{}
	case h.Repaired:
		return damageHistory{Rounds: h.Rounds + 1}
	}
	return damageHistory{Rounds: 1}
}

// checkDamage tracks the drives on which consecutive integrity checks find damage. The scrubs cannot count
// missing and truncated files, because a check repairs those before its scrub rounds start.
// Its methods return copies, so it can be shared.
type checkDamage struct {
	Found  []uint16       `json:",omitempty"` // the drives on which the running check has repaired damage
	Checks map[uint16]int `json:",omitempty"` // by drive: the finished checks that did so, since one did not
}

// withFound returns the history after the running check has repaired damage on the given drives.
func (h checkDamage) withFound(drives ...uint16) checkDamage {
	h.Found = slices.Compact(slices.Sorted(slices.Values(slices.Concat(h.Found, drives))))
	return h
}

// afterCheck returns the history after the running check has finished.
func (h checkDamage) afterCheck() (next checkDamage) {
	if len(h.Found) > 0 {
		next.Checks = map[uint16]int{}
	}
	for _, drive := range h.Found {
		next.Checks[drive] = h.Checks[drive] + 1
	}
	return next
}

// DamagedChecks returns the number of consecutive integrity checks, up to the last finished one, that
// have repaired damaged shards on a drive.
func (c *Check) DamagedChecks(drive uint16) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.publishedState.Damage.Checks[drive]
}
