package doctor

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
)

// WarningRepeats is the code of the finding that a process keeps logging a warning or an error.
const WarningRepeats = "WARNING_REPEATS"

const (
	// A message repeats if it was logged at least minRepeats times over at least minRepeatSpan.
	minRepeats    = 3
	minRepeatSpan = 2 * time.Minute
	// Occurrences within burstSpan count once, because one incident often affects several drives or requests.
	burstSpan = 10 * time.Second
	// maxRepeatGap is the longest pause within a series. The slowest retries are hourly.
	maxRepeatGap = 70 * time.Minute
	maxSeries    = 500 // limits the memory, because a few messages contain variable text
)

// Repeats turns each warning that a process logs repeatedly into a finding, unless logged.go gives a
// reason not to. The zero value is ready for concurrent use.
type Repeats struct {
	mu     sync.Mutex // guards series
	series map[string]*series
}

// series describes the occurrences of one message.
type series struct {
	first, last time.Time
	count       int
	counted     time.Time        // when count last grew
	gaps        [2]time.Duration // between the last three occurrences
}

// databasePrefix starts the messages of the database library, whose text can contain object keys.
const databasePrefix = "metadata database: "

// Record records that a warning or an error was logged.
func (r *Repeats) Record(now time.Time, message string) {
	if isExplained(message) {
		return
	}
	if strings.HasPrefix(message, databasePrefix) {
		message = databasePrefix + "..."
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.series[message]
	if s != nil && now.Sub(s.last) <= maxRepeatGap {
		s.gaps = [2]time.Duration{s.gaps[1], now.Sub(s.last)}
		s.last = now
		if now.Sub(s.counted) >= burstSpan {
			s.count++
			s.counted = now
		}
		return
	}
	if r.series == nil || len(r.series) >= maxSeries {
		r.series = map[string]*series{}
	}
	r.series[message] = &series{first: now, last: now, counted: now, count: 1}
}

// Reset discards all series. Call it during an outage, which causes many warnings and has its own finding.
func (r *Repeats) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.series = nil
}

// Findings returns a finding if messages are still repeating. A series has ended when the message has
// been absent for twice its recent interval, and another minute.
func (r *Repeats) Findings(now time.Time) []Finding {
	r.mu.Lock()
	defer r.mu.Unlock()
	var messages []string
	for message, s := range r.series {
		ended := now.Sub(s.last) > 2*min(s.gaps[0], s.gaps[1])+time.Minute
		if s.count >= minRepeats && s.last.Sub(s.first) >= minRepeatSpan && !ended {
			messages = append(messages, message)
		}
	}
	if len(messages) == 0 {
		return nil
	}
	slices.Sort(messages)
	return []Finding{RepeatedWarnings(messages)}
}

// RepeatedWarnings returns the finding for log messages. It has none of their fields, which can name keys.
func RepeatedWarnings(messages []string) Finding {
	return Finding{Code: WarningRepeats, Severity: Warning, Details: messages,
		Summary: "The server keeps logging " + english.Plural(len(messages), "warning", "") + ".",
		Branches: []Branch{branch(manual(Review, "Search the server's log for each of these messages. The log line names the cause, which you need to fix. "+
			"The finding clears when the messages have stopped."))}}
}

// Handler returns a log handler that records the warnings and errors, whatever the log level is, and
// passes all records on to next.
func (r *Repeats) Handler(next slog.Handler) slog.Handler { return repeatHandler{r, next} }

type repeatHandler struct {
	repeats *Repeats
	next    slog.Handler
}

func (h repeatHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || h.next.Enabled(ctx, level)
}

func (h repeatHandler) Handle(ctx context.Context, record slog.Record) error {
	if record.Level >= slog.LevelWarn && !isOverload(&record) {
		h.repeats.Record(record.Time, record.Message)
	}
	if !h.next.Enabled(ctx, record.Level) {
		return nil
	}
	return h.next.Handle(ctx, record)
}

// isOverload reports whether a record describes a request that was rejected with SlowDown. Any client can
// cause that, and the outages that also cause it have their own findings.
func isOverload(record *slog.Record) (found bool) {
	record.Attrs(func(a slog.Attr) bool {
		found = a.Key == "code" && a.Value.String() == "SlowDown"
		return !found
	})
	return found
}

func (h repeatHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return repeatHandler{h.repeats, h.next.WithAttrs(attrs)}
}

func (h repeatHandler) WithGroup(name string) slog.Handler {
	return repeatHandler{h.repeats, h.next.WithGroup(name)}
}
