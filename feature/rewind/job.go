package rewind

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
)

const (
	concurrentRewinds  = 4
	checkpointInterval = time.Second
	// pageAttempts is how often a page is tried before keys with temporary errors count as failed. The
	// attempts take about two minutes.
	pageAttempts = 10
	// A job lists at most maxListedKeys keys and maxListedBytes bytes for each outcome.
	maxListedKeys  = 100
	maxListedBytes = 16 << 10
)

var backoff = retry.Backoff{First: 500 * time.Millisecond, Max: 30 * time.Second}

// jobs holds the latest rewind of each bucket, by bucket name. It describes data that is stored in this
// cluster, so a backup does not restore it. Package cluster counts a document against the limit of
// Caller.Identity.Account.
var jobs = &docstore.Collection[job]{Name: "rewind", Noun: "point-in-time restore", Restore: docstore.Local}

// job is a rewind and its progress.
type job struct {
	BucketID uint64          `json:"bucket_id"`
	Caller   caller          `json:"caller"`
	Status   adminapi.Rewind `json:"status"`
	// Cursor is the last key that Status includes. It is not a string, because a key need not be UTF-8.
	Cursor []byte `json:"cursor,omitempty"`
	// Checking is set until all keys have been examined for the choice of times (times.go). CheckCursor is
	// the last key that has been examined.
	Checking    bool   `json:"checking,omitempty"`
	CheckCursor []byte `json:"check_cursor,omitempty"`
	// KeepSince, if set, is a time before the start from which written keys are left unchanged. Release
	// 0.8.0 ignores and omits it.
	KeepSince time.Time `json:"keep_since,omitzero"`
	// HistoryComplete is true if no version from the target time could be deleted so far (completeness.go).
	HistoryComplete bool `json:"history_complete,omitempty"`
}

// is reports whether j and other are states of the same rewind.
func (j *job) is(other *job) bool {
	return j.BucketID == other.BucketID && j.Status.Started.Equal(other.Status.Started)
}

// record adds the results of the page that follows the cursor.
func (j *job) record(page object.RewindPage) {
	counts, keys := summarize(page.Results)
	j.Status.Counts.Add(counts)
	listed, size := map[string]int{}, map[string]int{}
	j.Status.Keys = slices.DeleteFunc(append(j.Status.Keys, keys...), func(k adminapi.RewindKey) bool {
		listed[k.Outcome]++
		size[k.Outcome] += encodedSize(k)
		return k.Outcome == adminapi.RewindRestored || k.Outcome == adminapi.RewindDeleted ||
			listed[k.Outcome] > maxListedKeys || size[k.Outcome] > maxListedBytes
	})
	if j.Cursor, j.Status.Error = []byte(page.Next), ""; page.Next == "" {
		j.end(adminapi.RewindDone)
	}
}

func (j *job) end(state string) { j.Status.State, j.Status.Ended = state, time.Now().UTC() }

// plan is the feature.Plan that runs the active rewinds. It also removes the rewinds of deleted buckets.
func (s *service) plan(ctx context.Context, running func(string) bool) (tasks []feature.Task) {
	state := s.Control.State()
	for d := range state.Documents(jobs.Name) {
		switch _, exists := state.Bucket(d.Key); {
		case !exists:
			delete(s.ended, d.Key)
			_ = s.Control.DeleteDocument(ctx, jobs.Name, d.Key, d.Revision) // The next call tries again.
		case running(d.Key):
			tasks = append(tasks, feature.Task{Name: d.Key})
		case s.ended[d.Key] != d.Revision:
			if j, err := jobs.Decode(d.Key, d.Value); err != nil || !j.Status.Active() {
				s.ended[d.Key] = d.Revision
				continue
			}
			tasks = append(tasks, feature.Task{Name: d.Key, Run: func(ctx context.Context) {
				if err := s.run(ctx, d.Key); err != nil && ctx.Err() == nil {
					s.Logger.Warn("failed to store the progress of a point-in-time restore; will retry", "bucket", d.Key, "err", err)
				}
			}})
		}
	}
	return tasks
}

// run runs the active rewind of a bucket from its stored position, until it ends.
func (s *service) run(ctx context.Context, name string) error {
	if err := s.Control.Refresh(ctx); err != nil {
		return err
	}
	var unfinished *object.RewindPage
	for failures := 0; ; {
		j, _, err := jobs.Get(s.Control.State(), name)
		if err != nil || j == nil || !j.Status.Active() {
			return err
		}
		from, checked := j.Cursor, j.Status.Checked
		if j.Status.State == adminapi.RewindCanceling {
			if unfinished != nil && !j.Checking { // Most of its keys have been restored.
				j.record(*unfinished)
			}
			j.Status.Error = ""
			j.end(adminapi.RewindCanceled)
		} else {
			unfinished, err = s.advance(ctx, j, failures+1 >= pageAttempts)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !bytes.Equal(j.Cursor, from) || j.Status.Checked != checked {
			failures = 0
		}
		if err != nil {
			if j.Status.Error = errs.Public(err); !isTemporary(err) {
				j.end(adminapi.RewindFailed)
			}
		}
		if err := s.save(ctx, j, from); err != nil {
			return err
		}
		if !j.Status.Active() {
			c := &j.Status.Counts
			s.Logger.Info("a point-in-time restore ended", "bucket", name, "state", j.Status.State,
				"restored", c.Restored, "deleted", c.Deleted, "skipped", c.Skipped, "failed", c.Failed)
			return nil
		}
		if err != nil {
			retry.Sleep(ctx, backoff.Delay(failures))
			failures++
		}
	}
}

// advance processes pages for about checkpointInterval, and records them in j. If a key has a temporary
// error, it returns the page and that error without recording them. If lastAttempt is set, it
// records the first page regardless.
func (s *service) advance(ctx context.Context, j *job, lastAttempt bool) (unfinished *object.RewindPage, err error) {
	for _, slots := range []chan struct{}{s.account(j.Caller.Identity.AccountID).turns, s.slots} {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	for started := time.Now(); j.Status.Active() && time.Since(started) < checkpointInterval; lastAttempt = false {
		if s.IAM.RevokedSince(&j.Caller.Identity, j.Status.Started) {
			return nil, errs.E(op, errs.Denied, "the credentials that started the rewind were deactivated, replaced or revoked")
		}
		b, exists := s.Control.State().Bucket(j.Status.Bucket)
		if !exists || b.ID != j.BucketID {
			return nil, errs.E(op, errs.NotFound, "the bucket was deleted")
		}
		a := &access{decider: s.decider(), caller: j.Caller, bucket: &b}
		if err := a.allowControl(ctx, j.Status.Prefix); err != nil {
			return nil, err
		}
		page, err := s.page(ctx, j, a, j.position(), false)
		if err != nil {
			return nil, err
		}
		j.HistoryComplete = j.HistoryComplete && s.isHistoryComplete(&b, j.Status.To)
		for _, result := range page.Results {
			if errors.Is(result.Err, object.ErrNotVersioned) || isTemporary(result.Err) && !lastAttempt {
				return &page, result.Err
			}
		}
		if !j.Checking {
			j.record(page)
		} else if err := j.recordCheck(page); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// save stores the progress that j has made since the position from. It stores nothing if another process
// has moved the rewind on.
func (s *service) save(ctx context.Context, j *job, from []byte) error {
	id := &j.Caller.Identity
	account := s.account(id.AccountID)
	account.writing.Lock()
	defer account.writing.Unlock()
	return jobs.Update(ctx, docstore.On(s.Control), j.Status.Bucket, func(stored *job) (*job, error) {
		if stored == nil || !stored.is(j) || !stored.Status.Active() || !bytes.Equal(stored.Cursor, from) {
			return nil, nil
		}
		if j.Status.Active() {
			j.Status.State = stored.Status.State // The rewind may have been canceled.
		} else { // Only the owner is still needed, for its account limit.
			j.Caller, j.Cursor = caller{Identity: auth.Identity{AccountID: id.AccountID, Account: id.Account}}, nil
		}
		s.fitKeys(j, stored)
		return j, nil
	})
}

// isTemporary reports whether a retry may succeed without an action by the caller.
func isTemporary(err error) bool {
	return err != nil && slices.Contains([]errs.Kind{
		errs.Unavailable, errs.Unknown, errs.Conflict, errs.Stale, errs.Behind, errs.Drive, errs.Timeout, errs.Busy, errs.Incomplete,
	}, errs.KindOf(err))
}
