package conversion

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const probeFile = "/.minio.sys/tmp/probe"

// lastUsed returns a conversion of a drive on which MinIO last wrote, and last probed, the given time ago.
func lastUsed(t *testing.T, written, probed time.Duration) *Conversion {
	dir := t.TempDir()
	write(t, dir+probeFile, "")
	write(t, pathOf(dir, recordFile), "")
	for name, age := range map[string]time.Duration{"/.minio.sys": 24 * time.Hour, "/.minio.sys/tmp": written, probeFile: probed} {
		must(t, os.Chtimes(dir+name, time.Time{}, time.Now().Add(-age)))
	}
	return &Conversion{Settings: settings(dir), dirs: []string{dir}, log: slog.New(slog.DiscardHandler), reportStatus: func(string) {}}
}

// The process's clock is decades behind the file system's in these tests.
func TestWaitDependsOnTheLastWrite(t *testing.T) {
	for name, test := range map[string]struct{ written, probed, want time.Duration }{
		"left long enough ago":       {71 * time.Second, 71 * time.Second, 0},
		"scanner is not overdue yet": {60 * time.Second, time.Hour, busyQuietPeriod - 60*time.Second},
		"only the probe is recent":   {time.Hour, 10 * time.Second, idleQuietPeriod - 10*time.Second},
		"idle, and probes overdue":   {75 * time.Second, 40 * time.Second, 0},
		"reads since the last probe": {20 * time.Second, 5 * time.Second, busyQuietPeriod - 20*time.Second},
		"reads for a long time":      {55 * time.Second, 40 * time.Second, busyQuietPeriod - 55*time.Second},
		"too busy for probes":        {40 * time.Second, time.Hour, busyQuietPeriod - 40*time.Second},
		"written with a fast clock":  {-time.Hour, -time.Hour, busyQuietPeriod},
	} {
		c := lastUsed(t, test.written, test.probed)
		synctest.Test(t, func(t *testing.T) {
			started := time.Now()
			c.watch = c.newWriteWatch()
			c.watch.includeRecentWrites()
			must(t, c.awaitMinIOStop(t.Context()))
			took := time.Since(started)
			if took > test.want+time.Second || took < test.want-10*time.Second || (test.want == 0) != (took == 0) {
				t.Errorf("%s: the wait took %v, want %v", name, took, test.want)
			}
		})
	}
}

func TestWaitLastsWhileMinIOWrites(t *testing.T) {
	c := lastUsed(t, 0, 0)
	status := ""
	c.reportStatus = func(text string) { status = text }
	synctest.Test(t, func(t *testing.T) {
		c.watch = c.newWriteWatch()
		c.watch.includeRecentWrites()
		done := make(chan error)
		go func() { done <- c.awaitMinIOStop(t.Context()) }()
		for _, pause := range []time.Duration{15 * time.Second, 15 * time.Second, 61 * time.Second, 61 * time.Second} {
			select {
			case <-done:
				t.Fatalf("the wait has ended within a pause of %v", pause)
			case <-time.After(pause):
				must(t, os.Chtimes(c.dirs[0]+probeFile, time.Time{}, time.Now()))
			}
		}
		stopped := time.Now()
		must(t, <-done)
		if took := time.Since(stopped); took < busyQuietPeriod || took > busyQuietPeriod+time.Second {
			t.Errorf("the wait ended %v after the last write, want %v", took, busyQuietPeriod)
		}
	})
	if !strings.Contains(status, "Stop MinIO") || !strings.Contains(status, "Recreate") {
		t.Errorf("the status is %q, want the advice to stop MinIO", status)
	}
}

func TestDeletionFailsAtMinIOsNextProbe(t *testing.T) {
	c := lastUsed(t, 0, 0)
	synctest.Test(t, func(t *testing.T) {
		time.AfterFunc(15*time.Second, func() {
			if err := os.Chtimes(c.dirs[0]+probeFile, time.Time{}, time.Now()); err != nil {
				t.Error(err)
			}
		})
		wantError(t, c.newWriteWatch().confirmStopped(t.Context()), "MinIO is running")
	})
}

func TestChangeWithoutATemporaryFileOutdatesTheCopy(t *testing.T) {
	t.Parallel()
	c := served(t)
	if !c.isCopyCurrent(t.Context(), false) {
		t.Error("the copy of an unchanged volume is outdated")
	}
	addKey(t, c.dirs[0], "new")
	if c.isCopyCurrent(t.Context(), false) {
		t.Error("the copy is current without the new key")
	}
}
