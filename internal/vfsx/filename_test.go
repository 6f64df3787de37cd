package vfsx

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// replaceKeepingLink gives a file's name to a new file. The link count of the old file stays 1.
func replaceKeepingLink(path string) error {
	return errors.Join(os.Rename(path, path+".old"), os.WriteFile(path, nil, 0o600))
}

func TestGuardReportsAFileThatIsReplacedDuringItsSync(t *testing.T) {
	fsys := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync {
			return replaceKeepingLink(op.Path)
		}
		return nil
	}))
	for _, name := range []string{"000001.log", "000002.sst", "000003.blob", "MANIFEST-000004", "ostraka.MANIFEST-000004"} {
		var reported error
		g := NewGuard(fsys, func(_, _ string, _ bool, err error) { reported = err })
		err := WriteFile(g, filepath.Join(t.TempDir(), name), []byte("record"))
		failure := errors.Join(err, g.Tripped())
		if !errors.Is(failure, ErrReplaced) || !errors.Is(reported, ErrReplaced) {
			t.Errorf("%s: got the error %v and the report %v, want ErrReplaced for both", name, failure, reported)
		}
	}
}

func TestWriterCannotSyncAReplacedFile(t *testing.T) {
	for _, direct := range []bool{false, true} {
		dir := t.TempDir()
		path := filepath.Join(dir, "shard")
		w, err := NewFiles(vfs.Default, dir, direct).Create(path, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		if err := errors.Join(w.SyncData(), replaceKeepingLink(path)); err != nil {
			t.Fatal(err)
		}
		if err := w.SyncData(); !errors.Is(err, ErrReplaced) {
			t.Errorf("direct I/O %v: got %v, want ErrReplaced", direct, err)
		}
	}
}

func TestLogIsNotRestoredInAnotherDirectory(t *testing.T) {
	dir := t.TempDir()
	g := NewGuard(vfs.Default, func(string, string, bool, error) {})
	if err := WriteFile(g, filepath.Join(dir, "MANIFEST-000002"), []byte("record")); err != nil {
		t.Fatal(err)
	}
	f, err := g.Create(filepath.Join(dir, "000001.log"), WriteCategory)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Rename(dir, dir+".unmounted"), os.Mkdir(dir, 0o700), f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 || !IsNotExist(g.Tripped()) {
		t.Errorf("got the files %v (%v) and the fault %v, want no files and a missing log", entries, err, g.Tripped())
	}
}

// Overwriting the file imitates a FUSE mount on which an outdated copy has the same inode.
func TestReadingBackFindsACopyWithTheSameInode(t *testing.T) {
	for contents, want := range map[string]error{"one two three": nil, "one two ": ErrReplaced, "one two stale": ErrReplaced} {
		dir := t.TempDir()
		path := filepath.Join(dir, "pack")
		w, err := NewFiles(vfs.Default, dir, false).Create(path, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		w.(namedWriter).name.readsBack = true
		pieces := [][]byte{[]byte("one "), []byte("two "), []byte("three")}
		if err := errors.Join(WriteAll(w, pieces), os.WriteFile(path, []byte(contents), 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := w.SyncData(); !errors.Is(err, want) {
			t.Errorf("with %q under the name, got %v, want %v", contents, err, want)
		}
	}
}
