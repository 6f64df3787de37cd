package backup

import (
	"context"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file keeps restores from weakening undo windows.

// configChanger is a Target that can change a bucket's document without losing a concurrent change.
type configChanger interface {
	ChangeBucketConfig(ctx context.Context, id uint64, name string, change func(is *bucket.Config) ([]byte, error)) error
}

// setRestoredUndoWindow sets the undo window in documents to the result of restoring the saved
// configuration over the existing one, which may be nil.
func setRestoredUndoWindow(documents map[string][]byte, existing, saved *bucket.Config) {
	delete(documents, bucket.UndoWindowDocument)
	if w := existing.UndoWindow().Restore(saved.UndoWindow()); w.IsEnabled() {
		documents[bucket.UndoWindowDocument] = w.Document()
	}
}

// hasWeakerUndoWindow reports whether an existing bucket's window is shorter or less strict than that
// of the saved one.
func hasWeakerUndoWindow(existing, saved bucket.Bucket) bool {
	w := existing.Config.UndoWindow()
	return w.Restore(saved.Config.UndoWindow()) != w
}

// restoreUndoWindow makes the window of an existing bucket as long and as strict as that of the saved
// one.
func restoreUndoWindow(ctx context.Context, to Target, existing, saved bucket.Bucket) error {
	if !hasWeakerUndoWindow(existing, saved) {
		return nil
	}
	changer, ok := to.(configChanger)
	if !ok {
		return errs.E("backup.Restore", errs.Unsupported, "this control plane cannot restore an undo window")
	}
	return changer.ChangeBucketConfig(ctx, existing.ID, bucket.UndoWindowDocument, func(is *bucket.Config) ([]byte, error) {
		return is.UndoWindow().Restore(saved.Config.UndoWindow()).Document(), nil
	})
}

// withRecoveredUndoWindow returns the configuration of a bucket whose control plane was lost. newest
// is its configuration in the newest input. Later changes may be unknown, such as a cancellation,
// so the longer and stricter window starts again with a new history, and no change stays pending.
func withRecoveredUndoWindow(c, newest *bucket.Config) *bucket.Config {
	w := bucket.UndoWindow{}.Restore(c.UndoWindow()).Restore(newest.UndoWindow())
	if !w.IsEnabled() {
		return c
	}
	return c.With(bucket.UndoWindowDocument, w.Document())
}
