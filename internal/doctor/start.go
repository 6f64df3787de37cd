package doctor

import (
	"strings"

	"github.com/dustin/go-humanize/english"
)

// DriveTrouble is the reason why a standalone server can use none of its drives at its start.
type DriveTrouble uint8

// These are the values of DriveTrouble.
const (
	DisksMissing DriveTrouble = iota
	DisksFailed
	DisksFull
	DisksHung
)

// BlockedStart returns the finding of a standalone server that is waiting for the drives at paths.
func BlockedStart(trouble DriveTrouble, paths []string) Finding {
	const maxNamed = 3
	one := "is missing"
	several := "are missing"
	switch trouble {
	case DisksFailed:
		one = "has failed"
		several = "have failed"
	case DisksFull:
		one = "is full"
		several = "are full"
	case DisksHung:
		one = "does not respond"
		several = "do not respond"
	}

	cause := "The drive at " + paths[0] + " " + one
	if len(paths) > maxNamed {
		cause = "The drives at " + paths[0] + " and " + english.Plural(len(paths)-1, "other path", "") + " " + several
	} else if len(paths) > 1 {
		cause = "The drives at " + strings.Join(paths, ", ") + " " + several
	}
	return Finding{
		Code:     NotReady,
		Severity: Error,
		Summary:  cause + ", so the server cannot start.",
		Branches: []Branch{wait("The server starts when a drive is usable again. Its log has the details.")},
	}
}

// BlockedUpgrade returns the finding of a process that cannot raise its store to the oldest supported
// cluster version. Both arguments are full sentences.
func BlockedUpgrade(cause, remedy string) Finding {
	return Finding{
		Code:     NotReady,
		Severity: Error,
		Summary:  cause,
		Branches: []Branch{branch(manual(Review, remedy))},
	}
}
