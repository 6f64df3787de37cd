package server

import (
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/tlsfiles"
)

// Settings holds the settings of a server. Some of them can change while it runs.
type Settings struct {
	level   *slog.LevelVar
	log     *slog.Logger
	pair    atomic.Pointer[tlsfiles.Pair] // nil without HTTPS
	current atomic.Pointer[config.Server]
	// nil until the server has opened its logs
	accessLog atomic.Pointer[accessLog]
	// signaled after a reload; nil if no goroutine is waiting for reloads
	reloaded atomic.Pointer[chan struct{}]
	problems doctor.LastingProblems
}

// NewSettings returns the settings for cfg. The server logs to log, and sets level to the
// configured log level.
func NewSettings(cfg *config.Server, level *slog.LevelVar, log *slog.Logger) *Settings {
	s := &Settings{level: level, log: log}
	s.Replace(cfg)
	return s
}

// Replace changes all settings. Call it only while no server is running with them.
func (s *Settings) Replace(cfg *config.Server) {
	s.current.Store(cfg)
	s.level.Set(cfg.Level())
	s.problems.Clear()
}

// Reload reads the settings again and applies those that can change at run time. It logs the
// changes that need a restart. If read fails, the settings stay unchanged.
func (s *Settings) Reload(read func() (*config.Server, error)) {
	if p := s.pair.Load(); p != nil {
		defer func() {
			cfg := s.current.Load()
			p.Read(cfg.TLSCert, cfg.TLSKey) // Reload the files even if their paths are unchanged.
		}()
	}
	given, err := read()
	if access := s.accessLog.Load(); err == nil && access != nil {
		err = access.configure(given)
	}
	s.problems.Update(doctor.SettingsFile, err != nil, doctor.InvalidSettings())
	if err != nil {
		s.log.Error("failed to reload the settings; keeping the current ones", "err", adminapi.Explain(err))
		return
	}
	was := s.current.Load()
	changed, later := config.Changes(was, given)
	next := *was
	next.LogLevel, next.ShutdownDelay, next.ShutdownTimeout, next.Apply = given.LogLevel, given.ShutdownDelay, given.ShutdownTimeout, given.Apply
	next.AccessLog = given.AccessLog
	next.AccessLogFormat = given.AccessLogFormat
	if was.TLS() == given.TLS() {
		next.TLSCert, next.TLSKey = given.TLSCert, given.TLSKey
	}
	s.current.Store(&next)
	s.level.Set(next.Level())
	s.log.Info("reloaded the settings", "changed", strings.Join(changed, ", "))
	if again := s.reloaded.Load(); again != nil {
		select {
		case *again <- struct{}{}:
		default: // A signal is already pending.
		}
	}
	s.problems.Update(doctor.PendingRestart, len(later) > 0, doctor.RestartNeeded(later))
	if len(later) > 0 {
		s.log.Warn("some changed settings take effect only after a restart", "settings", strings.Join(later, ", "))
	}
}
