package sweep

import (
	"context"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// ReadAroundDamage is like Read for all slices, but tolerates online drives that cannot list the page,
// as with a damaged database. The other drives must form a read quorum in each partition of such a
// drive, so that the page still has every register with a chosen value. The drive's rows of these
// registers are read one by one. A row that is unreadable is nil.
func ReadAroundDamage(ctx context.Context, e *work.Env, l *placement.Layout, drives []node.Drive, after *metadata.Address) (*Page, error) {
	all, fails := readRows(ctx, e, drives, after, nil)
	var readable, damaged []node.Drive
	var replies []*metadata.RowsReply
	for i, d := range drives {
		if fails[i] == nil {
			readable = append(readable, d)
			replies = append(replies, all[i])
			continue
		}
		if _, isOnline := e.Drive(d.Num()); !isOnline || !errs.Is(fails[i], errs.Drive) {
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
	for _, d := range damaged {
		for i := range page.List {
			if err := page.List[i].ReadRow(ctx, d); err != nil && !errs.Is(err, errs.Drive) {
				return nil, err
			}
		}
	}
	return page, nil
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
