package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
)

// This file keeps a copy of the applied state on every local drive, and decides when enough drives
// have a change for it to be acknowledged. copy_writer.go has the writer and the format of one copy.

// loadCopies makes the newest copy on the drives the current state, and then brings the other
// copies up to date.
func (k *Control) loadCopies(drives []DriveStore) error {
	loader := copyLoader{}
	loaded := make([]loadedCopy, len(drives))
	for i, d := range drives {
		loaded[i] = loader.load(d.KV)
		stored := loaded[i]
		switch {
		case errs.Is(stored.err, errs.Unsupported):
			// Skipping the drive would let this build overwrite the newer data.
			return errs.E("cluster.Open", errs.Unsupported,
				fmt.Sprintf("the control plane copy on drive %d was written by a newer version; upgrade this node (%v)", d.Num, stored.err))
		case stored.err != nil:
			k.log.Error("a drive's copy of the control plane is damaged and will be ignored", "drive", d.Num, "err", stored.err)
		case stored.state != nil && stored.state.newerThan(k.State()):
			k.state.Store(stored.state)
		}
	}

	for i, d := range drives {
		k.addLoadedCopy(d, loaded[i])
	}
	return nil
}

// addCopy starts maintaining the copy of the control plane state on a drive, and brings that copy
// up to date. If the drive's copy is newer than the current state, the copy becomes the current
// state. If the drive belongs to another generation (Raft cluster; see generationID), addCopy
// deletes the drive's voter and its old copy.
func (k *Control) addCopy(d DriveStore) {
	s, docs, err := readCopyRows(d.KV)
	k.addLoadedCopy(d, loadedCopy{state: s, docs: docs, err: err})
}

// addLoadedCopy is like addCopy, but the caller has already read the state from the drive.
func (k *Control) addLoadedCopy(d DriveStore, loaded loadedCopy) {
	if errs.Is(loaded.err, errs.Unsupported) {
		k.log.Error("a drive's copy of the control plane was written by a newer version and is left unchanged; upgrade this node",
			"drive", d.Num, "err", loaded.err)
		return
	}
	readable := loaded.err == nil
	hasState := readable && loaded.state != nil
	if hasState {
		k.adoptIfNewer(loaded.state)
	}

	k.mu.Lock()
	s := k.State()
	cp := &stateCopy{kv: d.KV, log: k.log.With("drive", d.Num), tasks: &k.tasks, gen: s.gen}
	if readable {
		cp.docs = loaded.docs
	}
	k.copies[d.Num] = cp
	upToDate := hasState && loaded.state.gen == s.gen && loaded.state.Applied == s.Applied
	if upToDate {
		cp.has = s.Applied // Write nothing now. The next change stores the whole state.
	} else if s.Initialized() {
		var drop func(*metadata.Batch)
		if readable && !belongsToGeneration(d.KV, s.gen.generationID) {
			drop = dropRows
		}
		cp.submitWith(s, drop)
	}
	k.mu.Unlock()

	k.awaitCopies(s.Applied, cp)
}

// adoptIfNewer makes the state from a drive's copy the current state if it is newer.
func (k *Control) adoptIfNewer(s *State) {
	if own := k.State(); s.gen != own.gen && s.newerThan(own) {
		k.enter(s)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if s.newerThan(k.State()) {
		k.installState(s)
	}
}

// AdoptCopy loads the copy on a returning drive if it is newer than the current state. Call it
// before the drive serves requests: its replies carry the node's revision, which must include every
// change that the drive has stored. DriveReturned reports a damaged copy later.
func (k *Control) AdoptCopy(kv metadata.KV) {
	if !k.clustered() {
		return
	}
	if s, err := readCopy(kv); err == nil && s != nil {
		k.adoptIfNewer(s)
	}
}

// copyOn returns the writer that maintains a drive's copy of the control plane state. It returns
// nil if the drive is not online on this node.
func (k *Control) copyOn(num uint16) *stateCopy {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.copies[num]
}

// publish installs s as the current state if s is newer, and starts writing s to every local drive.
// If raw is set, it is the command that led from index prev to s. A command never changes the
// generation, so it is ignored if the process has entered another one in the meantime.
func (k *Control) publish(prev uint64, raw []byte, s *State) {
	k.mu.Lock()
	defer k.mu.Unlock()
	own := k.State()
	isObsoleteCommand := raw != nil && s.gen != own.gen
	if !s.newerThan(own) || isObsoleteCommand {
		return
	}

	k.installState(s)
	if !k.c.Gateway {
		k.recent.add(prev, raw, s, k.redactTrust)
	}
	for _, cp := range k.copies {
		cp.submit(prev, raw, s)
	}
}

// awaitCopies waits until drives have written their copies of the state up to the given log index.
// It waits for the given copies, or for all of them if none are given. It returns the copies that
// have reached the index.
//
// A hung drive delays one call by copyTimeout. Later calls do not wait for that drive until it has
// caught up.
func (k *Control) awaitCopies(index uint64, copies ...*stateCopy) (have []*stateCopy) {
	if copies == nil {
		k.mu.Lock()
		copies = slices.Collect(maps.Values(k.copies))
		k.mu.Unlock()
	}

	timer := time.NewTimer(copyTimeout)
	defer timer.Stop()
	timedOut := false
	for _, cp := range copies {
		done := cp.reached(index)
		ok := false
		if timedOut {
			select {
			case ok = <-done:
			default:
				cp.markSlow()
			}
		} else {
			select {
			case ok = <-done:
			case <-timer.C:
				timedOut = true
				cp.markSlow()
			}
		}
		if ok {
			have = append(have, cp)
		}
	}
	return have
}

// awaitEnoughCopies waits until enough drives have the change at index in their copy of the state,
// so that the change can be acknowledged. It reports whether that happened. It checks the local
// drives first, and the drives of other nodes if necessary. It waits up to ChangeTimeout for slow
// drives.
func (k *Control) awaitEnoughCopies(ctx context.Context, index uint64) bool {
	deadline := time.Now().Add(k.c.ChangeTimeout)
	for {
		have := k.driveNumbers(k.awaitCopies(index))
		s := k.State()
		if !s.Initialized() {
			return true
		}

		online := k.onlineDriveNums()
		enough := func(have []uint16) bool { return s.enoughCopies(online, have) }
		done := enough(have)
		if !done && k.clustered() {
			_, done = k.copiesElsewhere(ctx, index, online, have, enough)
		}
		if done {
			return true
		}

		if time.Now().After(deadline) {
			return false
		}
		if !retry.Sleep(ctx, heartbeat/2) {
			return false
		}
	}
}

// driveNumbers returns the drive numbers of the given copies, omitting drives that are retired or
// not in the layout.
func (k *Control) driveNumbers(copies []*stateCopy) (nums []uint16) {
	s := k.State()
	if !s.Initialized() {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, num := range s.unretiredDrives() {
		if cp := k.copies[num]; cp != nil && slices.Contains(copies, cp) {
			nums = append(nums, num)
		}
	}
	return nums
}

// enoughCopies reports whether enough drives store a change for it to be acknowledged. The argument
// online lists the online drives, and have lists the drives whose copy of the state includes the
// change.
//
// At least one of those copies must survive the maximum loss that the erasure profile tolerates.
// Offline drives count as already lost. If the cluster has at most two drives, all online drives
// must have the change, because its only other location is the log of the single voter.
//
// The profile tolerates the loss of as many drives as it has parity shards. It also tolerates the
// loss of whole nodes. One node holds up to Layout.Spread members of a partition, so a node counts
// for at most that many copies.
func (s *State) enoughCopies(online, have []uint16) bool {
	unretired := s.unretiredDrives()
	parity := int(s.layout.Profile().Parity)
	if len(have) < requiredCopies(len(unretired), len(online), parity) {
		return false
	}

	// Apply the same rule to the loss of whole nodes.
	onlineWeight := s.weight(online)
	lostWeight := s.weight(unretired) - onlineWeight
	return s.weight(have) >= min(onlineWeight, max(1, parity+1-lostWeight))
}

// weight counts the drives in nums, but at most Layout.Spread drives per node. Layout.Spread is the
// number of members that one partition may have on a single node.
func (s *State) weight(nums []uint16) (sum int) {
	maxPerNode := s.layout.Spread()
	perNode := map[disk.ID]int{}
	for _, num := range nums {
		node, _ := s.NodeOfDrive(num)
		perNode[node]++
		if perNode[node] <= maxPerNode {
			sum++
		}
	}
	return sum
}

// requiredCopies returns how many of the online drives must store a change.
func requiredCopies(drives, online, parity int) int {
	if drives <= 2 {
		return online
	}
	return min(online, max(1, parity+1-(drives-online)))
}
