package rewind

import (
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/object"
)

// A version that was permanently deleted leaves no trace, so a rewind then chooses the next older one.
// Only a strict undo window rules that out. An ordinary window does not keep delete markers.

const incompleteHistory = "no strict undo window covers this time, so versions and delete markers from then may have been " +
	"permanently deleted or expired: the rewind cannot detect that, and uses the key's next older version, if there is one"

// isHistoryComplete reports whether b provably still has every version that was current at the given time.
func (s *service) isHistoryComplete(b *object.Bucket, at time.Time) bool {
	earliest, _, _ := s.Engine.Objects.ViewRange(*b) // A rewind needs no delay, so only the start matters.
	return !earliest.IsZero() && !at.Before(earliest)
}

// historyWarnings returns the warning that the job may use older versions than those of its time.
func (j *job) historyWarnings() []string {
	if j.HistoryComplete {
		return nil
	}
	return []string{incompleteHistory}
}

// report returns the job's status for a response.
func (j *job) report() *adminapi.Rewind {
	status := j.Status
	status.Warnings = j.historyWarnings()
	return &status
}
