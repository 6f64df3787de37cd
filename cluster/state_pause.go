package cluster

import "github.com/ostraka/ostraka/bucket"

// pauseBuckets pauses replication and lifecycle rules in the buckets that affected selects, or in
// all buckets if affected is nil. It appends reason to each bucket's earlier reasons for a pause.
// s must be a state that is not published yet.
func (s *State) pauseBuckets(reason string, affected func(*bucket.Bucket) bool) {
	for _, b := range s.Buckets() {
		if affected != nil && !affected(&b) {
			continue
		}
		s.putBucketDocument(b, bucket.PausedDocument, b.Config.PausedAlsoFor(reason))
	}
}

// putBucketDocument sets a document of b in a state that is not published yet. It starts no bucket
// epoch. The new revision makes a concurrent change of the document fail its compare-and-swap.
func (s *State) putBucketDocument(b bucket.Bucket, name string, value []byte) {
	s.documents = s.documents.with(&Document{
		Collection: bucketCollection,
		Key:        configurationKey(b.ID, name),
		Revision:   s.Applied,
		Value:      value,
	})
	b.Config = b.Config.With(name, value)
	s.putBucket(&b)
}
