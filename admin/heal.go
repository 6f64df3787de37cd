package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/window"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Healer runs repairs, integrity checks and scrubs. *upkeep.Runner implements it.
type Healer interface {
	Status() health.Status
	Scrubs() []health.ScrubStatus
	// Outstanding returns the data that may be missing from some drives. It returns when ctx is
	// done, at the latest.
	Outstanding(ctx context.Context) health.Outstanding
	// Lost returns the first few records that have too few intact shards. more reports whether
	// there are others.
	Lost() (list []metadata.Address, more bool)
	// StartCheck starts an integrity check, unless one is running.
	StartCheck()
	// StartScrub immediately starts a scrub round on one local drive, or on all if drive is 0.
	StartScrub(drive uint16)
}

// SettingsStore stores the settings of background work durably.
type SettingsStore interface {
	Settings() health.Settings
	// SetSettings stores the settings and applies them immediately.
	SetSettings(ctx context.Context, s health.Settings) error
}

func (h *Handler) heal(*http.Request) (*adminapi.HealStatus, error) { return h.healStatus(), nil }

func (h *Handler) healStatus() *adminapi.HealStatus {
	s := h.Healer.Status()
	out := &adminapi.HealStatus{State: s.State, Why: s.Why, Verified: optionalTime(s.Verified), VerifiedRegisters: s.VerifiedRegisters,
		VerifiedShards: s.VerifiedShards, VerifiedBytes: s.VerifiedBytes, VerifiedFrom: optionalTime(s.VerifiedFrom), WrittenSince: s.Since,
		ReadFrom: optionalTime(s.Read), Backlog: s.Backlog, MoreBacklog: s.MoreBacklog, Blocked: s.Blocked, Active: s.Active,
		Failures: s.Failed, LastError: singleLine(s.LastErr), Jobs: []adminapi.Job{}, Paused: s.Settings.Paused, Rate: s.Settings.Rate,
		AwaitsRecoding: s.AwaitsRecoding, Lost: []adminapi.LostData{}}
	var lost []metadata.Address
	lost, out.MoreLost = h.Healer.Lost()
	for _, a := range lost {
		out.Lost = append(out.Lost, adminapi.LostData{Bucket: a.Bucket, BucketName: h.bucketName(a.Bucket), Key: string(a.Key)})
	}
	for _, key := range s.WrittenOff {
		out.WrittenOff = append(out.WrittenOff, adminapi.LostData{Bucket: key.Bucket, BucketName: h.bucketName(key.Bucket), Key: key.Name})
	}
	out.LostCount = len(out.Lost)
	out.WrittenOffCount = len(out.WrittenOff)
	at := h.paths()
	for _, j := range s.Jobs {
		job := adminapi.Job{Kind: j.Kind, Drive: j.Drive, Path: at[j.Drive], State: j.State, Phase: j.Phase, Begun: optionalTime(j.Begun), Ended: optionalTime(j.Ended),
			Done: j.Done, Total: j.Total, Shards: j.Shards, Bytes: j.Bytes, BytesPerSecond: finite(j.BytesPerSecond),
			RecordsPerSecond: finite(j.RegistersPerSecond), Bad: j.Bad, Repaired: j.Repaired, Lost: j.Lost, LastError: singleLine(j.LastErr),
			Moves: j.Moves, MovesDone: j.MovesDone, Swaps: j.Swaps, Pause: j.Pause.Seconds(), LongestPause: j.LongestPause.Seconds(),
			Transferred: j.Transferred}
		if j.Remaining > 0 {
			sec := j.Remaining.Seconds()
			job.Remaining = &sec
		}
		out.Jobs = append(out.Jobs, job)
	}
	return out
}

// singleLine separates the messages of joined errors with semicolons. The CLI shows a line break in
// a value as an escape sequence.
func singleLine(message string) string { return strings.ReplaceAll(message, "\n", "; ") }

// bucketName returns the name of the bucket with an ID, or "" if there is none.
func (h *Handler) bucketName(id uint64) string {
	if h.BucketByID == nil {
		return ""
	}
	b, _ := h.BucketByID(id)
	return b.Name
}

// paths returns the path of each local drive that is or was open, by drive number.
func (h *Handler) paths() map[uint16]string {
	at := map[uint16]string{}
	for _, p := range h.Drives.Status() {
		if p.Known {
			at[p.Num] = p.Path
		}
	}
	return at
}

func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}

// finite replaces NaN and infinities, which JSON cannot represent, with 0.
func finite(x float64) float64 {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return 0
	}
	return x
}

func (h *Handler) startCheck(_ *http.Request, _ *struct{}) (*adminapi.HealStatus, error) {
	h.Healer.StartCheck()
	h.Logger.Info("an operator requested an integrity check")
	return h.healStatus(), nil
}

func (h *Handler) pauseHeal(r *http.Request, _ *struct{}) (*adminapi.HealStatus, error) {
	return h.tuneHeal(r, func(s *health.Settings) { s.Paused = true })
}

func (h *Handler) resumeHeal(r *http.Request, _ *struct{}) (*adminapi.HealStatus, error) {
	return h.tuneHeal(r, func(s *health.Settings) { s.Paused = false })
}

func (h *Handler) setHeal(r *http.Request, q *adminapi.HealSettings) (*adminapi.HealStatus, error) {
	const op = "admin.heal"
	if q.Rate == nil {
		return nil, errs.E(op, errs.Invalid, "rate_bytes_per_second is required; 0 removes the limit")
	}
	if *q.Rate != 0 && (*q.Rate < adminapi.MinRate || *q.Rate > adminapi.MaxRate) {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("rate_bytes_per_second must be between %d and %d, or 0 for no limit", adminapi.MinRate, int64(adminapi.MaxRate)))
	}
	return h.tuneHeal(r, func(s *health.Settings) { s.Rate = int64(*q.Rate) })
}

func (h *Handler) tuneHeal(r *http.Request, change func(*health.Settings)) (*adminapi.HealStatus, error) {
	s, err := h.tune(r.Context(), change)
	if err != nil {
		return nil, err
	}
	out := h.healStatus()
	out.Paused, out.Rate = s.Paused, s.Rate // The healer may not have applied them yet.
	return out, nil
}

// tune applies a change to the settings. Concurrent calls are serialized.
func (h *Handler) tune(ctx context.Context, change func(*health.Settings)) (health.Settings, error) {
	h.tuning.Lock()
	defer h.tuning.Unlock()
	s := h.Settings.Settings()
	change(&s)
	if err := h.Settings.SetSettings(ctx, s); err != nil {
		return s, err
	}
	h.Logger.Info("an operator changed the healing and scrubbing settings", "paused", s.Paused, "rate", s.Rate,
		"scrub_paused", s.ScrubPaused, "scrub_period", s.ScrubPeriod, "window", s.Window)
	return s, nil
}

func (h *Handler) scrub(*http.Request) (*adminapi.ScrubReport, error) {
	return h.scrubReport(h.Settings.Settings()), nil
}

func (h *Handler) scrubReport(s health.Settings) *adminapi.ScrubReport {
	period := cmp.Or(s.ScrubPeriod, health.DefaultScrubPeriod)
	out := &adminapi.ScrubReport{Paused: s.ScrubPaused, Period: period.Seconds(), Drives: []adminapi.Scrub{}}
	if out.Window = s.Window; s.Window != "" {
		out.Warnings = h.Healer.Status().WindowWarnings
	}
	at := h.paths()
	for _, d := range h.Healer.Scrubs() {
		out.Drives = append(out.Drives, adminapi.Scrub{Drive: d.Drive, Path: at[d.Drive], State: d.State, Begun: optionalTime(d.Begun), LastDone: optionalTime(d.LastDone),
			Done: min(max(finite(d.Done), 0), 1), Shards: d.Shards, Bytes: d.Bytes, Bad: d.Bad})
	}
	return out
}

func (h *Handler) startScrub(_ *http.Request, q *adminapi.ScrubStart) (*adminapi.ScrubReport, error) {
	const op = "admin.scrub"
	num := q.Drive
	if num != 0 || q.Path != "" {
		var path string
		var err error
		if num, path, err = h.findDrive(op, q.Drive, q.Path); err != nil {
			return nil, err
		}
		if !h.inService(num) {
			where := ""
			if path != "" {
				where = " at " + path
			}
			return nil, errs.E(op, errs.Unavailable, fmt.Sprintf("drive %d%s is not in service", num, where))
		}
	}
	h.Healer.StartScrub(num)
	h.Logger.Info("an operator requested a scrub", "drive", num)
	return h.scrubReport(h.Settings.Settings()), nil
}

func (h *Handler) setScrub(r *http.Request, q *adminapi.ScrubSettings) (*adminapi.ScrubReport, error) {
	const op = "admin.scrub"
	if q.Paused == nil && q.Period == nil && q.Window == nil {
		return nil, errs.E(op, errs.Invalid, "specify paused, period_seconds or window")
	}
	if p := q.Period; p != nil && *p != 0 && !(*p >= adminapi.MinScrubPeriod.Seconds() && *p <= adminapi.MaxScrubPeriod.Seconds()) {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("period_seconds must be between %.0f and %.0f, or 0 for the default", adminapi.MinScrubPeriod.Seconds(), adminapi.MaxScrubPeriod.Seconds()))
	}
	daily, err := window.Parse(*cmp.Or(q.Window, new(string)))
	if err != nil {
		return nil, err
	}
	s, err := h.tune(r.Context(), func(s *health.Settings) {
		if q.Window != nil {
			s.Window = daily.String()
		}
		if q.Paused != nil {
			s.ScrubPaused = *q.Paused
		}
		if q.Period != nil {
			s.ScrubPeriod = time.Duration(*q.Period * float64(time.Second))
		}
	})
	if err != nil {
		return nil, err
	}
	return h.scrubReport(s), nil
}
