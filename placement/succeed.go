package placement

import (
	"fmt"

	"github.com/ostraka/ostraka/internal/errs"
)

// Succeeding returns a copy of l that is numbered as the successor of the given layout. Both
// layouts must have identical drives. All partitions restart at epoch 1, so use Succeeding only if
// nothing was stored under the given layout.
func (l *Layout) Succeeding(before *Layout) (*Layout, error) {
	const op = "placement.Succeeding"
	if len(l.drives) != len(before.drives) {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the new layout has %d drives, expected %d", len(l.drives), len(before.drives)))
	}
	for i := range l.drives {
		if l.drives[i] != before.drives[i] {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the entry for drive %d differs between the current layout and the new layout", before.drives[i].Num))
		}
	}
	n := *l
	n.number = before.number + 1
	return &n, nil
}
