package vfsx

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var errReplaceFault = errors.New("injected fault")

// recordingFS records the operations of a replacement, and fails one of them.
type recordingFS struct {
	replaceFS
	fail  string // the operation to fail, or "short write"
	ops   []string
	after func() // If set, it is called after each operation.
}

func (r *recordingFS) do(op string, f func() error) error {
	r.ops = append(r.ops, op)
	if r.after != nil {
		defer r.after()
	}
	if op == r.fail {
		return errReplaceFault
	}
	return f()
}

func (r *recordingFS) create(name string) (syncedFile, error) {
	file := &recordingFile{fs: r}
	err := r.do("create", func() (err error) {
		file.file, err = r.replaceFS.create(name)
		return err
	})
	return file, err
}

func (r *recordingFS) rename(from, to string) error {
	return r.do("rename", func() error { return r.replaceFS.rename(from, to) })
}

func (r *recordingFS) syncParent(name string) error {
	return r.do("sync directory", func() error { return r.replaceFS.syncParent(name) })
}

type recordingFile struct {
	fs   *recordingFS
	file syncedFile
}

func (f *recordingFile) Write(p []byte) (n int, err error) {
	if f.fs.fail == "short write" {
		p = p[:1]
	}
	err = f.fs.do("write", func() (err error) {
		n, err = f.file.Write(p)
		return err
	})
	return n, err
}

func (f *recordingFile) Sync() error { return f.fs.do("sync", f.file.Sync) }

func (f *recordingFile) Close() error {
	err := f.file.Close()
	return f.fs.do("close", func() error { return err })
}

func TestReplaceStopsAtEachFailure(t *testing.T) {
	all := []string{"create", "write", "sync", "close", "rename", "sync directory"}
	for _, c := range []struct {
		fail    string
		ops     []string
		err     error
		content string
	}{
		{"nothing", all, nil, "new"},
		{"create", all[:1], errReplaceFault, "old"},
		{"write", []string{"create", "write", "close"}, errReplaceFault, "old"},
		{"short write", []string{"create", "write", "close"}, io.ErrShortWrite, "old"},
		{"sync", all[:4], errReplaceFault, "old"},
		{"close", all[:4], errReplaceFault, "old"},
		{"rename", all[:5], errReplaceFault, "old"},
		{"sync directory", all, errReplaceFault, "new"},
	} {
		t.Run(c.fail, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
				t.Fatal(err)
			}

			fsys := &recordingFS{replaceFS: osFS{createPrivate}, fail: c.fail}
			if err := replace(fsys, path, path+osTempSuffix, []byte("new")); !errors.Is(err, c.err) {
				t.Errorf("got the error %v, want %v", err, c.err)
			}
			if !slices.Equal(fsys.ops, c.ops) {
				t.Errorf("got the operations %q, want %q", fsys.ops, c.ops)
			}
			if got, err := os.ReadFile(path); err != nil || string(got) != c.content {
				t.Errorf("the file contains %q (%v), want %q", got, err, c.content)
			}
			if _, err := os.Stat(path + osTempSuffix); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("Stat of the temporary file returned %v, want it removed", err)
			}
		})
	}
}

func TestReplaceSurvivesACrashAfterEachOperation(t *testing.T) {
	mem := vfs.NewCrashableMem()
	if err := ReplaceFile(mem, "/file", []byte("old")); err != nil {
		t.Fatal(err)
	}

	var contents []string
	fsys := &recordingFS{replaceFS: driveFS{mem}}
	fsys.after = func() {
		got, err := ReadFile(mem.CrashClone(vfs.CrashCloneCfg{}), "/file", 100)
		if err != nil {
			t.Errorf("after %q and a crash: %v", fsys.ops, err)
		}
		contents = append(contents, string(got))
	}
	if err := replace(fsys, "/file", "/file"+TempSuffix, []byte("new")); err != nil {
		t.Fatal(err)
	}

	want := []string{"old", "old", "old", "old", "old", "new"}
	if !slices.Equal(contents, want) {
		t.Errorf("crashes after %q leave %q, want %q", fsys.ops, contents, want)
	}
}

func TestReplacedFilesHaveTheirPermissions(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no permission bits")
	}
	for _, c := range []struct {
		name  string
		store func(path, text string) error
		want  fs.FileMode
	}{
		{"Store", func(path, text string) error { return Store(path, []byte(text), 0o400) }, 0o400},
		{"StorePrivate", StorePrivate, 0o600},
		{"ReplacePrivate", ReplacePrivate, 0o640},
	} {
		t.Run(c.name, func(t *testing.T) {
			// Both the old file and a leftover temporary file are open to all users.
			path := filepath.Join(t.TempDir(), "file")
			for _, name := range []string{path, path + osTempSuffix} {
				if err := errors.Join(os.WriteFile(name, []byte("old content"), 0o600), os.Chmod(name, 0o666)); err != nil {
					t.Fatal(err)
				}
			}

			if err := c.store(path, "new"); err != nil {
				t.Fatal(err)
			}
			info, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			if got := info.Mode().Perm(); got != c.want {
				t.Errorf("got the mode %#o, want %#o", got, c.want)
			}
			if got, err := os.ReadFile(path); err != nil || string(got) != "new" {
				t.Errorf("the file contains %q (%v), want \"new\"", got, err)
			}
		})
	}
}
