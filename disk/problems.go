package disk

import (
	"fmt"

	"github.com/ostraka/ostraka/internal/vfsx"
)

// failingReads is the number of consecutive failed shard reads from which a drive's reads keep failing.
const failingReads = 3

// ReadProblem describes the failure of the drive's most recent shard reads, or returns "" if they work.
// Unreadable sectors of a working disk do not count, because they are repaired. It does no I/O.
func (d *Drive) ReadProblem() string {
	if n := d.stats.failedShardReads.Load(); n >= failingReads {
		return fmt.Sprintf("its last %d shard reads failed", n)
	}
	return ""
}

// ClearReadProblem discards the failed reads that ReadProblem reports.
func (d *Drive) ClearReadProblem() {
	if d.stats.failedShardReads.Load() != 0 { // Every read calls this, so avoid a contended store.
		d.stats.failedShardReads.Store(0)
	}
}

// IsReadOnly reports whether the file system of the drive or of its metadata location has become
// read-only. It does not wake a sleeping disk, but may block on one that hangs.
func (d *Drive) IsReadOnly() bool {
	return d.osFiles && (vfsx.IsReadOnly(d.path) || d.location != "" && vfsx.IsReadOnly(d.location))
}
