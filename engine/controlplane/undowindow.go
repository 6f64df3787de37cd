package controlplane

import (
	"context"
	"errors"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// UndoWindowHook runs before the length, the mode or the pending change of a bucket's undo window is
// changed from was to next. It may change the control plane. If it fails, the window stays unchanged.
type UndoWindowHook func(ctx context.Context, name string, was, next bucket.UndoWindow) error

// SetUndoWindowHook sets the hook for all later changes of undo windows.
func (c *Control) SetUndoWindowHook(hook UndoWindowHook) { c.undoWindowHook.Store(&hook) }

// undoWindowAttempts limits how often concurrent changes can make the hook run again.
const undoWindowAttempts = 8

var errHookDue = errors.New("the undo window hook must run first")

// undoWindowTerms returns the part of a window that requests decide.
func undoWindowTerms(w bucket.UndoWindow) bucket.UndoWindow {
	terms := bucket.UndoWindow{Days: w.Days, NextDays: w.NextDays, Strict: w.Strict, EndsStrict: w.EndsStrict}
	if w.IsChanging() {
		terms.ChangeAt = 1
	}
	return terms
}

// changeUndoWindow changes a bucket's undo window, but only to terms for which the hook has run.
func (c *Control) changeUndoWindow(ctx context.Context, id uint64, hook UndoWindowHook, change func(*bucket.Config) ([]byte, error)) error {
	var was, next bucket.UndoWindow
	var prepared [2]bucket.UndoWindow
	for range undoWindowAttempts {
		err := c.Control.ChangeBucketConfig(ctx, id, bucket.UndoWindowDocument, func(is *bucket.Config) ([]byte, error) {
			document, err := change(is)
			if err != nil {
				return nil, err
			}
			was = undoWindowTerms(is.UndoWindow())
			next = undoWindowTerms(is.With(bucket.UndoWindowDocument, document).UndoWindow())
			if was != next && prepared != [2]bucket.UndoWindow{was, next} {
				return nil, errHookDue
			}
			return document, nil
		})
		if !errors.Is(err, errHookDue) {
			return err
		}

		b, _ := c.State().BucketByID(id) // If the bucket has just been deleted, the next attempt fails.
		if err := hook(ctx, b.Name, was, next); err != nil {
			return err
		}
		prepared = [2]bucket.UndoWindow{was, next}
	}
	return errs.E("controlplane.changeUndoWindow", errs.Busy, "too many concurrent changes to the bucket's undo window")
}
