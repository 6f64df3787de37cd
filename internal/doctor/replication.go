package doctor

import (
	"fmt"
	"slices"
	"strings"
)

// ReplicationIncomplete means that a verification has found that replicated copies are missing or differ.
const ReplicationIncomplete = "REPLICATION_INCOMPLETE"

// The values of Branch.If for ReplicationIncomplete.
const (
	IfCopiesExpire       = "copies_expire"       // The destination's own rules remove copies.
	IfDestinationWritten = "destination_written" // Clients have written to the destination.
)

// maxIncompleteCopies limits the destinations that a finding describes.
const maxIncompleteCopies = 20

// IncompleteCopy is a destination of a bucket with copies that are missing or differ.
type IncompleteCopy struct {
	Bucket, Destination string
	Misses              int
}

// IncompleteReplication returns the finding for the given destinations, which must not be empty. tenant
// means that their buckets belong to tenants. The advice concerns the first one.
func IncompleteReplication(copies []IncompleteCopy, tenant bool) Finding {
	first := copies[0]
	status := admin("replication", "status", first.Bucket).saying("List the objects.")
	x := Finding{
		Code:     ReplicationIncomplete,
		Severity: Warning,
		Tenant:   tenant,
		Summary:  "Replicated objects are missing or differ at " + Items{Count: len(copies)}.counted("destination") + ". A resync sends them again.",
		Branches: []Branch{
			{If: IfCopiesExpire, Condition: "the destination's own rules remove copies", Steps: []Step{status,
				manual(Review, "Declare the age at which it removes them: ostraka admin replication declare-expiry "+
					first.Bucket+" "+first.Destination+" --days DAYS")}},
			{If: IfDestinationWritten, Condition: "clients have changed these objects at the destination", Steps: []Step{status,
				manual(Review, "A resync would replace their changes. Copy them to the source, or delete the objects there too."),
				admin("replication", "verify", first.Bucket, first.Destination)}},
			irreversible(admin("replication", "resync", first.Bucket, first.Destination).saying("Send all objects again.")),
		},
	}
	for i, c := range copies {
		if i < maxIncompleteCopies {
			x.Details = append(x.Details, fmt.Sprintf("bucket %s to %s: at least %s", c.Bucket, c.Destination, Items{Count: c.Misses}.counted("object")))
		}
		if remote, _, _ := strings.Cut(c.Destination, "/"); !tenant && !slices.Contains(x.Remotes, remote) {
			x.Remotes = append(x.Remotes, remote)
		}
	}
	return x
}
