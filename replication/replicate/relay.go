package replicate

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file handles the marks of replicas that a rule does not forward. Unless the rule skips them, the
// destination must have received them in another way, or the replication is incomplete. If the rule skips
// them, that applies only to the replicas whose tags or lock a client has changed here.

const (
	// relayGrace is how long a new replica may take to reach the destination from another site.
	relayGrace = 15 * time.Second
	// A lane repeats the lookups of missing replicas at a limited rate, because they can be numerous.
	missingPerSecond, missingBurst = 1, 32
)

// resolveRelayed clears the relayed marks of a key that need no transfer, and flags the others as missing.
// It also repeats the lookups of missing replicas. more reports that further marks may be pending.
func (l *lane) resolveRelayed(ctx context.Context, a metadata.Address, total object.BacklogTotal) (more bool, err error) {
	unresolved := total.Relayed + total.MissingChanged
	k, err := l.s.marks.Backlog(ctx, a, object.MaxAcks-1, func(v *object.MarkedVersion) bool {
		m := v.State.Mark(l.id.destination)
		return isDue(m) && (m.Relayed && !m.Missing || m.Missing && total.Missing == unresolved) && !l.sends(v)
	})
	if err != nil {
		return false, Unreadable(err)
	}
	var acks []object.Ack
	for i := 0; i < len(k.Versions) && err == nil; i++ {
		v := &k.Versions[i]
		for _, t := range l.appendTransfer(nil, k.Bucket, string(a.Key), v, *v.State.Mark(l.id.destination)) {
			var outcome object.Outcome
			if outcome, err = l.findReplica(ctx, t); outcome != 0 {
				acks = append(acks, object.Ack{Seq: v.Seq, Destination: l.id.destination, Last: t.Mark.Last, Outcome: outcome})
			}
		}
	}
	if failed := l.acknowledge(ctx, a, acks...); failed != nil {
		return false, failed
	}
	// If a changed replica has been found, its change is now due.
	return len(acks) > 0 && (int64(len(acks)) < unresolved || total.MissingChanged > 0), err
}

// findReplica returns the outcome for a relayed or missing mark, or 0 if the mark stays as it is.
func (l *lane) findReplica(ctx context.Context, t *Transfer) (object.Outcome, error) {
	state := &t.Version.State
	switch {
	case t.Rule.Replicas == bucket.ForwardReplicas:
		return 0, nil // The rule has just changed, and the next walk sends the version.
	case t.Mark.Relayed && (t.Rule.Replicas == bucket.SkipReplicas || !state.Replica):
		return object.Skipped, nil
	case t.Source.Config.DestinationState(l.id.destination).IsOriginOf(state.Via):
		return object.Present, nil
	case t.Mark.Missing && l.lookups.Tokens() < 1:
		return 0, nil
	}
	d, err := l.open(ctx, t.Source, t.Rule)
	if err != nil {
		return 0, err
	}
	if id := d.Identity(); (bucket.DestinationState{Identity: id.ID, HasRules: id.HasRules}).IsOriginOf(state.Via) {
		return object.Present, nil
	}
	has, err := d.Has(ctx, t)
	switch age := l.s.env.Now().Sub(state.Arrived).Abs(); {
	case err != nil:
		return 0, err
	case has:
		return object.Present, nil
	case t.Mark.Missing:
		l.lookups.Allow()
		return 0, nil
	case age < relayGrace:
		l.remind(t.Key, min(age, relayGrace-age))
		return 0, nil
	}
	return object.Absent, nil
}

// isReplicaMissing looks up a skipped replica before its change is sent. It returns errDeferred while the
// replica may still be in transit from another site.
func (l *lane) isReplicaMissing(ctx context.Context, d Destination, t *Transfer) (bool, error) {
	has, err := d.Has(ctx, t)
	if has || err != nil {
		return false, err
	}
	if age := l.s.env.Now().Sub(t.Version.State.Arrived).Abs(); age < relayGrace {
		l.remind(t.Key, min(age, relayGrace-age))
		return false, errDeferred
	}
	return true, nil
}
