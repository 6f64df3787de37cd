// Package undowindow provides the admin routes, the background job and the doctor's findings for the
// undo windows of buckets. Package bucket decides how a window may change, and package object
// enforces it.
package undowindow

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/object"
)

const (
	// maintainEvery is how often the leader maintains the windows.
	maintainEvery = time.Minute
	// confirmEvery is how often a process that has just started tries to confirm its lock time.
	confirmEvery = time.Second
)

// Module returns the feature.
func Module(env feature.Env, guard Guard) feature.Module {
	s := service{Env: env, guard: guard, windows: object.NewUndoWindows(env.Engine.Objects)}
	m := feature.Module{
		Name:        "undo-window",
		Collections: docstore.Catalog{notices, events},
		Routes: []admin.Route{
			// Lists the buckets that have an undo window, with their pending changes.
			admin.Get("undo-windows", "admin:GetUndoWindows", s.list),
			// Sets the undo window of a bucket. A longer window and strict mode apply immediately. A
			// shorter window, and leaving strict mode, take effect after the window in force has passed. Any
			// other pending change is canceled. Errors: 403 if `immediately` is set without proof of access
			// to a server, 404 for an unknown bucket, and 412 if it does not have Object Lock.
			admin.Post("undo-windows/set", "admin:SetUndoWindow", s.set),
			// Cancels the pending change of a bucket's undo window. Errors: 404 for an unknown bucket, and
			// 412 if no change is pending.
			admin.Post("undo-windows/cancel", "admin:SetUndoWindow", s.cancel),
		},
		Jobs:     []feature.Job{s.maintain, s.confirmClock},
		Findings: s.findings,
	}
	if !env.IsGateway() {
		m.Jobs = append(m.Jobs, guard.Run, guard.expireEvents)
		m.Findings = func() []admin.Finding { return append(s.findings(), guard.findings()...) }
	}
	return m
}

type service struct {
	feature.Env
	guard   Guard
	windows object.UndoWindows
}

func (s service) describe() []adminapi.UndoWindow {
	list := []adminapi.UndoWindow{}
	for _, b := range s.Control.State().Buckets() {
		w := b.Config.UndoWindow()
		if !w.IsEnabled() {
			continue
		}
		entry := adminapi.UndoWindow{Bucket: b.Name, Days: int(w.Days), Starting: !w.IsStarted(), Strict: w.Strict}
		if from, err := s.windows.HistoryFrom(b); err == nil {
			entry.CompleteFrom = &from
		}
		if w.IsChanging() {
			entry.Pending = &adminapi.UndoWindowChange{
				Days:   int(w.NextDays),
				Strict: w.Strict && !w.EndsStrict,
				At:     s.windows.Expect(w.ChangeTime()),
			}
		}
		list = append(list, entry)
	}
	return list
}

func (s service) list(*http.Request) (*adminapi.UndoWindowList, error) {
	return &adminapi.UndoWindowList{Windows: s.describe()}, nil
}

func (s service) set(r *http.Request, q *adminapi.UndoWindowRequest) (*adminapi.UndoWindowList, error) {
	if q.Bucket == "" || q.Days == nil {
		return nil, errs.E("undowindow.set", errs.Invalid, `specify "bucket" and "days"; 0 days disables the window`)
	}
	if *q.Days < 0 || *q.Days > bucket.MaxUndoDays {
		return nil, errs.E("undowindow.set", errs.Invalid, fmt.Sprintf("an undo window must be between 1 and %d days", bucket.MaxUndoDays))
	}
	if q.Immediately {
		if err := admin.RequireProof(r.Context(), immediateCommand(q)...); err != nil {
			return nil, err
		}
	}
	request := bucket.UndoRequest{Days: uint32(*q.Days), Strict: q.Strict, Immediately: q.Immediately}
	if q.DryRun {
		if err := s.check(r.Context(), q.Bucket, request); err != nil {
			return nil, err
		}
		return s.list(r)
	}
	wasStrict := bucket.HasStrictUndoWindow(s.Control.State().Buckets())
	if err := s.windows.Set(r.Context(), q.Bucket, request); err != nil {
		return nil, err
	}
	list := &adminapi.UndoWindowList{Windows: s.describe()}
	if !wasStrict && bucket.HasStrictUndoWindow(s.Control.State().Buckets()) {
		list.Advice = admin.StrictWindowAdvice(s.Settings.InCluster())
	}
	if b, _ := s.Control.State().Bucket(q.Bucket); request.Days != 0 && b.Config.ImportedFrom() != "" {
		list.Advice = slices.Insert(list.Advice, 0, "Warning: "+adminapi.ImportWindowWarning(b.Name))
	}
	return list, nil
}

// check returns an error if a bucket's window could not be set even with Object Lock. Object Lock
// cannot be disabled, so callers check before they enable it.
func (s service) check(ctx context.Context, name string, q bucket.UndoRequest) error {
	if err := s.windows.Check(ctx, q); err != nil {
		return err
	}
	b, err := s.Engine.Objects.LatestBucket(ctx, name)
	if err != nil {
		return err
	}
	if !q.WantsStrict(b.Config.UndoWindow()) || s.guard.SyncNodes == nil || s.guard.isAnnounced() {
		return nil
	}
	return s.guard.syncAllNodes(ctx)
}

// immediateCommand returns the arguments of `ostraka admin` that send q.
func immediateCommand(q *adminapi.UndoWindowRequest) []string {
	if *q.Days == 0 {
		return []string{"undo-window", "disable", q.Bucket, "--immediately"}
	}
	args := []string{"undo-window", "set", q.Bucket, strconv.Itoa(*q.Days), "--immediately"}
	if q.Strict != nil {
		args = append(args, "--strict="+strconv.FormatBool(*q.Strict))
	}
	return args
}

func (s service) cancel(r *http.Request, q *adminapi.CancelUndoWindowChangeRequest) (*adminapi.UndoWindowList, error) {
	if q.Bucket == "" {
		return nil, errs.E("undowindow.cancel", errs.Invalid, `specify "bucket"`)
	}
	if err := s.windows.Cancel(r.Context(), q.Bucket); err != nil {
		return nil, err
	}
	return s.list(r)
}

func (s service) maintain(ctx context.Context) {
	ticker := time.NewTicker(maintainEvery)
	defer ticker.Stop()
	for {
		if s.Control.Leads() {
			if err := s.windows.Maintain(ctx); err != nil && ctx.Err() == nil {
				s.Logger.Warn("failed to maintain the undo windows, so versions may stay protected for longer; will retry", "err", err)
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// confirmClock confirms this process's lock time as soon as there is a leader, if a window exists at
// the start. The lock clock itself does so only after a minute.
func (s service) confirmClock(ctx context.Context) {
	for len(s.describe()) > 0 && s.windows.ConfirmClock(ctx) != nil {
		if !retry.Sleep(ctx, confirmEvery) {
			return
		}
	}
}

func (s service) findings() []admin.Finding {
	windows := s.describe()
	if len(windows) == 0 {
		return nil
	}
	var changes []doctor.UndoWindowChange
	for _, w := range windows {
		if w.Pending != nil {
			changes = append(changes, doctor.UndoWindowChange{
				Bucket:     w.Bucket,
				Days:       w.Days,
				NextDays:   w.Pending.Days,
				EndsStrict: w.Strict && !w.Pending.Strict,
				At:         w.Pending.At,
			})
		}
	}
	findings := doctor.ChangingUndoWindows(changes)
	if lag := s.windows.LockLag(); lag > wallclock.Tolerance && slices.ContainsFunc(windows, isStarted) {
		findings = append(findings, doctor.SlowLockTime(wallclock.Format(lag.Round(time.Hour))))
	}
	return findings
}

func isStarted(w adminapi.UndoWindow) bool { return !w.Starting }
