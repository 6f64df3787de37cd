package doctor

import (
	"maps"
	"slices"
)

// These findings concern the buckets of a finished import or conversion.
const (
	ReplicationNotStarted  = "REPLICATION_NOT_STARTED"
	ProtectionNotConverted = "PROTECTION_NOT_CONVERTED"
)

// IfTrial is the value of Branch.If for a server that runs on a copy of the real data.
const IfTrial = "trial"

// maxMigratedBuckets limits the buckets that a finding describes.
const maxMigratedBuckets = 20

// UnstartedReplication returns the finding that the replication rules from MinIO are still paused.
// othersPaused means that further buckets are paused, which the advice must not resume.
func UnstartedReplication(buckets []string, othersPaused bool) Finding {
	shown := buckets[:min(len(buckets), maxMigratedBuckets)]
	selection := shown
	if !othersPaused && len(shown) < len(buckets) {
		selection = []string{"--all"}
	}
	resume := admin(slices.Concat([]string{"paused", "resume"}, selection)...)
	x := Finding{
		Code:     ReplicationNotStarted,
		Severity: Error,
		Summary: "Replication from MinIO has not been started for " + Items{Count: len(buckets)}.counted("bucket") +
			", so changes do not reach the replicas, and lifecycle rules are paused.",
		Branches: []Branch{
			{If: IfTrial, Condition: "this server is only a trial", Steps: []Step{
				manual(Review, "Leave the rules paused, because they would write to the real replicas.")}},
			irreversible(resume.saying("Start the rules. They also send the pending changes.")),
		},
	}
	for _, name := range shown {
		x.Details = append(x.Details, "bucket "+name)
	}
	return x
}

// UnconvertedProtections returns the finding that buckets are missing protections that they had at
// their source. notes describes these by bucket. The advice acknowledges only those that it shows.
func UnconvertedProtections(notes map[string][]string) Finding {
	shown := slices.Sorted(maps.Keys(notes))[:min(len(notes), maxMigratedBuckets)]
	acknowledge := admin(slices.Concat([]string{"import", "acknowledge"}, shown)...)
	x := Finding{
		Code:     ProtectionNotConverted,
		Severity: Warning,
		Summary:  "An import or a conversion could not keep all rules of " + Items{Count: len(notes)}.counted("bucket") + ".",
		Branches: []Branch{branch(
			manual(Review, "Replace each of these protections, or decide that you do not need it."),
			acknowledge)},
	}
	for _, name := range shown {
		for _, note := range notes[name] {
			x.Details = append(x.Details, "bucket "+name+": "+note)
		}
	}
	return x
}
