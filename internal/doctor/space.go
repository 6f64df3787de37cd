package doctor

import (
	"fmt"
	"slices"
)

// These findings concern the space and the disks of the drives.
const (
	DrivesAlmostFull       = "DRIVES_ALMOST_FULL"
	ControlPlaneAlmostFull = "CONTROL_PLANE_ALMOST_FULL"
	DrivesShareDisk        = "DRIVES_SHARE_DISK"
	DriveDamageRepeats     = "DRIVE_DAMAGE_REPEATS"
)

// Space describes the bytes or the inodes of one file system of a drive.
type Space struct {
	Drive    Drive
	Metadata bool // The file system has the drive's metadata directory.
	Inodes   bool // The figures count inodes instead of bytes.
	// Free includes Reserve, below which the drive rejects new shards.
	Total, Free, Reserve uint64
}

// The doctor mentions a file system when less than noticePercent is left above the reserve, which is
// no later than the alerts. It warns at half of that. A metadata directory has twice these margins.
const noticePercent = 10

// checkSpace covers the drives that will soon be full.
func (d *diagnosis) checkSpace() {
	x := Finding{Code: DrivesAlmostFull, Severity: Info}
	shortage := "There are few free inodes"
	for _, s := range d.Space {
		if s.Total == 0 {
			continue
		}
		notice, resource := float64(noticePercent), "space"
		if s.Inodes {
			resource = "inodes"
		}
		if s.Metadata {
			notice *= 2
			resource += " for metadata"
		}
		left := 100 * float64(s.Free-min(s.Reserve, s.Free)) / float64(s.Total)
		if left >= notice {
			continue
		}
		if !s.Inodes {
			shortage = "There is little free space"
		}
		if left < notice/2 {
			x.Severity = Warning
		}
		if !slices.Contains(x.Drives, s.Drive.Number) {
			x.Drives = append(x.Drives, s.Drive.Number)
		}
		x.Details = append(x.Details, fmt.Sprintf("%s: %.1f%% of the %s left before uploads fail", outage{s.Drive}, left, resource))
	}
	if len(x.Drives) > 0 {
		slices.Sort(x.Drives)
		x.Summary = fmt.Sprintf("%s on %s.", shortage, d.nameDrives(x.Drives))
		d.add(x, freeSpace())
	}
}

func freeSpace() Branch {
	return branch(admin("usage"), manual(Review, "Move other programs' files off these disks, add drives and rebalance, or replace the disks with larger ones. "+
		"Otherwise, delete the incomplete uploads, old versions and objects that you no longer need. "+
		`If an attack has filled a bucket with an undo window, follow "Freeing space after an attack" in docs/guides/ransomware-protection.md.`))
}

// ControlPlaneUsage returns a finding if the control plane is more than 80% full.
func ControlPlaneUsage(used, capacity int64) []Finding {
	if used*10 <= capacity*8 {
		return nil
	}
	return []Finding{{Code: ControlPlaneAlmostFull, Severity: Warning,
		Summary: "The control plane is more than 80% full. When it is full, tenants cannot add users, policies or buckets.",
		Branches: []Branch{branch(admin("account", "limits", "list"),
			manual(Review, "Lower the limits of the largest accounts, or ask them to remove unused configuration."))}}}
}

// sharedDisks returns the finding that no disk may fail, although a drive may.
func sharedDisks(disks int) Finding {
	x := Finding{Code: DrivesShareDisk, Severity: Info, Summary: "Some drives share a disk, so the failure of one disk can lose data.",
		Branches: []Branch{branch(manual(Review,
			"Unless this is a trial, or the disk has its own redundancy, give each drive its own disk."))}}
	if disks == 1 {
		x.Summary = "All drives share one disk, so its failure loses all data."
	}
	return x
}

// RepeatedDamage returns a finding if several consecutive checks or scrubs have found damaged shards on a drive.
func RepeatedDamage(drive uint16, path string, checks int) []Finding {
	if checks < 2 {
		return nil
	}
	return []Finding{{Code: DriveDamageRepeats, Severity: Warning, Drives: []uint16{drive},
		Summary: fmt.Sprintf("%d checks in a row have found damaged shards on drive %d.", checks, drive),
		Details: []string{path + ": the shards were repaired, but the disk may be failing"},
		Branches: []Branch{branch(
			manual(Review, "Check dmesg, the cable and the disk's SMART data. "+
				"If the disk is failing, see docs/operations/replacing-drives.md."),
			admin("heal", "start").saying("A check that finds no damage on the drive clears this finding."))}}}
}
