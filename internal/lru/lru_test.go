package lru

import "testing"

func TestCacheDropsTheLeastRecentlyUsedEntries(t *testing.T) {
	const limit = 10
	var c Cache[string, int]
	expect := func(step, want string) {
		t.Helper()
		got := ""
		for _, key := range []string{"a", "b", "c", "d"} {
			if c.Contains(key) {
				got += key
			}
		}
		if got != want || c.Len() != len(want) {
			t.Fatalf("%s: the cache has %q in %d entries, want %q", step, got, c.Len(), want)
		}
	}

	c.Add("a", 1, 4, limit)
	c.Add("b", 2, 4, limit)
	if got, ok := c.Get("a"); got != 1 || !ok {
		t.Fatalf("Get = %d, %v; want 1", got, ok)
	}
	c.Add("c", 3, 4, limit)
	expect("beyond the limit", "ac")

	c.Add("c", 4, 6, limit)
	expect("after a replacement", "ac")

	c.Add("d", 5, limit+1, limit)
	expect("after an oversized value", "ac")

	if got, ok := c.Remove("c"); got != 4 || !ok {
		t.Fatalf("Remove = %d, %v; want 4", got, ok)
	}
	c.Add("b", 6, 6, limit)
	expect("after a removal", "ab")

	c.Add("d", 7, limit, limit)
	expect("after a value that fills the cache", "d")
}
