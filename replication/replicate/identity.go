package replicate

import (
	"context"
	"errors"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// The ID of a destination bucket is stored in the control plane before the first delivery. If the
// destination later reports another ID, that bucket has none of the earlier changes, so nothing is sent
// and no watermark is reported until a resync.

// ErrReplaced means that the destination bucket is not the one that has received the earlier changes.
var ErrReplaced = errors.New("the destination bucket was deleted and created again, or the remote leads to another store; " +
	"to send all objects there, run `ostraka admin replication resync`")

var errStateChanged = errs.E("replicate.Identify", errs.Stale, "the rules have changed while the destination was being checked; will retry")

// changeState changes the stored state of a rule's destination, and returns the result. It fails if a
// resync has been requested, or the rule has been added again, since b was read.
func (s *Sender) changeState(
	ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule, change func(*bucket.DestinationState),
) (bucket.DestinationState, error) {
	destination := rule.Destination()
	was := b.Config.DestinationState(destination)
	is := was
	if change(&is); is == was {
		return is, nil
	}
	resync := recordsOf(b.Config)[destination].Resync
	err := s.changeRecord(ctx, b, destination, func(c *bucket.Config, r *backfillRecord) error {
		if current := c.Replication().EnabledRule(destination); current == nil || current.Readded != rule.Readded || r.Resync != resync {
			return errStateChanged
		}
		is = c.DestinationState(destination)
		change(&is)
		is.Readded = rule.Readded
		r.State = is
		return nil
	})
	return is, err
}

// identify probes a rule's destination, and stores and returns what that shows.
func (s *Sender) identify(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) (bucket.DestinationState, error) {
	found, err := s.destinations.Identify(ctx, b, rule)
	return s.storeIdentity(ctx, b, rule, found, err)
}

// storeIdentity stores and returns what the results of Destinations.Identify show.
func (s *Sender) storeIdentity(
	ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule, found Identity, err error,
) (bucket.DestinationState, error) {
	deleted := errors.Is(err, ErrNoBucket)
	if err != nil && (!deleted || b.Config.DestinationState(rule.Destination()).Identity == "") {
		return bucket.DestinationState{}, err
	}
	return s.changeState(ctx, b, rule, func(state *bucket.DestinationState) {
		switch {
		case state.Replaced:
		case deleted:
			state.Deleted = state.Identity != ""
		case state.Identity == "", state.Identity == found.ID:
			state.Identity, state.HasRules, state.Deleted = found.ID, found.HasRules, false
		default:
			state.Replaced, state.Deleted = true, false
		}
	})
}

// open returns a rule's destination, unless it is another bucket than the one that has received the
// earlier changes.
func (l *lane) open(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) (Destination, error) {
	state := b.Config.DestinationState(l.id.destination)
	if state.Replaced {
		return nil, ErrReplaced
	}
	d, err := l.s.openUnlessPaused(ctx, b, rule)
	if err != nil {
		return nil, err
	}
	matches := func() bool { return !state.Replaced && !state.Deleted && state.Identity == d.Identity().ID }
	if matches() {
		return d, nil
	}
	err = l.withLatestState(ctx, func(b object.Bucket) (err error) {
		if state = b.Config.DestinationState(l.id.destination); !matches() && !state.Replaced {
			state, err = l.s.identify(ctx, b, rule)
		}
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case state.Replaced:
		return nil, ErrReplaced
	case !matches():
		return nil, errors.New("the destination bucket has changed since it was last probed")
	}
	return d, nil
}

// recordDroppedTags stores that the destination has not kept the tags of a transfer.
func (l *lane) recordDroppedTags(ctx context.Context, t *Transfer) error {
	if t.Source.Config.DestinationState(l.id.destination).TagsDropped != "" {
		return nil
	}
	return l.withLatestState(ctx, func(b object.Bucket) error {
		_, err := l.s.changeState(ctx, b, t.Rule, func(state *bucket.DestinationState) {
			if state.TagsDropped == "" {
				state.TagsDropped = t.Key
			}
		})
		return err
	})
}

// withLatestState calls f with this process's copy of the bucket. Calls take turns, so that concurrent
// deliveries change the control plane only once.
func (l *lane) withLatestState(ctx context.Context, f func(object.Bucket) error) error {
	select {
	case l.changing <- struct{}{}:
		defer func() { <-l.changing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	b, err := l.s.store.HeadBucket(ctx, l.name)
	switch {
	case err != nil:
		return err
	case b.ID != l.id.bucket:
		return errStateChanged
	}
	return f(b)
}
