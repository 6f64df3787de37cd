package ops

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

func TestNewDrivePathMustBeWritable(t *testing.T) {
	path := t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(path), 0o755), os.Chmod(path, 0o555)); err != nil {
		t.Fatal(err)
	}
	set := &fakeSet{paths: []node.PathStatus{{Path: path}}}
	o := NewDrives(set, engine.Control{Control: testControl(t)}, disk.ID{}, func() {}, slog.New(slog.DiscardHandler))

	result := make(chan error)
	go func() {
		// Root can write anywhere, so this thread accesses files as another user. It ends with the goroutine.
		runtime.LockOSThread()
		const nobody = 65534
		_ = unix.Setfsuid(nobody) // The call has an effect only for root. The mode already stops any other user.
		_, err := o.CheckNew(t.Context(), path)
		result <- err
	}()
	if err := <-result; !errors.Is(err, os.ErrPermission) || !strings.Contains(errs.Public(err), "may not write") {
		t.Errorf("got %v, want a rejection", err)
	}
}
