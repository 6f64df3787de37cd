// Package tick has what looks around every second or two wake up at the same moments. To wake an idle process costs more than most of these looks.
//
// It is for work within one process. What asks other nodes keeps its own time, or all nodes would ask at once.
package tick

import "time"

// Next returns how long it is from now until the next multiple of period, by the wall clock: more than 0, and period at most, however that clock is set.
func Next(period time.Duration) time.Duration {
	now := time.Now()
	return period - now.Sub(now.Truncate(period))
}
