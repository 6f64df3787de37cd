package engine

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/node"
)

func TestOnlyUnplannedDriveLossesAreLoggedAsProblems(t *testing.T) {
	var log strings.Builder
	open := func(level slog.Level) *Drives {
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: level}))
		d, err := OpenDrives(t.Context(), []string{t.TempDir(), t.TempDir()}, node.Options{WatchEvery: -1, Logger: logger})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	// closeAndLog closes the drives first, so that nothing writes to the log concurrently.
	closeAndLog := func(d *Drives) string {
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		defer log.Reset()
		return log.String()
	}

	d := open(slog.LevelInfo)
	d.SetRetired(func(num uint16) bool { return num == 2 })
	d.Check()
	got := closeAndLog(d)
	if strings.Contains(got, "level=WARN") || strings.Contains(got, "level=ERROR") || !strings.Contains(got, "state=replaced") {
		t.Errorf("a planned removal logged the following, want only information:\n%s", got)
	}
	if n := strings.Count(got, "formatted"); n != 1 {
		t.Errorf("formatting two drives logged %d lines, want 1:\n%s", n, got)
	}

	d = open(slog.LevelWarn)
	d.Open()[0].Quarantine("a write failed", nil)
	d.Check()
	if got := closeAndLog(d); strings.Count(got, "\n") != 1 || !strings.Contains(got, `ERROR msg="drive went offline"`) {
		t.Errorf("a failure logged the following, want one error:\n%s", got)
	}
}
