package cluster

import (
	"strings"

	"github.com/ostraka/ostraka/bucket"
)

// pauseBuckets pauses replication and lifecycle rules in the buckets that affected selects, or in
// all buckets if affected is nil. It appends reason to each bucket's earlier reasons for a pause.
// s must be a state that is not published yet.
func (s *State) pauseBuckets(reason string, affected func(*bucket.Bucket) bool) {
	for _, b := range s.Buckets() {
		if affected != nil && !affected(&b) {
			continue
		}
		reasons := b.Config.Paused()
		if !strings.Contains(reasons, reason) {
			reasons += "; " + reason
			reasons = strings.TrimPrefix(reasons, "; ") // The first reason needs no separator.
		}
		// The new revision makes a concurrent resume fail its compare-and-swap.
		s.documents = s.documents.with(&Document{
			Collection: bucketCollection,
			Key:        configurationKey(b.ID, bucket.PausedDocument),
			Revision:   s.Applied,
			Value:      []byte(reasons),
		})
		b.Config = b.Config.With(bucket.PausedDocument, []byte(reasons))
		s.putBucket(&b)
	}
}
