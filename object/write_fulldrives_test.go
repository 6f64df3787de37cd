package object

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// The error must distinguish offline drives from full drives, because clients retry a write in the
// first case but not in the second.
func TestWriteDistinguishesFullFromOfflineDrives(t *testing.T) {
	var unserved []uint16 // drives that are out of service because their disks are full
	s := newStack(t, stackOptions{tune: func(c *Config) {
		c.OutOfRoom = func(drive uint16) bool { return slices.Contains(unserved, drive) }
	}})
	s.bucketFor("bucket", Unversioned)
	for _, c := range []struct {
		name                string
		full, down, stuffed []uint16
		want                errs.Kind
		says                string // expected part of the error message for a small write
	}{
		{name: "two drives are full", full: []uint16{1, 2}, want: errs.Full},
		{name: "one is full and one offline", full: []uint16{1}, down: []uint16{2}, want: errs.Unavailable,
			says: "3 of the 4 drives for this key responded, 1 of those are full, and 3 are required"},
		{name: "two are offline", down: []uint16{1, 2}, want: errs.Unavailable, says: "2 of the 4 drives"},
		{name: "all have no byte left", stuffed: []uint16{1, 2, 3, 4}, want: errs.Full, says: "out of service"},
		{name: "one has no free space and two are offline", stuffed: []uint16{1}, down: []uint16{2, 3}, want: errs.Unavailable, says: "1 of the 4 drives"},
	} {
		unserved = c.stuffed
		for _, num := range append(c.down, c.stuffed...) {
			s.down[num].Store(true)
		}
		fault := func(num uint16, op string) error {
			if slices.Contains(c.full, num) && (op == "create" || op == "prepare") {
				return errs.E("test", errs.Full, "drive is full")
			}
			return nil
		}
		s.fault.Store(&fault)
		for _, size := range []int{100, 100_000} {
			_, err := s.put("bucket", "key", body(1, size), PutOptions{})
			if !errs.Is(err, c.want) || size == 100 && !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: a PUT of %d bytes: %v, want %v and %q", c.name, size, err, c.want, c.says)
			}
		}
		for num := range uint16(4) {
			s.down[num+1].Store(false)
		}
	}
}

// dataWrite is one way to store new data under a key. It returns the expected content.
type dataWrite struct {
	name  string
	write func(s *stack, key string) ([]byte, error)
}

// dataWrites returns every way to store new data. The bucket "bkt" must contain the annotated object
// "source", with the given content.
func dataWrites(source []byte) []dataWrite {
	ctx := context.Background()
	put := func(size int, o PutOptions) func(*stack, string) ([]byte, error) {
		return func(s *stack, key string) ([]byte, error) {
			_, err := s.put("bkt", key, body(1, size), o)
			return body(1, size), err
		}
	}
	upload := func(putPart func(s *stack, key, id string) (etag string, err error)) func(*stack, string) ([]byte, error) {
		return func(s *stack, key string) ([]byte, error) {
			up, err := s.CreateUpload(ctx, "bkt", key, UploadOptions{})
			if err != nil {
				return nil, err
			}
			etag, err := putPart(s, key, up.UploadID)
			if err == nil {
				_, err = s.CompleteUpload(ctx, "bkt", key, up.UploadID, []CompletedPart{{Number: 1, ETag: etag}}, CompleteOptions{})
			}
			if err != nil {
				if err := s.AbortUpload(ctx, "bkt", key, up.UploadID); err != nil {
					s.t.Errorf("aborting the rejected upload: %v", err)
				}
			}
			return source, err
		}
	}
	return []dataWrite{
		{"full copies", put(100, PutOptions{})},
		{"inline shards", put(3000, PutOptions{})},
		{"one chunk", put(20_000, PutOptions{})},
		{"three chunks", put(70_000, PutOptions{})},
		{"import", put(100, PutOptions{Origin: &Origin{VersionID: "null", ModTime: importedAt, ETag: randomETag()}})},
		{"copy", func(s *stack, key string) ([]byte, error) {
			_, err := s.Copy(ctx, "bkt", "source", "bkt", key, CopyOptions{})
			return source, err
		}},
		{"part", upload(func(s *stack, key, id string) (string, error) {
			part, err := s.PutPart(ctx, "bkt", key, id, 1, bytes.NewReader(source), PartOptions{Size: int64(len(source))})
			return part.ETag, err
		})},
		{"copied part", upload(func(s *stack, key, id string) (string, error) {
			part, err := s.CopyPart(ctx, "bkt", "source", "bkt", key, id, 1, nil, CopyOptions{})
			return part.Info.ETag, err
		})},
	}
}

// fillAtEveryStep runs every write on 2+1, and lets the third drive fill up before each of its calls
// in turn. That drive then fails with the given kind, and responds later than the others. The result
// lists the acknowledged writes that are unreadable without the first drive.
func fillAtEveryStep(t *testing.T, kind errs.Kind) (lost []string) {
	s := newStack(t, stackOptions{drives: 3, prof: erasure.Profile{Data: 2, Parity: 1}, tune: func(c *Config) {
		c.CopyLimit = 1000
		c.ChunkSize = 32 << 10
		c.CacheBytes = -1
	}})
	s.bucketFor("bkt", Unversioned)
	source := body(2, 10_000)
	if _, err := s.put("bkt", "source", source, PutOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.annotate("source", "note", "text", AnnotationOptions{}); err != nil {
		t.Fatal(err)
	}

	for _, w := range dataWrites(source) {
		for step := int32(0); ; step++ {
			var calls atomic.Int32
			fault := func(num uint16, op string) error {
				if num != 3 || op == "accept" {
					return nil
				}
				time.Sleep(5 * time.Millisecond)
				if calls.Add(1) <= step {
					return nil
				}
				return errs.E("test", kind, "drive is full")
			}
			s.fault.Store(&fault)
			key := fmt.Sprintf("%s at step %d", w.name, step)
			want, err := w.write(s, key)
			time.Sleep(time.Minute) // Late calls finish.
			s.fault.Store(nil)

			s.down[1].Store(true)
			_, got, readErr := s.get("bkt", key, GetOptions{})
			s.down[1].Store(false)
			switch {
			case err == nil && !bytes.Equal(got, want):
				lost = append(lost, key)
			case err != nil && (!errs.Is(err, errs.Full) || !errs.Is(readErr, errs.NotFound)):
				t.Errorf("%s: got %v from the write and %v from a read, want Full and NotFound", key, err, readErr)
			}
			if calls.Load() <= step {
				if err != nil {
					t.Errorf("%s: the write failed although the drive has space: %v", key, err)
				}
				break
			}
		}
	}
	return lost
}

func TestAcknowledgedWritesSurviveAFailureBesideAFullDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if lost := fillAtEveryStep(t, errs.Full); len(lost) > 0 {
			t.Errorf("lost the acknowledged writes %q", lost)
		}
	})
}

// The planted bug treats the full drive like any other drive that fails.
func TestFullDriveThatCountsAsOfflineLosesWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := fillAtEveryStep(t, errs.Drive)
		for _, name := range []string{"inline shards", "one chunk", "three chunks", "import", "copy", "part", "copied part"} {
			if !slices.Contains(lost, name+" at step 0") {
				t.Errorf("the check missed the loss of %q, and found only %q", name, lost)
			}
		}
	})
}

func TestOnlyFullDrivesThatEndRedundancyRejectWrites(t *testing.T) {
	const full, outOfService, offline, hung = "full", "out of service", "offline", "hung"
	for _, c := range []struct {
		parity   uint8
		drives   []string // the state of the first drives
		rejected bool
	}{
		{parity: 1, drives: []string{full}, rejected: true},
		{parity: 1, drives: []string{outOfService}, rejected: true},
		{parity: 1, drives: []string{offline}},
		{parity: 1, drives: []string{hung}},
		{parity: 2, drives: []string{full}},
		{parity: 2, drives: []string{outOfService}},
		{parity: 2, drives: []string{full, outOfService}, rejected: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var state atomic.Pointer[[]string]
			state.Store(new([]string))
			is := func(num uint16, want string) bool {
				list := *state.Load()
				return int(num) <= len(list) && list[num-1] == want
			}
			s := newStack(t, stackOptions{drives: 2 + int(c.parity), prof: erasure.Profile{Data: 2, Parity: c.parity}, tune: func(c *Config) {
				c.CopyLimit = 1000
				c.OutOfRoom = func(num uint16) bool { return is(num, outOfService) }
			}})
			s.bucketFor("bkt", Unversioned)
			if _, err := s.put("bkt", "old", body(1, 20_000), PutOptions{}); err != nil {
				t.Fatal(err)
			}
			state.Store(&c.drives)
			for i, x := range c.drives {
				s.down[i+1].Store(x == offline || x == outOfService)
			}
			fault := func(num uint16, op string) error {
				if is(num, hung) && op == "prepare" {
					time.Sleep(5 * time.Second)
				}
				if is(num, full) && op != "accept" {
					return errs.E("test", errs.Full, "drive is full")
				}
				return nil
			}
			s.fault.Store(&fault)

			check := func(what string, err error) {
				if c.rejected && !errs.Is(err, errs.Full) || !c.rejected && err != nil {
					t.Errorf("%+v: %s: got %v", c, what, err)
				}
			}
			began := time.Now()
			// The first PUT has shards, so it waits for the full drive's report. A PUT with full copies
			// waits only for a drive that is known to be full (see metadata/fulldrives.go).
			for _, size := range []int{3000, 0, 100, 3001, 20_000} {
				_, err := s.putAtQuorum("bkt", fmt.Sprint(size), body(1, size), PutOptions{})
				check(fmt.Sprintf("a PUT of %d bytes", size), err)
			}
			if took := time.Since(began); took > s.meta.HedgeAfter {
				t.Errorf("%+v: the PUTs took %v, want at most %v", c, took, s.meta.HedgeAfter)
			}
			_, err := s.annotate("old", "note", "text", AnnotationOptions{})
			check("an annotation", err)
			_, err = s.put("bkt", "old", body(1, 10), PutOptions{Append: new(int64(20_000))})
			check("an append", err)

			if c.parity == 1 {
				if _, err := s.Delete(t.Context(), "bkt", "old", DeleteOptions{}); err != nil {
					t.Errorf("%+v: a DELETE failed: %v", c, err)
				}
			}
			time.Sleep(time.Minute) // Late calls finish.
		})
	}
}
