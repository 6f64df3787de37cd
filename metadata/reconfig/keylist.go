package reconfig

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// KeyList holds the keys of the partitions whose rows must soon be copied to joining drives. A drive
// sorts its rows by key, so finding those of one partition takes a scan of all. The list lets one scan
// serve many membership changes, and moves that scan out of their pauses.
//
// The list is only a hint. It has no rows, and a swap compares digests and scans for whatever it has
// missed. It is not safe for concurrent use.
type KeyList struct {
	maxBytes   int
	bytes      int
	layout     *placement.Layout // only to find the partitions of keys
	partitions map[uint32]*partitionKeys
	order      []uint32 // The last partitions are needed last, and are evicted first.
	sources    map[uint16]*keySource
	// failedPages holds the request at which a drive's last scan has failed. The next scan tries it
	// first, so that lasting damage does not cost a scan for each attempt.
	failedPages map[uint16]*record.RowsRequest
}

// partitionKeys is the part of a KeyList for one partition.
type partitionKeys struct {
	epoch   uint64
	source  *keySource // nil until the keys are being listed, or if no member can list them
	err     error      // why no member can list the keys
	scanned bool       // The source's scan has finished.
	count   int
	encoded []byte // addresses, each after its length
}

// keySource is a drive from which a KeyList has keys.
type keySource struct {
	driveNum uint16
	replica  Membership
	// position is where to continue in the drive's log of new keys. It is 0 if the drive has no such
	// log, as in release 0.8.0.
	position uint64
	// missesKeys is true if the drive has no log, and a swap has had to scan for its new keys.
	missesKeys bool
}

// NewKeyList returns an empty list that uses about maxBytes of memory at most.
func NewKeyList(maxBytes int) *KeyList {
	return &KeyList{
		maxBytes:    maxBytes,
		partitions:  map[uint32]*partitionKeys{},
		sources:     map[uint16]*keySource{},
		failedPages: map[uint16]*record.RowsRequest{},
	}
}

// RetryFailures makes PrepareSwap list the unreadable partitions again.
func (l *KeyList) RetryFailures() {
	l.evictIf(func(keys *partitionKeys) bool { return keys.err != nil })
}

// keysOf returns the entry of a group, or nil. The list may be nil.
func (l *KeyList) keysOf(group placement.Group) *partitionKeys {
	if l == nil {
		return nil
	}
	if keys := l.partitions[group.Partition]; keys != nil && keys.epoch == group.Epoch {
		return keys
	}
	return nil
}

func (l *KeyList) evict(partition uint32) {
	if keys := l.partitions[partition]; keys != nil {
		l.bytes -= cap(keys.encoded)
		delete(l.partitions, partition)
	}
}

func (l *KeyList) evictIf(matches func(*partitionKeys) bool) {
	for partition, keys := range l.partitions {
		if matches(keys) {
			l.evict(partition)
		}
	}
}

// add appends the addresses of rows to the partitions that are listed from source.
func (l *KeyList) add(source *keySource, rows []record.RegisterRow) {
	var encoded []byte
	for i := range rows {
		addr := &rows[i].Address
		keys := l.partitions[l.layout.PartitionOf(addr.Bucket, addr.Key)]
		if keys == nil || keys.source != source {
			continue
		}
		keys.count++
		if l.bytes > l.maxBytes {
			continue // The only remaining partition is too large. Its swap scans for the rest.
		}

		encoded = addr.AppendTo(encoded[:0])
		l.bytes -= cap(keys.encoded)
		keys.encoded = binary.AppendUvarint(keys.encoded, uint64(len(encoded)))
		keys.encoded = append(keys.encoded, encoded...)
		l.bytes += cap(keys.encoded)
		for l.bytes > l.maxBytes && len(l.partitions) > 1 {
			last := len(l.order) - 1
			l.evict(l.order[last])
			l.order = l.order[:last]
		}
	}
}

// appendTo appends one row for each key, with only its address.
func (k *partitionKeys) appendTo(rows []record.RegisterRow) []record.RegisterRow {
	for rest := k.encoded; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		var row record.RegisterRow
		if row.Address.Unmarshal(rest[n:n+int(size)]) == nil {
			rows = append(rows, row)
		}
		rest = rest[n+int(size):]
	}
	return rows
}

// newKeysRequest requests a drive's log of new keys. A drive without one ignores NewSince, and the
// other fields make its reply cheap.
func newKeysRequest(position uint64) *record.RowsRequest {
	return &record.RowsRequest{NewSince: max(position, 1), Marked: true, Limit: 1}
}

// addNewKeys applies the reply to a newKeysRequest, which is nil after a failure. If some keys are
// missing, it evicts the drive's partitions, so that they are listed again.
func (l *KeyList) addNewKeys(source *keySource, reply *record.RowsReply) {
	if reply == nil || reply.Gap || reply.Position == 0 {
		l.evictIf(func(keys *partitionKeys) bool { return keys.source == source })
		delete(l.sources, source.driveNum)
		return
	}
	source.position = reply.Position
	l.add(source, reply.Rows)
}

// readRows requests one page of rows.
func (m *Mover) readRows(ctx context.Context, replica Membership, request *record.RowsRequest) (*record.RowsReply, error) {
	ctx, cancel := stall.WithTimeout(ctx, m.CallTimeout)
	defer cancel()
	return replica.Rows(ctx, request)
}

// fetchNewKeys adds the keys that the sources have created since the last call.
func (m *Mover) fetchNewKeys(ctx context.Context, list *KeyList) {
	var sources []*keySource
	for _, driveNum := range slices.Sorted(maps.Keys(list.sources)) {
		if source := list.sources[driveNum]; source.position != 0 {
			sources = append(sources, source)
		}
	}
	replies := make([]*record.RowsReply, len(sources))
	var calls sync.WaitGroup
	for i, source := range sources {
		calls.Go(func() {
			if reply, err := m.readRows(ctx, source.replica, newKeysRequest(source.position)); err == nil {
				replies[i] = reply
			}
		})
	}
	calls.Wait()
	for i, source := range sources {
		list.addNewKeys(source, replies[i])
	}
}

// listKeys replaces the contents of the list with the keys of as many groups as fit, in their order.
// Unless a drive fails, it scans each drive at most once.
func (m *Mover) listKeys(ctx context.Context, list *KeyList, layout *placement.Layout, groups []placement.Group) error {
	list.evictIf(func(*partitionKeys) bool { return true })
	clear(list.sources)
	list.layout = layout
	list.order = nil
	for _, group := range groups {
		if list.partitions[group.Partition] == nil {
			list.partitions[group.Partition] = &partitionKeys{epoch: group.Epoch}
			list.order = append(list.order, group.Partition)
		}
	}

	failures := map[uint16]error{} // The error is nil if the drive is offline.
	for ctx.Err() == nil {
		source := m.assignNextSource(ctx, list, failures)
		if source == nil {
			return nil
		}
		err := m.scanKeys(ctx, list, source)
		if err != nil {
			failures[source.driveNum] = err
			delete(list.sources, source.driveNum)
		}
		for _, keys := range list.partitions {
			if keys.source != source {
				continue
			}
			keys.scanned = true
			if err != nil {
				list.bytes -= cap(keys.encoded)
				*keys = partitionKeys{epoch: keys.epoch}
			}
		}
	}
	list.evictIf(func(*partitionKeys) bool { return true })
	return ctx.Err()
}

// assignNextSource chooses a member of the first partition that is not listed yet, and assigns it all
// such partitions that have no better source. It returns nil if no partition is left.
func (m *Mover) assignNextSource(ctx context.Context, list *KeyList, failures map[uint16]error) (source *keySource) {
	for _, partition := range list.order {
		keys := list.partitions[partition]
		if keys == nil || keys.source != nil || keys.err != nil {
			continue
		}
		group := list.layout.Group(partition)
		if source != nil && source.position != 0 && group.Position(source.driveNum) >= 0 {
			keys.source = source
			continue
		}
		var chosen *keySource
		chosen, keys.err = m.chooseSource(ctx, list, group, failures)
		if source == nil || chosen == source {
			source = chosen
			keys.source = chosen
		}
	}
	return source
}

// chooseSource returns a member that has not failed, preferably one with a log of new keys. It starts
// that log.
func (m *Mover) chooseSource(
	ctx context.Context, list *KeyList, group placement.Group, failures map[uint16]error,
) (source *keySource, err error) {
	err = errs.E("metadata.listKeys", errs.Unavailable, "no drive of the partition is online")
	for _, driveNum := range group.Drives {
		if _, failed := failures[driveNum]; !failed && list.sources[driveNum] == nil {
			m.openSource(ctx, list, driveNum, failures)
		}
		if failure := failures[driveNum]; failure != nil {
			err = failure
		}
		if member := list.sources[driveNum]; member != nil {
			source = member
			if member.position != 0 {
				break
			}
		}
	}
	if source == nil {
		return nil, err
	}
	return source, nil
}

// openSource adds a drive to either the sources of the list, or the failures.
func (m *Mover) openSource(ctx context.Context, list *KeyList, driveNum uint16, failures map[uint16]error) {
	replica, err := m.Drive(driveNum)
	if err != nil {
		failures[driveNum] = nil
		return
	}
	reply, err := m.readRows(ctx, replica, newKeysRequest(0))
	if err != nil {
		failures[driveNum] = err
		return
	}
	list.sources[driveNum] = &keySource{driveNum: driveNum, replica: replica, position: reply.Position}
}

// scanKeys lists the partitions that are assigned to source.
func (m *Mover) scanKeys(ctx context.Context, list *KeyList, source *keySource) error {
	if request := list.failedPages[source.driveNum]; request != nil {
		if _, err := m.readRows(ctx, source.replica, request); err != nil {
			return err
		}
		delete(list.failedPages, source.driveNum)
	}

	var after *record.Address
	for {
		request := &record.RowsRequest{After: after, Slices: list.slicesOf(source), Limit: maxPageRows}
		if len(request.Slices) == 0 {
			return nil
		}
		reply, err := m.readRows(ctx, source.replica, request)
		if err != nil {
			list.failedPages[source.driveNum] = request
			return err
		}
		list.add(source, reply.Rows)
		if !reply.More || reply.Next == nil {
			return nil
		}
		after = reply.Next
		m.fetchNewKeys(ctx, list) // The logs could overflow during a long scan.
	}
}

// slicesOf returns, in ascending order, the digest slices that source has yet to list.
func (l *KeyList) slicesOf(source *keySource) (keySlices []uint16) {
	for partition, keys := range l.partitions {
		if keys.source != source || keys.scanned {
			continue
		}
		firstSlice, sliceCount := sliceRange(l.layout, partition)
		for i := range sliceCount {
			keySlices = append(keySlices, firstSlice+uint16(i))
		}
	}
	slices.Sort(keySlices)
	return slices.Compact(keySlices)
}
