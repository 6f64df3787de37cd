package serve

import (
	"bytes"
	"context"
	"io"
	"log/slog"
)

// journalLevels lists the log levels in ascending order, with the line prefixes that select their
// priorities in the journal. See sd-daemon(3), and SyslogLevelPrefix= in systemd.exec(5).
var journalLevels = [...]struct {
	level  slog.Level
	prefix string
}{
	{slog.LevelDebug, "<7>"},
	{slog.LevelInfo, "<6>"},
	{slog.LevelWarn, "<4>"},
	{slog.LevelError, "<3>"},
}

// journalIndex returns the index in journalLevels that applies to a level.
func journalIndex(level slog.Level) (index int) {
	for i, entry := range journalLevels {
		if level >= entry.level {
			index = i
		}
	}
	return index
}

// WithPriority returns a writer whose lines get the priority of a log level in the journal. w must
// lead to the journal, and each write must consist of whole lines.
func WithPriority(w io.Writer, level slog.Level) io.Writer {
	return prefixWriter{to: w, prefix: journalLevels[journalIndex(level)].prefix}
}

type prefixWriter struct {
	to     io.Writer
	prefix string
}

func (w prefixWriter) Write(lines []byte) (int, error) {
	var out []byte
	for line := range bytes.Lines(lines) {
		if line[0] != '\n' {
			out = append(out, w.prefix...)
		}
		out = append(out, line...)
	}
	if _, err := w.to.Write(out); err != nil {
		return 0, err
	}
	return len(lines), nil
}

// journalHandler passes each record to the handler that writes the prefix of its level.
type journalHandler [len(journalLevels)]slog.Handler

// newJournalHandler returns a handler that formats its records with the results of format. w must
// be safe for concurrent use.
func newJournalHandler(w io.Writer, format func(io.Writer) slog.Handler) slog.Handler {
	var h journalHandler
	for i, entry := range journalLevels {
		h[i] = format(WithPriority(w, entry.level))
	}
	return h
}

func (h journalHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h[journalIndex(level)].Enabled(ctx, level)
}

func (h journalHandler) Handle(ctx context.Context, r slog.Record) error {
	return h[journalIndex(r.Level)].Handle(ctx, r)
}

func (h journalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i := range h {
		h[i] = h[i].WithAttrs(attrs)
	}
	return h
}

func (h journalHandler) WithGroup(name string) slog.Handler {
	for i := range h {
		h[i] = h[i].WithGroup(name)
	}
	return h
}
