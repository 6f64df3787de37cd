package heal

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// leavingListTimeout limits each read of a work list from a drive that is to be removed. Such a drive
// may hang, and the other members list the same writes.
const leavingListTimeout = 2 * time.Second

// listReader reads the page of a work list that follows an address.
type listReader func(ctx context.Context, d node.Drive, after *metadata.Address) ([]metadata.RepairRow, error)

func readRepairs(ctx context.Context, d node.Drive, after *metadata.Address) ([]metadata.RepairRow, error) {
	return d.Repairs(ctx, after, work.ListPage)
}

// readUnsettled returns the unsettled writes as repair rows that list no member.
func readUnsettled(ctx context.Context, d node.Drive, after *metadata.Address) ([]metadata.RepairRow, error) {
	list, err := d.Unsettled(ctx, after, work.ListPage)
	rows := make([]metadata.RepairRow, len(list))
	for i := range list {
		rows[i].Address = list[i].Address
	}
	return rows, err
}

// listCursor is a position in one drive's work list.
type listCursor struct {
	drive node.Drive
	rows  []metadata.RepairRow
	after *metadata.Address
	ended bool // There is no page after rows.
}

// eachListed merges one work list of all online drives, and calls f once for each register until f
// returns false. It holds one page per drive, so the lists can have any length. It returns the drives
// whose list could not be read.
func (a *audit) eachListed(ctx context.Context, read listReader, f func(metadata.RepairRow) bool) (silent []uint16) {
	var cursors []*listCursor
	for _, d := range a.drives {
		cursors = append(cursors, &listCursor{drive: d})
	}
	slices.SortFunc(cursors, func(x, y *listCursor) int { return int(x.drive.Num()) - int(y.drive.Num()) })
	for {
		for _, c := range cursors {
			if len(c.rows) == 0 && !c.ended && a.nextPage(ctx, read, c) != nil {
				silent = append(silent, c.drive.Num())
			}
		}
		if cursors = slices.DeleteFunc(cursors, func(c *listCursor) bool { return len(c.rows) == 0 }); len(cursors) == 0 {
			return silent
		}
		first := slices.MinFunc(cursors, func(x, y *listCursor) int { return sweep.Compare(&x.rows[0].Address, &y.rows[0].Address) })
		row := metadata.RepairRow{Address: first.rows[0].Address}
		for _, c := range cursors {
			if sweep.Compare(&c.rows[0].Address, &row.Address) == 0 {
				row.Positions, c.rows = append(row.Positions, c.rows[0].Positions...), c.rows[1:]
			}
		}
		if !f(row) {
			return silent
		}
	}
}

func (a *audit) nextPage(ctx context.Context, read listReader, c *listCursor) error {
	if a.removes(c.drive.Num()) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, leavingListTimeout)
		defer cancel()
	}
	rows, err := read(ctx, c.drive, c.after)
	if c.rows, c.ended = rows, err != nil || len(rows) < work.ListPage; !c.ended {
		c.after = &rows[len(rows)-1].Address
	}
	return err
}
