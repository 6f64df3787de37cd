package doctor

import "fmt"

// These findings concern imports from other stores.
const (
	ImportDeletionsHeld = "IMPORT_DELETIONS_HELD"
	ImportFailing       = "IMPORT_FAILING"
	ImportLateWrites    = "IMPORT_LATE_WRITES"
)

// These are further values of Branch.If.
const (
	IfSourceCanReturn = "source_can_return" // The source of an import can get its data back.
	IfSourceLostData  = "source_lost_data"  // The source has permanently lost objects that are still needed.
)

// HeldImportDeletions returns the finding that the source of an import no longer lists most of the copies in
// a bucket.
func HeldImportDeletions(remote, bucket string, missing, copies int64) Finding {
	return Finding{Code: ImportDeletionsHeld, Severity: Warning, Remotes: []string{remote},
		Summary: fmt.Sprintf("Remote %s no longer lists most of a bucket's objects, so the import may have the only copies.", remote),
		Details: []string{fmt.Sprintf("remote %s, bucket %s: %d of %d copies are missing at the source", remote, bucket, missing, copies)},
		Branches: []Branch{
			{If: IfSourceCanReturn, Condition: "the source can get its data back", Steps: []Step{
				manual(Review, "Check the source's disks and the remote's URL. The finding clears when a pass finds all copies there.")}},
			{If: IfSourceLostData, Condition: "the source has lost the objects", Irreversible: true, Steps: []Step{
				admin("import", "cancel", remote, bucket, "--release").saying("Keep the copies, and make the bucket writable.")}},
			{Irreversible: true, Steps: []Step{
				admin("import", "confirm-deletions", remote, bucket).saying("The objects were deleted on purpose. Delete their copies too.")}},
		}}
}

// ChangedImportSource is like HeldImportDeletions, for a remote that leads to another store than before.
func ChangedImportSource(remote, bucket string, missing, copies int64) Finding {
	x := HeldImportDeletions(remote, bucket, missing, copies)
	x.Summary = fmt.Sprintf("Remote %s no longer identifies itself as the store that a bucket was copied from, so the import deletes nothing.", remote)
	x.Branches[2].Steps = []Step{
		admin("import", "confirm-deletions", remote, bucket).saying("This store is the right source. Make the copies equal to its objects."),
	}
	return x
}

// LateImportWrites returns the finding that clients have written to the source of a finished import.
func LateImportWrites(remote, bucket, detail string) Finding {
	return Finding{Code: ImportLateWrites, Severity: Warning, Remotes: []string{remote},
		Summary: fmt.Sprintf("Clients have written to remote %s after its import was finished, and this store does not have these changes.", remote),
		Details: []string{fmt.Sprintf("remote %s, bucket %s: %s", remote, bucket, detail)},
		Branches: []Branch{branch(
			admin("compare", remote+"/"+bucket, bucket, "--current").saying("List the keys that differ."),
			manual(Review, "Point the remaining clients at this store, and copy the objects that you need with an S3 client."),
			admin("import", "cancel", remote).saying("Once all buckets of the import are finished, dismiss this finding."))}}
}

// FailingImport returns the finding that the import from a remote has been unable to proceed for some time.
func FailingImport(remote string, causes []string) Finding {
	const maxCauses = 10
	x := Finding{Code: ImportFailing, Severity: Warning, Remotes: []string{remote},
		Summary: fmt.Sprintf("The import from remote %s cannot proceed, so its copies are falling behind the source.", remote),
		Branches: []Branch{branch(
			manual(Review, "Check that the source is running, and that the leader can reach it. The import continues automatically."),
			admin("import", "status"))}}
	for _, cause := range causes[:min(len(causes), maxCauses)] {
		x.Details = append(x.Details, "remote "+remote+": "+cause)
	}
	return x
}
