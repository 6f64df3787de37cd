package heal

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	// A drive rejects an epoch until its node has received the layout, so a failed installation is
	// retried after a delay that doubles within these limits, and then in the next run.
	firstEpochRetry = 250 * time.Millisecond
	lastEpochRetry  = time.Second

	remoteEpochConcurrency = 16
)

// RemoteEpochs installs missed epochs on the drives of other nodes, in the partitions that have a local
// member. It covers every membership change, also after its plan or replacement has finished.
//
// A drive normally installs a missed epoch itself, with the floors of other members. If the link
// between its node and the mover's is cut, it misses every change, and may reach too few of those
// members. The cut would then count as two failures. A third node reaches both sides. It must act
// immediately, because the drive may be unable to rejoin once the mover's node has stopped.
type RemoteEpochs struct {
	returned *Returned
	// Ask requests a call of Install. Kick it when the layout changes.
	Ask work.Signal

	// checked holds, for each drive of another node, the last layout whose epochs the drive has installed.
	// It covers only the partitions of the drives in local.
	checked map[uint16]*placement.Layout
	local   map[uint16]bool
}

// NewRemoteEpochs returns a RemoteEpochs.
func NewRemoteEpochs(returned *Returned) *RemoteEpochs {
	return &RemoteEpochs{returned: returned, Ask: work.NewSignal()}
}

// Install installs the missed epochs on all online drives. It does no I/O if they are known to have
// every epoch. It returns only ctx's error, and must not be called concurrently.
func (e *RemoteEpochs) Install(ctx context.Context) error {
	for delay := firstEpochRetry; !e.tryInstall(ctx) && delay <= lastEpochRetry; delay *= 2 {
		if !retry.Sleep(ctx, delay) {
			break
		}
	}
	return ctx.Err()
}

// tryInstall makes one attempt for each drive, and reports whether all have succeeded.
func (e *RemoteEpochs) tryInstall(ctx context.Context) (complete bool) {
	r := e.returned
	layout := r.Layout()
	local := make(map[uint16]bool)
	for _, drive := range r.Open() {
		local[drive.Num()] = true
	}
	if layout == nil || len(local) == 0 {
		return true
	}
	if !maps.Equal(local, e.local) {
		e.local = local
		e.checked = nil // The local drives may have other partitions now.
	}

	var due []uint16
	checked := make(map[uint16]*placement.Layout)
	for _, drive := range layout.Drives() {
		previous := e.checked[drive.Num]
		checked[drive.Num] = previous
		if !local[drive.Num] && (previous == nil || previous.Number() != layout.Number()) && r.InService(drive.Num) {
			due = append(due, drive.Num)
		}
	}

	var mu sync.Mutex // guards checked and complete
	complete = true
	work.Each(remoteEpochConcurrency, due, func(num uint16) {
		var err error
		if groups := changedGroups(e.checked[num], layout, num, local); len(groups) > 0 {
			err = r.JoinEpochs(ctx, layout, num, groups)
		}
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			r.Logger.Debug("failed to install missed epochs on another node's drive; will retry", "drive", num, "err", err)
			complete = false
			return
		}
		checked[num] = layout
	})
	e.checked = checked
	return complete
}

// changedGroups returns the groups that contain both the given drive and a local one, and whose epoch
// has changed since the previous layout. If previous is nil, it compares with the first epoch.
func changedGroups(previous, layout *placement.Layout, drive uint16, local map[uint16]bool) (groups []placement.Group) {
	for _, partition := range layout.PartitionsOf(drive) {
		epoch := uint64(1)
		if previous != nil && previous.Partitions() == layout.Partitions() {
			epoch = previous.Group(partition).Epoch
		}
		group := layout.Group(partition)
		if group.Epoch > epoch && slices.ContainsFunc(group.Drives, func(num uint16) bool { return local[num] }) {
			groups = append(groups, group)
		}
	}
	return groups
}
