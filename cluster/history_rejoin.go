package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/placement"
)

// This file ends a conflict of histories at the operator's request. The stopped side does not go back
// to the other side's state, whose generation and bucket epochs may be lower than those on its drives.
// Instead, the other side starts a generation above both, which records that the stopped history is
// discarded. All nodes then adopt that generation, as after any recovery.

// rejoinTimeout limits the other side's recovery.
const rejoinTimeout = time.Minute

// Rejoin describes the effect of Control.Rejoin.
type Rejoin struct {
	Nodes     []Node   // the nodes whose history continues
	Forgotten []string // names of the local buckets that their history does not have
}

// PlanRejoin returns what Rejoin would do. The error is of kind Precondition unless a conflict has
// stopped this process's side.
func (c *Control) PlanRejoin(ctx context.Context) (Rejoin, error) {
	const op = "cluster.Rejoin"
	conflict := c.Conflict()
	switch {
	case conflict == nil:
		return Rejoin{}, errs.E(op, errs.Precondition, "there is nothing to rejoin: this node knows of no node whose configuration has diverged")
	case conflict.Outcome == Continues:
		return Rejoin{}, errs.E(op, errs.Precondition, "this node is on the side that continues: send the request to node "+conflict.Rivals[0].Name)
	}

	for _, node := range conflict.Rivals {
		other, ok := c.readPeerState(ctx, node.ID)
		if !ok {
			continue
		}
		plan := Rejoin{Nodes: conflict.Rivals}
		for _, b := range c.State().Buckets() {
			if other.bucketByID(b.ID) == nil {
				plan.Forgotten = append(plan.Forgotten, b.Name)
			}
		}
		return plan, other.checkCanAbsorb(c.State())
	}
	return Rejoin{}, errNoRivalReachable
}

var errNoRivalReachable = errs.E("cluster.Rejoin", errs.Unavailable, "no node of the other side is reachable")

// Rejoin gives up the changes that only this process's side of a conflict has, and makes all of its
// nodes continue with the other side's history. lost has the same meaning as for Recover, which the
// other side runs. After an error, the call can be repeated.
func (c *Control) Rejoin(ctx context.Context, lost ...disk.ID) (Rejoin, error) {
	plan, err := c.PlanRejoin(ctx)
	if err != nil {
		return plan, err
	}
	var request []byte
	for _, id := range lost {
		request = fields.AppendBytes(request, 1, id[:])
	}

	err = errNoRivalReachable
	for _, node := range plan.Nodes {
		response, callErr := c.call(ctx, node.ID, methodAbsorb, request, rejoinTimeout)
		if callErr != nil {
			continue
		}
		err = response.err
		if err == nil {
			c.pullState(ctx, node.ID) // If this fails, watchHistories fetches the state.
			return plan, nil
		}
		if !errs.Is(err, errs.Unavailable) { // Otherwise another node may have an online drive.
			break
		}
	}
	return plan, errs.Wrap("cluster.Rejoin", err)
}

// handleAbsorb serves the Rejoin of another node.
func (c *Control) handleAbsorb(ctx context.Context, from disk.ID, payload []byte, response *reply) error {
	var lost []disk.ID
	err := eachField(payload, func(f field) (bool, error) {
		if f.num != 1 {
			return false, nil
		}
		var id disk.ID
		err := decodeFixed(id[:], f.bytes)
		lost = append(lost, id)
		return true, err
	})
	if err != nil {
		return err
	}

	// If the requester disconnects, this side must not stay without voters.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rejoinTimeout)
	defer cancel()
	response.err = c.absorb(ctx, from, lost)
	return nil
}

// absorb starts a generation that continues the local history and discards that of a node.
func (c *Control) absorb(ctx context.Context, node disk.ID, lost []disk.ID) error {
	const op = "cluster.Rejoin"
	c.recoveryLock.Lock()
	defer c.recoveryLock.Unlock()
	others := c.queryPeers(ctx)
	discarded, ok := c.readPeerState(ctx, node)
	if !ok {
		return errs.E(op, errs.Unavailable, "the other side cannot fetch this node's configuration")
	}
	if !c.State().hasDivergedFrom(discarded) {
		return nil // An earlier request has succeeded.
	}
	if conflict := c.Conflict(); conflict != nil && conflict.Outcome == Yields {
		return errs.E(op, errs.Unavailable, "the other side has stopped in favor of this one; run `ostraka doctor` again")
	}
	if err := c.State().checkCanAbsorb(discarded); err != nil {
		return err
	}

	plan, hasMajority := c.describeRecovery(others)
	if hasMajority {
		plan.Unreachable = nil // Once that majority has stopped, the other voters cannot commit.
	}
	if len(plan.Drives) == 0 {
		return ErrNoRecoveryDrive
	}
	_, err := c.recoverCluster(ctx, plan, lost, origin{discarded: discarded})
	return err
}

// checkCanAbsorb returns an error of kind Precondition if the other history has moved partitions that
// s has not. Its drives would then reject the layout of s, and could have the only copy of objects.
func (s *State) checkCanAbsorb(other *State) error {
	isAhead := func(own, theirs placement.Group) bool {
		return theirs.Epoch > own.Epoch || theirs.Epoch == own.Epoch && !slices.Equal(theirs.Drives, own.Drives)
	}
	for partition := range min(s.layout.Partitions(), other.layout.Partitions()) {
		if isAhead(s.layout.Group(partition), other.layout.Group(partition)) {
			return errs.E("cluster.Rejoin", errs.Precondition, "this side cannot rejoin, because it has moved data to other drives. "+
				"If the other side has stopped too, let that one rejoin. Otherwise stop this side's nodes, salvage their objects, "+
				"and replace them as failed nodes")
		}
	}
	return nil
}

// advancePast raises the numbers in s that the drives of a discarded history may have seen. s must be
// a state that is not published yet.
func (s *State) advancePast(discarded *State) {
	s.nextBucketID = max(s.nextBucketID, discarded.nextBucketID)
	s.lastReplacement = max(s.lastReplacement, discarded.lastReplacement)
	s.lastDrive = max(s.lastDrive, discarded.highestDriveNum())
	for _, b := range s.Buckets() {
		if theirs := discarded.bucketByID(b.ID); theirs != nil && theirs.Epoch > b.Epoch {
			b.Epoch = theirs.Epoch
			s.putBucket(&b)
		}
	}

	// A node that has restarted in the discarded history would otherwise look like a clone.
	for _, n := range s.nodes {
		d, ok := discarded.Document(startsCollection, n.ID.String())
		if ok && discarded.StartNumber(n.ID) > s.StartNumber(n.ID) {
			d.Revision = s.Applied
			s.documents = s.documents.with(&d)
		}
	}
}
