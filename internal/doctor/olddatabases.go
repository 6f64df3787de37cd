package doctor

import (
	"fmt"
	"strconv"
)

// OldDatabasesKept is the code of KeptDatabases.
const OldDatabasesKept = "OLD_DATABASES_KEPT"

// KeptDatabases returns the finding for a drive that keeps size bytes of old metadata databases.
func KeptDatabases(drive uint16, paths []string, size int64) Finding {
	review := manual(Review, "Wait until all repairs have finished, and check that no objects are missing. "+
		"The old databases can have their last copies. They also contain deleted objects and revoked keys.")
	return Finding{
		Code:     OldDatabasesKept,
		Severity: Info,
		Drives:   []uint16{drive},
		Summary:  fmt.Sprintf("Drive %d keeps %d MiB of old metadata databases from a repair or rebuild.", drive, size>>20+1),
		Details:  paths,
		Branches: []Branch{irreversible(review, admin("drive", "release-databases", strconv.Itoa(int(drive))))},
	}
}
