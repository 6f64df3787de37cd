package cluster

import "github.com/ostraka/ostraka/bucket"

// resetHistories records that the history of every bucket with a strict undo window may have gaps. The
// leader starts each history again once it reaches enough drives of all partitions. s must be a state
// that is not published yet.
//
// Strict windows need cluster version 7, so older builds apply the same commands with the same result.
func (s *State) resetHistories() {
	for _, b := range s.Buckets() {
		if w := b.Config.UndoWindow(); w.Strict {
			s.putBucketDocument(b, bucket.UndoWindowDocument, w.ResetHistory().Document())
		}
	}
}
