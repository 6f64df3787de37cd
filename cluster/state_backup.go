package cluster

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// Encode returns the state for a backup, including all secrets.
func (s *State) Encode() []byte { return s.encode() }

// DecodeState parses the output of Encode from this or an earlier version.
func DecodeState(b []byte) (*State, error) {
	s, err := decodeState(b)
	if err == nil && !s.Initialized() {
		err = errMalformed()
	}
	return s, errs.Wrap("cluster.DecodeState", err)
}

// AllDocuments returns the documents of all collections, sorted by collection and key.
func (s *State) AllDocuments() iter.Seq[Document] {
	return func(yield func(Document) bool) {
		s.documents.tree.Root().Walk(func(_ []byte, v any) bool { return !yield(*v.(*Document)) })
	}
}

// restoredGap is an upper bound on the bucket, replacement and plan IDs, and on the bucket epochs,
// issued since a backup. A restore skips that many, because the drives may still reference them.
const restoredGap = 1 << 20

// Restore rebuilds the control plane from a backup. It starts a new generation, which is a new Raft
// cluster with new voters. No online drive may have a readable copy of the control plane state;
// otherwise the error is of kind Precondition.
//
// The caller must have checked that the layout of s is not older than the epochs on the drives.
//
// The commit point is the same as in Recover. After a crash before that point, the next call
// completes the restore.
func (c *Control) Restore(ctx context.Context, s *State) error {
	const op = "cluster.Restore"
	c.mu.Lock()
	current := c.State()
	startedFromBackup := current.gen.initialIndex > s.Applied && current.gen.initialIndex <= s.Applied+restoredGap
	interrupted := current.Initialized() && !current.hasCommitted() && startedFromBackup
	if current.Initialized() && !interrupted {
		c.mu.Unlock()
		return errs.E(op, errs.Precondition, "cannot restore the backup: a drive already has a copy of the control plane, "+
			"and such a copy is always newer than any backup")
	}

	if !interrupted {
		c.installState(s.forRestore(slices.Collect(maps.Keys(c.copies))))
	}
	c.mu.Unlock()
	_, err := c.recoverLocally(ctx, c.queryPeers(ctx), origin{isRestore: true})
	if interrupted && errs.Is(err, errs.Precondition) {
		return nil // The interrupted restore had already created a majority of the new voters.
	}
	return errs.Wrap(op, err)
}

// Replace is like Restore, but discards the existing control plane. s must supersede it (see
// Superseding), and all other nodes must be stopped. After a crash, call Replace again.
func (c *Control) Replace(ctx context.Context, s *State) error {
	c.membershipLock.Lock()
	c.lifecycleLock.Lock()
	c.stopAllVoters()
	c.mu.Lock()
	c.installState(s.forRestore(slices.Collect(maps.Keys(c.copies))))
	c.mu.Unlock()
	c.lifecycleLock.Unlock()

	_, err := c.createGeneration(ctx, Recovery{}, origin{isRestore: true, isComplete: true})
	if err == nil {
		c.startClaim.awaitsNumber.Store(false) // No clone can have the IDs of the new voters.
		c.startVoters()
	}
	c.membershipLock.Unlock()

	if err == nil {
		err = c.commitFirstCommand(ctx)
	}
	return errs.Wrap("cluster.Replace", err)
}

// forRestore returns a copy of the backup state s, adjusted for the fact that the cluster kept
// using its drives after the backup was taken.
func (s *State) forRestore(drives []uint16) *State {
	next := *s
	// Use this build's cluster version. The cluster may have been finalized at a later version
	// since the backup, and older builds must then not read its data.
	next.Version = Version
	next.skipBucketNumbers()

	// Skip the IDs of plans and replacements too. A plan or replacement that reused an ID could
	// undo a membership change that was published under that ID. The time serves the same purpose
	// as in skipBucketNumbers.
	next.lastReplacement = max(s.lastReplacement+restoredGap, uint64(max(time.Now().UnixMilli(), 0)))
	// The drives reject a mover whose term is below one that they have seen.
	next.replacements = slices.Clone(s.replacements)
	for i := range next.replacements {
		next.replacements[i].Term += restoredGap
	}
	if s.moves.plan != nil {
		next.moves.plan = new(*s.moves.plan)
		next.moves.plan.Term += restoredGap
	}
	next.lastDrive = slices.Max(append(drives, s.lastDrive))

	next.documents = next.documents.without(documentName(RecodedCollection, recodedKey))

	// Drop the records that count each node's process starts (see clone_starts.go). The drives have
	// recorded more starts than the backup has. If the records were kept, the cluster would mistake
	// the nodes for clones. The drives' ceilings stay, because they are still lower bounds.
	for _, collection := range []string{startsCollection, rejectedStartsCollection} {
		for d := range s.Documents(collection) {
			next.documents = next.documents.without(documentName(collection, d.Key))
			if start, err := decodeRegisteredStart(d.Value); err == nil && collection == startsCollection {
				d.Value = registeredStart{ceilings: start.ceilings, stoppedCleanly: true}.encode()
				next.documents = next.documents.with(&d)
			}
		}
	}
	return &next
}

// skipBucketNumbers skips the bucket IDs and epochs that lost changes may have issued. s must be a
// state that is not published yet.
//
// The drives may still have the objects of a bucket that s does not include. They may also have
// seen a higher epoch of a bucket, and then reject all writes with a lower one.
//
// The current time is a lower bound, so that the numbers still increase if the same state, or an
// older one, is restored again. Bucket IDs use microseconds: restoredGap then equals about one
// second, and IDs stay below 2^53, so JSON clients read them exactly. Only this process reads the
// clock. The other nodes receive the resulting state.
func (s *State) skipBucketNumbers() {
	s.nextBucketID = max(s.nextBucketID+restoredGap, uint64(max(time.Now().UnixMicro(), 0)))
	for _, b := range s.Buckets() {
		b.Epoch = max(b.Epoch+restoredGap, uint64(max(time.Now().UnixMilli(), 0)))
		s.putBucket(&b)
	}
}
