package doctor

import (
	"fmt"
	"strconv"
)

// ShardsUnreadable is the code of UnreadableShards.
const ShardsUnreadable = "SHARDS_UNREADABLE"

// IfMayBecomeReadable is the Branch.If for shards that a repair, or the end of a fault, can still save.
const IfMayBecomeReadable = "may_become_readable"

// heldSpaceWarning is the space from which unreadable shards need an operator. Lost objects have their
// own finding, so a smaller amount is no reason to urge the deletion of their last copy.
const heldSpaceWarning = 1 << 30

// UnreadableShards returns the finding for a drive that keeps unreadable shards of small objects.
// heldBytes is the size of these shards, and of the deleted data that they keep it from freeing.
func UnreadableShards(drive uint16, shards int, heldBytes int64) Finding {
	const mib = 1 << 20
	check := manual(Review, "Check the disk and its cable, and wait for repairs. The server keeps trying to read the shards.")
	discard := admin("drive", "discard-unreadable", strconv.Itoa(int(drive))).
		saying("Run this only if you need the space. Objects that the other drives cannot repair are lost permanently.")
	x := Finding{
		Code:     ShardsUnreadable,
		Severity: Info,
		Drives:   []uint16{drive},
		Summary:  fmt.Sprintf("Drive %d keeps unreadable shards of small objects, which hold up to %d MiB.", drive, (heldBytes+mib-1)/mib),
		Details: []string{
			fmt.Sprintf("unreadable shards: %d", shards),
			"until they are gone, the drive cannot free the space of other deleted small objects",
		},
		Branches: []Branch{
			branch(check).when(IfMayBecomeReadable, "the fault may pass, or other drives can repair the objects"),
			irreversible(discard),
		},
	}
	if heldBytes >= heldSpaceWarning {
		x.Severity = Warning
	}
	return x
}
