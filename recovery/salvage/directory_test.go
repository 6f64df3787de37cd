package salvage

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func openTestDirectory(t *testing.T, dir string) *Directory {
	t.Helper()
	d, err := OpenDirectory(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// All objects have the same size and time, so only the name distinguishes them. To test a real
// case-insensitive file system, point TMPDIR at one.
func TestKeysThatDifferInCaseGetSeparateFiles(t *testing.T) {
	type object struct{ key, prefix string }
	objects := []object{
		{"Report.txt", "b/Report.txt"},
		{"report.txt", "_escaped/b/report.txt"},
		{"REPORT.TXT", "_conflicts/b/"},
		{"Photos/1", "b/Photos/1"},
		{"photos/2", "_escaped/b/photos+/2"},
		{"Photos/3", "b/Photos/3"},
		{"caf\u00e9", "b/caf\u00e9"},
		{"cafe\u0301", "_escaped/b/cafe\u0301"},
	}
	dir := t.TempDir()
	for run := range 2 {
		d := openTestDirectory(t, dir)
		if d.spellings == nil {
			var err error
			if d.spellings, err = loadSpellings(d.root); err != nil {
				t.Fatal(err)
			}
		}
		for _, o := range objects {
			content := digest(o.key)
			it := &item{id: o.key, Line: Line{Bucket: "b", Key: o.key, Size: int64(len(content)), Modified: time.Unix(1e9, 5e8)}}
			it.write = func(_ context.Context, w io.Writer, _, _ int64) error {
				_, err := io.WriteString(w, content)
				return err
			}
			if err := store(t.Context(), d, it); err != nil || !strings.HasPrefix(it.Path, o.prefix) {
				t.Errorf("run %d: %q is stored at %q (%v), want %q", run, o.key, it.Path, err, o.prefix)
			}
			if got, err := os.ReadFile(filepath.Join(dir, it.Path)); string(got) != content {
				t.Errorf("run %d: %q contains %q (%v), want %q", run, it.Path, got, err, content)
			}
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		slices.Reverse(objects) // The existing files decide, whatever the order of the second run.
	}
}

func TestCaseInsensitiveTargetIsDetected(t *testing.T) {
	for _, alias := range []string{"A\u00e9", "ae\u0301"} {
		dir := t.TempDir()
		// This file makes a lookup of the alias succeed on every file system.
		if err := os.WriteFile(filepath.Join(dir, partialPrefix+alias), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		d := openTestDirectory(t, dir)
		left, err := os.ReadDir(dir)
		if err := errors.Join(err, d.Close()); err != nil || d.spellings == nil || len(left) > 0 {
			t.Errorf("alias %q: detected %v, files left %v, error %v", alias, d.spellings != nil, left, err)
		}
	}
}

func TestRenameWithoutHardLinksNeverReplacesAFile(t *testing.T) {
	d := openTestDirectory(t, t.TempDir())
	err := errors.Join(d.root.Mkdir("b", 0o700), d.root.WriteFile("1", []byte("first"), 0o600),
		d.root.WriteFile("2", []byte("second"), 0o600), d.renameExclusive("1", "b/key"))
	if err != nil {
		t.Fatal(err)
	}
	if err := d.renameExclusive("2", "b/key"); !errors.Is(err, fs.ErrExist) {
		t.Errorf("second rename: %v, want fs.ErrExist", err)
	}
	got, err := d.root.ReadFile("b/key")
	if err := errors.Join(err, d.Close()); err != nil || string(got) != "first" {
		t.Errorf("the file contains %q (%v), want the first content", got, err)
	}
}

func TestForeignDirectoriesInTheTargetAreTolerated(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, ".Trashes"), 0); err != nil {
		t.Fatal(err)
	}
	_ = os.Mkdir(filepath.Join(dir, "latin-\xe9"), 0o700) // macOS rejects this name.
	d := openTestDirectory(t, dir)
	_, err := loadSpellings(d.root)
	if err := errors.Join(err, d.Close()); err != nil {
		t.Error(err)
	}
}
