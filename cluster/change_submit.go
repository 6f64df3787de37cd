package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/retry"
)

// This file submits changes to the leader, which may be in this process or on another node.

// localLeader returns the local voter that is the leader, or nil.
func (c *Control) localLeader() *voter {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range c.voters {
		if v.raft.State() == raft.Leader {
			return v
		}
	}
	return nil
}

var errNoLeader = errs.E("cluster", errs.Unavailable, "the control plane has no leader: too few of its drives are online")

// withLeader runs an operation on the leader. If the leader is in this process, it calls local. If
// the leader is on another node, it calls remote, which may be nil.
//
// withLeader retries for up to ChangeTimeout in two cases: the local leader lost leadership before
// the operation had any effect, or remote returned done == false. In the latter case, remote
// returns an error if the node did not respond.
func (c *Control) withLeader(ctx context.Context, local func(v *voter, timeout time.Duration) error,
	remote func(node disk.ID, timeout time.Duration) (done bool, err error)) error {
	deadline := time.Now().Add(c.config.ChangeTimeout)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	var responded disk.ID // the last node that responded, but was not the leader
	for {
		var unresponsive disk.ID
		if v := c.localLeader(); v != nil {
			if err := local(v, time.Until(deadline)); !hadNoEffect(err) {
				return toCallerError(err)
			}
		} else if node := c.leaderNode(); remote != nil && c.isOtherNode(node) {
			done, err := remote(node, time.Until(deadline))
			switch {
			case done:
				return err
			case err == nil:
				responded = node
			case node != responded: // The last attempt can time out even if the node is reachable.
				unresponsive = node
			}
		}
		if time.Now().After(deadline) {
			return c.missingLeaderError(unresponsive)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return errs.Wrap("cluster", ctx.Err())
		}
	}
}

// missingLeaderError explains why no leader has served an operation. unresponsive is the last known
// leader if it has not responded, and otherwise zero. If gossip still sees that node, possibly
// through other nodes, only the link to it has failed.
func (c *Control) missingLeaderError(unresponsive disk.ID) error {
	if unresponsive == (disk.ID{}) || c.config.Peers == nil {
		return errNoLeader
	}
	if slices.Contains(c.config.Peers(), unresponsive) {
		return freshness.ErrLeaderUnreachable
	}
	return errNoLeader
}

// hadNoEffect reports whether an operation that failed with err had no effect, so that it can be
// retried on another leader. A drive error means that there was no effect: a leader stores an entry
// before replicating it, and steps down if the write fails.
func hadNoEffect(err error) bool {
	if errs.Is(err, errs.Unknown) {
		return false
	}
	return errors.Is(err, raft.ErrNotLeader) ||
		errors.Is(err, raft.ErrRaftShutdown) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress) ||
		errs.Is(err, errs.Drive)
}

// toCallerError converts an error from the leader to the error kind that callers see.
func toCallerError(err error) error {
	switch {
	case err == nil || errs.Is(err, errs.Unknown):
		return err
	case errors.Is(err, raft.ErrLeadershipLost):
		return errs.As("cluster", errs.Unknown, err)
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return errs.As("cluster", errs.Unavailable, err)
	}
	return errs.Wrap("cluster", err)
}

// submit applies cmd and returns its result. In a cluster, the change gets an ID and is retried
// while its outcome is unknown.
func (c *Control) submit(ctx context.Context, cmd *command) (any, error) {
	if !c.hasNetwork() {
		return resultOrRejection(c.submitOnce(ctx, cmd))
	}
	result, _, err := c.submitIdempotent(ctx, cmd)
	return result, err
}

// resultOrRejection converts the result of submitOnce. If the state has rejected the change, the
// rejection becomes the error.
func resultOrRejection(result any, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	if rejection, ok := result.(error); ok {
		return nil, rejection
	}
	return result, nil
}

// UnknownOutcome converts the failure of an attempt if an earlier attempt can still take effect.
func UnknownOutcome(err error) error {
	if err == nil || errs.Is(err, errs.Unknown) {
		return err
	}
	return &errs.Error{Op: "cluster", Kind: errs.Unknown, Msg: "the change can still take effect later: " + errs.Public(err), Err: err}
}

// submitOnce makes one attempt to apply a change. If the state rejects the change, the result can
// be an error; see resultOrRejection.
func (c *Control) submitOnce(ctx context.Context, cmd *command) (any, error) {
	raw := cmd.encode()
	decoded, err := decodeCommand(raw)
	if err != nil {
		// No voter would be able to apply a command that cannot be decoded.
		return nil, errs.As("cluster", errs.Invalid, err)
	}
	if c.isDraft {
		return c.applyToDraft(decoded)
	}

	var result any
	mayBeApplied := false // A remote leader may have applied the change.
	local := func(v *voter, timeout time.Duration) (err error) {
		result, _, err = c.submitToLocalLeader(ctx, v, raw, timeout)
		return err
	}
	remote := func(node disk.ID, timeout time.Duration) (done bool, err error) {
		result, done, err = c.submitToRemoteLeader(ctx, node, raw, timeout)
		if !done && err != nil {
			mayBeApplied = true
		}
		return done, err
	}
	err = c.withLeader(ctx, local, remote)
	if mayBeApplied {
		err = UnknownOutcome(err)
	}
	return result, err
}

// submitToLocalLeader applies an encoded change through the local leader v.
func (c *Control) submitToLocalLeader(ctx context.Context, v *voter, raw []byte,
	timeout time.Duration) (result any, index uint64, err error) {
	if err := c.prepareFirstBucket(raw); err != nil {
		return nil, 0, err
	}
	future := v.raft.Apply(raw, timeout)
	v.resolveOnShutdown(future)
	done := make(chan error, 1)
	go func() { done <- future.Error() }() // The future resolves at the latest when the voter stops.
	select {
	case err := <-done:
		if err != nil {
			return nil, 0, changeError(err)
		}
		if c.hasNetwork() {
			// Followers learn that the change is committed only with the next log entry. Append an
			// entry so that they apply the change and write it to their drives now.
			v.raft.Barrier(timeout) // The result is not awaited.
		}
		if !c.awaitEnoughCopies(ctx, future.Index()) {
			return nil, 0, errs.E("cluster", errs.Unknown,
				"the change was accepted, but has not been written to enough drives yet")
		}
		if c.config.Recorded != nil {
			c.config.Recorded(future.Index())
		}
		return future.Response(), future.Index(), nil
	case <-ctx.Done():
		return nil, 0, errs.As("cluster", errs.Unknown, ctx.Err())
	case <-time.After(timeout + copyTimeout):
		return nil, 0, errs.E("cluster", errs.Unknown, "the control plane did not respond in time")
	}
}

// submitToRemoteLeader applies an encoded change through the leader on another node, and waits
// until the local state includes the change. If it returns done == false together with an error,
// the change may or may not have been applied.
func (c *Control) submitToRemoteLeader(ctx context.Context, node disk.ID, raw []byte,
	timeout time.Duration) (result any, done bool, err error) {
	deadline := time.Now().Add(timeout)
	response, err := c.callLeader(ctx, node, methodChange, raw, min(callTimeout, max(timeout, 0)))
	switch {
	case errs.Is(err, errs.Denied) || errs.Is(err, errs.Invalid) || errs.Is(err, errs.Unsupported):
		// The request was rejected before it was processed.
		return nil, true, errs.Wrap("cluster", err)
	case err != nil:
		return nil, false, err
	case !response.isLeader:
		return nil, false, nil
	case response.err != nil:
		return nil, true, response.err
	}
	if result, err = decodeResult(response.result); err != nil {
		return nil, true, errs.As("cluster", errs.Unknown, err)
	}
	err = c.catchUpWithLeader(ctx, node, response, time.Until(deadline))
	return result, true, errs.As("cluster", errs.Unknown, err)
}

// catchUpDelay is how long a node waits for its own Raft server before it fetches the state from
// the leader.
const catchUpDelay = time.Second

// catchUpWithLeader waits until this node has applied the log index in the leader's response.
// It fetches the state directly from the leader in two cases: this node has no Raft server yet, or
// its server receives nothing. The second case occurs after a node loses its last drive, and lasts
// until the leader adds the node's new in-memory server.
func (c *Control) catchUpWithLeader(ctx context.Context, node disk.ID, response *reply, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, max(timeout, copyTimeout))
	defer cancel()
	if c.State().Initialized() && !c.startClaim.awaitsNumber.Load() {
		delayCtx, cancel := context.WithTimeout(ctx, catchUpDelay)
		err := c.waitForIndex(delayCtx, response.gen, response.index)
		cancel()
		if err == nil {
			return nil
		}
	}
	c.pullState(ctx, node)
	return c.waitForIndex(ctx, response.gen, response.index)
}

// changeError converts the error that raft returned for a change. It treats ErrRaftShutdown as an
// unknown outcome, because raft returns that error in two cases: before it accepts the change, and
// when the voter stops after committing the change. A change with an unknown outcome must not be
// retried blindly, unlike a read.
func changeError(err error) error {
	if errors.Is(err, raft.ErrRaftShutdown) {
		return errs.As("cluster", errs.Unknown, err)
	}
	return err
}

// Refresh makes State include every change that any node acknowledged before the call. If no leader
// is reachable, the error is of kind Unavailable.
func (c *Control) Refresh(ctx context.Context) error {
	if c.isDraft {
		return errs.Wrap("cluster.Refresh", ctx.Err())
	}
	return c.withLeader(ctx, c.syncWithLog, func(node disk.ID, timeout time.Duration) (done bool, err error) {
		response, err := c.callLeader(ctx, node, methodIndex, nil, min(callTimeout, max(timeout, 0)))
		switch {
		case errs.Is(err, errs.Denied) || errs.Is(err, errs.Unsupported):
			return true, errs.Wrap("cluster.Refresh", err)
		case err != nil || !response.isLeader:
			return false, err
		case response.err != nil:
			return true, errs.As("cluster.Refresh", errs.Unavailable, response.err)
		}
		return true, c.catchUpWithLeader(ctx, node, response, timeout)
	})
}

// syncWithLog brings the local state up to date with all acknowledged changes. v must be the
// leader.
func (c *Control) syncWithLog(v *voter, timeout time.Duration) error {
	term := v.raft.CurrentTerm()
	if c.syncedTerm.Load() != term {
		// A new leader does not know the commit index until it has committed an entry.
		if err := v.await(v.raft.Barrier(timeout)); err != nil {
			return retryableReadError(err)
		}
		c.syncedTerm.Store(term)
		return nil
	}
	commit := v.raft.CommitIndex()
	if err := v.await(v.raft.VerifyLeader()); err != nil {
		return retryableReadError(err)
	}
	if v.raft.AppliedIndex() < commit {
		return retryableReadError(v.await(v.raft.Barrier(timeout)))
	}
	return nil
}

// retryableReadError converts a raft error for a read. Unlike a change, a read can be retried on
// the next leader after leadership is lost.
func retryableReadError(err error) error {
	if errors.Is(err, raft.ErrLeadershipLost) {
		return raft.ErrNotLeader
	}
	return err
}

// submitIdempotent applies a change that is safe to submit twice. While the outcome is unknown, for
// example after a leader failure, it retries for up to twice ChangeTimeout. The boolean result is
// true if an earlier attempt may have taken effect. A change of settings is also confirmed; see
// change_confirm.go.
func (c *Control) submitIdempotent(ctx context.Context, cmd *command) (result any, resubmitted bool, err error) {
	if c.hasNetwork() && cmd.changeID == (changeID{}) {
		rand.Read(cmd.changeID[:])
	}
	deadline := time.Now().Add(2 * c.config.ChangeTimeout)
	for {
		result, err = c.submitOnce(ctx, cmd)
		if resubmitted && err != nil && !errs.Is(err, errs.Unknown) {
			return nil, true, UnknownOutcome(err)
		}
		result, err = resultOrRejection(result, err)
		if err == nil && cmd.changesSettings() {
			return result, resubmitted, c.ConfirmSettings(ctx)
		}
		if !errs.Is(err, errs.Unknown) || ctx.Err() != nil || time.Now().After(deadline) {
			return result, resubmitted, err
		}
		resubmitted = true
		if !retry.Sleep(ctx, baseInterval/10) {
			return nil, true, err
		}
	}
}

// bucketOf converts the result of a command that returns a bucket.
func bucketOf(result any, err error) (bucket.Bucket, error) {
	if err != nil {
		return bucket.Bucket{}, err
	}
	b, _ := result.(bucket.Bucket)
	return b, nil
}

// CreateBucket creates a bucket and assigns its ID and Epoch. If the name is taken, the error is of
// kind Exists, and ExistingBucket extracts the existing bucket from it.
func (c *Control) CreateBucket(ctx context.Context, b bucket.Bucket) (bucket.Bucket, error) {
	if c.State().bucketByName(b.Name) == nil {
		// Skip the limit check if the name is taken, so that the command fails with kind Exists
		// even if the account is at its limit.
		done, err := c.admitGrowth(ctx, bucketUsage(&b))
		if err != nil {
			return bucket.Bucket{}, err
		}
		defer done()
	}
	result, resubmitted, err := c.submitIdempotent(ctx, &command{op: opCreateBucket, bucket: b})
	existing, exists := ExistingBucket(err)
	isSameBucket := exists && existing.Created.Equal(b.Created) && existing.Owner == b.Owner
	if resubmitted && isSameBucket {
		return existing, nil // An earlier attempt with an unknown outcome created it.
	}
	return bucketOf(result, err)
}

// ExistingBucket returns the bucket that caused CreateBucket to fail with err.
func ExistingBucket(err error) (bucket.Bucket, bool) {
	if e, ok := errors.AsType[*existsError](err); ok {
		return e.bucket, true
	}
	return bucket.Bucket{}, false
}

// BeginDeleteBucket marks a bucket as being deleted, and returns its new epoch.
func (c *Control) BeginDeleteBucket(ctx context.Context, id uint64) (epoch uint64, err error) {
	result, _, err := c.submitIdempotent(ctx, &command{op: opBeginDelete, id: id})
	b, err := bucketOf(result, err)
	return b.Epoch, err
}

// FinishDeleteBucket removes a bucket whose deletion began at epoch.
func (c *Control) FinishDeleteBucket(ctx context.Context, id, epoch uint64) error {
	_, resubmitted, err := c.submitIdempotent(ctx, &command{op: opFinishDelete, id: id, epoch: epoch})
	if resubmitted && errs.Is(err, errs.NotFound) {
		return nil // IDs are never reused, so an earlier attempt removed the bucket.
	}
	return err
}

// ReopenBucket cancels the deletion that started at epoch.
func (c *Control) ReopenBucket(ctx context.Context, id, epoch uint64) error {
	_, err := c.submit(ctx, &command{op: opReopen, id: id, epoch: epoch})
	return err
}

// SetVersioning changes the versioning state of a bucket.
func (c *Control) SetVersioning(ctx context.Context, id uint64, v bucket.Versioning) error {
	if v > bucket.Suspended {
		return errs.E("cluster.SetVersioning", errs.Invalid, "invalid versioning state")
	}
	_, _, err := c.submitIdempotent(ctx, &command{op: opSetVersioning, id: id, versioning: v})
	return err
}

// PutAccessKey stores an access key and its secret.
func (c *Control) PutAccessKey(ctx context.Context, key AccessKey) error {
	_, _, err := c.submitIdempotent(ctx, &command{op: opPutKey, key: key})
	return err
}

// DeleteAccessKey removes an access key.
func (c *Control) DeleteAccessKey(ctx context.Context, id string) error {
	_, _, err := c.submitIdempotent(ctx, &command{op: opDeleteKey, key: AccessKey{ID: id}})
	return err
}
