package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/node"
)

// withRolledBackDrive returns the paths of three drives. The first was restored from a snapshot, and
// its current copy has the suffix ".current".
func withRolledBackDrive(t *testing.T) (paths []string) {
	root := t.TempDir()
	for _, name := range []string{"d1", "d2", "d3"} {
		paths = append(paths, filepath.Join(root, name))
		if err := os.Mkdir(filepath.Join(root, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	run := func() error {
		s := openSet(t, vfs.Default, paths, nil)
		node.NewWitness(bg, s).Advance(bg, true)
		return errors.Join(s.MarkFormed(bg), s.Close(bg))
	}
	d := paths[0]
	if err := errors.Join(run(), os.CopyFS(d+".old", os.DirFS(d)), run(), os.Rename(d, d+".current"), os.Rename(d+".old", d)); err != nil {
		t.Fatal(err)
	}
	return paths
}

func wantStates(t *testing.T, s *node.Set, want string) {
	t.Helper()
	s.Check()
	if got := states(s); got != want {
		t.Fatalf("the drives are %s, want %s", got, want)
	}
}

func TestLateDriveRevealsARollback(t *testing.T) {
	paths := withRolledBackDrive(t)
	if err := errors.Join(os.Rename(paths[1], paths[1]+".off"), os.Rename(paths[2], paths[2]+".off")); err != nil {
		t.Fatal(err)
	}
	s := openSet(t, vfs.Default, paths, nil)
	w := node.NewWitness(bg, s)
	for range 3 { // The ceiling of the restored drive overtakes the recorded one.
		s.RaiseCeilings(bg, true)
	}
	if err := errors.Join(os.Rename(paths[1]+".off", paths[1]), os.Rename(paths[2]+".off", paths[2])); err != nil {
		t.Fatal(err)
	}
	s.Check()
	if _, ok := s.Replica(1); ok {
		t.Fatal("the restored drive can vote together with the drives that know of its rollback")
	}
	wantStates(t, s, "d1=quarantined d2=open d3=open")
	w.Advance(bg, false)
	if err := s.Close(bg); err != nil {
		t.Fatal(err)
	}

	s = openSet(t, vfs.Default, paths, nil)
	node.NewWitness(bg, s)
	wantStates(t, s, "d1=quarantined d2=open d3=open")
}

func TestStartWithOneDriveDoesNotHideARollback(t *testing.T) {
	paths := withRolledBackDrive(t)
	s := openSet(t, vfs.Default, paths[:1], nil)
	node.NewWitness(bg, s).Advance(bg, true)
	if err := s.Close(bg); err != nil {
		t.Fatal(err)
	}
	s = openSet(t, vfs.Default, paths, nil)
	node.NewWitness(bg, s)
	wantStates(t, s, "d1=quarantined d2=open d3=open")
}

func TestRestoredDrivesThatRanAloneAreDetected(t *testing.T) {
	var paths []string
	for range 4 {
		paths = append(paths, filepath.Join(t.TempDir(), "drive"))
		if err := os.Mkdir(paths[len(paths)-1], 0o700); err != nil {
			t.Fatal(err)
		}
	}
	run := func(paths []string) error {
		s := openSet(t, vfs.Default, paths, nil)
		w := node.NewWitness(bg, s)
		w.Advance(bg, true)
		w.Advance(bg, true)
		return errors.Join(s.MarkFormed(bg), s.Close(bg))
	}
	a, b := paths[0], paths[1]
	if err := errors.Join(run(paths), os.CopyFS(a+".old", os.DirFS(a)), os.CopyFS(b+".old", os.DirFS(b)), run(paths),
		os.RemoveAll(a), os.RemoveAll(b), os.Rename(a+".old", a), os.Rename(b+".old", b), run(paths[:2]), run(paths[:2])); err != nil {
		t.Fatal(err)
	}
	s := openSet(t, vfs.Default, paths, nil)
	node.NewWitness(bg, s)
	wantStates(t, s, "drive=quarantined drive=quarantined drive=open drive=open")
}

// The control plane of a server that was just expanded into a cluster has no ceilings.
func TestRollbackIsRememberedInACluster(t *testing.T) {
	paths := withRolledBackDrive(t)
	s := openSet(t, vfs.Default, paths, nil)
	node.NewWitness(bg, s)
	s.SetCeilings(func(uint16) uint64 { return 0 })
	if err := s.Reopen(bg, paths[0]); err == nil {
		t.Fatal("the restored drive was reopened")
	}

	if err := errors.Join(os.RemoveAll(paths[0]), os.Rename(paths[0]+".current", paths[0]), s.Reopen(bg, paths[0])); err != nil {
		t.Fatalf("the current copy of the drive: %v", err)
	}
	wantStates(t, s, "d1=open d2=open d3=open")
}
