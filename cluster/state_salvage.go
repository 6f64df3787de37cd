package cluster

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
)

// SalvageState returns the newest control plane state that can be read from databases in which rows
// may be missing. It combines each drive's copy of the state with its Raft log and snapshots. The
// state is nil if there is none, and complete is false if documents or later commands are missing.
// Damage can also expose an outdated document, which this function cannot detect. Of equally new
// states, it therefore returns the one from the first database.
func SalvageState(databases []metadata.KV) (newest *State, complete bool) {
	for _, kv := range databases {
		commands := readStoredCommands(kv)
		for _, base := range readStoredBases(kv) {
			s, isComplete := commands.replay(base.state)
			isComplete = isComplete && base.complete
			if !s.Initialized() {
				continue
			}
			isNewer := newest == nil || s.newerThan(newest)
			isEquallyNew := !isNewer && !newest.newerThan(s)
			isMoreComplete := isComplete && !complete
			if isNewer || (isEquallyNew && isMoreComplete) {
				newest = s
				complete = isComplete
			}
		}
	}
	return newest, complete
}

// storedBase is a state from which commands can be replayed.
type storedBase struct {
	state    *State
	complete bool // It has all of its documents.
}

// readStoredBases returns the base of a drive's copy, its snapshots, and the empty state.
func readStoredBases(kv metadata.KV) []storedBase {
	bases := []storedBase{{state: emptyState(), complete: true}}
	add := func(body []byte, docs documents) {
		if s, err := decodeBase(body, docs); err == nil {
			bases = append(bases, storedBase{state: s, complete: true})
			return
		}
		// Documents may be missing. Override the recorded count with the actual one, and try again.
		recounted := fields.AppendAnyUint(bytes.Clone(body), fieldDocuments, uint64(docs.tree.Len()))
		if s, err := decodeBase(recounted, docs); err == nil {
			bases = append(bases, storedBase{state: s, complete: false})
		}
	}

	// After an error, the rows that were read are still used.
	var list []*Document
	_ = eachRow(kv, rowDocument, func(name, v []byte) error {
		if d, err := decodeDocument(v, namedDocument(name)); err == nil {
			list = append(list, d)
		}
		return nil
	})
	if body, err := getRow(kv, rowKey(rowCopy)); err == nil && body != nil {
		add(body, noDocuments().with(list...))
	}
	_ = eachRow(kv, rowSnapshot, func(_, v []byte) error {
		snapshot, body, err := decodeSnapshot(v)
		if err != nil {
			return nil
		}
		if docs, err := readDocuments(kv, []uint64{snapshot.Index}); err == nil {
			add(body, docs[0])
		}
		return nil
	})
	return bases
}

// storedCommands holds the commands on one drive by log index.
type storedCommands struct {
	applied map[uint64][]byte // from the drive's copy; each starts with the index of its predecessor
	log     map[uint64]*raft.Log
}

func readStoredCommands(kv metadata.KV) storedCommands {
	c := storedCommands{applied: map[uint64][]byte{}, log: map[uint64]*raft.Log{}}
	// After an error, the rows that were read are still used.
	_ = eachRow(kv, rowCommand, func(rest, v []byte) error {
		if len(rest) == 8 {
			c.applied[binary.BigEndian.Uint64(rest)] = v
		}
		return nil
	})
	_ = eachRow(kv, rowLog, func(_, v []byte) error {
		if entry, err := decodeLog(v); err == nil {
			c.log[entry.Index] = entry
		}
		return nil
	})
	return c
}

// replay applies the commands that follow s. It stops at the first missing command, because later
// commands could otherwise assign a bucket the ID of another bucket.
func (c storedCommands) replay(s *State) (_ *State, complete bool) {
	indexes := slices.AppendSeq(slices.Collect(maps.Keys(c.applied)), maps.Keys(c.log))
	slices.Sort(indexes)
	contiguousIndex := s.Applied // No command up to this index is missing.
	for _, index := range slices.Compact(indexes) {
		if index <= contiguousIndex {
			continue
		}
		prev, prevSize := protowire.ConsumeVarint(c.applied[index])
		var raw []byte
		entry := c.log[index]
		copyHasNext := prevSize > 0 && prev == s.Applied
		logHasNext := entry != nil && index == contiguousIndex+1
		switch {
		case copyHasNext:
			raw = c.applied[index][prevSize:]
		case !logHasNext:
			if c.hasSuccessor(s.Applied, index) {
				continue
			}
			return s, false
		case entry.Type == raft.LogCommand:
			raw = entry.Data
		}
		if raw != nil {
			command, err := decodeCommand(raw)
			if err != nil {
				return s, false
			}
			s, _ = s.applyOnce(index, command)
		}
		contiguousIndex = index
	}
	return s, true
}

// hasSuccessor reports whether the copy has a command after index that directly follows applied.
func (c storedCommands) hasSuccessor(applied, index uint64) bool {
	for later, v := range c.applied {
		prev, prevSize := protowire.ConsumeVarint(v)
		if later > index && prevSize > 0 && prev == applied {
			return true
		}
	}
	return false
}

// IsFromRepair reports whether WithLostRecords has created the loss.
func (x Loss) IsFromRepair() bool { return x.Number == repairNumber(x.ID) }

func repairNumber(loss uint64) string { return fmt.Sprintf("%d-repair", loss) }

// WithLostRecords returns a copy of s with an accepted loss, and the ID of that loss. uncertain holds
// the partitions that may have lost records. Their unreferenced shards are kept, or those of all
// partitions if holdAll is true. All buckets are paused. The partitions keep their members, so they
// need no restart.
func (s *State) WithLostRecords(uncertain map[uint32]bool, holdAll bool, now time.Time) (*State, uint64) {
	loss := Loss{ID: uint64(len(s.Losses())) + 1, Buckets: s.bucketsByID.Len(), Accepted: now.UnixNano()}
	loss.Number = repairNumber(loss.ID)
	for partition := range s.layout.Partitions() {
		if uncertain[partition] || holdAll {
			loss.Partitions.add(partition)
		}
		if uncertain[partition] {
			loss.Uncertain.add(partition)
		}
	}
	next := *s
	next.documents = s.documents.with(new(loss.document(s.Applied)))
	next.pauseBuckets(pausedByLoss, nil)
	next.resetHistories()
	return &next, loss.ID
}
