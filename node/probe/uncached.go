package probe

import (
	"context"

	"github.com/ostraka/ostraka/internal/rpc"
)

// Uncached returns a context with which OpenShard reads the disk instead of the page cache, on local
// and remote drives. It selects background priority, which work that an admin request has started
// does not have yet.
func Uncached(ctx context.Context) context.Context {
	meta := rpc.MetaOf(ctx)
	meta.Priority = rpc.Background
	return rpc.WithMeta(ctx, meta)
}
