package work

import (
	"context"
	"fmt"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// RetainsShards reports whether the unreferenced shards of a key must be kept; see node.Retention. It
// consults the scanned drive, which may be nil, and the drives of the key's group and of further groups.
//
// A drive that is offline does not count. It can join the next quorum, so a caller that relies on the
// absence of a record must check again after its last read or round.
func (e *Env) RetainsShards(ctx context.Context, scanned node.Drive, key placement.Group, others ...placement.Group) (bool, error) {
	scope := node.RetentionScope{HasHeldLoss: e.Losses().HoldsShards(key.Partition)}
	if scanned != nil {
		scope.Required = append(scope.Required, scanned)
	}
	drives := Holders(key)
	for _, group := range others {
		drives = append(drives, Holders(group)...)
	}
	retention, err := e.checkRetention(ctx, scope, drives)
	return retention != node.NoRetention, err
}

// Retention returns why any unreferenced shards of the store must be kept.
func (e *Env) Retention(ctx context.Context) (node.Retention, error) {
	var drives []uint16
	for _, d := range e.Layout().Drives() {
		drives = append(drives, d.Num)
	}
	return e.checkRetention(ctx, node.RetentionScope{HasHeldLoss: e.Losses().HoldsAnyShards()}, drives)
}

// checkRetention adds the given drives to the scope if they are in service, and checks it.
func (e *Env) checkRetention(ctx context.Context, scope node.RetentionScope, drives []uint16) (node.Retention, error) {
	var timeout error
	added := map[uint16]bool{}
	for _, num := range drives {
		if added[num] {
			continue
		}
		added[num] = true
		if drive, ok := e.Drive(num); ok {
			scope.Optional = append(scope.Optional, drive)
		} else if e.InService(num) { // The drive has timed out, but it can still vote.
			timeout = errs.E("work.Retention", errs.Timeout, fmt.Sprintf("drive %d did not respond in time", num))
		}
	}

	retention, err := scope.Check(ctx)
	if retention == node.NoRetention && err == nil {
		err = timeout
	}
	return retention, err
}
