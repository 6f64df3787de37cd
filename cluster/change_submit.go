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

// leader returns the local voter that is the leader, or nil.
func (k *Control) leader() *voter {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, v := range k.voters {
		if v.raft.State() == raft.Leader {
			return v
		}
	}
	return nil
}

var errNoLeader = errs.E("cluster", errs.Unavailable, "the control plane has no leader: too few of its drives are online")

// withLeader runs an operation on the leader, using one of two callbacks. It calls the first
// callback if the leader is in this process. It calls the second callback, which may be nil, if the
// leader is on another node.
//
// withLeader retries for up to ChangeTimeout in two cases: the local leader lost leadership before
// the operation had any effect, or the second callback returned done == false. In the latter case,
// the callback returns an error if the node did not respond.
func (k *Control) withLeader(ctx context.Context, local func(v *voter, timeout time.Duration) error,
	remote func(node disk.ID, timeout time.Duration) (done bool, err error)) error {
	end := time.Now().Add(k.c.ChangeTimeout)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	var responded disk.ID // the last node that responded, but was not the leader
	for {
		var unresponsive disk.ID
		if v := k.leader(); v != nil {
			if err := local(v, time.Until(end)); !hadNoEffect(err) {
				return outcome(err)
			}
		} else if node := k.leaderNode(); remote != nil && node != (disk.ID{}) && node != k.self() {
			done, err := remote(node, time.Until(end))
			switch {
			case done:
				return err
			case err == nil:
				responded = node
			case node != responded: // The last attempt can time out even if the node is reachable.
				unresponsive = node
			}
		}
		if time.Now().After(end) {
			return k.missingLeaderError(unresponsive)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return errs.Wrap("cluster", ctx.Err())
		}
	}
}

// missingLeaderError explains why no leader has served an operation. silent is the last known leader
// if it has not responded, and otherwise zero. If gossip still sees that node, possibly through other
// nodes, only the link to it has failed.
func (k *Control) missingLeaderError(unresponsive disk.ID) error {
	if unresponsive != (disk.ID{}) && k.c.Peers != nil && slices.Contains(k.c.Peers(), unresponsive) {
		return freshness.ErrLeaderUnreachable
	}
	return errNoLeader
}

// hadNoEffect reports whether an operation that failed with err had no effect, so that it can be
// retried on another leader. A drive error means that there was no effect: a leader stores an entry
// before replicating it, and steps down if the write fails.
func hadNoEffect(err error) bool {
	return !errs.Is(err, errs.Unknown) && (errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrRaftShutdown) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress) || errs.Is(err, errs.Drive))
}

// outcome converts an error from the leader to the error kind that callers see.
func outcome(err error) error {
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

// change applies c and returns its result. In a cluster, the change gets an ID and is retried while
// its outcome is unknown.
func (k *Control) change(ctx context.Context, c *command) (any, error) {
	if !k.networked() {
		return k.changeOnce(ctx, c)
	}
	result, _, err := k.changeIdempotent(ctx, c)
	return result, err
}

// changeOnce makes one attempt to apply a change.
func (k *Control) changeOnce(ctx context.Context, c *command) (any, error) {
	raw := c.encode()
	if decoded, err := decodeCommand(raw); err != nil {
		// No voter would be able to apply a command that cannot be decoded.
		return nil, errs.As("cluster", errs.Invalid, err)
	} else if k.draft {
		return k.applyToDraft(decoded)
	}
	var result any
	mayBeApplied := false // A remote leader may have applied the change.
	err := k.withLeader(ctx, func(v *voter, timeout time.Duration) (err error) {
		result, _, err = k.applyAt(ctx, v, raw, timeout)
		return err
	}, func(node disk.ID, timeout time.Duration) (done bool, err error) {
		result, done, err = k.changeAt(ctx, node, raw, timeout)
		mayBeApplied = mayBeApplied || !done && err != nil
		return done, err
	})
	if err != nil && mayBeApplied && !errs.Is(err, errs.Unknown) {
		err = errs.As("cluster", errs.Unknown, err)
	}
	if err != nil {
		return nil, err
	}
	if rejection, ok := result.(error); ok {
		return nil, rejection
	}
	return result, nil
}

// applyAt applies an encoded change through the local leader v.
func (k *Control) applyAt(ctx context.Context, v *voter, raw []byte, timeout time.Duration) (result any, index uint64, err error) {
	a := v.raft.Apply(raw, timeout)
	v.resolveOnShutdown(a)
	done := make(chan error, 1)
	go func() { done <- a.Error() }() // The future resolves at the latest when the voter stops.
	select {
	case err := <-done:
		if err != nil {
			return nil, 0, changeError(err)
		}
		if k.networked() {
			// Followers learn that the change is committed only with the next log entry. Append an
			// entry so that they apply the change and write it to their drives now.
			v.raft.Barrier(timeout) // The result is not awaited.
		}
		if !k.awaitEnoughCopies(ctx, a.Index()) {
			return nil, 0, errs.E("cluster", errs.Unknown, "the change was accepted, but has not been written to enough drives yet")
		}
		if k.c.Recorded != nil {
			k.c.Recorded(a.Index())
		}
		return a.Response(), a.Index(), nil
	case <-ctx.Done():
		return nil, 0, errs.As("cluster", errs.Unknown, ctx.Err())
	case <-time.After(timeout + copyTimeout):
		return nil, 0, errs.E("cluster", errs.Unknown, "the control plane did not respond in time")
	}
}

// changeAt applies an encoded change through the leader on another node, and waits until the local
// state includes the change. If it returns done == false together with an error, the change may or
// may not have been applied.
func (k *Control) changeAt(ctx context.Context, node disk.ID, raw []byte, timeout time.Duration) (result any, done bool, err error) {
	end := time.Now().Add(timeout)
	r, err := k.callLeader(ctx, node, methodChange, raw, min(callTimeout, max(timeout, 0)))
	switch {
	case errs.Is(err, errs.Denied) || errs.Is(err, errs.Invalid) || errs.Is(err, errs.Unsupported):
		// The request was rejected before it was processed.
		return nil, true, errs.Wrap("cluster", err)
	case err != nil:
		return nil, false, err
	case !r.leads:
		return nil, false, nil
	case r.failed != nil:
		return nil, true, r.failed
	}
	if result, err = decodeResult(r.result); err != nil {
		return nil, true, errs.As("cluster", errs.Unknown, err)
	}
	return result, true, errs.As("cluster", errs.Unknown, k.catchUp(ctx, node, r, time.Until(end)))
}

// catchUpDelay is how long a node waits for its own Raft server before it fetches the state from
// the leader.
const catchUpDelay = time.Second

// catchUp waits until this node has applied the log index in the leader's reply r. It fetches the
// state directly from the leader in two cases: this node has no Raft server yet, or its server
// receives nothing. The second case occurs after a node loses its last drive, and lasts until the
// leader adds the node's new in-memory server.
func (k *Control) catchUp(ctx context.Context, node disk.ID, r *reply, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, max(timeout, copyTimeout))
	defer cancel()
	if k.State().Initialized() && !k.startClaim.awaitsNumber.Load() {
		delayCtx, cancel := context.WithTimeout(ctx, catchUpDelay)
		err := k.waitFor(delayCtx, r.gen, r.index)
		cancel()
		if err == nil {
			return nil
		}
	}
	k.pullState(ctx, node)
	return k.waitFor(ctx, r.gen, r.index)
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
func (k *Control) Refresh(ctx context.Context) error {
	if k.draft {
		return errs.Wrap("cluster.Refresh", ctx.Err())
	}
	return k.withLeader(ctx, k.syncWithLog, func(node disk.ID, timeout time.Duration) (done bool, err error) {
		r, err := k.callLeader(ctx, node, methodIndex, nil, min(callTimeout, max(timeout, 0)))
		switch {
		case errs.Is(err, errs.Denied) || errs.Is(err, errs.Unsupported):
			return true, errs.Wrap("cluster.Refresh", err)
		case err != nil || !r.leads:
			return false, err
		case r.failed != nil:
			return true, errs.As("cluster.Refresh", errs.Unavailable, r.failed)
		}
		return true, k.catchUp(ctx, node, r, timeout)
	})
}

// syncWithLog brings the local state up to date with all acknowledged changes. v must be the
// leader.
func (k *Control) syncWithLog(v *voter, timeout time.Duration) error {
	term := v.raft.CurrentTerm()
	if k.barrier.Load() != term {
		// A new leader does not know the commit index until it has committed an entry.
		if err := v.await(v.raft.Barrier(timeout)); err != nil {
			return retryableReadError(err)
		}
		k.barrier.Store(term)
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

// changeIdempotent applies a change that is safe to submit twice. While the outcome is unknown, for
// example after a leader failure, it retries for up to twice ChangeTimeout. The boolean result is
// true if an earlier attempt may have taken effect. A change of settings is also confirmed; see
// change_confirm.go.
func (k *Control) changeIdempotent(ctx context.Context, c *command) (result any, resubmitted bool, err error) {
	if k.networked() && c.change == (changeID{}) {
		rand.Read(c.change[:]) //nolint:errcheck // never fails
	}
	end := time.Now().Add(2 * k.c.ChangeTimeout)
	for {
		result, err = k.changeOnce(ctx, c)
		if err == nil && c.changesSettings() {
			return result, resubmitted, k.ConfirmSettings(ctx)
		}
		if !errs.Is(err, errs.Unknown) || ctx.Err() != nil || time.Now().After(end) {
			return result, resubmitted, err
		}
		resubmitted = true
		if !retry.Sleep(ctx, heartbeat/10) {
			return nil, true, err
		}
	}
}

func bucketOf(result any, err error) (bucket.Bucket, error) {
	if err != nil {
		return bucket.Bucket{}, err
	}
	b, _ := result.(bucket.Bucket)
	return b, nil
}

// CreateBucket creates a bucket and assigns its ID and Epoch. If the name is taken, the error is of
// kind Exists, and ExistingBucket extracts the existing bucket from it.
func (k *Control) CreateBucket(ctx context.Context, b bucket.Bucket) (bucket.Bucket, error) {
	if k.State().bucketByName(b.Name) == nil {
		// Skip the limit check if the name is taken, so that the command fails with kind Exists
		// even if the account is at its limit.
		done, err := k.admitGrowth(ctx, bucketUsage(&b))
		if err != nil {
			return bucket.Bucket{}, err
		}
		defer done()
	}
	result, resubmitted, err := k.changeIdempotent(ctx, &command{op: opCreateBucket, bucket: b})
	if was, ok := ExistingBucket(err); ok && resubmitted && was.Created.Equal(b.Created) && was.Owner == b.Owner {
		return was, nil // An earlier attempt with an unknown outcome created it.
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
func (k *Control) BeginDeleteBucket(ctx context.Context, id uint64) (epoch uint64, err error) {
	result, _, err := k.changeIdempotent(ctx, &command{op: opBeginDelete, id: id})
	b, err := bucketOf(result, err)
	return b.Epoch, err
}

// FinishDeleteBucket removes a bucket whose deletion began at epoch.
func (k *Control) FinishDeleteBucket(ctx context.Context, id, epoch uint64) error {
	_, resubmitted, err := k.changeIdempotent(ctx, &command{op: opFinishDelete, id: id, epoch: epoch})
	if resubmitted && errs.Is(err, errs.NotFound) {
		return nil // IDs are never reused, so an earlier attempt removed the bucket.
	}
	return err
}

// ReopenBucket cancels the deletion that started at epoch.
func (k *Control) ReopenBucket(ctx context.Context, id, epoch uint64) error {
	_, err := k.change(ctx, &command{op: opReopen, id: id, epoch: epoch})
	return err
}

// SetVersioning changes the versioning state of a bucket.
func (k *Control) SetVersioning(ctx context.Context, id uint64, v bucket.Versioning) error {
	if v > bucket.Suspended {
		return errs.E("cluster.SetVersioning", errs.Invalid, "invalid versioning state")
	}
	_, _, err := k.changeIdempotent(ctx, &command{op: opSetVersioning, id: id, versioning: v})
	return err
}

// PutAccessKey stores an access key and its secret.
func (k *Control) PutAccessKey(ctx context.Context, key AccessKey) error {
	_, _, err := k.changeIdempotent(ctx, &command{op: opPutKey, key: key})
	return err
}

// DeleteAccessKey removes an access key.
func (k *Control) DeleteAccessKey(ctx context.Context, id string) error {
	_, _, err := k.changeIdempotent(ctx, &command{op: opDeleteKey, key: AccessKey{ID: id}})
	return err
}
