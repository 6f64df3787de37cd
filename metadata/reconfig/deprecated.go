package reconfig

import "github.com/ostraka/ostraka/metadata/record"

// Newcomer is the previous name of FirstJoining.
//
// Deprecated: Use FirstJoining.
func (c *Change) Newcomer() int { return c.FirstJoining() }

// Asks is the previous name of IsContacted.
//
// Deprecated: Use IsContacted.
func (c *Change) Asks(index int) bool { return c.IsContacted(index) }

// Here is the previous name of MarkReachable.
//
// Deprecated: Use MarkReachable.
func (c *Change) Here(index int) { c.MarkReachable(index) }

// Began is the previous name of MarkStarted.
//
// Deprecated: Use MarkStarted.
func (c *Change) Began() { c.MarkStarted() }

// Lose is the previous name of MarkFailed.
//
// Deprecated: Use MarkFailed.
func (c *Change) Lose(index int) { c.MarkFailed(index) }

// Begin is the previous name of MarkInstalled.
//
// Deprecated: Use MarkInstalled.
func (c *Change) Begin(index int) { c.MarkInstalled(index) }

// Enough is the previous name of CanStart.
//
// Deprecated: Use CanStart.
func (c *Change) Enough() bool { return c.CanStart() }

// Counts is the previous name of WillHaveAllRows.
//
// Deprecated: Use WillHaveAllRows.
func (c *Change) Counts(index int) bool { return c.WillHaveAllRows(index) }

// Begins is the previous name of NeedsInstall.
//
// Deprecated: Use NeedsInstall.
func (c *Change) Begins(index int) bool { return c.NeedsInstall(index) }

// Carried is the previous name of HasEnoughCopies.
//
// Deprecated: Use HasEnoughCopies.
func (c *Change) Carried() bool { return c.HasEnoughCopies() }

// Spares is the previous name of CanProceedWithout.
//
// Deprecated: Use CanProceedWithout.
func (c *Change) Spares(wedgeDone bool, isExcluded func(index int) bool) bool {
	return c.CanProceedWithout(wedgeDone, isExcluded)
}

// Judge is the previous name of CompareRows.
//
// Deprecated: Use CompareRows.
func (c *Change) Judge(rows []*record.Row, floor record.Ballot) (newest *record.Row, decided bool, source int, targets []int) {
	return c.CompareRows(rows, floor)
}

// Holds is the previous name of IsWedged.
//
// Deprecated: Use IsWedged.
func (c *Change) Holds(index int) bool { return c.IsWedged(index) }

// Image is the previous name of RequiredCopies.
//
// Deprecated: Use RequiredCopies.
func (c *Change) Image() int { return c.RequiredCopies() }
