package placement

import "slices"

// JoinEpoch returns the epoch in which a drive last became a member of a partition. It is 0 if the
// drive is not a member, has been one since the first layout, or joined before the control plane
// recorded join epochs.
func (l *Layout) JoinEpoch(partition uint32, drive uint16) uint64 {
	if l.joinEpochs == nil {
		return 0
	}
	return l.joinEpochAt(partition, slices.Index(l.members(partition), drive))
}

func (l *Layout) joinEpochAt(partition uint32, position int) uint64 {
	if l.joinEpochs == nil || position < 0 || position >= len(l.joinEpochs[partition]) {
		return 0
	}
	return l.joinEpochs[partition][position]
}

// WithJoinEpochs returns l with a join epoch for each member that its predecessor does not have. It
// keeps the number of l, so l must not be published yet.
func (l *Layout) WithJoinEpochs(previous *Layout) *Layout {
	if l.bits != previous.bits {
		return l // A new first layout has no earlier members.
	}
	result := l
	for partition := range l.Partitions() {
		members := l.members(partition)
		if l.epochs[partition] <= previous.epochs[partition] || slices.Equal(members, previous.members(partition)) {
			continue
		}
		if result == l {
			result = new(*l)
			result.joinEpochs = make([][]uint64, l.Partitions())
			copy(result.joinEpochs, l.joinEpochs)
		}

		epochs := make([]uint64, len(members))
		for position, drive := range members {
			epochs[position] = l.epochs[partition]
			if slices.Contains(previous.members(partition), drive) {
				epochs[position] = previous.JoinEpoch(partition, drive)
			}
		}
		result.joinEpochs[partition] = epochs
	}
	return result
}

// appendJoinEpochs appends the join epochs of all members as runs, by partition and position.
func (l *Layout) appendJoinEpochs(b []byte) []byte {
	epochs := make([]uint64, 0, len(l.table))
	for partition := range l.Partitions() {
		for position := range l.Width(partition) {
			epochs = append(epochs, l.joinEpochAt(partition, position))
		}
	}
	return appendRuns(b, epochs)
}

// decodeJoinEpochs decodes l.joinEpochs. The table and the epochs must have been decoded.
func (l *Layout) decodeJoinEpochs(b []byte) error {
	if b == nil {
		return nil
	}
	members := 0
	for partition := range l.Partitions() {
		members += l.Width(partition)
	}
	epochs, err := decodeRuns[uint64](b, uint32(members), 1<<63-1)
	if err != nil {
		return err
	}

	l.joinEpochs = make([][]uint64, l.Partitions())
	for partition := range l.Partitions() {
		width := l.Width(partition)
		l.joinEpochs[partition] = epochs[:width:width]
		epochs = epochs[width:]
		if slices.Max(l.joinEpochs[partition]) > l.epochs[partition] {
			return corrupt("invalid layout: a drive has joined partition %d in a future epoch", partition)
		}
	}
	return nil
}
