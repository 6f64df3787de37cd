package node_test

import (
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/node"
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
	if err := s.AssumeRollback(bg); err != nil {
		t.Fatal(err)
	}
	wantRow(1, "detected")
	wantRow(2, "acknowledged")

	if err := s.Release(bg, 1); err != nil {
		t.Fatal(err)
	}
	wantRow(1, "acknowledged")
}

func TestAssumedRollbackWaitsOnlyForWorkingDrives(t *testing.T) {
	fs := vfs.NewMem()
	s := openSet(t, fs, memPaths(t, fs, 3), nil)
	canceled, cancel := context.WithCancel(bg)
	cancel()
	if err := s.AssumeRollback(canceled); err == nil {
		t.Error("AssumeRollback succeeded, although no drive has stored its row")
	}

	drives := s.Open()
	drives[0].Quarantine("a write failed", nil)
	drives[1].SetWritesHung(true)
	if err := s.AssumeRollback(bg); err != nil {
		t.Errorf("with a failed and a hung drive: %v", err)
	}
	drives[1].SetWritesHung(false)

	s.StartSweeps(node.NoRetention)
	s.Check()
	if err := s.Reopen(bg, "d1"); err != nil {
		t.Fatal(err)
	}
	for num := uint16(1); num <= 3; num++ {
		d, _ := s.Local(num)
		if got, err := d.Job(bg, "rolled-back"); err != nil || string(got) != "acknowledged" {
			t.Errorf("drive %d has the row %q (%v), want an acknowledged one", num, got, err)
		}
	}
}

func TestReplacementDoesNotAcknowledgeLostWrites(t *testing.T) {
	fs := vfs.NewMem()
	paths := memPaths(t, fs, 3)
	s := openSet(t, fs, paths[:2], nil)
	if err := errors.Join(s.Open()[0].SetJob(bg, "rolled-back", []byte("detected")), s.MarkFormed(bg), s.Close(bg)); err != nil {
		t.Fatal(err)
	}
	s = openSet(t, fs, paths, nil)
	if err := errors.Join(s.Retire(bg, 1), s.Adopt(bg, "d3", disk.Identity{Drive: disk.NewID(), Num: 3}), s.Close(bg)); err != nil {
		t.Fatal(err)
	}

	s = openSet(t, fs, paths, nil)
	for _, d := range s.Open() {
		scope := node.RetentionScope{Required: []node.JobReader{d}}
		if got, err := scope.Check(bg); got != node.RetainedForLostWrites || !s.Status()[d.Num()-1].LostWrites {
			t.Errorf("drive %d has the retention %v (%v), want it to report the lost writes", d.Num(), got, err)
		}
		if err := s.Release(bg, d.Num()); err != nil {
			t.Fatal(err)
		}
		if got, err := scope.Check(bg); got != node.NoRetention || err != nil {
			t.Errorf("after its release, drive %d has the retention %v (%v), want none", d.Num(), got, err)
		}
	}
}

func TestReplacementOfADriveThatNeverServedReportsNoLostWrites(t *testing.T) {
	paths := withRolledBackDrive(t)
	s := openSet(t, vfs.Default, paths, nil)
	node.NewWitness(bg, s)
	if err := s.Close(bg); err != nil {
		t.Fatal(err)
	}

	s = openSet(t, vfs.Default, paths, nil) // This start finds the row that the first one has stored.
	node.NewWitness(bg, s)
	if err := s.Retire(bg, 1); err != nil {
		t.Fatal(err)
	}
	for _, d := range s.Open() {
		if hasLost, err := node.HasLostWrites(bg, d); hasLost || err != nil {
			t.Errorf("drive %d reports lost writes: %v (%v), want none", d.Num(), hasLost, err)
		}
	}
}
