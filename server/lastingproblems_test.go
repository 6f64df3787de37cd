package server

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/retry"
)

func TestProblemsThatAreLoggedOnceLastUntilTheyAreFixed(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	mustSucceed(t, err)
	defer taken.Close()
	file := filepath.Join(t.TempDir(), "state.yaml")
	write := func(text string) {
		mustSucceed(t, os.WriteFile(file+".new", []byte(text), 0o600))
		mustSucceed(t, os.Rename(file+".new", file))
	}
	const valid = "buckets: {one: {}}"
	write(valid)
	environ := []string{"OSTRAKA_ADDRESS=127.0.0.1:0", "OSTRAKA_SHUTDOWN_DELAY=0s", "OSTRAKA_APPLY=" + file,
		"OSTRAKA_CONSOLE_ADDRESS=" + taken.Addr().String()}
	cfg, _, err := config.Load(config.Sources{Args: []string{t.TempDir()}, Inspect: InspectDrives, Environ: environ})
	mustSucceed(t, err)
	set := NewSettings(cfg, new(slog.LevelVar), slog.New(slog.DiscardHandler))
	s, err := set.Start(t.Context(), Process{})
	mustSucceed(t, err)
	defer func() { mustSucceed(t, s.Close()) }()

	reload := func(next *config.Server, err error) { set.Reload(func() (*config.Server, error) { return next, err }) }
	await := func(obstacles int, findings ...doctor.Finding) {
		t.Helper()
		want := []string{doctor.ConsoleDisabled(true).Summary}
		for _, f := range findings {
			want = append(want, f.Summary)
		}
		slices.Sort(want)
		for deadline := time.Now().Add(time.Minute); ; {
			var got []string
			for _, f := range s.Findings(t.Context()) {
				if f.Code == doctor.ConfigNotApplied {
					got = append(got, f.Summary)
				}
			}
			slices.Sort(got)
			reasons := startObstacles(s.stack, cfg)
			if slices.Equal(got, want) && len(reasons) == obstacles {
				return
			}
			if time.Now().After(deadline) || !retry.Sleep(t.Context(), 50*time.Millisecond) {
				t.Fatalf("got %q and the obstacles %q, want %q and %d obstacles", got, reasons, want, obstacles)
			}
		}
	}
	await(0)

	reload(nil, errors.New("unknown key"))
	await(1, doctor.InvalidSettings())
	changed := *cfg
	changed.Region = "elsewhere"
	reload(&changed, nil)
	await(0, doctor.RestartNeeded(nil))

	write("buckets: [")
	reload(cfg, nil)
	await(1, doctor.InvalidStateFile())
	write("users: {ann: {policies: [missing]}}")
	reload(cfg, nil)
	await(0, doctor.UnappliedState())
	write(valid)
	reload(cfg, nil)
	await(0)
}
