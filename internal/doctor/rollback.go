package doctor

import "fmt"

// WritesLost means that drives are in service although they were rolled back.
const WritesLost = "WRITES_LOST"

// LostWrites returns the finding for the online drives whose rollback the operator has not
// acknowledged, if there are any.
func LostWrites(drives []uint16) []Finding {
	if len(drives) == 0 {
		return nil
	}
	steps := []Step{
		manual(Review, "Recent uploads may be missing, and deleted objects and revoked keys may have returned. Compare the buckets "+
			"with your clients or replicas, and repeat the lost changes. Unless you restored a snapshot, the disks or their enclosure "+
			"ignore syncs: disable their write cache, or replace them."),
		admin("heal", "start", "--watch"),
	}
	for _, num := range drives {
		release := admin("drive", "release", fmt.Sprint(num))
		steps = append(steps, release.saying("This acknowledges the loss, and lets the server delete the data of the missing uploads."))
	}
	return []Finding{{
		Code:     WritesLost,
		Severity: Error,
		Summary:  fmt.Sprintf("Acknowledged writes were lost on %s. Shards without a record are kept for salvage, and use space.", numbered(drives)),
		Drives:   drives,
		Branches: []Branch{salvageFirst(), irreversible(steps...)},
	}}
}

func rollbackRemedy(o outage) string {
	return fmt.Sprintf("The files of %s are outdated: they come from a snapshot or from a copy of a running server, or the disk has lost "+
		"synced writes. Mount the current files. To copy a server, stop it first, and then copy all its drives.", o)
}

// forkRemedy explains the choice between the two histories.
func forkRemedy(o outage) string {
	return fmt.Sprintf("The files of %s come from an older copy, and may have run without the other drives. Two histories cannot be "+
		"merged, so the server leaves these files unchanged. To continue with the other drives, mount the current files, or replace "+
		"the drive. If clients wrote to the copy, first run `ostraka salvage` with only its path, and upload those objects again. "+
		"To continue from the copy instead, restart the server without the other drives, and salvage those.", o)
}

// restartWithLostWrites returns the last resort if all drives were rolled back.
func restartWithLostWrites() Branch {
	return irreversible(manual(StopServers, "Stop the server, or all nodes."),
		manual(StartServers, "Start again. The drives then serve the data that they still have, and the doctor reports "+WritesLost+"."))
}
