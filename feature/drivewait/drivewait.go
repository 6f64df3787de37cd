// Package drivewait keeps a standalone server up while none of its drives is usable, so that it can
// send an alert.
package drivewait

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/feature/alerts"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// ErrStartAgain is returned by the start of a server if a Wait has kept the server up, and the
// next attempt is due. The caller must load the settings again first, because the drives determine
// the compatibility mode, and with it the addresses and the root credentials.
var ErrStartAgain = errors.New("the drives may be usable again")

const (
	// surveyEvery is the interval at which missing drives are looked for.
	surveyEvery = time.Second
	// The delay between attempts to open a drive that is present grows to maxOpenDelay. If a database
	// is damaged, each attempt may read all of it, so the delay grows to maxDamagedDelay.
	maxOpenDelay    = 15 * time.Second
	maxDamagedDelay = 5 * time.Minute
)

// Wait keeps a standalone server with alert targets up while it can use none of its drives, so
// that it can send an alert. It spans all attempts to start. A cluster node does not wait, because the
// other nodes report its absence. A nil *Wait never waits.
type Wait struct {
	// Sleep pauses between attempts, like retry.Sleep. Tests replace it.
	Sleep func(context.Context, time.Duration) bool

	report   func(reason string)
	obstacle atomic.Pointer[doctor.Finding]

	mu       sync.Mutex // guards the fields below
	failures int        // the attempts that the drives have made fail
	alerts   *alerts.Service
	stop     func() // ends alerts, and waits for it
}

// New returns a Wait, which the caller must close. While the server is waiting, report
// is called with the reason, at least every five minutes unless a disk hangs. It is called with ""
// when the wait ends.
func New(report func(reason string)) *Wait {
	return &Wait{report: report, Sleep: retry.Sleep}
}

// Close stops sending alerts about the drives.
func (w *Wait) Close() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.alerts != nil {
		w.stop()
		w.report("")
	}
	w.alerts = nil
}

// ReportHung sends an alert if the start remains blocked by the drives at these paths.
func (w *Wait) ReportHung(cfg *config.Server, paths []string, log *slog.Logger) {
	if targets, err := alerts.ReadTargets(&cfg.Alerts); err == nil {
		w.NewAttempt(cfg, targets, func(string) {}, log).AnnounceHung(paths)
	}
}

// ForbidsFormat reports whether the server has waited for the drives of an existing store. An empty
// directory that appears afterward is a mount point, and must not become a new store.
func (w *Wait) ForbidsFormat() bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failures > 0
}

// StartupAlerts returns the service that reports the wait, or nil if there is none.
func (w *Wait) StartupAlerts() *alerts.Service {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.alerts
}

// Attempt is one attempt of a server that may wait for its drives. Its methods do nothing if it
// is nil.
type Attempt struct {
	*Wait
	cfg       *config.Server
	targets   *alerts.Targets
	setReason func(string) // sets the reason that readiness probes report
	log       *slog.Logger
}

// NewAttempt starts an attempt. It returns nil if a server with these settings must not wait.
func (w *Wait) NewAttempt(cfg *config.Server, targets *alerts.Targets, setReason func(string), log *slog.Logger) *Attempt {
	receivers, _ := targets.Count()
	if w == nil || cfg.InCluster() || len(cfg.Drives) == 0 || receivers == 0 {
		return nil
	}
	return &Attempt{Wait: w, cfg: cfg, targets: targets, setReason: setReason, log: log}
}

// AwaitResponse returns once the drive directories respond, and reports them if they hang.
func (a *Attempt) AwaitResponse(ctx context.Context) error {
	if a == nil {
		return nil
	}
	_, err := a.survey(ctx)
	return err
}

func (a *Attempt) survey(ctx context.Context) (machine.Survey, error) {
	return machine.NewMarkers(a.cfg, a.log).Survey(ctx, func(late []string) {
		machine.LogWaiting(a.log)(late)
		a.AnnounceHung(late)
	})
}

// AnnounceHung announces that the drives at these paths block the start.
func (a *Attempt) AnnounceHung(paths []string) {
	if a != nil {
		a.Announce(doctor.BlockedStart(doctor.DisksHung, paths))
	}
}

// Announce publishes why the server cannot start. The alert follows if the wait lasts.
func (a *Attempt) Announce(x doctor.Finding) {
	a.obstacle.Store(&x)
	a.setReason(x.Summary)
	a.report(x.Summary)

	a.mu.Lock()
	defer a.mu.Unlock()
	if a.alerts != nil {
		return
	}
	c := alerts.Config{Settings: &a.cfg.Alerts, Targets: a.targets, Name: cmp.Or(alerts.ConfiguredName(a.cfg, true), "server"), Logger: a.log}
	service := alerts.NewForStartup(c, func() doctor.Finding { return *a.obstacle.Load() })
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { service.Run(ctx) })
	a.alerts = service
	a.stop = func() {
		cancel()
		running.Wait()
	}
}

// WaitAfter takes the error of the attempt. If the drives have caused it, WaitAfter calls rejectRequests,
// and returns ErrStartAgain when the next attempt is due. Otherwise it returns the error.
func (a *Attempt) WaitAfter(ctx context.Context, cause error, rejectRequests func()) error {
	if a == nil || ctx.Err() != nil {
		return cause
	}
	found, err := a.survey(ctx)
	if err != nil {
		return err
	}
	found.HadStore = found.HadStore || a.ForbidsFormat()
	if !found.Explains(cause) {
		return cause
	}

	rejectRequests()
	a.log.Error("the server cannot start without a usable drive; waiting for one, because alerts are configured", "err", adminapi.Explain(cause))
	delay := a.recordFailure(found, cause)
	for {
		a.Announce(doctor.BlockedStart(troubleOf(found, cause), a.cfg.Drives))
		if !a.Sleep(ctx, delay) {
			return errs.Wrap("server", ctx.Err())
		}
		if found, err = a.survey(ctx); err != nil {
			return err
		}
		if found.HasDrive {
			return ErrStartAgain
		}
		delay = surveyEvery
	}
}

// recordFailure counts a failed attempt, and returns the delay until the drives are examined again.
func (w *Wait) recordFailure(found machine.Survey, cause error) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures++
	if !found.HasDrive {
		return surveyEvery
	}
	delays := retry.Backoff{First: surveyEvery, Max: maxOpenDelay}
	if machine.HasDamagedDatabase(cause) {
		delays.Max = maxDamagedDelay
	}
	return delays.Delay(w.failures)
}

func troubleOf(found machine.Survey, cause error) doctor.DriveTrouble {
	switch {
	case found.HasDrive && (vfsx.NoRoom(cause) || errs.Is(cause, errs.Full)):
		return doctor.DisksFull
	case found.HasDrive || found.Unreadable:
		return doctor.DisksFailed
	}
	return doctor.DisksMissing
}
