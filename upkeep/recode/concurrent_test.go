package recode_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// old creates an object that needs re-encoding and returns its content. It uploads parts of the
// given sizes, or uses a PUT if there is only one size, and then changes the erasure profile of the
// object's storage class.
func (w *world) old(sizes ...int) (want []byte) {
	w.T.Helper()
	if len(sizes) > 1 {
		b, complete := w.Upload("k", sizes...)
		complete()
		want = b
	} else {
		want = w.PutReduced("k", sizes[0])
	}
	w.Settle()
	w.Clock.Pass(2 * time.Hour)
	w.Reduce(2, 2)
	return want
}

// Another gateway writes the key while the object is being re-encoded. The write must take effect,
// and re-encoded data that is no longer needed must be garbage collected.
func TestReencodingDuringOtherWrites(t *testing.T) {
	t.Parallel()
	type scene struct {
		name       string
		versioning object.Versioning
		meanwhile  func(w *world, id string) error
		gone       bool // true if the concurrent write removes the version
	}
	ctx := context.Background()
	overwrite := func(w *world, _ string) error {
		_, err := w.Store.Put(ctx, "bkt", "k", bytes.NewReader(make([]byte, 9000)), object.PutOptions{Size: 9000, Class: object.ClassReduced})
		return err
	}
	remove := func(w *world, id string) error {
		o := object.DeleteOptions{}
		if id != object.NullVersion {
			o.VersionID = &id
		}
		_, err := w.Store.Delete(ctx, "bkt", "k", o)
		return err
	}
	marker := func(w *world, _ string) error {
		_, err := w.Store.Delete(ctx, "bkt", "k", object.DeleteOptions{})
		return err
	}
	changed := []metadata.Field{{Name: "t", Value: "changed"}}
	tag := func(w *world, id string) error {
		_, err := w.Store.Modify(ctx, "bkt", "k", &id, func(v *metadata.Version) error { v.Tags = changed; return nil })
		return err
	}
	again := func(w *world, _ string) error {
		n, err := w.RecodeKey(w.Store, "k", nil)
		if err == nil && n == 0 {
			err = errors.New("the other gateway did nothing")
		}
		return err
	}
	scenes := []scene{
		{"overwritten", object.Unversioned, overwrite, true},
		{"deleted", object.Unversioned, remove, true},
		{"covered", object.Enabled, overwrite, false},
		{"covered by a marker", object.Enabled, marker, false},
		{"deleted by its id", object.Enabled, remove, true},
		{"changed", object.Enabled, tag, false},
		{"re-coded by another", object.Enabled, again, false},
	}
	for i, sizes := range [][]int{{900 << 10}, {300 << 10, 200 << 10, 400 << 10}} {
		for j, c := range scenes {
			if testing.Short() && (i+j)%2 != 0 {
				continue // Every scenario still runs at least once.
			}
			t.Run(fmt.Sprintf("%s, parts: %d", c.name, len(sizes)), func(t *testing.T) {
				w := newWorld(t, c.versioning)
				want := w.old(sizes...)
				was, _, err := w.Get("k", object.GetOptions{})
				if err != nil {
					t.Fatal(err)
				}
				g, end := w.Gateway()
				ran := 0
				_, err = w.RecodeKey(g, "k", func(context.Context, int) error {
					if ran++; ran == 3 {
						if err := c.meanwhile(w, was.VersionID); err != nil {
							t.Error(err)
						}
					}
					return nil
				})
				end()
				if err != nil || ran < 3 {
					t.Fatalf("after %d steps: %v", ran, err)
				}
				look := func(when string) {
					t.Helper()
					info, got, err := w.Get("k", object.GetOptions{VersionID: &was.VersionID})
					switch {
					case c.gone && err == nil && bytes.Equal(got, want):
						t.Errorf("%s: a replaced or deleted entry has reappeared", when)
					case !c.gone && (err != nil || !bytes.Equal(got, want) || info.ETag != was.ETag || !info.ModTime.Equal(was.ModTime)):
						t.Errorf("%s: %+v, %d bytes, %v", when, info, len(got), err)
					}
					if c.name == "changed" && !slices.Equal(info.Tags, changed) {
						t.Errorf("%s: a concurrent change is lost: %v", when, info.Tags)
					}
				}
				look("at once")
				w.Swept()
				look("after the collection")
			})
		}
	}
}

// An object may be re-encoded before its upload is marked completed. A retried completion must not
// then create a second version that references deleted data.
func TestReencodedObjectIsNotCompletedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Enabled)
	ctx := context.Background()
	up, err := w.Store.CreateUpload(ctx, "bkt", "k", object.UploadOptions{Class: object.ClassReduced})
	if err != nil {
		t.Fatal(err)
	}
	want := bytes.Repeat([]byte("part"), 75<<10)
	part, err := w.Store.PutPart(ctx, "bkt", "k", up.UploadID, 1, bytes.NewReader(want), object.PartOptions{Size: int64(len(want))})
	if err != nil {
		t.Fatal(err)
	}
	list := []object.CompletedPart{{Number: 1, ETag: part.ETag}}
	complete := func() error {
		_, err := w.Store.CompleteUpload(ctx, "bkt", "k", up.UploadID, list, object.CompleteOptions{})
		return err
	}
	// Fail the update that marks the upload as completed after the object is committed.
	var unmarked atomic.Int64
	w.refuse(func(_ uint16, request any) error {
		if m, ok := request.(*metadata.AcceptRequest); ok && m.Address.Kind == metadata.KindUpload && m.State.Current != nil && m.State.Current.Status == metadata.UploadCompleted {
			unmarked.Add(1)
			return errs.E("test", errs.Drive, "the process has ended")
		}
		return nil
	})
	if err := complete(); err != nil || unmarked.Load() == 0 {
		t.Fatalf("%v; the mark was rejected %d times", err, unmarked.Load())
	}
	w.Fault.Store(nil)
	w.Clock.Pass(2 * time.Hour)
	w.Reduce(2, 2)
	if n, err := w.RecodeKey(w.Store, "k", nil); n != 1 || err != nil {
		t.Fatalf("got %d data IDs and the error %v", n, err)
	}
	again := func() {
		t.Helper()
		if err := complete(); err != nil {
			t.Errorf("a repeated completion: %v", err)
		}
		if vs, err := w.Store.ListVersions(ctx, "bkt", object.ListVersionsOptions{Limit: 10}); err != nil || len(vs.Versions) != 1 {
			t.Errorf("versions: %+v, %v", vs.Versions, err)
		}
		w.Reads("k", want)
	}
	again()
	w.Swept()
	again()
}

// If a process exits during re-encoding, the object must stay intact and another process must
// resume the work. If the object is deleted instead, the partly re-encoded data must be garbage
// collected.
func TestInterruptedReencoding(t *testing.T) {
	t.Parallel()
	for _, remove := range []bool{false, true} {
		for _, sizes := range [][]int{{225 << 10}, {75 << 10, 900, 70 << 10}} {
			t.Run(fmt.Sprintf("%d parts, object removed %v", len(sizes), remove), func(t *testing.T) {
				step := int64(1)
				if testing.Short() {
					step = int64(3 + 2*len(sizes))
				}
				for at := int64(0); !cutShort(t, at, sizes, remove); at += step {
					if at > 500 {
						t.Fatal("the re-encoding does not finish within 500 steps")
					}
				}
			})
		}
	}
}

// cutShort simulates a process that exits during re-encoding, after it has sent 4*at messages to
// drives. It reports whether the re-encoding finished before that point.
func cutShort(t *testing.T, at int64, sizes []int, remove bool) (done bool) {
	t.Helper()
	w := newWorld(t, object.Unversioned)
	defer w.Stop()
	want := w.old(sizes...)
	first, end := w.Gateway()
	// Messages that are already in flight when the process exits are still delivered.
	var n atomic.Int64
	w.refuse(func(uint16, any) error {
		if n.Add(1) > 4*at {
			return errs.E("test", errs.Drive, "the process has ended")
		}
		return nil
	})
	_, err := w.RecodeKey(first, "k", nil)
	w.Fault.Store(nil)
	if done = n.Load() <= 4*at; done && err != nil {
		t.Fatalf("undisturbed: %v", err)
	}
	end()
	name := fmt.Sprintf("cut off after %d messages (%v)", 4*at, err)
	look := func(when string) {
		t.Helper()
		if _, got, err := w.Get("k", object.GetOptions{}); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%s, %s: %d bytes, %v", name, when, len(got), err)
		}
	}
	look("at once")
	if remove {
		w.Delete("k")
	} else if _, err := w.RecodeKey(w.Store, "k", nil); err != nil {
		t.Fatalf("%s: cannot continue: %v", name, err)
	}
	w.Swept()
	if !remove {
		look("and gone on with")
		return done
	}
	for range 3 {
		// Several sweeps are needed: the re-encoding's internal upload is removed first, and its
		// parts afterward.
		w.Swept()
	}
	for num := range uint16(5) {
		if _, ok := w.Shards(num); ok && w.ShardsOn(num) > 0 {
			t.Errorf("%s: drive %d has %d shards, and there is no object", name, num, w.ShardsOn(num))
		}
	}
	return done
}
