package admin

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// StopFacts is the verified state of a cluster's data, from which Obstacles decides whether drives
// can be taken offline.
type StopFacts struct {
	Layout *placement.Layout
	// Online holds the drives that have just responded and that every process can reach.
	Online map[uint16]bool
	// Down holds the drives that no process can reach. A drive in neither set is in doubt.
	Down map[uint16]bool
	Full map[uint16]bool // drives that reject new shards
	// Incomplete holds the online drives that may be missing any data, for example because they are
	// being rebuilt.
	Incomplete map[uint16]bool
	// Outstanding covers the work lists of all online drives. Behind and Silent are ignored; add
	// these drives to Incomplete.
	Outstanding health.Outstanding
	Changes     Changes
	// LeastParity may be nil if all objects have the partition's erasure profile.
	LeastParity ClassParity
}

// ClassParity returns the storage class with the fewest parity shards that has objects, and its
// parity in a partition.
type ClassParity func(partition uint32) (class string, parity int)

// Obstacles returns the reasons why an acknowledged object could be unreadable, or a write could
// fail, while the drives in stopped are offline. It returns nil if there is no such reason.
func (f *StopFacts) Obstacles(stopped []uint16) (reasons []string) {
	l := f.Layout
	here := func(num uint16) bool { return f.Online[num] && !slices.Contains(stopped, num) }
	sound := func(num uint16) bool { return here(num) && !f.Incomplete[num] }
	add := func(format string, args ...any) { reasons = append(reasons, fmt.Sprintf(format, args...)) }

	// Different drives may report different parts of the damage to one record, so assume that every
	// pending record of a partition is missing on all drives that are listed for the partition.
	missing, records, unattributed := map[uint32][]uint16{}, map[uint32]int{}, 0
	for _, w := range f.Outstanding.Wants {
		if w.Drives == nil || w.Partition >= l.Partitions() {
			unattributed += w.Registers
			continue
		}
		missing[w.Partition] = append(missing[w.Partition], w.Drives...)
		records[w.Partition] += w.Registers
	}
	var noRead, noWrite, unreadable, atRisk, thin int
	classes := map[string]bool{}
	for p := range l.Partitions() {
		g := l.Group(p)
		var online, complete, current int
		// While a position is being moved, each shard is on only one of its two drives.
		holds := func(num uint16) bool {
			former, moving := g.FormerAt(g.Position(num))
			return sound(num) && (!moving || sound(former))
		}
		for _, num := range g.Drives {
			if here(num) {
				online++
			}
			if holds(num) {
				complete++
				if !slices.Contains(missing[p], num) {
					current++
				}
			}
		}
		k := int(g.Profile.Data)
		switch {
		case online < max(g.Quorum.R, k):
			noRead++
		case online < g.Quorum.W:
			noWrite++
		case complete < k || f.Outstanding.OldProfiles && spareBefore(l, g, holds) < 0:
			unreadable++
		case current < k:
			atRisk += records[p]
		case f.LeastParity != nil:
			if class, parity := f.LeastParity(p); len(g.Drives)-current > parity {
				classes[class] = true
			}
		}
		if !ackedWritesReadable(g, holds) {
			thin++
		}
	}
	of := l.Partitions()
	if noRead > 0 {
		add("%d of %d partitions would have too few online drives for reads and writes", noRead, of)
	}
	if noWrite > 0 {
		add("%d of %d partitions would have too few online drives for writes", noWrite, of)
	}
	if unreadable > 0 {
		add("%d of %d partitions would have too few drives that are known to be up to date", unreadable, of)
	}
	if n := fullPartitions(l, here, f.Full); n > 0 && noRead+noWrite == 0 {
		add("%d of %d partitions would have too few drives with free space for writes", n, of)
	}
	// If the drives are already offline, stopping them takes no shard away from any record.
	if thin > 0 && slices.ContainsFunc(stopped, func(num uint16) bool { return !f.Down[num] }) {
		atRisk += unattributed
	}
	if atRisk > 0 {
		add("%s awaiting repair could become unreadable", pluralize(atRisk, "record"))
	}
	if f.Outstanding.More {
		add("the repair backlog is too large to check completely")
	}
	for _, class := range slices.Sorted(maps.Keys(classes)) {
		add("objects of the storage class %s would become unreadable, because they have too few parity shards", class)
	}
	if n, _ := stalledPartitions(l, f.Changes, here, func(uint16) bool { return false }); n > 0 {
		add("%d of %d partitions would be blocked, because they could not finish switching to new drives", n, of)
	}
	return reasons
}
