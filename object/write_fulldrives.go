package object

import (
	"fmt"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// Healing writes the shards that an offline or slow drive has missed, but it cannot write to a full
// drive. Every write of data therefore fails if its full drives reach placement.FullLimit. The shards
// of files are counted here, and inline shards during the commit (metadata.Operation.FullLimit).

// isOutOfRoom reports whether a drive is out of service because its disk is full.
func (s *Store) isOutOfRoom(num uint16) bool { return s.c.OutOfRoom != nil && s.c.OutOfRoom(num) }

// countOutOfRoom returns how many of the given members of g are out of service because their disks
// are full.
func (s *Store) countOutOfRoom(g placement.Group, positions []int) (n int) {
	for _, pos := range positions {
		if s.isOutOfRoom(g.Drives[pos]) {
			n++
		}
	}
	return n
}

// fullLimit returns the placement.FullLimit for the shards of w in the partition g. Full copies have
// the limit of the partition's profile, because their record tolerates no more failures than that.
// The catalog's own records need only two copies, because dropping a table frees space.
func (w *stagedData) fullLimit(g placement.Group) int {
	if w.fullCopies && !w.catalogRecord {
		return placement.FullLimit(g.Profile)
	}
	return placement.FullLimit(w.data.Profile)
}

// checkFullDrives returns an error of kind Full if the given number of full drives is too high for
// the shards of w in the partition g.
func (w *stagedData) checkFullDrives(g placement.Group, full int) error {
	if full < w.fullLimit(g) {
		return nil
	}
	return errs.E("object.write", errs.Full,
		fmt.Sprintf("%d of the drives for this data are full, so the data would not survive a drive failure", full))
}
