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

// removedDriveListTimeout limits each read of a work list from a drive that is to be removed. Such
// a drive may hang, and the other members list the same writes.
const removedDriveListTimeout = 2 * time.Second

// listReader reads the page of a work list that follows an address.
type listReader func(ctx context.Context, drive node.Drive, after *metadata.Address) ([]metadata.RepairRow, error)

func readRepairs(ctx context.Context, drive node.Drive, after *metadata.Address) ([]metadata.RepairRow, error) {
	return drive.Repairs(ctx, after, work.ListPage)
}

// readUnsettled returns the unsettled writes as repair rows that list no member.
func readUnsettled(ctx context.Context, drive node.Drive, after *metadata.Address) ([]metadata.RepairRow, error) {
	marks, err := drive.Unsettled(ctx, after, work.ListPage)
	rows := make([]metadata.RepairRow, len(marks))
	for i := range marks {
		rows[i].Address = marks[i].Address
	}
	return rows, err
}

// listCursor is a position in one drive's work list.
type listCursor struct {
	drive    node.Drive
	rows     []metadata.RepairRow
	after    *metadata.Address
	lastPage bool // There is no page after rows.
}

// forEachListedRegister merges one work list of all online drives, and calls visit once for each
// register until visit returns false. It holds one page per drive, so the lists can have any
// length. It returns the drives whose list could not be read.
func (a *audit) forEachListedRegister(
	ctx context.Context, readList listReader, visit func(metadata.RepairRow) bool,
) (unresponsiveDrives []uint16) {
	var cursors []*listCursor
	for _, drive := range a.onlineDrives {
		cursors = append(cursors, &listCursor{drive: drive})
	}
	slices.SortFunc(cursors, func(x, y *listCursor) int { return int(x.drive.Num()) - int(y.drive.Num()) })
	for {
		for _, cursor := range cursors {
			if len(cursor.rows) == 0 && !cursor.lastPage && a.nextPage(ctx, readList, cursor) != nil {
				unresponsiveDrives = append(unresponsiveDrives, cursor.drive.Num())
			}
		}
		if cursors = slices.DeleteFunc(cursors,
			func(cursor *listCursor) bool { return len(cursor.rows) == 0 }); len(cursors) == 0 {
			return unresponsiveDrives
		}
		lowestAddressCursor := slices.MinFunc(cursors,
			func(x, y *listCursor) int { return sweep.Compare(&x.rows[0].Address, &y.rows[0].Address) })
		row := metadata.RepairRow{Address: lowestAddressCursor.rows[0].Address}
		for _, cursor := range cursors {
			if sweep.Compare(&cursor.rows[0].Address, &row.Address) == 0 {
				row.Positions, cursor.rows = append(row.Positions, cursor.rows[0].Positions...), cursor.rows[1:]
			}
		}
		if !visit(row) {
			return unresponsiveDrives
		}
	}
}

func (a *audit) nextPage(ctx context.Context, readList listReader, cursor *listCursor) error {
	if a.isToBeRemoved(cursor.drive.Num()) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, removedDriveListTimeout)
		defer cancel()
	}
	rows, err := readList(ctx, cursor.drive, cursor.after)
	if cursor.rows, cursor.lastPage = rows, err != nil || len(rows) < work.ListPage; !cursor.lastPage {
		cursor.after = &rows[len(rows)-1].Address
	}
	return err
}
