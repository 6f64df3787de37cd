package remote

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// matchesMinIOGlob is a model of MinIO's patterns, in which ** stands for any number of directories.
func matchesMinIOGlob(pattern, file string) bool {
	for levels := range strings.Count(file, "/") + 1 {
		if ok, _ := path.Match(strings.Replace(pattern, "/**", strings.Repeat("/*", levels), 1), file); ok {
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
			patterns := batch.patterns()
			isFound := func(key string) bool {
				return slices.ContainsFunc(patterns, func(p string) bool { return matchesMinIOGlob(p, key+metadataFile) })
			}
			for i, key := range keys {
				for _, hidden := range []string{key + "/x", key + "/x/y", key + "/1/2/3/4/5"} {
					inBatch := from <= i && i < to
					if isFound(hidden) != inBatch || batch.hides(hidden) != inBatch {
						t.Fatalf("the batch %q has the patterns %q; found %q: %t, want %t", batch.keys, patterns, hidden, isFound(hidden), inBatch)
					}
				}
			}
		}
	}
}
