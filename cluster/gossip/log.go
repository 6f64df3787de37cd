package gossip

import (
	"bytes"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// serfLog forwards serf's log lines at debug level. A line that indicates a mismatched key is also
// logged as a warning, at most once an hour, because it explains why a node does not appear.
type serfLog struct {
	log *slog.Logger
	now func() time.Time

	mu     sync.Mutex // guards warned
	warned time.Time
}

const (
	maxLine   = 1024 // maximum bytes per line
	warnEvery = time.Hour
)

// foreignKey lists the messages that memberlist produces for a gossip key mismatch. They are
// matched as text because memberlist has no error value for this case. A match affects only
// logging.
var foreignKey = []string{"no installed keys could decrypt", "encryption is configured but remote state is not encrypted", "remote state is encrypted and"}

var fromAddress = regexp.MustCompile(`from=(\S+)`)

// Write logs one line.
func (l *serfLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(bytes.ToValidUTF8(line[:min(len(line), maxLine)], nil)))
	if wrongKey(text) {
		l.warn(text)
	}
	l.log.Debug(text)
	return len(line), nil
}

// wrongKey reports whether a message indicates a key mismatch.
func wrongKey(text string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(foreignKey, func(s string) bool { return strings.Contains(text, s) })
}

func (l *serfLog) warn(text string) {
	now := l.now()
	l.mu.Lock()
	suppressed := !l.warned.IsZero() && now.Sub(l.warned) < warnEvery
	if !suppressed {
		l.warned = now
	}
	l.mu.Unlock()
	if suppressed {
		return
	}
	from := "unknown"
	if m := fromAddress.FindStringSubmatch(text); m != nil {
		from = m[1]
	}
	l.log.Warn("rejected gossip encrypted with a different key: the sender belongs to another cluster or missed a key rotation", "from", from)
}
