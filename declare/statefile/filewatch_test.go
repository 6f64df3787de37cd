package statefile

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ostraka/ostraka/internal/config"
)

func TestStateFileWatch(t *testing.T) {
	const state = "users: {ann: {keys: {ANN1: 'file:secret', ANN2: 'file:later', ANN3: 'env:SECRET', ANN4: 'file:pipe'}}}\n"
	write := func(name, text string) error { return os.WriteFile(name, []byte(text), 0o600) }
	for _, c := range []struct {
		name   string
		change func() error
		want   bool
	}{
		{"nothing", func() error { return nil }, false},
		{"another file", func() error { return write("other", "x") }, false},
		{"a pipe", func() error { return os.Chmod("pipe", 0o400) }, false},
		{"the state file", func() error { return write("state.yaml", state+"buckets: {photos: {}}\n") }, true},
		{"a removed state file", func() error { return os.Remove("state.yaml") }, true},
		{"a secret in place", func() error { return write("secret", "a longer secret") }, true},
		{"a secret that was missing", func() error { return write("later", "secret") }, true},
		{"a link, as in a Kubernetes volume", func() error { return errors.Join(os.Symlink("v2", "next"), os.Rename("next", "secret")) }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if err := errors.Join(write("state.yaml", state), write("v1", "secret-1"), write("v2", "secret-2"), os.Symlink("v1", "secret"),
				syscall.Mkfifo("pipe", 0o600)); err != nil {
				t.Fatal(err)
			}
			f, err := Read(&config.Server{Apply: "state.yaml"}, nil)
			if err != nil {
				t.Fatal(err)
			}
			if err := c.change(); err != nil {
				t.Fatal(err)
			}
			if first, second := f.watch.changed(), f.watch.changed(); first || second != c.want {
				t.Errorf("two polls report %v and %v, want false and %v", first, second, c.want)
			}
		})
	}
}

func TestFileWatchWaitsUntilWritesStop(t *testing.T) {
	name := filepath.Join(t.TempDir(), "state.yaml")
	var w fileWatch
	w.add(name)
	for size := range 5 {
		if err := os.WriteFile(name, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		if w.changed() {
			t.Fatalf("a file that is still growing is reported at %d bytes", size)
		}
	}
	if !w.changed() {
		t.Error("the finished file is not reported")
	}
}
