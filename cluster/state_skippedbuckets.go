package cluster

import (
	"iter"
	"math"
	"strconv"
)

// SkippedBucketsCollection has one document for each recovery, with the bucket IDs that the recovery
// has skipped. The key is the first of these IDs, and the value is the ID after the last, both in
// decimal. Releases up to 0.7.0 keep the documents, but ignore them.
const SkippedBucketsCollection = "skipped-buckets"

// recordSkippedBuckets records that lost changes may have issued the IDs from first up to the next
// bucket's. s must be a state that is not published yet.
func (s *State) recordSkippedBuckets(first uint64) {
	if s.follows(withoutDocuments) {
		return
	}
	s.documents = s.documents.with(&Document{
		Collection: SkippedBucketsCollection,
		Key:        strconv.FormatUint(first, 10),
		Revision:   s.Applied,
		Value:      strconv.AppendUint(nil, s.nextBucketID, 10),
	})
}

// SkippedBuckets returns the ranges [first, limit) of the bucket IDs that recoveries have skipped. A
// malformed document stands for all IDs.
func (s *State) SkippedBuckets() iter.Seq2[uint64, uint64] {
	return func(yield func(first, limit uint64) bool) {
		for d := range s.Documents(SkippedBucketsCollection) {
			first, firstErr := strconv.ParseUint(d.Key, 10, 64)
			limit, limitErr := strconv.ParseUint(string(d.Value), 10, 64)
			if firstErr != nil || limitErr != nil {
				first = 1
				limit = math.MaxUint64
			}
			if !yield(first, limit) {
				return
			}
		}
	}
}

// MayHaveMissedBucket reports whether s has not reached the bucket ID yet, or a recovery has skipped
// it. The absence of such a bucket does not prove that it was deleted.
func (s *State) MayHaveMissedBucket(id uint64) bool {
	for first, limit := range s.SkippedBuckets() {
		if first <= id && id < limit {
			return true
		}
	}
	return id >= s.nextBucketID
}
