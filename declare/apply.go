package declare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// Store is the deployment that a State is applied to or exported from.
type Store struct {
	People *iam.Store
	// IAM executes IAM operations. *api.Handler implements it.
	IAM interface {
		Inside(ctx context.Context, account *iam.Account, operation string, form url.Values) (result any, err error)
	}
	// S3 executes bucket operations. It must be an s3api handler with Sender as its Verifier and
	// Everything as its Decider.
	S3 http.Handler
	// Buckets returns the locally cached list of all buckets. Refresh updates the cache to include
	// every change acknowledged before the call.
	Buckets func() []bucket.Bucket
	Refresh func(ctx context.Context) error
	// Quotas gets and sets the quotas of accounts (by ID) and buckets. Zero means no limit.
	Quotas interface {
		OfAccount(account string) int64
		SetAccount(ctx context.Context, account string, bytes int64) error
		SetBucket(ctx context.Context, bucket string, bytes int64) error
	}
	// RateLimits gets and sets rate limits.
	RateLimits RateLimits
	// Limits gets and sets the account limits. If nil, they cannot be declared.
	Limits AccountLimits
	// Remotes holds the remotes. If nil, they cannot be declared.
	Remotes RemoteStore
	// Targets holds the notification targets. If nil, targets cannot be declared.
	Targets TargetStore
	// Features reports which features the cluster supports. If nil, it supports all of them.
	Features upgrade.Gate
	// SetIceberg enables or disables the Iceberg catalog of a bucket.
	SetIceberg func(ctx context.Context, bucket string, on bool) error
	// SetCompression enables or disables the compression of new objects in a bucket.
	SetCompression func(ctx context.Context, bucket string, on bool) error
	// SetUndoWindow requests an undo window for a bucket. Zero days disables it.
	SetUndoWindow func(ctx context.Context, name string, q bucket.UndoRequest) error
	// Draft returns a private copy of the store that accepts and rejects the same changes. Changes
	// to the copy are visible nowhere else. A dry run is a real run on such a copy.
	Draft func() *Store
	// IsRootKey, if set, reports whether an access key is one of the operator's root keys.
	IsRootKey func(id string) bool
	// IgnoresACLs, if set, reports whether new buckets get bucket.IgnoringACLs. A declared block of none
	// then keeps that setting, because 0.8.0 has exported none for every bucket in MinIO mode.
	IgnoresACLs func() bool
}

// Options controls how a State is applied.
type Options struct {
	DryRun bool // DryRun reports the changes without making them.
	// Prune adds to the report the items that the file does not mention, in the sections that the
	// file contains.
	Prune bool
	// Remove lists the items to delete, by their Removal.Thing from an earlier report. Items that
	// the file mentions are never deleted.
	Remove  []string
	Secrets Secrets
	Source  Source
}

// Source is the origin of a State, which determines the revocations that it can undo.
type Source int

const (
	// FromOperator is a file that an operator applies now. It can reactivate keys and enable users.
	FromOperator Source = iota
	// FromServerFile is the file of --apply. It reactivates no key, and enables no user that an operator
	// has disabled.
	FromServerFile
	// FromImport is the state of another store. It undoes no revocation that an operator has made here.
	FromImport
)

// Report lists the changes that were made, or that a dry run would make.
type Report struct {
	DryRun   bool      `json:"dry_run,omitempty"`
	Changes  []Change  `json:"changes"`
	Removals []Removal `json:"removals,omitempty"` // Candidates for Options.Remove.
	Notes    []string  `json:"notes,omitempty"`
	Failed   int       `json:"failed,omitempty"` // Number of failed changes.

	// Revoked holds the Notes about revocations that took precedence over the file.
	Revoked []string `json:"-"`
	// Losses holds the Notes about items that SyncMinIO has skipped or deactivated.
	Losses []string `json:"-"`
}

// Change describes one attempted change.
type Change struct {
	Line   int    `json:"line,omitempty"` // Line number in the file.
	Thing  string `json:"thing"`          // such as "user ann" or "account research, bucket photos"
	Change string `json:"change"`         // such as "create"
	Error  string `json:"error,omitempty"`
}

// Removal is an existing item that the file does not mention.
type Removal struct {
	Thing string `json:"thing"`
	Stays string `json:"stays,omitempty"` // If set, the reason why it cannot be removed.
}

// String returns a human-readable description on one line.
func (c Change) String() string {
	s := c.Thing + ": " + c.Change
	if c.Line > 0 {
		s = fmt.Sprintf("line %d: %s", c.Line, s)
	}
	if c.Error != "" {
		s += ": " + c.Error
	}
	return s
}

// run is the state of one Apply call.
type run struct {
	*Store
	Options
	ctx    context.Context
	state  *State
	report *Report
	gone   error           // Set once the store is unavailable.
	failed map[string]bool // Items that could not be created.
	remove map[string]bool
	// incomplete contains the things for which at least one change failed.
	incomplete nameSet
	// checking is true in the trial on a draft that precedes each run. See activation.go.
	checking bool
	// blocked contains the things whose access settings fail, and blockedAccounts the names of the
	// accounts in which a bucket is among them.
	blocked         nameSet
	blockedAccounts map[string]bool
	predicted       map[changeName]string // The failures in the trial.
	// wrongRemotes lists the declared remotes that are missing or differ from their declaration.
	wrongRemotes []string
}

// place pairs a declared account with the stored account.
type place struct {
	*Account
	is *iam.Account // never nil in the result of places
}

// Apply changes the store to match state. It records failed changes in the report and continues
// with the others, except for the grants that depend on them. It returns an error if the store is unavailable; the report then lists the
// changes made so far. Apply can always be called again.
func (s *Store) Apply(ctx context.Context, state *State, o Options) (*Report, error) {
	r := newRun(ctx, s, state, o)
	if !r.refresh() {
		return r.report, r.gone
	}
	if o.DryRun {
		r.Store = s.Draft()
	}
	r.check()
	r.applyAll()
	return r.report, r.gone
}

func newRun(ctx context.Context, s *Store, state *State, o Options) *run {
	cause := iam.Unattended
	if o.Source == FromOperator {
		cause = iam.ByApply
	}
	r := &run{
		Store:           s,
		Options:         o,
		ctx:             iam.WithCause(ctx, cause),
		state:           state,
		report:          &Report{DryRun: o.DryRun, Changes: []Change{}},
		failed:          map[string]bool{},
		remove:          map[string]bool{},
		incomplete:      nameSet{},
		blocked:         nameSet{},
		blockedAccounts: map[string]bool{},
		predicted:       map[changeName]string{},
	}
	for _, thing := range o.Remove {
		r.remove[thing] = true
	}
	return r
}

// applyAll makes all changes, in the order of their dependencies.
func (r *run) applyAll() {
	state := r.state
	places := r.places()
	each(r, places, func(p place) { r.open(p, false) })
	each(r, places, r.limits)
	each(r, places, r.whole)
	// Create items before the items that refer to them: first policies, then groups, users and
	// roles, and finally trust policies.
	each(r, places, func(p place) {
		eachOf(r, p.Policies, func(x *Policy) { r.policy(p, x) })
		eachOf(r, p.Providers, func(x *Provider) { r.provider(p, x) })
	})
	each(r, places, func(p place) {
		eachOf(r, p.Groups, func(x *Group) { r.group(p, x) })
	})
	each(r, places, func(p place) {
		eachOf(r, p.Users, func(x *User) { r.user(p, x) })
		r.keys(p, r.thing(p, "root user", ""), nil, p.Keys)
	})
	each(r, places, func(p place) {
		eachOf(r, p.Roles, func(x *Role) { r.role(p, x) })
	})
	each(r, places, func(p place) { // Roles can trust each other, so all must exist first.
		eachOf(r, p.Roles, func(x *Role) {
			r.trust(p, x)
			r.markIncomplete(holder{p, x.Line, "Role", x.Name, r.thing(p, "role", x.Name)}, r.roleIncomplete)
		})
	})
	eachOf(r, state.Remotes, func(x *Remote) { r.remote(places[0], x) })
	each(r, places, func(p place) {
		r.quota(p)
		r.principalRateLimit(p, p.Line, r.thing(p, "account", ""), "", p.RateLimit)
		eachOf(r, p.Targets, func(x *Target) { r.target(p, x) })
		eachOf(r, p.Buckets, func(x *Bucket) { r.bucket(p, x) })
	})
	each(r, places, func(p place) {
		eachOf(r, p.Buckets, func(x *Bucket) { r.linkBucket(p, x) })
	})
	r.pruneDeployment() // This ends imports, which would keep their buckets from being removed.
	each(r, places, r.prune)
	each(r, places, func(p place) { r.open(p, true) })
}

// each calls f for each account, refreshing the store's cache before each call.
func each(r *run, places []place, f func(place)) {
	for _, p := range places {
		if r.refresh() {
			f(p)
		}
	}
}

// refresh updates the store's cache, and reports whether the store is still available.
func (r *run) refresh() bool {
	if r.gone == nil {
		r.gone = r.Refresh(r.ctx)
	}
	return r.gone == nil
}

func eachOf[T any](r *run, list []T, f func(*T)) {
	for i := range list {
		if r.gone == nil {
			f(&list[i])
		}
	}
}

// places creates the missing accounts and returns all declared accounts, except those that could
// not be created.
func (r *run) places() (list []place) {
	there := map[string]*iam.Account{}
	for a, err := range r.People.Accounts() {
		if err == nil {
			there[a.Name] = a
		}
	}
	list = append(list, place{&r.state.Operator, r.People.Operator()})
	for i := range r.state.Accounts {
		p := place{&r.state.Accounts[i], there[r.state.Accounts[i].Name]}
		thing := "account " + p.Name
		switch {
		case p.is == nil:
			ok := r.do(p.Line, thing, "create", func() (err error) {
				p.is, err = r.People.CreateAccount(r.ctx, p.Name)
				return err
			})
			if !ok {
				continue
			}
		case p.is.ID == r.People.Operator().ID:
			r.reject(p.Line, thing, "this is the operator account: declare its contents at the top level of the file, not under accounts")
			continue
		}
		list = append(list, p)
	}
	return list
}

// open opens or closes an account if the file declares that state. Apply closes accounts first and
// opens them last, so that users do not see the intermediate states.
func (r *run) open(p place, open bool) {
	if p.Closed == nil || *p.Closed == open || open == p.is.Closed.IsZero() {
		return
	}
	if open && r.accountIncomplete(p) {
		r.withhold(p.Line, "account "+p.Name, "the account stays closed")
		return
	}
	change, do := "close", r.People.CloseAccount
	if open {
		change, do = "open", r.People.OpenAccount
	}
	r.do(p.Line, "account "+p.Name, change, func() error {
		_, err := do(r.ctx, p.is.ID)
		return err
	})
}

// thing returns the name of an item in reports and in Options.Remove.
func (r *run) thing(p place, kind, name string) string {
	s := strings.TrimSpace(kind + " " + name)
	if p.Name != "" {
		s = "account " + p.Name + ", " + s
	}
	return s
}

// do makes a change and reports whether it succeeded. It skips all changes to an item that could
// not be created.
func (r *run) do(line int, thing, change string, f func() error) bool {
	if r.gone != nil || r.failed[thing] {
		return false
	}
	err := f()
	r.note(line, thing, change, err)
	if err != nil && change == "create" {
		r.failed[thing] = true
	}
	return err == nil
}

// reject records that an item cannot be configured as declared.
func (r *run) reject(line int, thing, why string) {
	r.note(line, thing, "cannot apply", errs.E("declare", errs.Invalid, why))
}

func (r *run) note(line int, thing, change string, err error) {
	c := Change{Line: line, Thing: thing, Change: change}
	if err != nil {
		r.report.Failed++
		r.incomplete.add(thing)
		text, gone := explain(err)
		c.Error, r.gone = cmp.Or(text, "unknown error"), cmp.Or(r.gone, gone)
	}
	r.report.Changes = append(r.report.Changes, c)
}

// explain returns the user-facing text of err. It also returns an error if err means that the store
// is unavailable.
func explain(err error) (text string, gone error) {
	if told, ok := errors.AsType[*awsquery.Error](err); ok {
		if told.Status >= http.StatusInternalServerError {
			return told.Message, errs.E("declare", errs.Unavailable, told.Message)
		}
		return told.Message, nil
	}
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.Timeout, errs.Canceled, errs.Unknown:
		gone = err
	}
	return errs.Public(err), gone
}

// iam makes a change by calling an IAM operation. form alternates parameter names and values.
func (r *run) iam(p place, line int, thing, change, operation string, form ...string) bool {
	q := url.Values{}
	for i := 0; i < len(form); i += 2 {
		q.Set(form[i], form[i+1])
	}
	return r.do(line, thing, change, func() error {
		_, err := r.IAM.Inside(r.ctx, p.is, operation, q)
		return err
	})
}
