// Package sweep walks all registers or shards, for background work that must periodically examine
// everything.
//
// A Sweep (sweep.go) is for work that each process does on its own drives, such as re-encoding and
// the scans for tombstones and orphans. It handles ownership, the cursor, rate limiting and
// restarts. Read (registers.go) combines the rows of all members of a register, for work that
// compares them, such as the integrity check. Digests (digests.go) identify the slices that need
// comparing.
package sweep

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Sweep periodically walks the local drives on behalf of a Work. Each process walks its own drives,
// so all data is examined where it is stored. S is the per-drive state, which contains a Walk. R is
// the type of the rows: registers or shards.
//
// The state is saved on the drive after each page, so the walk resumes there after a restart or in
// another process. An unfinished page is visited again. No rows are read while no walk is due.
//
// A register is visited once on each of its members. Use Owner to select the one that acts.
//
// A Sweep is not safe for concurrent use.
type Sweep[S, R any] struct {
	env    *work.Env
	name   string // the name under which drives store the state
	walkOf func(*S) *Walk
	read   Reader[R]
	work   Work[S, R]
	states map[uint16]*S // the cached state of each local drive
}

// Work is the task that a Sweep performs. All methods are called on the sweeping goroutine.
type Work[S, R any] interface {
	// Due reports whether to start a walk of a drive. It is called on every Sweep.Drive, even if a
	// walk is in progress, and may reset the state.
	Due(ctx context.Context, d node.Drive, s *S) (bool, error)
	// Begin prepares the state for a walk.
	Begin(s *S)
	// May reports whether the walk may continue. It is called before each page.
	May(s *S) bool
	// Visit processes one page. Its changes to s take effect once the page has succeeded and the
	// state is saved.
	//
	// If Visit returns an error, the page is visited again. After ErrAgain, that happens
	// immediately, provided that the May method allows it. After any other error, it happens on the
	// next call of Sweep.Drive.
	Visit(ctx context.Context, d node.Drive, s *S, rows []R) error
	// End updates the state after the last page.
	End(d node.Drive, s *S)
}

// ErrAgain is returned by Work.Visit if it was interrupted in the middle of a page.
var ErrAgain = errs.E("sweep.Visit", errs.Unavailable, "the scan was interrupted partway through a batch of records")

// Walk is the progress of a walk over one drive.
type Walk struct {
	Round int       // number of walks started
	Begun time.Time // start of the last walk
	Ended time.Time // end of the last walk; zero while it is in progress
	After Cursor
	Rows  int64 // rows visited by the last walk
	Total int64 // number of rows to visit, estimated at the start of the walk
}

// Walking reports whether a walk is in progress.
func (p *Walk) Walking() bool { return p.Round > 0 && p.Ended.IsZero() }

// NewSweep returns a Sweep over the rows that the given Reader returns. The drives store the
// Sweep's state under the given name. The argument at is a function that returns the Walk within
// that state.
func NewSweep[S, R any](e *work.Env, name string, at func(*S) *Walk, read Reader[R], w Work[S, R]) *Sweep[S, R] {
	return &Sweep[S, R]{env: e, name: name, walkOf: at, read: read, work: w, states: make(map[uint16]*S)}
}

// State returns a local drive's state, which is loaded once and then cached.
func (w *Sweep[S, R]) State(ctx context.Context, d node.Drive) (*S, error) {
	if s := w.states[d.Num()]; s != nil {
		return s, nil
	}
	s := new(S)
	if err := w.env.Load(ctx, d, w.name, s); err != nil {
		return nil, err
	}
	w.states[d.Num()] = s
	return s, nil
}

// Save saves the state on a drive.
func (w *Sweep[S, R]) Save(ctx context.Context, d node.Drive, s *S) error {
	return work.Save(ctx, d, w.name, s)
}

// States returns the cached states by drive number.
func (w *Sweep[S, R]) States() map[uint16]*S { return w.states }

// Drive starts a walk of d if one is due, and continues the current walk as far as possible.
func (w *Sweep[S, R]) Drive(ctx context.Context, d node.Drive) error {
	return w.walk(ctx, d, func() bool { return true })
}

// Scan is like Drive for each of the drives in turn, but runs only during the maintenance window. A
// full drive ignores the window, because scans free space.
func (w *Sweep[S, R]) Scan(ctx context.Context, drives []node.Drive) error {
	// The first drive rotates, so that a short window starves none. It stays for two windows, because
	// scans take turns too.
	first := w.env.WindowNumber() / 2
	var failures []error
	for i := range drives {
		d := drives[(first+i)%len(drives)]
		isFull := func(local node.Drive) bool { return local.Num() == d.Num() && w.env.IsFull(ctx, local) }
		err := w.walk(ctx, d, func() bool { return w.env.InWindow() || slices.ContainsFunc(w.env.Open(), isFull) })
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if s := w.states[d.Num()]; s != nil && w.walkOf(s).Walking() && w.env.Now().Sub(w.walkOf(s).Begun) > work.Overdue {
			w.env.WarnShortWindow(w.name, "the daily "+w.name+" scan of a drive has been running for more than two days")
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// walk implements Drive. It starts a walk and each page only if allowed returns true.
func (w *Sweep[S, R]) walk(ctx context.Context, d node.Drive, allowed func() bool) error {
	s, err := w.State(ctx, d)
	if err != nil || !allowed() {
		return err
	}
	due, err := w.work.Due(ctx, d, s)
	if err != nil {
		return err
	}
	if due {
		next := *s
		at := w.walkOf(&next)
		*at = Walk{Round: at.Round + 1, Begun: w.env.Now()}
		w.work.Begin(&next)
		if at.Total, _, err = d.ShardUsage(ctx); err != nil {
			return err
		}
		if err := w.Save(ctx, d, &next); err != nil {
			return err
		}
		*s = next
	}
	for w.walkOf(s).Walking() && allowed() && w.work.May(s) {
		switch err := w.page(ctx, d, s); {
		case errors.Is(err, ErrAgain):
		case err != nil:
			return err
		}
	}
	return ctx.Err()
}

// page visits the next page and saves the progress.
func (w *Sweep[S, R]) page(ctx context.Context, d node.Drive, s *S) error {
	rows, more, err := w.read(ctx, w.env, d, w.walkOf(s).After)
	if err != nil {
		return err
	}
	if err := w.env.Pace.Take(ctx, len(rows)*work.NominalBytes/8); err != nil {
		return err
	}
	next := *s
	if err := w.work.Visit(ctx, d, &next, rows); err != nil {
		return err
	}
	at := w.walkOf(&next)
	at.Rows += int64(len(rows))
	if at.After = more; more == nil {
		at.Ended = w.env.Now()
		w.work.End(d, &next)
	}
	if err := w.Save(ctx, d, &next); err != nil {
		return err
	}
	*s = next // the page is not visited again
	return nil
}

// Reader returns the page of a drive's rows that follows a cursor. The returned cursor is nil after
// the last page.
type Reader[R any] func(ctx context.Context, e *work.Env, d node.Drive, after Cursor) (rows []R, next Cursor, err error)

// Registers is a Reader for a drive's registers, in address order.
func Registers(ctx context.Context, e *work.Env, d node.Drive, after Cursor) ([]metadata.RegisterRow, Cursor, error) {
	return RegistersOf(nil)(ctx, e, d, after)
}

// RegistersOf returns a Reader for the registers in the given slices of the key hash space. If the
// argument is nil, it reads all registers.
func RegistersOf(slices []uint16) Reader[metadata.RegisterRow] {
	return func(ctx context.Context, e *work.Env, d node.Drive, after Cursor) ([]metadata.RegisterRow, Cursor, error) {
		r, err := d.Rows(ctx, &metadata.RowsRequest{After: after.Address(), Slices: slices, Limit: e.Page})
		switch {
		case err != nil:
			return nil, nil, err
		case !r.More:
			return r.Rows, nil, nil
		case r.Next == nil:
			return nil, nil, errs.E("sweep.Registers", errs.Internal, "internal error: a drive returned a partial listing without a continuation key")
		}
		return r.Rows, CursorOf(r.Next), nil
	}
}

// ShardRows is a Reader for a drive's shard rows, in ID order.
func ShardRows(ctx context.Context, _ *work.Env, d node.Drive, after Cursor) ([]disk.ShardRow, Cursor, error) {
	last := after.shardID()
	rows, err := d.ShardRows(ctx, last.Data, last.Chunk, work.ListPage)
	if err != nil || len(rows) < work.ListPage {
		return rows, nil, err
	}
	return rows, shardCursor(rows[len(rows)-1].ID), nil
}

// shardCursor returns the cursor of ShardRows that continues after the chunk of a shard.
func shardCursor(last erasure.ShardID) Cursor {
	return binary.BigEndian.AppendUint32(slices.Clone(last.Data[:]), last.Chunk)
}

// shardID reverses shardCursor. It returns zero at the beginning.
func (c Cursor) shardID() (last erasure.ShardID) {
	if len(c) == len(last.Data)+4 {
		last.Chunk = binary.BigEndian.Uint32(c[copy(last.Data[:], c):])
	}
	return last
}

// Pages reads all pages of a drive with the given Reader and passes each page to the callback. It
// runs at the background rate and saves no progress.
func Pages[R any](ctx context.Context, e *work.Env, d node.Drive, read Reader[R], visit func(rows []R) error) error {
	for after := Cursor(nil); ; {
		rows, next, err := read(ctx, e, d, after)
		if err != nil {
			return err
		}
		if err := visit(rows); err != nil || next == nil {
			return err
		}
		if err := e.Pace.Take(ctx, len(rows)*work.NominalBytes/8); err != nil {
			return err
		}
		after = next
	}
}

// Owner returns the drive that is responsible for a partition's registers. That is the partition's
// first online member, or nil if there is none. The second result reports whether that drive is
// local.
func Owner(e *work.Env, g placement.Group) (first node.Drive, own bool) {
	for _, num := range g.Drives {
		if d, ok := e.Drive(num); ok {
			return d, slices.ContainsFunc(e.Open(), func(o node.Drive) bool { return o.Num() == num })
		}
	}
	return nil, false
}

// Periodic is the per-drive state of a sweep that runs once per period.
type Periodic struct {
	Last time.Time // start of the last finished walk
	Walk Walk      `json:",omitzero"` // the walk in progress
}

// Due reports whether the period has passed since the last walk started, in any process.
//
// For a drive that has never been walked, the first period starts now. Due then runs the callback
// to persist that time, so that restarts do not postpone the walk.
func (p *Periodic) Due(now time.Time, period time.Duration, keep func() error) (bool, error) {
	if p.Last.IsZero() {
		p.Last = now
		if err := keep(); err != nil {
			p.Last = time.Time{}
			return false, err
		}
		return false, nil
	}
	return !p.Walk.Walking() && work.Passed(now, p.Last, period), nil
}

// End records that the current walk has finished.
func (p *Periodic) End() { p.Last, p.Walk = p.Walk.Begun, Walk{} }
