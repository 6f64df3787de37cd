package sim

import (
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
)

// inventory lists the records and shards that each drive holds. It is read from the drives
// themselves, so that the checks do not depend on the store's own accounting.
type inventory map[uint16]holdings

type holdings struct {
	records map[string]string // the ETag of each key's current version; empty after a deletion
	shards  map[erasure.ShardID]bool
	rotted  bool // all shard files are corrupt
}

// takeInventory reads the open drives, and adds the data of each version to x.data.
func (x *disaster) takeInventory() inventory {
	all := inventory{}
	for _, d := range x.openDrives() {
		h := holdings{records: map[string]string{}, shards: map[erasure.ShardID]bool{}}
		reply, err := d.Rows(x.cur.ctx, &metadata.RowsRequest{})
		if err != nil || reply.More {
			x.failf("cannot read all records of drive %d in one call: %v", d.Num(), err)
			reply = &metadata.RowsReply{}
		}
		for _, r := range reply.Rows {
			if r.Row == nil {
				continue
			}
			h.records[string(r.Address.Key)] = ""
			if v := r.Row.State.Current; v != nil && v.Data != nil {
				etag := x.etagOfSize[v.Size]
				h.records[string(r.Address.Key)], x.data[etag] = etag, *v.Data
			}
		}
		all[d.Num()] = h
	}
	x.eachShard(func(d *disk.Drive, r *disk.ShardRow) { all[d.Num()].shards[r.ID] = true })
	return all
}

// without returns the inventory of the other drives.
func (all inventory) without(drives ...uint16) inventory {
	rest := inventory{}
	for num, h := range all {
		if !slices.Contains(drives, num) {
			rest[num] = h
		}
	}
	return rest
}

func (all inventory) hasRecord(key, etag string) bool {
	for _, h := range all {
		if got, ok := h.records[key]; ok && got == etag {
			return true
		}
	}
	return false
}

// fewestShards returns the lowest number of shards that any chunk of d has. If intact is true, it
// does not count corrupt shards.
func (all inventory) fewestShards(d metadata.Data, intact bool) int {
	counts := []int{0}
	if !d.Inline() {
		counts = make([]int, (d.Size+d.ChunkSize-1)/d.ChunkSize)
	}
	for _, h := range all {
		for id := range h.shards {
			if id.Data == d.ID && (!intact || !h.rotted || d.Inline()) {
				counts[id.Chunk]++
			}
		}
	}
	return slices.Min(counts)
}

func (all inventory) canDecode(d metadata.Data) bool {
	return all.fewestShards(d, true) >= int(d.Profile.Data)
}
