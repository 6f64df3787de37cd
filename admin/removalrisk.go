package admin

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// surveyor is a Healer that can count the shards of the records that await repair.
type surveyor interface {
	Survey(context.Context, health.Survey) health.Outstanding
}

// recordsAtRisk counts the records that might be lost if the given drives are removed permanently.
func (h *Handler) recordsAtRisk(ctx context.Context, o health.Outstanding, drives []uint16) int {
	r := removal{layout: h.Layout(), drives: drives, online: slices.ContainsFunc(drives, h.inService),
		remaining: map[uint16]bool{}, rebuilding: map[uint16]bool{}}
	for _, d := range r.layout.Drives() {
		r.remaining[d.Num] = h.inService(d.Num) && !slices.Contains(drives, d.Num)
	}
	for _, replacement := range h.Operator.Replacements() {
		r.rebuilding[replacement.New] = true
	}
	if h.LeastParity != nil {
		r.leastParity = h.LeastParity(r.layout)
	}
	n := r.recordsAtRisk(o)
	// The reports of cluster nodes include shard counts. A standalone server counts on demand.
	if s, ok := h.Healer.(surveyor); ok && h.Nodes == nil && n > 0 {
		ctx, cancel := context.WithTimeout(ctx, decisionTimeout)
		defer cancel()
		if counted := s.Survey(ctx, health.Survey{}); len(counted.Silent) == 0 {
			return r.recordsAtRisk(counted)
		}
	}
	return n
}

// removal describes the permanent removal of drives from a layout.
type removal struct {
	layout      *placement.Layout
	drives      []uint16
	online      bool            // one of these drives is online, so shard counts include it
	remaining   map[uint16]bool // the other drives that are in service
	rebuilding  map[uint16]bool // new drives that do not have all their shards yet
	leastParity ClassParity     // nil if all objects have the partition's erasure profile
}

func (r *removal) removes(num uint16) bool { return slices.Contains(r.drives, num) }
func (r *removal) remains(num uint16) bool { return r.remaining[num] }
func (r *removal) intact(num uint16) bool  { return r.remaining[num] && !r.rebuilding[num] }

// weakest returns a partition's group with the parity of the least redundant storage class in use.
func (r *removal) weakest(partition uint32) placement.Group {
	g := r.layout.Group(partition)
	if r.leastParity == nil {
		return g
	}
	if _, parity := r.leastParity(partition); parity < int(g.Profile.Parity) {
		g.Profile.Data, g.Profile.Parity = uint8(len(g.Drives)-parity), uint8(parity)
	}
	return g
}

// endangers reports whether an acknowledged write to a partition can depend on the removed drives.
func (r *removal) endangers(g placement.Group) bool {
	return slices.ContainsFunc(g.Drives, r.removes) && !ackedWritesReadable(g, r.intact)
}

func (r *removal) recordsAtRisk(o health.Outstanding) (n int) {
	anyEndangered := false
	for p := range r.layout.Partitions() {
		anyEndangered = anyEndangered || r.endangers(r.weakest(p))
	}
	for _, w := range o.Wants {
		unconfirmed := w.Checked != health.Readable || r.online
		good, known := countGoodShards(r.layout, w, r.remains)
		if !known {
			// Any drive may be missing a shard, and the chunks of an object can be in any partition.
			if anyEndangered && unconfirmed {
				n += w.Registers
			}
			continue
		}
		g, weakest := r.layout.Group(w.Partition), r.weakest(w.Partition)
		holdsShard := slices.ContainsFunc(g.Drives, func(num uint16) bool {
			return r.removes(num) && !slices.Contains(w.Drives, num)
		})
		intact, _ := countGoodShards(r.layout, w, r.intact)
		switch {
		case good < int(g.Profile.Data) && holdsShard:
			// Ignore shard counts here, because a drive can also be listed for a damaged shard.
			n += w.Registers
		case intact < int(weakest.Profile.Data) && r.endangers(weakest) && unconfirmed:
			// A drive that is listed for missing one write may hold a shard of a later write.
			n += w.Registers
		}
	}
	return n
}
