package replicate

import (
	"context"
	"slices"
)

// selectLatest returns the transfers to make in place of a key's due transfers if the destination keeps
// only one version per key.
//
// Such a destination receives only the newest marked version. The older versions stay pending until a
// newer one has been delivered, because a client can delete the newer one before its delivery.
func (l *lane) selectLatest(ctx context.Context, due []*Transfer) ([]*Transfer, error) {
	first := due[0]
	if first.Version == nil {
		return due[:1], nil // A deletion precedes all versions.
	}
	newest, delivered, err := l.s.marks.Newest(ctx, addressOf(l.id.bucket, first.Key), l.id.destination, first.Version.Seq)
	if err != nil {
		return nil, Unreadable(err)
	}
	// The destination may have received a lost version before, so an older one must not replace it.
	if newest.IsLost(l.id.destination) {
		delivered = newest.Seq
	}
	// Clear the superseded versions first, so that the watermark advances under continuous writes.
	if first.Version.Seq < delivered {
		due = slices.DeleteFunc(due, func(t *Transfer) bool { return t.Version.Seq >= delivered })
		for _, t := range due {
			t.Superseded = true
		}
		return due, nil
	}
	if newest == nil || !isDue(newest.State.Mark(l.id.destination)) {
		return nil, nil
	}
	// If the version has become current since the key was read, its promotion must be resolved first.
	// Otherwise, the promotion would send the version a second time.
	if newest.IsLatest && slices.ContainsFunc(due, func(t *Transfer) bool { return t.Version.Seq == newest.Seq && !t.Version.IsLatest }) {
		return nil, ErrChanged
	}
	return l.appendTransfer(nil, first.Source, first.Key, newest, *newest.State.Mark(l.id.destination)), nil
}
