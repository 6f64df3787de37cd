package object

import (
	"cmp"

	"github.com/ostraka/ostraka/erasure"
)

// useFullCopies switches small data to a profile with one data shard, so that every member of the
// key's partition stores a full copy. Each drive writes its copy and the record in one synced batch
// (metadata.State.WithBody). Erasure-coded shards, in contrast, must be durable before the record
// may reference them. If the data is too large, useFullCopies does nothing.
func (w *stagedData) useFullCopies(loc *keyLocation) {
	members := len(loc.group.Drives)
	copyLimit := int64(cmp.Or(w.s.c.CopyLimit, defaultCopy))
	small := w.data.Inline() && w.data.Size <= min(copyLimit, maxCopies/int64(members))
	if !small {
		return
	}

	w.fullCopies = true
	w.data.Profile = erasure.Profile{Data: 1, Parity: uint8(members - 1)}
}
