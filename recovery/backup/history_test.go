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

// A restore stores a fingerprint. If a later release computed another one, it would reject a drive that
// was offline during the restore, although its recovery file has the same contents.
func TestFingerprintIsTheSameInEveryRelease(t *testing.T) {
	const want = "e86669df39d8791b58a503a5d62e4adb9f11d029238ea9b3575b41f215461f92"
	if got := Extract(sample(t).State).fingerprint(); got != want {
		t.Errorf("got the fingerprint %s, want %s", got, want)
	}
}
