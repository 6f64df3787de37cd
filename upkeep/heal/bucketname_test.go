package heal_test

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/object"
)

func TestStatusNamesTheBucketOfALostObject(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Healer.Env.NameOfBucket = func(uint64) string { return "photos" }
	w.Put("k", 75<<10)
	w.Heal()
	for _, num := range []uint16{1, 2, 3} {
		w.Vanish(num, "k")
	}
	w.Ask(4, "k")
	w.Heal()
	const want = `bucket photos, key "k": data is lost, too few intact shards remain`
	if reasons := w.Healer.Status().Why; !slices.Contains(reasons, want) {
		t.Errorf("after an object was lost, the health status gives the reasons %q, want %q among them", reasons, want)
	}
}
