package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// After the first drive is drained, commands can find the generated keys only on the added drives.
func TestAddedDriveGetsTheGeneratedRootKeys(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir()}
	first, err := tryOpen(t, testConfig(dirs[0]))
	mustSucceed(t, err)
	want := first.keys.Root.Current()
	mustClose(t, first)

	s := opened(t, nil, dirs...)
	// A failing first disk is a reason to add another one.
	mustSucceed(t, os.WriteFile(filepath.Join(dirs[0], rootkeys.FileName), []byte("damaged"), 0o600))
	_, err = s.newPlanner(slog.New(slog.DiscardHandler)).AddDrive(t.Context(), dirs[1], false)
	mustSucceed(t, err)
	awaitCondition(t, "the added drive to have the root keys", func() bool {
		got, _, _ := rootkeys.Read(dirs[1:])
		return got == want
	})
}

// stoppedAfterRotation returns the drives of a stopped server whose first drive has missed the
// rotation to the returned keys.
func stoppedAfterRotation(t *testing.T) (dirs []string, current rootkeys.Keys) {
	t.Helper()
	dirs = []string{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()}
	mustClose(t, opened(t, nil, dirs...))

	unmounted := filepath.Join(t.TempDir(), "disk")
	mustSucceed(t, os.Rename(dirs[0], unmounted))
	s := opened(t, nil, dirs...)
	_, err := s.keys.Root.Rotate(t.Context(), 0)
	mustSucceed(t, err)
	current = s.keys.Root.Current()
	mustClose(t, s)

	mustSucceed(t, os.RemoveAll(dirs[0]))
	mustSucceed(t, os.Rename(unmounted, dirs[0]))
	return dirs, current
}

// openedWithLog is like opened, and also returns a function that reads the server's log.
func openedWithLog(t *testing.T, dirs []string) (s *stack, readLog func() string) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	mustSucceed(t, err)
	log := slog.New(slog.NewTextHandler(file, nil))
	s, err = open(t.Context(), nil, testConfig(dirs...), nil, processInfo{}, resources.Limits{}, func(string) {}, log)
	mustSucceed(t, err)
	t.Cleanup(func() {
		mustClose(t, s)
		mustSucceed(t, file.Close())
	})
	return s, func() string {
		logged, err := os.ReadFile(file.Name())
		mustSucceed(t, err)
		return string(logged)
	}
}

func awaitNoStagedKeys(t *testing.T, dirs []string) {
	t.Helper()
	awaitCondition(t, "the removal of the staged keys", func() bool {
		_, name, _ := rootkeys.Staged(dirs)
		return name == ""
	})
}

// wantRootKeys waits until no keys are staged, and checks the keys of the server and of its drives.
func wantRootKeys(t *testing.T, s *stack, dirs []string, want rootkeys.Keys) {
	t.Helper()
	awaitNoStagedKeys(t, dirs)
	if got := s.keys.Root.Current(); got != want {
		t.Fatalf("the root keys are %v, want %v", got, want)
	}
	if got, _, err := rootkeys.Read(dirs); got != want {
		t.Fatalf("the drives have the keys %v (error %v), want %v", got, err, want)
	}
}

func TestRestartDiscardsStagedKeysOfADriveThatMissedARotation(t *testing.T) {
	t.Parallel()
	dirs, current := stoppedAfterRotation(t)
	outdated := rootkeys.Generate()
	mustSucceed(t, rootkeys.Stage(dirs[0], outdated))

	s, readLog := openedWithLog(t, dirs)
	wantRootKeys(t, s, dirs, current)
	if logged := readLog(); !strings.Contains(logged, outdated.Access) || strings.Contains(logged, outdated.Secret) {
		t.Errorf("the log must have the discarded access key %s, but not its secret:\n%s", outdated.Access, logged)
	}

	t.Log("an operator who has lost the current keys repeats the command")
	repeated := rootkeys.Generate()
	mustSucceed(t, rootkeys.Stage(dirs[0], repeated))
	wantRootKeys(t, s, dirs, repeated)
}

func TestRestartAdoptsStagedKeysOfACurrentDrive(t *testing.T) {
	t.Parallel()
	dirs, _ := stoppedAfterRotation(t)
	want := rootkeys.Generate()
	mustSucceed(t, rootkeys.Stage(dirs[0], rootkeys.Generate()))
	mustSucceed(t, rootkeys.Stage(dirs[1], want))
	wantRootKeys(t, opened(t, nil, dirs...), dirs, want)
}

// A client with stolen root keys must not be able to defeat `keys replace` by rotating them.
func TestRotationKeepsKeysThatWereStagedForARunningServer(t *testing.T) {
	t.Parallel()
	dirs := []string{t.TempDir()}
	s, readLog := openedWithLog(t, dirs)
	staged := rootkeys.Generate()
	mustSucceed(t, rootkeys.Stage(dirs[0], staged))
	if _, err := s.keys.Root.Rotate(t.Context(), 0); !errs.Is(err, errs.Stale) { // It races with the adoption.
		mustSucceed(t, err)
	}
	awaitNoStagedKeys(t, dirs)
	if logged := readLog(); !strings.Contains(logged, `"the root keys were replaced" access_key=`+staged.Access) {
		t.Errorf("the key %s was not adopted:\n%s", staged.Access, logged)
	}
}
