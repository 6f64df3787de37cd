package upkeep_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// request is an operation on the key "k".
type request func(w *world) error

// faultRequest is a client request or a re-encoding into which faults are injected.
type faultRequest struct {
	name string
	// prepare sets up the initial state without faults. It returns the request and the key's
	// expected value afterward, which is nil if the key is absent.
	prepare func(w *world) (run request, after []byte)
	// recodes is true for a re-encoding. Re-encoding needs all drives, so a fault may make it fail,
	// in which case another process resumes it.
	recodes bool
}

func faultRequests() []faultRequest {
	ctx := context.Background()
	small, large, old := bytes.Repeat([]byte("s"), 900), bytes.Repeat([]byte("large"), 15<<10), bytes.Repeat([]byte("o"), 2000)
	write := func(w *world, b []byte) error {
		_, err := w.Store.Put(ctx, "bkt", "k", bytes.NewReader(b), object.PutOptions{Size: int64(len(b))})
		return err
	}
	before := func(w *world) {
		if err := write(w, old); err != nil {
			w.T.Fatal(err)
		}
	}
	put := func(b []byte) request { return func(w *world) error { return write(w, b) } }
	return []faultRequest{
		{"a small PUT", func(*world) (request, []byte) { return put(small), small }, false},
		{"a small PUT over another", func(w *world) (request, []byte) { before(w); return put(small), small }, false},
		{"a PUT of two chunks over another", func(w *world) (request, []byte) { before(w); return put(large), large }, false},
		{"a DELETE", func(w *world) (request, []byte) {
			before(w)
			return func(w *world) error {
				_, err := w.Store.Delete(ctx, "bkt", "k", object.DeleteOptions{})
				return err
			}, nil
		}, false},
		{"a multipart completion", func(w *world) (request, []byte) {
			before(w)
			up, err := w.Store.CreateUpload(ctx, "bkt", "k", object.UploadOptions{Class: object.ClassReduced})
			if err != nil {
				w.T.Fatal(err)
			}
			var parts []object.CompletedPart
			for i, b := range [][]byte{large, small} {
				p, err := w.Store.PutPart(ctx, "bkt", "k", up.UploadID, i+1, bytes.NewReader(b), object.PartOptions{Size: int64(len(b))})
				if err != nil {
					w.T.Fatal(err)
				}
				parts = append(parts, object.CompletedPart{Number: i + 1, ETag: p.ETag})
			}
			return func(w *world) error {
				_, err := w.Store.CompleteUpload(ctx, "bkt", "k", up.UploadID, parts, object.CompleteOptions{})
				return err
			}, append(bytes.Clone(large), small...)
		}, false},
		{"a re-coding of a body in a record", recoding(20_000), true},
		{"a re-coding of several chunks", recoding(150 << 10), true},
		{"a re-coding of parts", recoding(75<<10, 900), true},
	}
}

// recoding returns a prepare function for re-encoding an object that has parts of the given sizes.
// If there is only one size, the object is written with a PUT.
func recoding(sizes ...int) func(w *world) (request, []byte) {
	return func(w *world) (request, []byte) {
		var want []byte
		if len(sizes) > 1 {
			b, complete := w.Upload("k", sizes...)
			complete()
			want = b
		} else {
			want = w.PutReduced("k", sizes[0])
		}
		w.Clock.Pass(2 * time.Hour)
		w.Reduce(2, 2)
		return recodeOnce, want
	}
}

func recodeOnce(w *world) error {
	_, err := w.RecodeKey(w.Store, "k", nil)
	return err
}

func TestRequestSurvivesAnyFailedOperation(t *testing.T) {
	t.Parallel()
	for _, r := range faultRequests() {
		t.Run(r.name, func(t *testing.T) {
			m := &image{w: &world{upkeeptest.NewCrashable(t, object.Unversioned, 4)}}
			run, after := r.prepare(m.w)
			m.w.Settle()
			m.w.Stop()
			_, total := r.try(t, m, run, after, -1)
			if total == 0 {
				t.Fatal("test setup: the request changes nothing in the file system")
			}
			steps := max(*faultSome, 1)
			if testing.Short() {
				steps = 3
			}
			step := max(1, total/int64(steps))
			if *faultAll {
				step = 1
			}
			hits := 0
			for i := int64(0); i < total; i += step {
				if hit, _ := r.try(t, m, run, after, i); hit {
					hits++
				}
			}
			t.Logf("%d of %d operations were failed in turn", hits, total)
			if hits == 0 {
				t.Error("nothing was disturbed")
			}
		})
	}
}

// try runs the request with a fault injected at operation number at. It then restarts from the
// stored state and checks that the key has the correct value and that garbage collection leaves no
// unreferenced shard. It returns whether the fault was hit and the number of operations.
func (r *faultRequest) try(t *testing.T, m *image, run request, after []byte, at int64) (hit bool, ops int64) {
	t.Helper()
	mem := m.w.FS.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
	f := &opFault{at: at}
	w := m.again(t, mem, wrapFaults(mem, f), true)
	f.armed.Store(true)
	failed := run(w)
	f.armed.Store(false)
	ops = f.n.Load()
	name := fmt.Sprintf("operation %d of %d failed (%s), answered with %v", at, ops, f.hit(), failed)
	if failed != nil && (!r.recodes || at < 0) {
		t.Errorf("%s: the request failed although only one of four drives did", name)
	}
	look := func(when string) {
		t.Helper()
		_, got, err := w.Get("k", object.GetOptions{})
		if after == nil && !errors.Is(err, object.ErrNoSuchKey) || after != nil && (err != nil || !bytes.Equal(got, after)) {
			t.Errorf("%s, %s: the key has %d bytes, %v", name, when, len(got), err)
		}
	}
	look("at once")
	w.Stop()
	w.Crashed = false
	w.Clock.Pass(2 * time.Hour)
	w.Start(w.FS)
	defer w.Stop()
	look("after a restart")
	if r.recodes {
		if err := recodeOnce(w); err != nil {
			t.Errorf("%s: cannot continue: %v", name, err)
		}
	}
	w.Swept()
	look("after the collection")
	if t.Failed() {
		t.Fatalf("%s: see above", name)
	}
	return f.hit() != "", ops
}
