package conversion

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// report returns the content of reportFile, with the losses first. skipped is problemLog.skipped.
func (c *Conversion) report(r *record, skipped map[string]string) []byte {
	text := fmt.Appendf(nil, "The MinIO volume in %s was converted at %s.\n", strings.Join(c.dirs, " "), r.Completed.Format(time.RFC3339))
	if r.hasDeleted() { // The inventory covers only the keys that the last run has found.
		text = fmt.Appendf(text, "It had %d buckets. MinIO's objects were deleted, except for the skipped ones.\n", len(r.Buckets))
	} else {
		text = fmt.Appendf(text, "It had %d buckets with %d versions and %d bytes.\n", len(r.Buckets), c.inventory.Versions, c.inventory.Bytes)
	}
	if len(skipped) > 0 {
		text = append(text, "Each skipped key lacks some or all of its versions, so an older version may be its current one.\n"...)
	}
	for _, name := range slices.Sorted(maps.Keys(skipped)) {
		text = fmt.Appendf(text, "skipped: %s: %s\n", name, skipped[name])
	}
	for _, note := range c.notes.Losses {
		text = fmt.Appendf(text, "lost: %q\n", note)
	}
	for _, note := range c.notes.Others {
		text = fmt.Appendf(text, "note: %q\n", note)
	}
	for _, name := range c.leftovers {
		text = fmt.Appendf(text, "kept: %s\n", name)
	}
	return text
}
