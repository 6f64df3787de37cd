package remote

import "testing"

func TestGrantIsDecodedOnceUntilItChanges(t *testing.T) {
	var c GrantCache
	document := []byte(`{"pairs":[{"source":"a","destination":"x"},{"source":"b","destination":"y"}]}`)
	first := c.decode("key", document)
	if got := first.bySource["b"]; len(got) != 1 || got[0].Destination != "y" || c.decode("key", document) != first {
		t.Errorf("got %+v, want the pair of b, and the same value from a second call", first)
	}
	if got := c.decode("key", []byte(`{"pairs":[{"source":"a","destination":"x"}]}`)); len(got.bySource["b"]) != 0 {
		t.Errorf("got %+v after a revocation", got)
	}
	for _, document := range [][]byte{nil, []byte("damaged")} {
		if got := c.decode("key", document); got.grant != nil {
			t.Errorf("got %+v for the document %q, want no grant", got, document)
		}
	}
}
