package rebalance

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/work"
)

// checkNothingRetained returns an error if a source drive must keep what its moves have left behind.
func checkNothingRetained(ctx context.Context, env *work.Env) error {
	const op = "rebalance.checkNothingRetained"
	retention, err := env.Retention(ctx)
	if retention != node.NoRetention {
		return errs.E(op, errs.Busy, "cannot remove the drained drive, because it may hold retained shards: "+retention.Cause())
	}
	return errs.Wrap(op, err)
}
