package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/feature/drivewait"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/server/frontend"
)

func TestWaitingServerIsNotReadyAndCreatesNoStore(t *testing.T) {
	t.Parallel()
	drive := filepath.Join(t.TempDir(), "d1")
	mustSucceed(t, os.Mkdir(drive, 0o700))
	created := opened(t, nil, drive)
	store := created.drives.Cluster()
	mustClose(t, created)
	mustSucceed(t, os.Rename(drive, drive+".away"))

	cfg, err := config.Defaults(config.ServerRole)
	mustSucceed(t, err)
	cfg.Drives = []string{drive}
	cfg.Address = freeGossipAddress(t)
	cfg.ConsoleAddress = config.ConsoleOff
	cfg.AlertURLs = config.URLs{"http://127.0.0.1:1/"}
	cfg.NewStore = true // This would allow an empty directory to be formatted.
	wait := drivewait.New(func(string) {})
	defer wait.Close()
	// start makes one attempt. Each pause of the server runs one step, and the last one ends the wait.
	start := func(steps ...func()) (*Server, error) {
		wait.Sleep = func(context.Context, time.Duration) bool {
			if len(steps) == 0 {
				t.Error("the server is still waiting")
				return false
			}
			steps[0]()
			steps = steps[1:]
			return true
		}
		return NewSettings(cfg, new(slog.LevelVar), slog.New(slog.DiscardHandler)).Start(t.Context(), Process{DriveWait: wait})
	}
	probe := func(path string, status int, text string) {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+cfg.Address+path, nil)
		r, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Error(err)
			return
		}
		defer r.Body.Close()
		if got, _ := io.ReadAll(r.Body); r.StatusCode != status || !strings.Contains(string(got), text) {
			t.Errorf("%s returned %d %s, want %d and %q", path, r.StatusCode, got, status, text)
		}
	}
	mount := func() {
		if err := errors.Join(os.Remove(drive), os.Rename(drive+".away", drive)); err != nil {
			t.Errorf("the mount point is not empty: %v", err)
		}
	}

	_, err = start(func() {
		probe(frontend.LivePath, http.StatusOK, "live")
		probe(frontend.ReadyPath, http.StatusServiceUnavailable, drive+" is missing")
		probe("/bucket/key", http.StatusServiceUnavailable, "ServiceUnavailable")
		if err := os.Mkdir(drive, 0o700); err != nil {
			t.Error(err)
		}
	}, mount)
	if !errors.Is(err, drivewait.ErrStartAgain) {
		t.Fatalf("after the drive has returned, Start returned %v, want %v", err, drivewait.ErrStartAgain)
	}

	// The disk is unmounted again just before the next attempt.
	mustSucceed(t, os.Rename(drive, drive+".away"))
	mustSucceed(t, os.Mkdir(drive, 0o700))
	if _, err = start(mount); !errors.Is(err, drivewait.ErrStartAgain) {
		t.Fatalf("at an empty mount point, Start returned %v, want %v", err, drivewait.ErrStartAgain)
	}

	s, err := start()
	mustSucceed(t, err)
	defer func() { mustSucceed(t, s.Close()) }()
	if got := s.About().Cluster; got != store {
		t.Errorf("the server has the store %v, want %v", got, store)
	}
	if _, err := Start(t.Context(), Options{Drives: []string{drive + ".none"}}); !errs.Is(err, errs.Drive) {
		t.Errorf("an embedded server without its drive returned %v, want a drive error", err)
	}
}
