package server

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOnlyAChangedProgramNeedsARestart(t *testing.T) {
	if isProgramReplaced() {
		t.Error("the test binary counts as replaced")
	}

	install := func(text string, built int64) string {
		path := filepath.Join(t.TempDir(), "ostraka")
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Unix(built, 0)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	running := install("old", 1000)
	for _, c := range []struct {
		name, installed string
		want            bool
	}{
		{"reinstalled", install("old", 1000), false},
		{"removed", running + ".missing", false},
		{"another size", install("newer", 1000), true},
		{"another time", install("new", 2000), true},
	} {
		if got := filesDiffer(running, c.installed); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
