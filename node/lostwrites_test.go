package node_test

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The name and the values of the row are stored on drives, and must never change.
func TestStoredRollbackRow(t *testing.T) {
	fs := vfs.NewMem()
	paths := memPaths(t, fs, 2)
	s := openSet(t, fs, paths, nil)
	wantRow := func(num uint16, want string) {
		t.Helper()
		d, _ := s.Local(num)
		if got, err := d.Job(bg, "rolled-back"); err != nil || string(got) != want {
			t.Errorf("drive %d has the row %q (%v), want %q", num, got, err, want)
		}
		if got := s.Status()[num-1].LostWrites; got != (want == "detected") {
			t.Errorf("drive %d with the row %q reports lost writes: %v", num, want, got)
		}
	}
	first, _ := s.Local(1)
	if err := errors.Join(first.SetJob(bg, "rolled-back", []byte("detected")), s.MarkFormed(bg), s.Close(bg)); err != nil {
		t.Fatal(err)
	}

	s = openSet(t, fs, paths, nil)
	wantRow(2, "")
	s.AssumeRollback()
	s.StartSweeps()
	wantRow(1, "detected")
	wantRow(2, "acknowledged")

	if err := s.Release(bg, 1); err != nil {
		t.Fatal(err)
	}
	wantRow(1, "acknowledged")
}
