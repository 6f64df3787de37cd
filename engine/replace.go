package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/rebalance"
)

// A drive is replaced in these steps:
//
//  1. BeginReplace changes the control plane: the old drive number is retired permanently, and the
//     new drive gets its number and ID. This is the commit point, after which the replacement
//     continues automatically.
//  2. The old drive is closed if it is open, and is never opened again. This must happen before its
//     partitions are wedged (stopped from accepting writes in the current epoch), because the
//     membership change counts the old drive as already wedged.
//  3. The new drive is formatted at its path, which must be an empty directory, and opened. An ID
//     that may have been in service is never formatted again; see newdrive.go.
//  4. Healing moves the partitions, rebuilds and verifies the shards, and ends the replacement.
//
// Steps 2 and 3 are idempotent. A Replacer runs them immediately, at every start, and every few
// seconds while one of them fails.
//
// At startup only the control plane knows which numbers are retired, and its copies are stored on
// the drives. The drives are therefore opened first, but reject all requests until the control
// plane has provided the layout. Then the retired drives are closed, and only after that do the
// others enter service (Drives.Serve). A drive that returns later is checked before it is opened.

const (
	prepareEvery   = 5 * time.Second  // retry interval for replacements that could not be prepared
	prepareTimeout = 30 * time.Second // timeout for preparing one drive
)

// Slots provides the local drives to a Replacer. *node.Set implements it.
type Slots interface {
	Cluster() disk.ID
	// Retire closes a drive permanently, and waits for its operations in flight. It is idempotent.
	Retire(ctx context.Context, num uint16) error
	// Adopt formats a new drive in an empty directory and opens it. It is idempotent.
	Adopt(ctx context.Context, path string, id disk.Identity) error
	// OpenAdopted is like Adopt, but returns node.ErrDriveAbsent instead of formatting.
	OpenAdopted(ctx context.Context, path string, id disk.Identity) error
}

// ReplacerConfig configures a Replacer.
type ReplacerConfig struct {
	Drives Slots
	Now    func() Members
	Self   disk.ID          // this node; zero in a standalone server
	Lost   func(num uint16) // tells the control plane to stop waiting for a drive
	// Prepared is called when a replacement is ready for healing. The Explain field, below, formats
	// the error that blocks a replacement.
	Prepared func()
	Explain  func(error) string
	Logger   *slog.Logger

	// Control records and confirms whether a new drive has been formatted.
	Control ReplacementControl
	// Plans provides the layout plans. If nil, there are none.
	Plans rebalance.MoveControl
}

// Replacer prepares this node's drive replacements, so that healing can complete them.
type Replacer struct {
	ReplacerConfig
	kick chan struct{} // capacity 1; triggers a round of Prepare

	// mu guards the fields below.
	mu sync.Mutex
	// ready maps the ID of each replacement that this process has prepared to the number of its new
	// drive.
	ready    map[uint64]uint16
	problems map[uint64]error // why a replacement could not be prepared
	round    chan struct{}    // closed when the next call of Prepare has finished
	// generated holds the drive IDs that this process has generated.
	generated map[disk.ID]bool
}

// NewReplacer returns a Replacer. Call Run to start it.
func NewReplacer(c ReplacerConfig) *Replacer {
	return &Replacer{
		ReplacerConfig: c,
		kick:           make(chan struct{}, 1),
		ready:          map[uint64]uint16{},
		problems:       map[uint64]error{},
		round:          make(chan struct{}),
		generated:      map[disk.ID]bool{},
	}
}

// Run prepares replacements until ctx ends.
func (r *Replacer) Run(ctx context.Context) {
	for {
		r.Prepare(ctx)
		select {
		case <-ctx.Done():
			return
		case <-r.kick:
		case <-time.After(tick.Within(prepareEvery)):
		}
	}
}

// Ask triggers a round of Prepare that covers all replacements known so far. The returned channel
// is closed when that round has finished.
func (r *Replacer) Ask() <-chan struct{} {
	r.mu.Lock()
	ended := r.round // The next round to start will see the caller's replacement.
	r.mu.Unlock()
	select {
	case r.kick <- struct{}{}:
	default:
	}
	return ended
}

// Prepare closes the old drive and formats the new drive (steps 2 and 3 at the top of this file)
// for every replacement that is not ready yet.
func (r *Replacer) Prepare(ctx context.Context) {
	r.mu.Lock()
	ended := r.round
	r.round = make(chan struct{})
	r.mu.Unlock()
	defer close(ended)
	list := r.own()
	for _, x := range list {
		r.mu.Lock()
		num, done := r.ready[x.ID]
		r.mu.Unlock()
		if done && num == x.New {
			continue
		}
		err := r.prepareOne(ctx, x)
		if ctx.Err() != nil {
			return
		}
		r.mu.Lock()
		before := r.problems[x.ID]
		if err != nil {
			r.problems[x.ID] = err
		} else {
			r.ready[x.ID] = x.New
			delete(r.problems, x.ID)
		}
		r.mu.Unlock()
		switch {
		case err == nil:
			r.Logger.Info("the replacement drive is in service", "replacement", x.ID, "old", x.Old, "new", x.New, "path", x.Path)
			r.Prepared()
		case before == nil || r.Explain(before) != r.Explain(err):
			r.Logger.Error("the drive replacement is blocked; will retry", "replacement", x.ID, "old", x.Old, "new", x.New, "path", x.Path, "err", err)
		}
	}
	r.mu.Lock() // Drop the state of finished replacements.
	defer r.mu.Unlock()
	over := func(id uint64) bool {
		return !slices.ContainsFunc(list, func(x cluster.Replacement) bool { return x.ID == id })
	}
	maps.DeleteFunc(r.ready, func(id uint64, _ uint16) bool { return over(id) })
	maps.DeleteFunc(r.problems, func(id uint64, _ error) bool { return over(id) })
}

func (r *Replacer) prepareOne(ctx context.Context, x cluster.Replacement) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	r.Lost(x.Old)
	// A timeout is acceptable: a hung drive is fenced, so its stuck operations cannot change any
	// record.
	if err := r.Drives.Retire(ctx, x.Old); err != nil && !errs.Is(err, errs.Timeout) {
		return err
	}
	if r.Now().Retired(x.New) {
		return errs.E("server", errs.Invalid, fmt.Sprintf("the new drive %d has already been replaced by another drive", x.New))
	}
	return r.openNewDrive(ctx, x)
}

// own returns the replacements whose new drive belongs to this node. This node prepares and
// rebuilds those drives. The old drive is always on the same node, so this node can also close it.
func (r *Replacer) own() (list []cluster.Replacement) {
	is := r.Now()
	for _, x := range is.Replacements() {
		if d, ok := is.Layout().Drive(x.New); !ok || d.Node == r.Self {
			list = append(list, x)
		}
	}
	return list
}

// Problem returns the reason why a replacement is blocked, or "" if none is known.
func (r *Replacer) Problem(id uint64) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.problems[id]; err != nil {
		return r.Explain(err)
	}
	return ""
}

// AwaitsFormat reports whether this process may still format the new drive of x. Otherwise an empty
// directory at its path means that the drive is missing.
func (r *Replacer) AwaitsFormat(x cluster.Replacement) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ready[x.ID] != x.New && !errors.Is(r.problems[x.ID], node.ErrDriveAbsent)
}

// Ready returns the prepared replacements, which healing may work on.
func (r *Replacer) Ready() (out []rebalance.Replacement) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.own() {
		if num, ok := r.ready[x.ID]; ok && num == x.New {
			out = append(out, rebalance.Replacement{ID: x.ID, Old: x.Old, New: x.New, Joined: x.Phase == cluster.Shards, Begun: time.Unix(0, x.Begun)})
		}
	}
	return out
}
