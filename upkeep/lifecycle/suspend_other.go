//go:build !linux

package lifecycle

import "time"

// suspendedTime returns 0, so a suspension counts as a step of the clock.
func suspendedTime() time.Duration { return 0 }
