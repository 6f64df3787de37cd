package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestDocumentsFromStartsAtTheKey(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	word := func() string { return fmt.Sprintf("%b", rnd.IntN(128))[1:] }
	s := emptyState()
	for range 100 {
		s.documents = s.documents.with(&Document{Collection: []string{"a", "b", "b-1", "c"}[rnd.IntN(4)], Key: word() + "1", Revision: 1})
	}
	for range 300 {
		from := word()
		var got, want []string
		for d := range s.Documents("b") {
			if d.Key >= from {
				want = append(want, d.Key)
			}
		}
		for d := range s.DocumentsFrom("b", from) {
			got = append(got, d.Key)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("from %q: got %q, want %q", from, got, want)
		}
	}
}

func TestIdenticalCopiesAreDecodedOnce(t *testing.T) {
	inBubble(func(t *testing.T) {
		kvs := mem(2)
		k := openTest(t, true, kvs...)
		putDocument(t, k, "c", "first", "1")
		k.awaitCopies(k.State().Applied)
		stale := kvs[0].crash()
		putDocument(t, k, "c", "second", "2")
		k.Close()
		twin, damaged := kvs[0].crash(), kvs[0].crash()
		damaged.rows[string(rowKey(rowCopy))] = []byte("not a valid row")

		loader := copyLoader{}
		first := loader.load(kvs[0])
		if first.err != nil || loader.load(twin).state != first.state {
			t.Errorf("an identical copy was decoded again (%v)", first.err)
		}
		if old := loader.load(stale); old.err != nil || old.state.Applied >= first.state.Applied {
			t.Errorf("a stale copy was taken for the current one (%v)", old.err)
		}
		if loader.load(damaged).err == nil {
			t.Error("a damaged copy was accepted")
		}
	})(t)
}

// BenchmarkStartWith5000Users opens four drives that hold three documents for each user.
func BenchmarkStartWith5000Users(b *testing.B) {
	kvs := mem(4)
	k := openTest(b, true, kvs...)
	for i := range 3 * 5000 {
		putDocument(b, k, fmt.Sprint("users-", i%3), fmt.Sprintf("%016x", rand.Uint64()), fmt.Sprintf("%150d", i))
	}
	for _, v := range k.voters {
		if err := v.raft.Snapshot().Error(); err != nil {
			b.Log(err) // A periodic snapshot may have left nothing new.
		}
	}
	k.Close()
	for b.Loop() {
		openTest(b, false, kvs...).Close()
	}
}
