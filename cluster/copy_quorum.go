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
// have a change for it to be acknowledged. copy_writer.go has the writer and the format of one
// copy.

// loadCopies makes the newest copy on the drives the current state, and then brings the other
// copies up to date.
func (c *Control) loadCopies(drives []DriveStore) error {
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
			c.log.Error("a drive's copy of the control plane is damaged and will be ignored",
				"drive", d.Num, "err", stored.err)
		case stored.state != nil && stored.state.newerThan(c.State()):
			c.state.Store(stored.state)
		}
	}

	for i, d := range drives {
		c.addLoadedCopy(d, loaded[i])
	}
	return nil
}

// addCopy starts maintaining the copy of the control plane state on a drive, and brings that copy
// up to date. If the drive's copy is newer than the current state, the copy becomes the current
// state. If the drive belongs to another generation (Raft cluster; see generationID), addCopy
// deletes the drive's voter and its old copy.
func (c *Control) addCopy(d DriveStore) {
	s, docs, err := readCopyRows(d.KV)
	c.addLoadedCopy(d, loadedCopy{state: s, docs: docs, err: err})
}

// addLoadedCopy is like addCopy, but the caller has already read the state from the drive.
func (c *Control) addLoadedCopy(d DriveStore, loaded loadedCopy) {
	if errs.Is(loaded.err, errs.Unsupported) {
		c.log.Error("a drive's copy of the control plane was written by a newer version and is left unchanged; upgrade this node",
			"drive", d.Num, "err", loaded.err)
		return
	}
	readable := loaded.err == nil
	hasState := readable && loaded.state != nil
	if hasState {
		c.adoptIfNewer(loaded.state)
	}

	c.mu.Lock()
	s := c.State()
	writer := &copyWriter{kv: d.KV, log: c.log.With("drive", d.Num), tasks: &c.tasks, gen: s.gen}
	if readable {
		writer.docs = loaded.docs
	}
	c.copies[d.Num] = writer
	upToDate := hasState && loaded.state.gen == s.gen && loaded.state.Applied == s.Applied
	if upToDate {
		writer.storedIndex = s.Applied // Write nothing now. The next change stores the whole state.
	} else if s.Initialized() {
		var extraOps func(*metadata.Batch)
		if readable && !belongsToGeneration(d.KV, s.gen.generationID) {
			extraOps = dropVoterRows
		}
		writer.submitWhole(s, extraOps)
	}
	c.mu.Unlock()

	c.awaitCopies(s.Applied, writer)
}

// adoptIfNewer makes the state from a drive's copy the current state if it is newer.
func (c *Control) adoptIfNewer(s *State) {
	if own := c.State(); s.gen != own.gen && s.newerThan(own) {
		c.adoptGeneration(s, false)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.newerThan(c.State()) {
		c.installState(s)
	}
}

// AdoptCopy loads the copy on a returning drive if it is newer than the current state. Call it
// before the drive serves requests: its replies carry the node's revision, which must include every
// change that the drive has stored. DriveReturned reports a damaged copy later.
func (c *Control) AdoptCopy(kv metadata.KV) {
	if !c.isClustered() {
		return
	}
	if s, err := readCopy(kv); err == nil && s != nil {
		c.adoptIfNewer(s)
	}
}

// copyOn returns the writer that maintains a drive's copy of the control plane state. It returns
// nil if the drive is not online on this node.
func (c *Control) copyOn(num uint16) *copyWriter {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copies[num]
}

// publish installs s as the current state if s is newer, and starts writing s to every local drive.
// If raw is set, it is the command that led from index prev to s. A command never changes the
// generation, so it is ignored if the process has entered another one in the meantime.
func (c *Control) publish(prev uint64, raw []byte, s *State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := c.State()
	isObsoleteCommand := raw != nil && s.gen != own.gen
	if !s.newerThan(own) || isObsoleteCommand {
		return
	}

	c.installState(s)
	if !c.config.Gateway {
		c.recentChanges.add(prev, raw, s, c.redactTrust)
	}
	for _, writer := range c.copies {
		writer.submit(prev, raw, s)
	}
}

// awaitCopies waits until drives have written their copies of the state up to the given log index.
// It waits for the given copies, or for all of them if none are given. It returns the copies that
// have reached the index.
//
// A hung drive delays one call by copyTimeout. Later calls do not wait for that drive until it has
// caught up.
func (c *Control) awaitCopies(index uint64, copies ...*copyWriter) (stored []*copyWriter) {
	if copies == nil {
		c.mu.Lock()
		copies = slices.Collect(maps.Values(c.copies))
		c.mu.Unlock()
	}

	timer := time.NewTimer(copyTimeout)
	defer timer.Stop()
	timedOut := false
	for _, writer := range copies {
		done := writer.reached(index)
		ok := false
		if timedOut {
			select {
			case ok = <-done:
			default:
				writer.markSlow()
			}
		} else {
			select {
			case ok = <-done:
			case <-timer.C:
				timedOut = true
				writer.markSlow()
			}
		}
		if ok {
			stored = append(stored, writer)
		}
	}
	return stored
}

// awaitEnoughCopies waits until enough drives have the change at index in their copy of the state,
// so that the change can be acknowledged. It reports whether that happened. It checks the local
// drives first, and the drives of other nodes if necessary. It waits up to ChangeTimeout for slow
// drives.
func (c *Control) awaitEnoughCopies(ctx context.Context, index uint64) bool {
	deadline := time.Now().Add(c.config.ChangeTimeout)
	for {
		local := c.driveNumbers(c.awaitCopies(index))
		s := c.State()
		if !s.Initialized() {
			return true
		}

		online := c.onlineDriveNums()
		enough := func(stored []uint16) bool { return s.enoughCopies(online, stored) }
		done := enough(local)
		if !done && c.isClustered() {
			_, done = c.queryRemoteCopies(ctx, index, online, local, enough)
		}
		if done {
			return true
		}

		if time.Now().After(deadline) {
			return false
		}
		if !retry.Sleep(ctx, baseInterval/2) {
			return false
		}
	}
}

// driveNumbers returns the drive numbers of the given copies, omitting drives that are retired or
// not in the layout.
func (c *Control) driveNumbers(copies []*copyWriter) (nums []uint16) {
	s := c.State()
	if !s.Initialized() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, num := range s.unretiredDrives() {
		if writer := c.copies[num]; writer != nil && slices.Contains(copies, writer) {
			nums = append(nums, num)
		}
	}
	return nums
}

// enoughCopies reports whether enough drives store a change for it to be acknowledged. online
// lists the online drives, and stored lists the drives whose copy of the state includes the
// change.
//
// At least one of those copies must survive the maximum loss that the erasure profile tolerates.
// Offline drives count as already lost. If the cluster has at most two drives, all online drives
// must have the change, because its only other location is the log of the single voter.
//
// The profile tolerates the loss of as many drives as it has parity shards. It also tolerates the
// loss of whole nodes. One node holds up to Layout.Spread members of a partition, so a node counts
// for at most that many copies.
func (s *State) enoughCopies(online, stored []uint16) bool {
	unretired := s.unretiredDrives()
	parity := int(s.layout.Profile().Parity)
	if len(stored) < requiredCopies(len(unretired), len(online), parity) {
		return false
	}

	// Apply the rule of requiredCopies to the loss of whole nodes.
	onlineWeight := s.weight(online)
	lostWeight := s.weight(unretired) - onlineWeight
	requiredWeight := min(onlineWeight, max(1, parity+1-lostWeight))
	return s.weight(stored) >= requiredWeight
}

// weight counts the drives in nums, but at most Layout.Spread drives per node. Layout.Spread is the
// number of members that one partition may have on a single node.
func (s *State) weight(nums []uint16) (total int) {
	maxPerNode := s.layout.Spread()
	perNode := map[disk.ID]int{}
	for _, num := range nums {
		node, _ := s.NodeOfDrive(num)
		perNode[node]++
		if perNode[node] <= maxPerNode {
			total++
		}
	}
	return total
}

// requiredCopies returns how many of the online drives must store a change. One of parity+1 copies
// survives any tolerated loss. Each offline drive already counts toward that loss.
func requiredCopies(drives, online, parity int) int {
	if drives <= 2 {
		return online
	}
	offline := drives - online
	return min(online, max(1, parity+1-offline))
}
