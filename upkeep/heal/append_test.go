package heal_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
)

// The test appends, re-encodes, loses drives and collects garbage in random order. The object must
// stay readable, and no shard may remain after it is deleted.
func TestAppendedDataIsRepairedAndCollected(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 1))
	ctx := context.Background()
	w := newWorld(t, object.Unversioned)
	var want []byte
	assertContents := func(when string) {
		t.Helper()
		if _, got, err := w.Get("k", object.GetOptions{}); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("seed %d, %s: the object has the wrong content: %d bytes, want %d (error: %v)", seed, when,
				len(got), len(want), err)
		}
	}
	for step := range 25 {
		if choice := rng.IntN(6); choice < 3 || step == 0 {
			offset, appended := int64(len(want)),
				bytes.Repeat([]byte{byte(step)}, []int{100, 20 << 10, 75 << 10, 200 << 10}[rng.IntN(4)])
			if _, err := w.Store.Put(ctx, "bkt", "k", bytes.NewReader(appended),
				object.PutOptions{Size: int64(len(appended)), Append: &offset, Class: object.ClassReduced}); err != nil {
				t.Fatal(err)
			}
			want = append(want, appended...)
		} else if choice == 3 {
			profile := [][2]uint8{{3, 1}, {2, 1}, {1, 1}}[rng.IntN(3)]
			w.Reduce(profile[0], profile[1])
			if _, err := w.RecodeKey(w.Store, "k", nil); err != nil {
				t.Fatal(err)
			}
		} else if choice == 4 {
			w.Down[1].Store(true)
			w.Heal()
			assertContents("with a drive offline")
			w.Down[1].Store(false)
			w.Healer.Returned(1)
		} else if _, err := w.Healer.Orphans(ctx, time.Minute); err != nil {
			t.Fatal(err)
		}
		w.Heal()
		assertContents(fmt.Sprint("step ", step))
	}
	if _, err := w.RecodeKey(w.Store, "k", nil); err != nil {
		t.Fatal(err)
	}
	w.Swept()
	assertContents("after garbage collection")
	if _, err := w.Store.Delete(ctx, "bkt", "k", object.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.Collected()
}
