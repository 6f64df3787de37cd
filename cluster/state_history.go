package cluster

import "github.com/ostraka/ostraka/bucket"

// resetHistories records that the history of every bucket with a strict undo window may have gaps. The
// leader starts each history again once it reaches enough drives of all partitions. s must be a state
// that is not published yet.
func (s *State) resetHistories() {
	for _, b := range s.Buckets() {
		if w := b.Config.UndoWindow(); w.Strict {
			s.putBucketDocument(b, bucket.UndoWindowDocument, w.ResetHistory().Document())
		}
	}
}
