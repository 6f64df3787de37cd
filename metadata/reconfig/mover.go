package reconfig

import (
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/metadata/record"
)

// Mover is the coordinator of membership changes: it changes the members of partitions. It has no
// state and no goroutine that outlives a call.
type Mover struct {
	// Drive finds a drive by its number.
	Drive func(driveNum uint16) (Membership, error)
	// Ballot returns a new, unique ballot that is higher than the given ballot.
	Ballot func(seen record.Ballot) record.Ballot
	Now    func() time.Time
	// CallTimeout limits one call to a drive. PersistTimeout limits a call that makes a lot of data
	// durable.
	CallTimeout, PersistTimeout time.Duration
	Logger                      *slog.Logger
	Broken                      Broken // for tests
}
