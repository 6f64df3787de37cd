package undowindow

import (
	"context"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
)

// A node that is cut off from the leader cannot tell whether a window has become strict since. It must
// then require a proof, but deployments that never use strict windows must be able to recover without
// one. The first strict window therefore waits until every storage node has a notice in its copy of the
// control plane. A node without that notice knows that no window is strict.

// notice is the document that announces strict windows. It is never removed.
type notice struct {
	Confirmed bool `json:"confirmed"` // Every storage node has the document.
}

const noticeKey = "strict"

var notices = &docstore.Collection[notice]{Name: "undo-window-notices", Noun: "notice of strict undo windows", Restore: docstore.Local}

// refreshWait is how long a request without a proof waits for the current state.
const refreshWait = 5 * time.Second

// Guard protects the undo windows against callers who have only credentials. It implements
// admin.ServerProof.
type Guard struct {
	*Token
	Control feature.Control
	// SyncNodes makes the other storage nodes apply all committed changes, and returns the names of
	// those that have not. It is nil in a standalone server.
	SyncNodes func(ctx context.Context) (missed []string)
}

var _ admin.ServerProof = Guard{}

func (g Guard) findings() []admin.Finding {
	findings := eventFindings(g.Control.State(), time.Now())
	if g.isStrict() {
		findings = append(findings, doctor.ExposedServerTokens(g.Exposed())...)
	}
	return findings
}

func (g Guard) isStrict() bool { return bucket.HasStrictUndoWindow(g.Control.State().Buckets()) }

// WhyRequired implements admin.ServerProof.
func (g Guard) WhyRequired(ctx context.Context) string {
	var unknown error
	if _, announced := g.Control.State().Document(notices.Name, noticeKey); announced && !g.isStrict() {
		ctx, cancel := context.WithTimeout(ctx, refreshWait)
		defer cancel()
		unknown = g.Control.Refresh(ctx)
	}
	switch {
	case g.isStrict():
		return "a bucket has a strict undo window"
	case unknown != nil:
		return "the control plane has no leader, so it is unknown whether a bucket has a strict undo window"
	}
	return ""
}

// BeforeChange prepares the change of a bucket's window from was to next. It implements
// controlplane.UndoWindowHook.
func (g Guard) BeforeChange(ctx context.Context, name string, was, next bucket.UndoWindow) error {
	if next.Strict && !was.Strict {
		if err := g.announce(ctx); err != nil {
			return err
		}
	}
	return recordChange(ctx, docstore.On(g.Control), name, was, next)
}

// announce returns once every storage node has the notice.
func (g Guard) announce(ctx context.Context) error {
	if g.isAnnounced() {
		return nil
	}
	store := docstore.On(g.Control)
	if g.SyncNodes != nil {
		if err := notices.Set(ctx, store, noticeKey, &notice{}); err != nil {
			return err
		}
		if err := g.syncAllNodes(ctx); err != nil {
			return err
		}
	}
	return notices.Set(ctx, store, noticeKey, &notice{Confirmed: true})
}

func (g Guard) isAnnounced() bool {
	n, _, err := notices.Get(g.Control.State(), noticeKey)
	return err == nil && n != nil && n.Confirmed
}

// syncAllNodes returns an error unless every storage node has applied all committed changes.
func (g Guard) syncAllNodes(ctx context.Context) error {
	if missed := g.SyncNodes(ctx); len(missed) > 0 {
		return errs.E("undowindow.announce", errs.Precondition, "the first strict undo window requires all storage nodes to be online, "+
			"but these did not respond: "+strings.Join(missed, ", ")+". Start or remove them, and use an ordinary window (--strict=false) until then")
	}
	return nil
}
