package server

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/logfile"
	"github.com/ostraka/ostraka/s3api"
	"github.com/ostraka/ostraka/s3api/accesslog"
)

// accessLog is the access log of a process. A reload can enable, redirect or disable it.
type accessLog struct {
	stdout  io.Writer
	log     *slog.Logger
	enabled atomic.Bool // lets requests skip the lock while there is no log

	changing sync.Mutex // serializes configure and close, and guards the next three fields
	name     string
	format   string
	closed   bool

	mu         sync.RWMutex    // guards the fields below
	buffer     *logfile.Buffer // nil if disabled
	lines      *accesslog.Log
	lostBefore uint64 // by previous buffers
}

// configure applies the settings of the access log. If it fails, the current log continues.
func (a *accessLog) configure(cfg *config.Server) error {
	a.changing.Lock()
	defer a.changing.Unlock()
	if a.closed || cfg.AccessLog == a.name && cfg.AccessLogFormat == a.format {
		return nil
	}

	var next *logfile.Buffer
	if cfg.AccessLog != "" {
		file, err := openLogFile("access-log", cfg.AccessLog, a.stdout)
		if err != nil {
			return err
		}
		next = logfile.NewBuffer(file, a.reportDropped)
	}
	a.name = cfg.AccessLog
	a.format = cfg.AccessLogFormat
	_ = a.replace(next) // The previous buffer reports the lines that it could not write.
	return nil
}

func (a *accessLog) reportDropped(err error, lines uint64) {
	a.log.Error("dropped access log lines", "lines", lines, "err", err)
}

// replace sends new lines to next, which may be nil, and closes the previous buffer.
func (a *accessLog) replace(next *logfile.Buffer) error {
	a.mu.Lock()
	previous := a.buffer
	var counted uint64
	if previous != nil {
		counted = previous.Lost()
	}
	a.lostBefore += counted
	a.buffer = next
	a.lines = accesslog.New(next, a.format == "json")
	a.enabled.Store(next != nil)
	a.mu.Unlock()
	if previous == nil {
		return nil
	}

	err := previous.Close() // This can take seconds, so requests must not wait for it.
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lostBefore += previous.Lost() - counted
	return err
}

// isEnabled reports whether requests are logged. It accepts nil.
func (a *accessLog) isEnabled() bool { return a != nil && a.enabled.Load() }

// Observe implements s3api.Observer.
func (a *accessLog) Observe(ctx context.Context, r *s3api.Record) {
	if !a.isEnabled() {
		return
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	if a.buffer != nil {
		a.lines.Observe(ctx, r)
	}
}

// lost returns how many lines were dropped since the process started.
func (a *accessLog) lost() uint64 {
	a.mu.RLock()
	defer a.mu.RUnlock()
	if a.buffer == nil {
		return a.lostBefore
	}
	return a.lostBefore + a.buffer.Lost()
}

// problem returns why lines cannot be written now, or nil.
func (a *accessLog) problem() error {
	a.mu.RLock()
	defer a.mu.RUnlock()
	if a.buffer == nil {
		return nil
	}
	return a.buffer.Problem()
}

// close flushes the log, and disables it permanently.
func (a *accessLog) close() error {
	a.changing.Lock()
	defer a.changing.Unlock()
	a.closed = true
	return a.replace(nil)
}
