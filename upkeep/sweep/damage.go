package sweep

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// ReadAroundDamage is like Read, but tolerates online drives that cannot list the page, as with a
// damaged database. The other drives must form a read quorum in each partition of such a
// drive, so that the page still has every register with a chosen value. The drive's rows of these
// registers are read one by one. A row that is unreadable is nil.
func ReadAroundDamage(
	ctx context.Context, e *work.Env, l *placement.Layout, drives []node.Drive, after *metadata.Address, only []uint16,
) (*Page, error) {
	all, fails := readRows(ctx, e, drives, after, only)
	var readable, damaged []node.Drive
	var replies []*metadata.RowsReply
	for i, d := range drives {
		if fails[i] == nil {
			readable = append(readable, d)
			replies = append(replies, all[i])
			continue
		}
		if !IsDamage(e, d, fails[i]) {
			return nil, fails[i]
		}
		damaged = append(damaged, d)
	}
	if len(damaged) > 0 && !keepsReadQuorums(l, readable, damaged) {
		return nil, errors.Join(fails...)
	}

	page, err := groupRows(l, readable, replies)
	if err != nil {
		return nil, err
	}
	page.Damaged = len(damaged) > 0
	for _, d := range damaged {
		for i := range page.List {
			if err := page.List[i].ReadRow(ctx, d); err != nil && !errs.Is(err, errs.Drive) {
				return nil, err
			}
		}
	}
	return page, nil
}

// IsDamage reports whether err, which may be nil, is the failure of a drive that is still online.
func IsDamage(e *work.Env, d node.Drive, err error) bool {
	_, isOnline := e.Drive(d.Num())
	return isOnline && errs.Is(err, errs.Drive)
}

// keepsReadQuorums reports whether the readable drives form a read quorum in each partition of the
// damaged ones.
func keepsReadQuorums(l *placement.Layout, readable, damaged []node.Drive) bool {
	isReadable := map[uint16]bool{}
	for _, d := range readable {
		isReadable[d.Num()] = true
	}
	for partition := range l.Partitions() {
		g := l.Group(partition)
		members := 0
		for _, num := range g.Drives {
			if isReadable[num] {
				members++
			}
		}
		if members < g.Quorum.R && slices.ContainsFunc(damaged, func(d node.Drive) bool { return g.Position(d.Num()) >= 0 }) {
			return false
		}
	}
	return true
}

// ReadRow adds the row that d has for the register. It does nothing if d is not a member.
func (r *Register) ReadRow(ctx context.Context, d node.Drive) error {
	pos := r.Group.Position(d.Num())
	if pos < 0 {
		return nil
	}
	reply, err := d.Lookup(ctx, &metadata.LookupRequest{Addresses: []metadata.Address{r.Addr}})
	if err != nil {
		return err
	}
	for _, row := range reply.Rows {
		r.Rows[pos] = row.Row
		r.Unsettled = r.Unsettled || row.Unsettled
	}
	return nil
}

// ShardRowsAroundDamage is like ShardRows, but gets past rows that the drive cannot read. skipped is true
// if such rows follow the returned ones, and precede next.
func ShardRowsAroundDamage(
	ctx context.Context, e *work.Env, d node.Drive, after Cursor,
) (rows []disk.ShardRow, next Cursor, skipped bool, err error) {
	rows, next, err = ShardRows(ctx, e, d, after)
	if !IsDamage(e, d, err) {
		return rows, next, false, err
	}

	// Read the rows that precede the damage one by one.
	rows = nil
	last := after.shardID()
	for len(rows) < work.ListPage {
		one, err := d.ShardRows(ctx, last.Data, last.Chunk, 1)
		if IsDamage(e, d, err) {
			next, err := findEndOfDamage(ctx, e, d, last.Data.Prefix())
			return rows, next, true, err
		}
		if err != nil || len(one) == 0 {
			return rows, nil, false, err
		}
		rows = append(rows, one[0])
		last = one[0].ID
	}
	return rows, shardCursor(last), false, nil
}

// findEndOfDamage returns the first cursor after the data ID prefix from at which the drive can list its
// shards, or nil if there is none. It doubles its step until a read succeeds, and then bisects.
func findEndOfDamage(ctx context.Context, e *work.Env, d node.Drive, from uint64) (Cursor, error) {
	var readable Cursor
	end := uint64(math.MaxUint64)
	for step := uint64(1); end-from > 1; step = min(step, math.MaxUint64/2) * 2 {
		middle := from + min(step, (end-from)/2)
		var id erasure.ShardID
		binary.BigEndian.PutUint64(id.Data[:], middle)
		switch _, err := d.ShardRows(ctx, id.Data, 0, 1); {
		case err == nil:
			end = middle
			readable = shardCursor(id)
		case IsDamage(e, d, err):
			from = middle
		default:
			return nil, err
		}
	}
	return readable, nil
}
