package heal_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
)

// The test annotates, copies, re-encodes, loses drives and collects garbage in random order. Every
// annotation must stay readable, and no shard may remain after the objects are deleted.
func TestAnnotationsAreRepairedAndCollected(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 2))
	ctx := context.Background()
	w := newWorld(t, object.Unversioned)
	want := map[string]map[string]string{}
	noTransforms := func(*object.Info) ([]object.Transform, bool, error) { return nil, false, nil }
	assertContents := func(when string) {
		t.Helper()
		for key, annotations := range want {
			stored, err := w.Store.Annotations(ctx, "bkt", key, nil)
			if err != nil || len(stored) != len(annotations) {
				t.Fatalf("seed %d, %s: object %s has %d annotations, want %d (error: %v)", seed, when, key, len(stored),
					len(annotations), err)
			}
			for name, text := range annotations {
				var got bytes.Buffer
				obj, err := w.Store.GetAnnotation(ctx, "bkt", key, name, object.GetOptions{})
				if err == nil {
					_, err = obj.WriteTo(&got)
				}
				if err != nil || got.String() != text {
					t.Fatalf("seed %d, %s: annotation %s of object %s has the wrong content: %d bytes, want %d (error: %v)", seed, when, name, key, got.Len(), len(text), err)
				}
			}
		}
	}
	for _, key := range []string{"a", "b"} {
		w.Put(key, 100)
		want[key] = map[string]string{}
	}
	for step := range 25 {
		key, name := []string{"a", "b"}[rng.IntN(2)], fmt.Sprint("n", rng.IntN(3))
		var operation string
		var err error
		switch choice := rng.IntN(10); {
		case choice < 4:
			operation = "putting an annotation on object " + key
			text := strings.Repeat(fmt.Sprint(step%10), []int{1, 5000, 70 << 10, 400 << 10}[rng.IntN(4)])
			_, err = w.Store.PutAnnotation(ctx, "bkt", key, name, strings.NewReader(text), object.AnnotationOptions{Size: int64(len(text))})
			want[key][name] = text
		case choice == 4:
			operation = "deleting an annotation of object " + key
			_, err = w.Store.DeleteAnnotation(ctx, "bkt", key, name, object.AnnotationOptions{})
			delete(want[key], name)
		case choice < 7: // Copy the key onto itself, or copy the other key over it.
			operation = "copying to object " + key
			sourceKey := []string{"a", "b"}[rng.IntN(2)]
			_, err = w.Store.Copy(ctx, "bkt", sourceKey, "bkt", key,
				object.CopyOptions{ReplaceMeta: true, Annotations: noTransforms,
					Put: object.PutOptions{Class: object.ClassReduced}})
			annotations := map[string]string{}
			for name, text := range want[sourceKey] {
				annotations[name] = text
			}
			want[key] = annotations
		case choice == 7:
			operation = "re-encoding object " + key
			profile := [][2]uint8{{3, 1}, {2, 1}, {1, 1}}[rng.IntN(3)]
			w.Reduce(profile[0], profile[1])
			_, err = w.RecodeKey(w.Store, key, nil)
		case choice == 8:
			operation = "a drive outage"
			w.Down[1].Store(true)
			w.Heal()
			assertContents("with a drive offline")
			w.Down[1].Store(false)
			w.Healer.Returned(1)
		default:
			operation = "orphan collection"
			_, err = w.Healer.Orphans(ctx, time.Minute)
		}
		if err != nil {
			t.Fatalf("seed %d: step %d (%s) failed: %v", seed, step, operation, err)
		}
		w.Heal()
		assertContents(fmt.Sprintf("after step %d (%s)", step, operation))
	}
	for key := range want {
		if _, err := w.RecodeKey(w.Store, key, nil); err != nil {
			t.Fatal(err)
		}
	}
	w.Swept()
	assertContents("after garbage collection")
	for key := range want {
		w.Delete(key)
	}
	w.Swept()
	for _, drive := range w.Healer.Config.Local() {
		if count := w.ShardsOn(drive.Num()); count > 0 {
			t.Errorf("seed %d: drive %d has %d shards after all objects were deleted, want 0", seed, drive.Num(), count)
		}
	}
}
