package object

import (
	"cmp"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// useFullCopies switches small data to a profile with one data shard, so that every member of the key's
// partition stores a full copy. Each drive writes its copy and the record in one synced batch
// (metadata.State.WithBody). Erasure-coded shards, in contrast, must be durable before the record
// may reference them.
func (w *stagedData) useFullCopies(loc *keyLocation) {
	n, limit := len(loc.group.Drives), cmp.Or(w.s.c.CopyLimit, defaultCopy)
	if !w.data.Inline() || w.data.Size > min(int64(limit), maxCopies/int64(n)) || !w.s.c.Features.Supports(upgrade.SmallObjects) {
		return
	}
	w.fullCopies = true
	w.data.Profile = erasure.Profile{Data: 1, Parity: uint8(n - 1)}
}
