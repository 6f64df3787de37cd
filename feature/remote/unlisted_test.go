package remote

import (
	"errors"
	"path"
	"slices"
	"testing"
)

// findsKey reports whether the search of a batch finds a key on a drive that has no other hidden key.
func findsKey(batch *keyBatch, key string) bool {
	exists := func(pattern string) (bool, error) {
		for name := key + metadataFile; name != "."; name = path.Dir(name) {
			if ok, err := path.Match(pattern, name); ok || err != nil {
				return ok, err
			}
		}
		return false, nil
	}
	for pattern := range batch.patterns(exists) {
		if ok, _ := path.Match(pattern, key+metadataFile); ok {
			return true
		}
	}
	return false
}

func TestEveryBatchFindsTheKeysBelowItsOwn(t *testing.T) {
	keys := []string{"a", "a b", "a*", "a.b/c", "a[1]", "ab", "ab-/c/d", `b\c`, "d/1", "d/10", "d/2", "d/e/f", "è", "é", "éa"}
	slices.Sort(keys)
	bounded := slices.Concat([]string{""}, keys, []string{""})
	for from := range keys {
		for to := from + 1; to <= len(keys); to++ {
			batch := keyBatch{keys: keys[from:to], previous: bounded[from], next: bounded[to+1]}
			for i, key := range keys {
				for _, hidden := range []string{key + "/x", key + "/x/y", key + "/1/2/3/4/5", key + `/1/2/[3]/4\5`} {
					inBatch := from <= i && i < to
					found := findsKey(&batch, hidden)
					if found != inBatch || batch.hides(hidden) != inBatch {
						t.Fatalf("the batch %q found %q: %t, want %t", batch.keys, hidden, found, inBatch)
					}
				}
			}
		}
	}
}

func TestSearchEndsAtTheFirstEmptyLevel(t *testing.T) {
	batch := keyBatch{keys: []string{"a", "b/c"}}
	for _, failure := range []error{nil, errInspection} {
		var got []string
		var last error
		for pattern, err := range batch.patterns(func(string) (bool, error) { return false, failure }) {
			last = err
			if err == nil {
				got = append(got, pattern)
			}
		}
		if want := []string{"*/*/xl.meta", "*/*/*/xl.meta"}; !slices.Equal(got, want) || !errors.Is(last, failure) {
			t.Errorf("got %q, %v; want %q, %v", got, last, want, failure)
		}
	}
}
