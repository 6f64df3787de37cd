package server

import (
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/feature/undowindow"
)

// guardUndoWindows stores a new server token on the drives, and makes all changes of undo windows and
// all retirements of drives pass through the returned guard.
func guardUndoWindows(ctx context.Context, s *stack, log *slog.Logger) undowindow.Guard {
	g := undowindow.Guard{Token: undowindow.NewToken(s.drives.Status, log), Control: s.control}
	if s.member != nil {
		g.SyncNodes = s.member.SyncNodes
	}
	g.Store(ctx)
	s.control.SetUndoWindowHook(g.BeforeChange)
	s.control.SetRetirementHook(g.BeforeRetirement)
	return g
}
