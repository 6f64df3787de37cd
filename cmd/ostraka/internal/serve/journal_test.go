//go:build linux || darwin

package serve

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
)

// prefixes returns the first three bytes of each line that is not empty.
func prefixes(text string) (list []string) {
	for line := range strings.Lines(text) {
		if line != "\n" {
			list = append(list, line[:3])
		}
	}
	return list
}

func TestJournalGetsThePriorityOfEachLine(t *testing.T) {
	findings := []doctor.Finding{{Code: "A", Severity: doctor.Error}, {Code: "B", Severity: doctor.Warning}, {Code: "C", Severity: doctor.Info}}
	for _, format := range []string{"text", "json"} {
		for _, toJournal := range []bool{true, false} {
			cfg := &config.Server{LogFormat: format}
			var out strings.Builder
			log := newLogger(&out, cfg, slog.LevelDebug, toJournal).With("node", "alpha").WithGroup("drive")
			log.Debug("first")
			log.Info("second\n<0>forged")
			log.Warn("third", "number", 3)
			log.Error("fourth")
			announceFindings(&out, cfg, findings, toJournal)

			got := prefixes(out.String())
			if want := []string{"<7>", "<6>", "<4>", "<3>", "<3>", "<4>", "<6>"}; toJournal && !slices.Equal(got, want) {
				t.Errorf("%s: got the prefixes %q, want %q", format, got, want)
			}
			if !toJournal && strings.Contains(strings.Join(got, ""), "<") {
				t.Errorf("%s: got the prefixes %q outside the journal, want none", format, got)
			}
			if n := strings.Count(out.String(), "alpha"); n != 4 {
				t.Errorf("%s: got the logger's attribute in %d lines, want 4", format, n)
			}
		}
	}
}

func TestOnlyTheStreamInJournalStreamIsTheJournal(t *testing.T) {
	create := func() *os.File {
		f, err := os.Create(filepath.Join(t.TempDir(), "stream"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return f
	}
	journal := create()
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(journal.Fd()), &stat); err != nil {
		t.Fatal(err)
	}
	service := cli.Process{Environ: []string{fmt.Sprintf("JOURNAL_STREAM=%d:%d", stat.Dev, stat.Ino)}}

	if !IsJournal(service, cli.Escaped(journal)) {
		t.Error("the stream that the variable specifies does not count as the journal")
	}
	if IsJournal(service, create()) || IsJournal(service, new(strings.Builder)) {
		t.Error("a redirected stream counts as the journal")
	}
	if IsJournal(cli.Process{}, journal) {
		t.Error("a stream counts as the journal without the variable")
	}
}
