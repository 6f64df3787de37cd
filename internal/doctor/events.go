package doctor

import (
	"fmt"
	"slices"
)

// EventsDropped is the finding that event notifications will never be delivered.
const EventsDropped = "EVENTS_DROPPED"

// DroppedEvents returns a finding if events of the given buckets were dropped recently. ofTenants is
// true if the buckets belong to other accounts than the operator's.
func DroppedEvents(buckets []string, ofTenants bool) []Finding {
	const maxListed = 10
	if len(buckets) == 0 {
		return nil
	}
	x := Finding{
		Code:     EventsDropped,
		Severity: Warning,
		Summary:  "Event notifications were dropped, and will not be delivered.",
		Branches: []Branch{branch(admin("notify", "status"), manual(Review, "Fix the failing or missing target, and let its receiver "+
			"list the bucket to find the changes that it has missed. The finding clears an hour after the last drop."))},
	}
	buckets = slices.Compact(slices.Sorted(slices.Values(buckets)))
	for _, name := range buckets[:min(len(buckets), maxListed)] {
		x.Details = append(x.Details, "bucket "+name)
	}
	if len(buckets) > maxListed {
		x.Details = append(x.Details, fmt.Sprintf("and %d more", len(buckets)-maxListed))
	}
	if ofTenants {
		x.Severity = Info
		x.Tenant = true
		x.Summary = "Event notifications of another account were dropped."
	}
	return []Finding{x}
}
