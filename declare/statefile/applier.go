package statefile

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
)

// Applier applies the file of --apply at startup, when that file or one of its secret files
// changes, and when the settings are reloaded. It deliberately does not correct later drift, so that
// two processes with different files do not keep undoing each other's changes.
type Applier struct {
	Store    *declare.Store
	Control  *controlplane.Control
	Node     disk.ID               // this process
	Settings func() *config.Server // returns the current settings
	Getenv   func(string) string   // looks up the secrets that the file references
	Reloaded <-chan struct{}       // signaled when the settings are reloaded
	Problems *doctor.LastingProblems
	Log      *slog.Logger
}

// Run applies f, which was read at startup, and closes first once that has succeeded or failed. It
// then applies the file again after each change or reload, until ctx is done. If f is nil, Run does
// not close first.
func (d *Applier) Run(ctx context.Context, f *File, first chan<- struct{}) {
	var watch fileWatch
	if f != nil {
		d.apply(ctx, f)
		close(first)
		watch = f.watch
	}
	d.follow(ctx, watch)
}

// declarePoll is the time between checks for changes to the state file and its secret files.
const declarePoll = 2 * time.Second

// follow applies the file after each reload or change, until ctx is done.
func (d *Applier) follow(ctx context.Context, watch fileWatch) {
	for {
		var poll <-chan time.Time
		if len(watch.read) > 0 {
			// The polls must be at least half a period apart for an unchanged file to count as stable.
			wait := tick.Next(declarePoll)
			if wait < declarePoll/2 {
				wait += declarePoll
			}
			poll = time.After(wait)
		}
		select {
		case <-ctx.Done():
			return
		case <-d.Reloaded:
		case <-poll:
			if !watch.changed() {
				continue
			}
		}
		cfg := d.Settings()
		watch = fileWatch{}
		if cfg.Apply == "" {
			d.Problems.Update(doctor.StateFileSyntax, false, doctor.Finding{})
			d.Problems.Update(doctor.StateFileEffect, false, doctor.Finding{})
			continue
		}
		watch.add(cfg.Apply) // An invalid file is reported once, and read again when it changes.
		f, err := Read(cfg, d.Getenv)
		d.Problems.Update(doctor.StateFileSyntax, err != nil, doctor.InvalidStateFile())
		if err != nil {
			d.Log.Error("failed to reload the declared state; nothing was changed", "err", errs.Public(err))
			continue
		}
		watch = f.watch
		d.apply(ctx, f)
	}
}

const (
	// maximum number of attempts if changes fail, which can happen in a race with another process
	declareTries = 3
	declareWait  = time.Second      // initial delay between attempts; it doubles each time
	declareMost  = 30 * time.Second // maximum delay, reached while there is no leader
)

// apply applies a file, and reports the outcome to the doctor.
func (d *Applier) apply(ctx context.Context, f *File) {
	complete := d.applyWithRetries(ctx, f)
	if ctx.Err() == nil {
		d.Problems.Update(doctor.StateFileEffect, !complete, doctor.UnappliedState())
	}
}

// applyWithRetries retries until all changes succeed or the remaining failures are permanent. It
// reports whether the whole file is in effect.
func (d *Applier) applyWithRetries(ctx context.Context, f *File) bool {
	began := time.Now()
	before := d.lastApplied(f)
	if f.blanks != nil {
		d.Log.Error("skipping fields that have no value in the declared state; if you emptied a field to revoke access, that access is still granted",
			"file", d.Settings().Apply, "err", errs.Public(f.blanks))
	}
	ctx = audit.WithCause(ctx, &audit.Entry{Action: "--apply", Principal: "server"})
	wait := declareWait
	for tries := 1; ; {
		r, err := d.Store.Apply(ctx, f.state, declare.Options{Secrets: f.secrets, Source: declare.FromServerFile})
		if ctx.Err() != nil {
			return false
		}
		for _, c := range r.Changes {
			if c.Error == "" {
				d.Log.Info("declared state: changed", "line", c.Line, "thing", c.Thing, "change", c.Change)
			}
		}
		for _, text := range r.Revoked {
			d.Log.Warn("declared state: a revocation takes precedence over the file", "detail", text)
		}
		switch {
		case errs.Is(err, errs.Precondition):
			d.Log.Error("cannot apply the declared state", "err", errs.Public(err))
			return false
		case err != nil:
			d.Log.Warn("cannot apply the declared state until the control plane is available; will retry", "err", errs.Public(err))
		case r.Failed == 0 && f.blanks != nil:
			d.recordApplied(ctx, f, before)
			d.Log.Warn("applied the declared state, except for its fields without a value", "changes", len(r.Changes))
			return false
		case r.Failed == 0:
			d.recordApplied(ctx, f, before)
			d.Log.Info("applied the declared state", "file", d.Settings().Apply, "changes", len(r.Changes), "took", time.Since(began).Round(time.Millisecond))
			return true
		case tries == declareTries:
			for _, c := range r.Changes {
				if c.Error != "" {
					d.Log.Error("declared state: "+c.String(), "line", c.Line)
				}
			}
			d.Log.Error("failed to apply parts of the declared state; will retry at the next change, start or SIGHUP", "failed", r.Failed)
			return false
		default:
			tries++
		}
		if !retry.Sleep(ctx, wait) {
			return false
		}
		wait = retry.Backoff{First: declareWait, Max: declareMost}.Next(wait)
	}
}

// Collection records the most recently applied file, so that a process with a different
// file can warn about the conflict.
var Collection = &docstore.Collection[declaredLast]{Name: "declared", Noun: "declared state record", Restore: docstore.Local}

const declaredKey = "last"

type declaredLast struct {
	Sum  string    `json:"sum"`
	Node string    `json:"node"`
	At   time.Time `json:"at"`
}

// lastApplied returns the record of the most recently applied file. It logs a warning if another
// node applied a different file.
func (d *Applier) lastApplied(f *File) cluster.Document {
	doc, ok := d.Control.State().Document(Collection.Name, declaredKey)
	var last declaredLast
	if ok && json.Unmarshal(doc.Value, &last) == nil && last.Sum != f.sum && last.Node != d.node() {
		d.Log.Warn("another node applied a different state file. This node's file is now in effect, "+
			"but the other node will apply its own file again when it restarts or receives SIGHUP. "+
			"Give all nodes the same file, or use --apply on only one node",
			"node", last.Node, "at", last.At)
	}
	return doc
}

func (d *Applier) node() string {
	return fmt.Sprintf("%s (%s)", d.Settings().Name, d.Node)
}

func (d *Applier) recordApplied(ctx context.Context, f *File, before cluster.Document) {
	var last declaredLast
	if json.Unmarshal(before.Value, &last) == nil && last.Sum == f.sum {
		return
	}
	next := &declaredLast{f.sum, d.node(), time.Now().UTC().Truncate(time.Second)}
	_, err := Collection.Put(ctx, d.Control, declaredKey, before.Revision, next)
	if err != nil && !errs.Is(err, errs.Stale) {
		// Stale means that another process wrote the record first.
		d.Log.Warn("failed to record that this node applied its --apply file", "err", err)
	}
}
