package rewind

import (
	"errors"
	"fmt"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// A replica has two times: when it was written at the other site, and when it arrived here. If the caller
// has not chosen one, the job first examines all keys, and fails without a change if the choice matters.

var timesByName = map[string]object.RewindTimes{
	"": object.RewindByBoth, adminapi.RewindOriginalTimes: object.RewindByOriginal, adminapi.RewindArrivalTimes: object.RewindByArrival,
}

// validateTimes checks the choice of times in a request.
func validateTimes(name string) error {
	if _, ok := timesByName[name]; !ok {
		return errs.E(op, errs.Invalid, `the times must be "original" or "arrival"`)
	}
	return nil
}

// position returns the key after which the job's next page starts.
func (j *job) position() string {
	if j.Checking {
		return string(j.CheckCursor)
	}
	return string(j.Cursor)
}

// recordCheck adds a page of the first examination. It returns an error if the choice of times matters.
// It ignores keys that could not be read, because the rewind checks each key again before it changes it.
func (j *job) recordCheck(page object.RewindPage) error {
	for _, result := range page.Results {
		if errors.Is(result.Err, object.ErrAmbiguousTimes) {
			j.Status.TimesRequired = true
			return errs.E(op, errs.Precondition, fmt.Sprintf("nothing was changed: %q: %s", result.Key, errs.Public(result.Err)))
		}
	}
	j.Status.Checked += int64(len(page.Results))
	j.CheckCursor, j.Checking, j.Status.Error = []byte(page.Next), page.Next != "", ""
	return nil
}
