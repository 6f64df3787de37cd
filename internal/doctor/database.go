package doctor

import "fmt"

// DatabaseDamaged is the code of DamagedDatabase.
const DatabaseDamaged = "DATABASE_DAMAGED"

// DamagedDrive describes a drive whose metadata database has damaged records.
type DamagedDrive struct {
	Number uint16
	Path   string
	Cause  string
}

// DamagedDatabase returns the finding for a drive with damaged records.
func DamagedDatabase(d DamagedDrive) Finding {
	return Finding{
		Code:     DatabaseDamaged,
		Severity: Warning,
		Drives:   []uint16{d.Number},
		Summary:  fmt.Sprintf("Drive %d has damaged records in its metadata database.", d.Number),
		Details:  []string{d.Cause},
		Branches: []Branch{branch(manual(Review, "Replace the drive at "+d.Path+", and keep its files until the rebuild is verified."))},
	}
}
