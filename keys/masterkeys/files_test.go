package masterkeys

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ostraka/ostraka/crypt"
)

func TestKeyFileIsCreatedOnceWithoutHardLinks(t *testing.T) {
	denyLink := func(oldname, newname string) error {
		return &os.LinkError{Op: "link", Old: oldname, New: newname, Err: syscall.EPERM}
	}
	dir := t.TempDir()
	path := filepath.Join(dir, FileName)
	first := crypt.NewKeyring(crypt.NewKey())
	if err := makeFile(path, first, denyLink); err != nil {
		t.Fatal(err)
	}

	second := crypt.NewKeyring(crypt.NewKey())
	if err := makeFile(path, second, denyLink); !errors.Is(err, os.ErrExist) {
		t.Errorf("creating the file again returned %v, want os.ErrExist", err)
	}
	if stored, err := os.ReadFile(path); err != nil || !bytes.Equal(stored, first.Encode()) {
		t.Errorf("the file does not contain the first keys (error: %v)", err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("the directory contains %v (error: %v), want only the key file", entries, err)
	}
}

// Containers that share a key file often run the server with the same PID.
func TestProcessesWithOnePIDDoNotShareATemporaryKeyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	errStopped := errors.New("the other process has stopped")
	linkAfterOtherProcess := func(oldname, newname string) error {
		stop := func(string, string) error { return errStopped }
		if err := makeFile(path, crypt.NewKeyring(crypt.NewKey()), stop); !errors.Is(err, errStopped) {
			t.Errorf("the other process got %v, want %v", err, errStopped)
		}
		return os.Link(oldname, newname)
	}

	ring := crypt.NewKeyring(crypt.NewKey())
	if err := makeFile(path, ring, linkAfterOtherProcess); err != nil {
		t.Fatal(err)
	}
	if stored, err := os.ReadFile(path); err != nil || !bytes.Equal(stored, ring.Encode()) {
		t.Errorf("the file does not contain the keys of its creator (error: %v)", err)
	}
}

func TestEmptyKeyFileIsRejectedWithAdvice(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	k := newPlane(1).process(t, 1, path)
	if err := k.Open(t.Context()); err == nil || !strings.Contains(err.Error(), "delete the file and start again") {
		t.Errorf("got %v, want advice for an interrupted first start", err)
	}
}
