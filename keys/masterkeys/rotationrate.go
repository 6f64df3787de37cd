package masterkeys

import (
	"fmt"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// Keys are never removed from the ring, and a full ring cannot be rotated. Rotations therefore slow
// down as it grows, so that stolen root credentials need more than a year to fill it.
const (
	hourlyFromKeys = 64
	dailyFromKeys  = crypt.MaxKeysAfterImport
)

// checkRotationRate returns an error if a ring with the given number of keys must not get another one
// yet. last is when a rotation last added a key.
func checkRotationRate(keys int, last, now time.Time) error {
	var interval time.Duration
	switch {
	case keys >= dailyFromKeys:
		interval = 24 * time.Hour
	case keys >= hourlyFromKeys:
		interval = time.Hour
	}
	// If last is far in the future, a wrong clock has been corrected since.
	if now.Sub(last).Abs() >= interval {
		return nil
	}
	return errs.E("masterkeys.Rotate", errs.Precondition, fmt.Sprintf(
		"the key ring has %d master keys, which are never removed, so rotations are limited: try again after %s",
		keys, last.Add(interval).UTC().Format(time.RFC3339)))
}
