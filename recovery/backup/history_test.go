package backup

import "testing"

func TestBucketThatIsNewerThanTheStateDoesNotCountAsDeleted(t *testing.T) {
	s := sample(t).State
	for id, want := range map[uint64]bool{s.NextBucketID() - 1: false, s.NextBucketID(): true} {
		if got := MayHaveForgotten(s, id); got != want {
			t.Errorf("MayHaveForgotten(%d) = %v, want %v", id, got, want)
		}
	}
}
