package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// errDeferred means that a transfer waits for other large objects, or for another site to send a replica.
var errDeferred = errors.New("the transfer is postponed")

// deliver handles the oldest pending changes of a key. more reports that further ones may be pending.
func (l *lane) deliver(ctx context.Context, key string) (more bool, err error) {
	a := addressOf(l.id.bucket, key)
	k, err := l.s.marks.Backlog(l.s.withCurrentSettings(ctx), a, object.MaxAcks-1, l.sends)
	if err != nil {
		return false, Unreadable(err)
	}
	if err := l.backfillKey(ctx, a, &k); err != nil {
		return false, err
	}
	if hasObsoleteMarks(&k, key) {
		if err := l.s.dropUnconfigured(ctx, a); err != nil {
			return false, err
		}
	}
	if c := k.Check(l.id.destination); c.Promoted != 0 {
		if resolved, err := l.resolvePromotion(ctx, a, k.Bucket, c); resolved || err != nil {
			return resolved, err
		}
	}
	if more, err = l.send(ctx, a, &k); err != nil {
		return false, err
	}
	if total := k.Totals[l.id.destination]; total.Relayed+total.MissingChanged > 0 && !more && !l.rules.Load().forwardsAll {
		if more, err = l.resolveRelayed(ctx, a, total); err != nil {
			return false, err
		}
	}
	return more, l.recheck(ctx, a, &k)
}

// withCurrentSettings returns a context whose first quorum read also brings the settings up to date.
func (s *Sender) withCurrentSettings(ctx context.Context) context.Context {
	if s.Freshness == nil {
		return ctx
	}
	check := new(freshness.Check)
	check.Begin(ctx, s.Freshness, noDecisions{})
	return check
}

// noDecisions is a freshness.Request that consults the settings only after its check.
type noDecisions struct{}

func (noDecisions) Recheck() error { return nil }

// sends reports whether v is due for a transfer.
func (l *lane) sends(v *object.MarkedVersion) bool {
	m := v.State.Mark(l.id.destination)
	if m.IsHidden() {
		return !v.IsLatest // The destination need not serve a noncurrent version, so its delivery now succeeds.
	}
	if !isDue(m) || !m.Relayed && !m.Missing {
		return isDue(m)
	}
	rule := l.rules.Load().RuleFor(l.id.destination, v.Key, tagsOf(&v.Info))
	if rule == nil {
		return false
	}
	if m.Relayed {
		return rule.Replicas == bucket.ForwardReplicas
	}
	return rule.Replicas != bucket.SkipReplicas
}

func tagsOf(v *object.Info) func(key, value string) bool {
	return func(key, value string) bool { return slices.Contains(v.Tags, metadata.Field{Name: key, Value: value}) }
}

// send transfers the deletion and the versions in k.
func (l *lane) send(ctx context.Context, a metadata.Address, k *object.KeyBacklog) (more bool, err error) {
	key := string(a.Key)
	check := k.Check(l.id.destination)
	hadNoCheck := !check.NeedsVerification()
	if hadNoCheck {
		l.setOwnCheck(key, false)
	}

	var transfers []*Transfer
	if m := (&object.ReplicationState{Marks: k.Deletion}).Mark(l.id.destination); isDue(m) && !isObsolete(k.Bucket, key, m, true) {
		transfers = l.appendTransfer(transfers, k.Bucket, key, nil, *m)
	}
	for i := range k.Versions {
		transfers = l.appendTransfer(transfers, k.Bucket, key, &k.Versions[i], *k.Versions[i].State.Mark(l.id.destination))
	}
	// The lane's copy of the rules can be older than the bucket's.
	transfers = slices.DeleteFunc(transfers, func(t *Transfer) bool { return t.Mark.Relayed && t.Rule.Replicas != bucket.ForwardReplicas })
	if len(transfers) == 0 {
		return false, nil
	}
	destination, err := l.open(ctx, k.Bucket, transfers[0].Rule)
	if err != nil {
		return false, err
	}
	partial := len(k.Versions) == object.MaxAcks-1 // Further changes may be due after these transfers.
	if destination.LatestOnly() && len(k.Versions) > 0 && !k.Versions[0].IsLatest {
		partial = true
		if transfers, err = l.selectLatest(ctx, transfers); err != nil {
			return false, err
		}
	}
	hiding, err := l.findHiding(ctx, a, destination, transfers)
	if err != nil {
		return false, err
	}
	var acks []object.Ack
	var failed error
	copyState := k.CopyState(l.id.destination)
	for _, t := range transfers {
		if err := checkLock(destination, t); err != nil {
			failed = err
			if destination.Ordered() || t.Mark.Delivered {
				continue
			}
			break // If it arrived after the newer versions, it would hide them.
		}
		t.Copy = copyState
		t.Delayed = check.Delayed()
		t.isRetry = l.hasFailed(key)
		t.latestOnly = destination.LatestOnly()
		ack, err := l.transfer(ctx, a, destination, t)
		ack.Hiding = hiding[t]
		copyState.Apply(&ack)
		if mayLeaveCheck := err != nil || ack.Unanswered || ack.MayRepeat; hadNoCheck && mayLeaveCheck {
			l.setOwnCheck(key, true)
		}
		switch {
		case err == nil:
			acks, more = append(acks, ack), partial
		case errors.Is(err, errDeferred):
		case ack.Unordered && !errors.Is(err, ErrChanged), ack.Attempt != 0, ack.Hiding != nil && ack.Unanswered:
			// The request may have been applied although it failed, and after a newer one.
			ack.Outcome, ack.Note, ack.Unordered = object.InProgress, "", ack.Unordered && !errors.Is(err, ErrChanged)
			acks, failed = append(acks, ack), err
		default:
			failed = err
		}
		if err != nil && !(destination.Ordered() && errors.Is(err, errDeferred)) {
			break
		}
		// If the destination orders versions by their arrival, this one must not be sent again after
		// the next one, even after a crash. An attempt must end before the next one starts.
		if ack.Unordered || ack.Attempt != 0 || object.HasReplicationEvents(k.Bucket, key) {
			if err := l.acknowledge(ctx, a, acks...); err != nil {
				return false, err
			}
			acks = nil
		}
	}
	return more, cmp.Or(l.acknowledge(ctx, a, acks...), failed)
}

// lockError means that a version waits until the destination can store its lock. The destination
// works for other versions, so this does not count toward an outage.
type lockError struct{ error }

// checkLock returns a lockError if t would copy a version without its lock.
func checkLock(d Destination, t *Transfer) error {
	if t.Version == nil || t.Superseded {
		return nil
	}
	if err := d.CheckLock(t); err != nil {
		return &lockError{err}
	}
	return nil
}

// findHiding returns the delete markers that must follow each of the transfers that may add an object
// to an ordered destination. The transfers are sorted by sequence number.
func (l *lane) findHiding(ctx context.Context, a metadata.Address, d Destination, transfers []*Transfer) (map[*Transfer]*object.Hiding, error) {
	hiding := map[*Transfer]*object.Hiding{}
	var markers []uint64
	for _, t := range transfers {
		v := t.Version
		if !isOrdered(d, t) || v.DeleteMarker || isAttributesOnly(d, t) {
			continue
		}
		if len(hiding) == 0 && !v.IsLatest {
			var err error
			if markers, err = l.s.marks.Markers(ctx, a, v.Seq); err != nil {
				return nil, Unreadable(err)
			}
		}
		hiding[t] = &object.Hiding{Queued: transfers[len(transfers)-1].Version.Seq}
		if i, _ := slices.BinarySearch(markers, v.Seq); i < len(markers) {
			hiding[t].Nearest = markers[i]
		}
	}
	return hiding, nil
}

// isOrdered reports whether the destination puts the version of t in its original position.
func isOrdered(d Destination, t *Transfer) bool {
	return t.Version != nil && d.Ordered() && t.Source.Versioning != object.Unversioned
}

// isAttributesOnly reports whether the destination gets only the tags and the lock of t's version, so
// that a version that was deleted there does not return, except through a resync.
func isAttributesOnly(d Destination, t *Transfer) bool {
	return hasHadVersion(d, t) || isSkippedReplica(d, t)
}

// isSkippedReplica reports whether t is a client's change of a replica whose data another site must send.
// This site cannot know whether the destination has deleted the replica, or has not received it yet.
func isSkippedReplica(d Destination, t *Transfer) bool {
	if !isOrdered(d, t) || t.Rule.Replicas != bucket.SkipReplicas {
		return false
	}
	return t.Version.State.Replica && !t.Version.DeleteMarker && !t.Mark.Resyncing() && !hasHadVersion(d, t)
}

// hasHadVersion reports whether the destination is known to have had the version of t.
func hasHadVersion(d Destination, t *Transfer) bool {
	state, id := &t.Version.State, d.Identity()
	passed := slices.Contains(state.Via, id.ID)
	switch {
	case t.Mark.Relayed:
		return passed || t.Mark.Delivered
	case !isOrdered(d, t), t.Version.DeleteMarker, t.Mark.Resyncing():
		return false
	case t.Mark.Delivered && (t.Rule.Readded == "" || t.Rule.Existing): // Otherwise, it may be another store.
		return true
	case t.Rule.Replicas == bucket.ForwardReplicas:
		return passed
	}
	return state.Replica && bucket.DestinationState{Identity: id.ID, HasRules: id.HasRules}.IsOriginOf(state.Via)
}

// isDue reports whether m is pending and has not failed permanently. m may be nil.
func isDue(m *object.Mark) bool { return m != nil && m.Pending() && m.Failure == "" }

// appendTransfer appends the transfer of v, or of a deletion if v is nil, if an enabled rule governs it.
func (l *lane) appendTransfer(list []*Transfer, source object.Bucket, key string, v *object.MarkedVersion, m object.Mark) []*Transfer {
	t := &Transfer{Source: source, Key: key, Version: v, Mark: m, Pacer: &l.pacer, Now: l.s.env.Now}
	if t.Rule = ruleFor(t, l.id.destination); t.Rule == nil || t.Rule.Disabled {
		return list
	}
	return append(list, t)
}

// ruleFor returns the rule that governs a transfer, or nil. A deletion needs an enabled rule that
// replicates deletions.
func ruleFor(t *Transfer, destination string) *bucket.ReplicationRule {
	rules := t.Source.Config.Replication()
	if t.Version != nil {
		return rules.RuleFor(destination, t.Key, tagsOf(&t.Version.Info))
	}
	for i := range rules.Rules { // The deletion is not obsolete, so there are rules.
		if r := &rules.Rules[i]; r.Deletes && !r.Disabled && r.Destination() == destination && strings.HasPrefix(t.Key, r.Prefix) {
			return r
		}
	}
	return nil
}

// transfer makes one delivery and returns its outcome, or a temporary error.
func (l *lane) transfer(ctx context.Context, a metadata.Address, destination Destination, t *Transfer) (object.Ack, error) {
	ack := object.Ack{Destination: l.id.destination, Last: t.Mark.Last, Outcome: object.Delivered, Rule: t.Rule.ID}
	if isSkippedReplica(destination, t) {
		if missing, err := l.isReplicaMissing(ctx, destination, t); missing || err != nil {
			ack.Seq = t.Version.Seq
			ack.Outcome = object.Absent
			return ack, err
		}
	}
	if !t.Superseded {
		ack.Unordered = !isOrdered(destination, t)
		ack.SentData, ack.LatestOnly = !t.Mark.Delivered, destination.LatestOnly()
	}
	t.Throttle = func(ctx context.Context, n int) error { return l.throttle(ctx, t.Rule.ID, n) }
	var size int64
	var err error
	if v := t.Version; v == nil {
		ack.Unordered = true
		if err = l.startAttempt(ctx, a, &ack); err == nil {
			err = destination.Delete(ctx, t)
		}
	} else {
		ack.Content = object.ContentOf(&v.Info)
		t.AttributesOnly, t.Announce = isAttributesOnly(destination, t), l.announcer(a, v, &ack)
		if ack.Seq = v.Seq; ack.SentData && !t.AttributesOnly {
			size = v.Size
		}
		if size >= l.s.largeSize {
			select {
			case l.large <- struct{}{}:
				defer func() { <-l.large }()
			default:
				l.postpone(t.Key)
				return ack, errDeferred
			}
		}
		if ack.Unordered && ack.SentData && !v.IsLatest {
			// If the destination has a newer version, this one will hide it. Send that one again.
			if err := l.s.marks.ResendNewest(ctx, a, t.Mark); err != nil {
				return ack, Unreadable(err)
			}
		}
		var saving sync.Mutex // A batch of acknowledgements must not contain a key twice.
		t.SaveNote = func(_ context.Context, note string) error {
			if len(note) > object.MaxMarkNote {
				return fmt.Errorf("cannot store the progress of the transfer: its %d bytes exceed the size limit", len(note))
			}
			saving.Lock()
			defer saving.Unlock()
			return l.acknowledge(ctx, a,
				object.Ack{Seq: v.Seq, Destination: l.id.destination, Last: t.Mark.Last, Outcome: object.InProgress, Note: note})
		}
		if err = l.startAttempt(ctx, a, &ack); err == nil {
			ack.Note, err = destination.Send(ctx, t)
			if v.WrittenOff && ack.SentData && IsUnreadable(err) {
				err = Permanent("the object is lost in the source bucket, and has been written off")
			}
		}
	}
	ack.Written = t.Written
	ack.Conflict = t.conflict
	if ack.Unanswered = t.Unanswered; err == nil && t.TagsDropped {
		if err := l.recordDroppedTags(ctx, t); err != nil {
			return ack, Unreadable(err)
		}
	}
	switch {
	case err == nil:
		l.delivered(size)
	case IsPermanent(err):
		ack.Outcome, ack.Failure, ack.Note = object.Failed, cmp.Or(err.Error(), "the destination rejected the request"), ""
	default:
		return ack, err
	}
	return ack, nil
}

// startAttempt stores that requests are about to be sent to an unordered destination, and sets
// ack.Attempt. If this process crashes, the next sender then knows that they may still take effect.
func (l *lane) startAttempt(ctx context.Context, a metadata.Address, ack *object.Ack) error {
	if !ack.Unordered {
		return nil
	}
	ack.Attempt = newAttempt()
	started := object.Ack{Seq: ack.Seq, Destination: ack.Destination, Last: ack.Last, Outcome: object.Started,
		Attempt: ack.Attempt, Content: ack.Content}
	if err := l.acknowledge(ctx, a, started); err != nil {
		return Unreadable(err)
	}
	return nil
}

func newAttempt() uint64 {
	return rand.Uint64() | 1 // The value only distinguishes attempts.
}

// reportStall stores the reason why a key keeps failing in its oldest due mark, so that the status on any
// node can name the key.
func (l *lane) reportStall(ctx context.Context, a metadata.Address, cause error) {
	k, err := l.s.marks.Backlog(ctx, a, 1, func(v *object.MarkedVersion) bool {
		m := v.State.Mark(l.id.destination)
		return isDue(m) && !m.Missing
	})
	ack := object.Ack{Destination: l.id.destination, Outcome: object.Stalled, Failure: cause.Error()}
	m := (&object.ReplicationState{Marks: k.Deletion}).Mark(l.id.destination)
	if !isDue(m) && len(k.Versions) > 0 {
		ack.Seq, m = k.Versions[0].Seq, k.Versions[0].State.Mark(l.id.destination)
	}
	if err == nil && isDue(m) && m.Problem != ack.Failure {
		ack.Last = m.Last
		_ = l.acknowledge(ctx, a, ack) // A later failure reports it again.
	}
}
