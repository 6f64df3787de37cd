package doctor

import "time"

// longPause is the time after which a pause of healing has probably been forgotten.
const longPause = 24 * time.Hour

// pausedHealing returns the finding that healing has been paused for the given time.
func pausedHealing(length time.Duration) Finding {
	if length < longPause {
		return Finding{Code: HealingPaused, Severity: Warning, Summary: "Healing is paused, so nothing is repaired, rebuilt or moved."}
	}
	return Finding{Code: HealingPaused, Severity: Error, Summary: "Healing is still paused, so nothing is repaired, rebuilt or moved."}
}
