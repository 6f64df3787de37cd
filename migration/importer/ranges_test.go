package importer

import (
	"fmt"
	"testing"

	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
)

func TestSplitsDivideAListingEvenly(t *testing.T) {
	name := func(i int) string { return fmt.Sprintf("key-%07d", i) }
	versions := make([]remote.Version, 3)
	for keys, want := range map[int]int{0: 1, 2000: 1, 3000: 2, 100_000: maxRanges} {
		var s splitter
		for i := range keys {
			s.add(&compare.Key{Name: name(i), Source: versions, Resumable: true})
		}
		ranges, total := rangesOf(s.choose()), 0
		for _, r := range ranges {
			n := 0
			for i := range keys {
				if name(i) > r.After && (r.Until == "" || name(i) <= r.Until) {
					n++
				}
			}
			if total += n; n > keys/want*5/4 {
				t.Errorf("%d keys: the range %q has %d of them", keys, r, n)
			}
		}
		if len(ranges) != want || total != keys {
			t.Errorf("%d keys: got %d ranges with %d keys, want %d ranges", keys, len(ranges), total, want)
		}
		if s.add(&compare.Key{Name: "a", Source: versions}); s.choose() != nil {
			t.Errorf("%d keys: a listing that is not in byte order was split", keys)
		}
	}
}
