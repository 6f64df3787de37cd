package upkeep_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/transformtest"
)

// Background work has no encryption keys, so it must repair and re-encode transformed data from the
// stored bytes alone.
func TestTransformedDataIsRepairedAndReencoded(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 4)
	want := map[string][]byte{"small": bytes.Repeat([]byte("small"), 200), "large": bytes.Repeat([]byte("large"), 30<<10)}
	w.Down[1].Store(true)
	for key, b := range want {
		o := object.PutOptions{Size: int64(len(b)), Class: "STANDARD_IA", Transforms: []object.Transform{transformtest.Turned(4997), transformtest.Boxed(5000)}}
		if _, err := w.Store.Put(context.Background(), "bkt", key, bytes.NewReader(b), o); err != nil {
			t.Fatal(err)
		}
	}
	w.Settle()
	w.Down[1].Store(false)
	if w.Repairs() == 0 {
		t.Fatal("no repair is queued")
	}
	invert := object.InverterFunc(func(_ context.Context, _ *object.Info, t metadata.Transform, size int64) (object.Inverse, error) {
		return transformtest.Open(t, size, transformtest.Key)
	})
	look := func(when string, away ...uint16) {
		t.Helper()
		for _, num := range away {
			w.Down[num].Store(true)
		}
		for key, b := range want {
			if _, got, err := w.Get(key, object.GetOptions{Invert: invert}); err != nil || !bytes.Equal(got, b) {
				t.Errorf("%s, %s: %d bytes of %d, %v", when, key, len(got), len(b), err)
			}
			if _, got, err := w.Get(key, object.GetOptions{Invert: invert, Range: &object.Range{First: 300, Last: 900}}); err != nil || !bytes.Equal(got, b[300:901]) {
				t.Errorf("%s, a range of %s: %d bytes, %v", when, key, len(got), err)
			}
		}
		for _, num := range away {
			w.Down[num].Store(false)
		}
	}
	w.Heal()
	for key := range want {
		w.Whole(key)
	}
	look("repaired", 2, 3)
	if err := w.Recode(); err != nil { // No data needs re-encoding yet.
		t.Fatal(err)
	}
	w.Classes = map[string]erasure.Profile{"STANDARD_IA": {Data: 1, Parity: 3}}
	if w.Old() == 0 {
		t.Fatal("no data needs re-encoding")
	}
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	w.Swept()
	look("re-coded", 1, 2)
}
