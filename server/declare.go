package server

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/accountlimits"
	"github.com/ostraka/ostraka/feature/compression"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/feature/ratelimit"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication"
	"github.com/ostraka/ostraka/s3api"
)

// openDeclared creates the component that applies declared state. It makes its changes through the
// regular IAM and S3 handlers.
func (s *stack) openDeclared(iamHandler *api.Handler, s3Config s3api.Config) *declare.Store {
	s3Config.Verifier, s3Config.Decider, s3Config.Query, s3Config.Next, s3Config.Observer, s3Config.MaxRequests, s3Config.Relieve = declare.Sender{}, declare.Everything{}, nil, nil, nil, 0, nil
	s3Config.Replication = replication.Declared(s.env)
	store := &declare.Store{
		Quotas:   quota.New(s.env),
		Features: s.supports,
		Targets:  s.targets,
		People:   s.iam, IAM: iamHandler, S3: s3api.New(s3Config), Refresh: s.control.Refresh, Buckets: func() []bucket.Bucket { return s.control.State().Buckets() },
		IsRootKey: func(id string) bool {
			_, _, ok := s.keys.Root.Secret(context.Background(), id)
			return ok
		},
	}
	store.RateLimits = ratelimit.New(s.env)
	store.Limits = accountlimits.Declared{Env: s.env}
	store.Remotes = s.declaredRemotes()
	store.SetCompression = compression.Setter(s.env)
	store.SetUndoWindow = object.NewUndoWindows(s.engine.Objects).Set
	store.SetIceberg = s.catalog.Set
	store.Draft = draftOf(store, s.catalog, s.control.Draft, s.env, iamHandler.Config, s3Config)
	return store
}

// stateFile is the parsed file of --apply.
type stateFile struct {
	state   *declare.State
	sum     string // SHA-256 of the normalized state
	secrets declare.Secrets
	watch   fileWatch // the file itself and its secret files
	// blanks describes the fields that appear in the file without a value, and were therefore left
	// out of state. It is nil if there are no such fields.
	blanks error
}

// readState reads the file of --apply. It returns nil if the flag is not set.
func readState(cfg *config.Server, p Process) (*stateFile, error) {
	if cfg.Apply == "" {
		return nil, nil
	}
	dir := filepath.Dir(cfg.Apply)
	f := &stateFile{secrets: declare.SecretsOf(p.Getenv, dir)}
	f.watch.add(cfg.Apply)
	raw, err := declare.ReadFile(cfg.Apply)
	if err != nil {
		return nil, err
	}
	if f.state, f.blanks, err = declare.ParseSkippingBlanks(raw); err != nil {
		return nil, errs.E("server", errs.Invalid, "--apply "+cfg.Apply+": "+errs.Public(err))
	}
	for _, r := range f.state.References() {
		if path, ok := r.File(dir); ok {
			f.watch.add(path)
		}
	}
	raw, err = f.state.Encode("")
	sum := sha256.Sum256(raw)
	f.sum = hex.EncodeToString(sum[:])
	return f, err
}

// stateApplier applies the file of --apply at startup, when that file or one of its secret files
// changes, and when the settings are reloaded. It deliberately does not correct later drift, so that
// two processes with different files do not keep undoing each other's changes.
type stateApplier struct {
	stack    *stack
	set      *Settings
	proc     Process
	reloaded chan struct{} // signaled when the settings are reloaded
	first    chan struct{} // closed once the first file has been applied or has failed
	log      *slog.Logger
}

// startDeclared applies the file that was read at startup, concurrently with the first requests. It
// applies the file again after each change or reload.
func (s *stack) startDeclared(ctx context.Context, f *stateFile, set *Settings, p Process, log *slog.Logger) {
	d := &stateApplier{stack: s, set: set, proc: p, reloaded: make(chan struct{}, 1), first: make(chan struct{}), log: log}
	if f == nil {
		close(d.first)
	}
	s.declaring.Store(&d.first)
	set.reloaded.Store(&d.reloaded)
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		var watch fileWatch
		if f != nil {
			d.apply(ctx, f)
			close(d.first)
			watch = f.watch
		}
		d.follow(ctx, watch)
	}()
	s.onClose(func(context.Context) error {
		set.reloaded.Store(nil)
		stop()
		<-ended
		return nil
	})
}

// declarePoll is the time between checks for changes to the state file and its secret files.
const declarePoll = 2 * time.Second

// follow applies the file after each reload or change, until ctx is done.
func (d *stateApplier) follow(ctx context.Context, watch fileWatch) {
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
		case <-d.reloaded:
		case <-poll:
			if !watch.changed() {
				continue
			}
		}
		cfg := d.set.current.Load()
		watch = fileWatch{}
		if cfg.Apply == "" {
			d.set.problems.Update(doctor.StateFileSyntax, false, doctor.Finding{})
			d.set.problems.Update(doctor.StateFileEffect, false, doctor.Finding{})
			continue
		}
		watch.add(cfg.Apply) // An invalid file is reported once, and read again when it changes.
		f, err := readState(cfg, d.proc)
		d.set.problems.Update(doctor.StateFileSyntax, err != nil, doctor.InvalidStateFile())
		if err != nil {
			d.log.Error("failed to reload the declared state; nothing was changed", "err", errs.Public(err))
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
func (d *stateApplier) apply(ctx context.Context, f *stateFile) {
	complete := d.applyWithRetries(ctx, f)
	if ctx.Err() == nil {
		d.set.problems.Update(doctor.StateFileEffect, !complete, doctor.UnappliedState())
	}
}

// applyWithRetries retries until all changes succeed or the remaining failures are permanent. It
// reports whether the whole file is in effect.
func (d *stateApplier) applyWithRetries(ctx context.Context, f *stateFile) bool {
	began, before := time.Now(), d.lastApplied(f)
	if f.blanks != nil {
		d.log.Error("skipping fields that have no value in the declared state; if you emptied a field to revoke access, that access is still granted",
			"file", d.set.current.Load().Apply, "err", errs.Public(f.blanks))
	}
	ctx = audit.WithCause(ctx, &audit.Entry{Action: "--apply", Principal: "server"})
	wait := declareWait
	for tries := 1; ; {
		r, err := d.stack.declare.Apply(ctx, f.state, declare.Options{Secrets: f.secrets})
		if ctx.Err() != nil {
			return false
		}
		for _, c := range r.Changes {
			if c.Error == "" {
				d.log.Info("declared state: changed", "line", c.Line, "thing", c.Thing, "change", c.Change)
			}
		}
		switch {
		case errs.Is(err, errs.Precondition):
			d.log.Error("cannot apply the declared state", "err", errs.Public(err))
			return false
		case err != nil:
			d.log.Warn("cannot apply the declared state until the control plane is available; will retry", "err", errs.Public(err))
		case r.Failed == 0 && f.blanks != nil:
			d.recordApplied(ctx, f, before)
			d.log.Warn("applied the declared state, except for its fields without a value", "changes", len(r.Changes))
			return false
		case r.Failed == 0:
			d.recordApplied(ctx, f, before)
			d.log.Info("applied the declared state", "file", d.set.current.Load().Apply, "changes", len(r.Changes), "took", time.Since(began).Round(time.Millisecond))
			return true
		case tries == declareTries:
			for _, c := range r.Changes {
				if c.Error != "" {
					d.log.Error("declared state: "+c.String(), "line", c.Line)
				}
			}
			d.log.Error("failed to apply parts of the declared state; will retry at the next change, start or SIGHUP", "failed", r.Failed)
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

// declaredCollection records the most recently applied file, so that a process with a different
// file can warn about the conflict.
var declaredCollection = &docstore.Collection[declaredLast]{Name: "declared", Noun: "declared state record", Restore: docstore.Local}

const declaredKey = "last"

type declaredLast struct {
	Sum  string    `json:"sum"`
	Node string    `json:"node"`
	At   time.Time `json:"at"`
}

// lastApplied returns the record of the most recently applied file. It logs a warning if another
// node applied a different file.
func (d *stateApplier) lastApplied(f *stateFile) cluster.Document {
	doc, ok := d.stack.control.State().Document(declaredCollection.Name, declaredKey)
	var last declaredLast
	if ok && json.Unmarshal(doc.Value, &last) == nil && last.Sum != f.sum && last.Node != d.node() {
		d.log.Warn("another node applied a different state file. This node's file is now in effect, but the other node will apply its own file again when it restarts or receives SIGHUP. Give all nodes the same file, or use --apply on only one node",
			"node", last.Node, "at", last.At)
	}
	return doc
}

func (d *stateApplier) node() string {
	return fmt.Sprintf("%s (%s)", d.set.current.Load().Name, d.stack.peers.id())
}

func (d *stateApplier) recordApplied(ctx context.Context, f *stateFile, before cluster.Document) {
	var last declaredLast
	if json.Unmarshal(before.Value, &last) == nil && last.Sum == f.sum {
		return
	}
	next := &declaredLast{f.sum, d.node(), time.Now().UTC().Truncate(time.Second)}
	_, err := declaredCollection.Put(ctx, d.stack.control, declaredKey, before.Revision, next)
	if err != nil && !errs.Is(err, errs.Stale) {
		// Stale means that another process wrote the record first.
		d.log.Warn("failed to record that this node applied its --apply file", "err", err)
	}
}

// isDeclaring reports whether the first file of --apply is still being applied.
func (s *stack) isDeclaring() bool {
	first := s.declaring.Load()
	if first == nil {
		return false
	}
	select {
	case <-*first:
		return false
	default:
		return true
	}
}
