package sweep

import (
	"context"

	"github.com/ostraka/ostraka/node"
)

// Keep is the previous name of Save.
//
// Deprecated: Use Save.
func (w *Sweep[S, R]) Keep(ctx context.Context, d node.Drive, s *S) error {
	return w.Save(ctx, d, s)
}
