package sweep

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Compare orders addresses in the same way as the drives' metadata databases.
func Compare(a, b *metadata.Address) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Bucket, b.Bucket), bytes.Compare(a.Key, b.Key),
		bytes.Compare(a.Upload[:], b.Upload[:]), cmp.Compare(a.Part, b.Part))
}

// Register holds the raw rows that a register's members had at about the same time. It is not the
// result of a quorum read.
type Register struct {
	Addr  metadata.Address
	Group placement.Group
	Rows  []*metadata.Row // indexed like Group.Drives; nil if the member has no row or was not read
	// Unsettled means that a member has flagged a write to this register as possibly missing on
	// other members. The register is then already on a work list.
	Unsettled bool
}

// Top returns the row with the highest ballot, and whether a member knows that it was chosen.
func (r *Register) Top() (row *metadata.Row, chosen bool) {
	for _, w := range r.Rows {
		if w != nil && (row == nil || row.Ballot.Less(w.Ballot)) {
			row = w
		}
	}
	if row == nil {
		return nil, false
	}
	for _, w := range r.Rows {
		// The state is also known to be chosen if a member has it as decided under an older ballot.
		chosen = chosen || w != nil && w.Decided && w.State.ID == row.State.ID
	}
	return row, chosen
}

// Equal reports whether all members that the callback selects have the same decided row.
func (r *Register) Equal(selected func(uint16) bool) bool {
	var first *metadata.Row
	for pos, num := range r.Group.Drives {
		if !selected(num) {
			continue
		}
		w := r.Rows[pos]
		if w == nil || !w.Decided || first != nil && w.State.ID != first.State.ID {
			return false
		}
		first = w
	}
	return true
}

// Page is one step of a walk.
type Page struct {
	List []Register // sorted by address
	Next *metadata.Address
	More bool
	// Damaged is true if a drive could not list the page; see ReadAroundDamage.
	Damaged bool
}

// Read reads one page of rows from each drive and groups the rows by register, in address order. It
// starts after the given address, or at the beginning if that address is nil. Read fails if any
// drive fails.
//
// The last argument lists the slices of the key hash space to read, in ascending order. If it is
// nil, all slices are read.
func Read(ctx context.Context, e *work.Env, l *placement.Layout, drives []node.Drive, after *metadata.Address, partial []uint16) (*Page, error) {
	replies, fails := readRows(ctx, e, drives, after, partial)
	if err := errors.Join(fails...); err != nil {
		return nil, err
	}
	return groupRows(l, drives, replies)
}

// readRows returns a page of rows or an error for each drive.
func readRows(ctx context.Context, e *work.Env, drives []node.Drive, after *metadata.Address, partial []uint16) ([]*metadata.RowsReply, []error) {
	replies := make([]*metadata.RowsReply, len(drives))
	fails := make([]error, len(drives))
	var wg sync.WaitGroup
	for i, d := range drives {
		wg.Go(func() {
			replies[i], fails[i] = d.Rows(ctx, &metadata.RowsRequest{After: after, Slices: partial, Limit: e.Page})
		})
	}
	wg.Wait()
	return replies, fails
}

// groupRows groups the replies of the drives by register.
func groupRows(l *placement.Layout, drives []node.Drive, replies []*metadata.RowsReply) (*Page, error) {
	out := new(Page)
	for _, r := range replies {
		if r.More && r.Next == nil {
			return nil, errs.E("sweep.walk", errs.Internal, "internal error: a drive returned a partial listing without a continuation key")
		}
		if r.More && (!out.More || Compare(r.Next, out.Next) < 0) {
			out.More, out.Next = true, r.Next
		}
	}
	by := make(map[string]int)
	for i, r := range replies {
		for j := range r.Rows {
			w := &r.Rows[j]
			if out.More && Compare(&w.Address, out.Next) > 0 {
				break
			}
			key := string(w.Address.AppendTo(nil))
			at, ok := by[key]
			if !ok {
				g := l.Group(l.PartitionOf(w.Address.Bucket, w.Address.Key))
				at = len(out.List)
				by[key] = at
				out.List = append(out.List, Register{Addr: w.Address, Group: g, Rows: make([]*metadata.Row, len(g.Drives))})
			}
			// Ignore leftover rows of partitions that the drive is no longer a member of.
			if pos := out.List[at].Group.Position(drives[i].Num()); pos >= 0 {
				out.List[at].Rows[pos] = w.Row
				out.List[at].Unsettled = out.List[at].Unsettled || w.Unsettled
			}
		}
	}
	out.List = slices.DeleteFunc(out.List, func(r Register) bool {
		return !slices.ContainsFunc(r.Rows, func(w *metadata.Row) bool { return w != nil })
	})
	slices.SortFunc(out.List, func(a, b Register) int { return Compare(&a.Addr, &b.Addr) })
	return out, nil
}

// Cursor is the persistent position of a walk. A nil Cursor is the beginning.
type Cursor []byte

// CursorOf returns the cursor that continues after the given address, or nil if the address is nil.
func CursorOf(a *metadata.Address) Cursor {
	if a == nil {
		return nil
	}
	return a.AppendTo(nil)
}

// Address returns the address after which the walk continues, or nil at the beginning.
func (c Cursor) Address() *metadata.Address {
	a := new(metadata.Address)
	if len(c) == 0 || a.Unmarshal(c) != nil || a.Check() != nil {
		return nil
	}
	return a
}

// ReadSlices calls f with each page of registers in the given slices. It fails if any drive fails.
func ReadSlices(ctx context.Context, h *work.Env, l *placement.Layout, drives []node.Drive, only []uint16, f func([]Register) error) error {
	var after *metadata.Address
	for {
		w, err := Read(ctx, h, l, drives, after, only)
		if err != nil {
			return err
		}
		if err := h.Pace.Take(ctx, len(w.List)*work.NominalBytes); err != nil {
			return err
		}
		if err := f(w.List); err != nil {
			return err
		}
		if !w.More {
			return nil
		}
		after = w.Next
	}
}

// UnreadRegister returns a Register without rows. Its Chosen method therefore reads from a quorum.
func UnreadRegister(l *placement.Layout, a *metadata.Address) Register {
	g := l.Group(l.PartitionOf(a.Bucket, a.Key))
	return Register{Addr: *a, Group: g, Rows: make([]*metadata.Row, len(g.Drives))}
}

// Chosen returns the register's chosen state. If a member has that state as decided, Chosen takes
// it from r.Rows. Otherwise it reads from a quorum.
func (r *Register) Chosen(ctx context.Context, meta *metadata.Client) (*metadata.View, error) {
	if row, ok := r.Top(); ok {
		return &metadata.View{State: &row.State, Ballot: row.Ballot}, nil
	}
	return meta.Read(ctx, r.Group, r.Addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
}
