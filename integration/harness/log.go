package harness

import "sync"

// Log retains at least the last keptLog bytes of a process's output. The zero value is empty.
type Log struct {
	mu  sync.Mutex // guards buf
	buf []byte
}

const keptLog = 1 << 20

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf = append(l.buf, p...)
	if len(l.buf) > 2*keptLog {
		l.buf = append(l.buf[:0], l.buf[len(l.buf)-keptLog:]...)
	}
	return len(p), nil
}

func (l *Log) String() string { return l.Last(2 * keptLog) }

// Tail returns the end of the log, for failure messages.
func (l *Log) Tail() string { return l.Last(6000) }

// Last returns at most the last n bytes of the log.
func (l *Log) Last(n int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.buf) > n {
		return "…" + string(l.buf[len(l.buf)-n:])
	}
	return string(l.buf)
}

// Reset discards the output so far.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf = nil
}
