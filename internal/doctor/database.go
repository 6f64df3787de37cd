package doctor

import (
	"fmt"
	"slices"
)

// DatabaseDamaged is the code of the finding that a drive has damaged records.
const DatabaseDamaged = "DATABASE_DAMAGED"

// IfOthersCanRecover is the Branch.If for offline drives and pending repairs that can still resolve a
// finding.
const IfOthersCanRecover = "others_can_recover"

// DamagedDrive describes a drive whose metadata database has damaged records.
type DamagedDrive struct {
	Number uint16
	Path   string
	Cause  string
	// Obstacle is why the database is not being rebuilt in place, or empty if that has not been tried.
	// Unsafe is true if the reason is that the other drives cannot make up for this one.
	Obstacle string
	Unsafe   bool
	// Repair holds the arguments of `ostraka repair`. It is empty in a cluster, where the operator
	// chooses the paths at which the drives of the other nodes are mounted.
	Repair []string
}

// DamagedDatabase returns the finding for a drive of a running server that has damaged records.
func DamagedDatabase(d DamagedDrive) Finding {
	x := Finding{
		Code:     DatabaseDamaged,
		Severity: Warning,
		Drives:   []uint16{d.Number},
		Summary:  fmt.Sprintf("Drive %d has damaged records in its metadata database.", d.Number),
		Details:  []string{d.Cause},
	}
	if d.Obstacle != "" {
		x.Details = append(x.Details, "it cannot be rebuilt in place yet: "+d.Obstacle)
	}
	others := wait("Resolve the other findings, and wait for repairs. The server then rebuilds the database in place.").
		when(IfOthersCanRecover, "another drive is offline, catching up or being rebuilt")
	switch {
	case d.Obstacle == "":
		x.Branches = []Branch{wait("The server rebuilds the database in place if the other drives have all of its records.")}
	case !d.Unsafe:
		x.Branches = []Branch{branch(manual(Review, "Remove the obstacle, and the server rebuilds the database in place. "+
			"Alternatively, replace the disk at "+d.Path+"; see docs/operations/replacing-drives.md."))}
	case len(d.Repair) > 0:
		x.Severity = Error
		x.Branches = []Branch{others, repairBranch(d.Repair, manual(StopServers, "Stop the server."))}
	default:
		x.Severity = Error
		stop := manual(StopServers, "Stop all nodes. Mount the drives of all nodes, and any metadata directories, on one machine; "+
			"see docs/operations/database-damage.md.")
		x.Branches = []Branch{others, repairBranch([]string{AllDrives}, stop)}
	}
	return x
}

// repairBranch returns the steps that repair the databases, after the steps first.
func repairBranch(arguments []string, first ...Step) Branch {
	repair := run(append([]string{"repair"}, arguments...)...).
		saying("Run this as the server's user. It shows what might be lost, and asks before it changes anything.")
	return irreversible(append(first, repair, manual(StartServers, "Start the server, or all nodes, with the drives at their usual paths."))...)
}

// DrivesWithDamagedRecords returns the drives for which a server reports DatabaseDamaged.
func DrivesWithDamagedRecords(reports []Report) (damaged []uint16) {
	for _, report := range reports {
		for _, x := range report.Findings {
			if x.Code == DatabaseDamaged {
				damaged = append(damaged, x.Drives...)
			}
		}
	}
	return damaged
}

// offlineWithDamagedDatabase returns the offline drives for which a server reports DatabaseDamaged.
func (d *diagnosis) offlineWithDamagedDatabase() []uint16 {
	damaged := DrivesWithDamagedRecords(d.Reports)
	return slices.DeleteFunc(numbers(d.Offline), func(num uint16) bool { return !slices.Contains(damaged, num) })
}

// checkStoppedDatabases covers stopped drives whose damaged databases need a repair. It reports
// whether it has added a finding.
func (d *diagnosis) checkStoppedDatabases() bool {
	s := d.Stopped
	if len(s.Repair) == 0 {
		return false
	}
	d.add(Finding{Code: DatabaseDamaged, Severity: Error, Drives: s.Damaged, Details: s.Problems,
		Summary: fmt.Sprintf("The metadata database of %s is damaged, and the other drives cannot make up for it.", numbered(s.Damaged))},
		repairBranch(s.Repair))
	return true
}
