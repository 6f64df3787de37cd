package conversion

import (
	"fmt"
	"time"

	"github.com/ostraka/ostraka/internal/doctor"
)

// stallNote records a sample of a conversion's progress. It returns the text to append to the status, which
// is empty unless the conversion has stalled. An error ends a conversion, so a stall has no last error.
// activity is a counter of finer steps, because done can stay the same during a very large key.
func stallNote(stalls *doctor.Stalls, now time.Time, phase string, done float64, activity int64) string {
	stalls.Observe(now, []doctor.Work{{Phase: phase, Counters: [4]int64{int64(done * (1 << 52)), activity}}})
	list := stalls.List()
	if len(list) == 0 {
		return ""
	}
	return fmt.Sprintf("; it has made no progress for %d minutes, so check dmesg for a failing disk", list[0].Minutes)
}
