// Package work provides the infrastructure that all background jobs share:
//
//   - Env (env.go): access to records and drives, settings, and persistent job state
//   - BoundedDrives (drives.go): a timeout on every call to a drive
//   - Pace (pace.go): one rate limiter for all jobs, which yields to requests
//   - loops that run periodically and on request (loop.go)
//   - helpers that list a register's data and locate its shards (records.go)
//
// It contains no policy of its own.
package work

import (
	"context"
	"encoding/json"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/internal/window"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Buckets looks up bucket epochs and cleans up after deletions. object.Store implements it.
type Buckets interface {
	BucketEpoch(ctx context.Context, id uint64) (epoch uint64, ok bool, err error)
	// ResumeDeletions resumes interrupted bucket deletions. It is called once per pass.
	ResumeDeletions(ctx context.Context) error
	// DropParts drops part registers of an upload whose object was deleted.
	DropParts(ctx context.Context, bucket uint64, key []byte, upload metadata.UploadID, numbers []int) error
	// ClearPart releases a part's replaced data if its upload is completed and does not use that data.
	ClearPart(ctx context.Context, part metadata.Address) error
}

// Env is the environment that all background jobs share: records, drives, the rate limiter and the
// settings.
type Env struct {
	*BoundedDrives
	Meta    *metadata.Client
	Layout  func() *placement.Layout // the current layout; nil until the first is applied
	Buckets Buckets
	Coders  *erasure.Coders
	Logger  *slog.Logger
	Now     func() time.Time
	// Retired reports whether a drive is permanently out of service, even if it is still in the
	// layout.
	Retired func(num uint16) bool
	// CheckClock is optional. Use the Clock method.
	CheckClock func() wallclock.Status
	// NameOfBucket is optional. Use the BucketName method.
	NameOfBucket func(id uint64) string
	// AcceptedLosses is optional. Use the Losses method.
	AcceptedLosses func() Losses
	// Changed is optional. Use the NextChange method.
	Changed func() <-chan struct{}
	// PlanOpen reports whether any process is executing a layout plan. Replacing reports whether a
	// local drive is replacing another. Work that depends on partition membership waits until both
	// are false.
	PlanOpen, Replacing func() bool
	// Concurrency is the number of registers processed at a time.
	Concurrency int
	// Page is the number of rows per drive that one step of a register walk reads.
	Page int
	// Every is the interval between untriggered runs.
	Every time.Duration
	// Grace is how long overwritten or deleted data is kept for readers. OrphanAge is the age after
	// which a write can no longer be in flight.
	Grace, OrphanAge time.Duration

	Pace *Pace
	// AskPass requests a repair pass. AskJobs requests a run of the jobs. AskUpkeep requests a run
	// of the other maintenance, which includes comparing drives that came back online with the
	// other drives.
	AskPass, AskJobs, AskUpkeep Signal
	// Came is true if a drive has come back online and has not been processed yet. The drive may be
	// unusable until then, so maintenance walks pause to let that processing run first.
	Came atomic.Bool

	mu       sync.Mutex // guards the fields below
	settings health.Settings
	ended    []health.Job // newest first
	window   *window.Window
	warnings map[string]windowWarning
}

// Settings returns the current settings.
func (e *Env) Settings() health.Settings {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.settings
}

// Configure changes the settings.
func (e *Env) Configure(s health.Settings) {
	parsed, err := window.Parse(s.Window)
	if err != nil {
		e.Logger.Error("ignoring the maintenance window; periodic work runs at any time", "err", err)
	}
	e.mu.Lock()
	if s != e.settings {
		e.settings, e.window, e.warnings = s, parsed, map[string]windowWarning{}
	}
	e.mu.Unlock()
	e.Pace.setRate(s.Rate)
}

// Paused reports whether repairs, rebuilds and checks are paused.
func (e *Env) Paused() bool { return e.Settings().Paused }

// EndJob records a finished job for the status.
func (e *Env) EndJob(j health.Job) {
	e.mu.Lock()
	defer e.mu.Unlock()
	list := append([]health.Job{j}, e.ended...)
	e.ended = list[:min(len(list), maxEnded)]
}

const maxEnded = 8

// Ended returns the most recently finished jobs, newest first. The caller must not modify the
// slice.
func (e *Env) Ended() []health.Job {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ended
}

// Load reads a job's saved state into v. If the state is missing or cannot be decoded, it returns
// nil and the job starts over.
func (e *Env) Load(ctx context.Context, d node.Drive, name string, v any) error {
	b, err := d.Job(ctx, name)
	if errs.Is(err, errs.Corrupt) || err == nil && len(b) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, v); err != nil {
		e.Logger.Warn("failed to read a job's saved progress; restarting the job", "drive", d.Num(), "job", name, "err", err)
	}
	return nil
}

// Save stores a job's state on a drive.
func Save(ctx context.Context, d node.Drive, name string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return errs.As("work.save", errs.Internal, err)
	}
	return d.SetJob(ctx, name, b)
}

// BucketName returns the name of a bucket for a message, or its ID if the name is unknown.
func (e *Env) BucketName(id uint64) string {
	if e.NameOfBucket != nil {
		if name := e.NameOfBucket(id); name != "" {
			return name
		}
	}
	return "with ID " + strconv.FormatUint(id, 10)
}

// Clock returns the verdict on this process's wall clock.
func (e *Env) Clock() wallclock.Status {
	if e.CheckClock == nil {
		return wallclock.Status{}
	}
	return e.CheckClock()
}
