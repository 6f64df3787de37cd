package node

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
)

// Retention is the reason why shards that no record references must be kept. After a loss of records,
// such shards can be the only remains of acknowledged objects, which the operator may want to salvage.
//
// RetentionScope.Check is the only definition of this rule. It may delay a deletion, an erasure or the
// release of a drained drive. It must never delay a repair, a rebuild or a replacement.
type Retention uint8

// These are the values of Retention.
const (
	NoRetention           Retention = iota
	RetainedForLoss                 // The operator has accepted a loss, and has not released it.
	RetainedForLostWrites           // A drive has lost writes, which the operator has not acknowledged.
)

// Cause tells an operator why shards are kept, and how to end that.
func (r Retention) Cause() string {
	if r == RetainedForLoss {
		return "a data loss has not been released; see `ostraka admin lost release`"
	}
	return "a drive has lost writes; see WRITES_LOST in `ostraka doctor`"
}

// RetentionScope holds the sources that can know of lost records in a part of the store.
type RetentionScope struct {
	// HasHeldLoss is true if an accepted loss of one of the partitions has not been released.
	HasHeldLoss bool
	// Required holds drives that must respond. Optional holds drives that do not count if they are
	// offline, because they may never return.
	Required, Optional []JobReader
}

// concurrentRetentionReads lets a check of a large cluster finish within a few round trips.
const concurrentRetentionReads = 64

// Check returns why the unreferenced shards in the scope must be kept. After an error, they must be kept too.
func (s RetentionScope) Check(ctx context.Context) (Retention, error) {
	drives := slices.Concat(s.Required, s.Optional)
	hasLostWrites := make([]bool, len(drives))
	failures := make([]error, len(drives))
	parallel.For(len(drives), concurrentRetentionReads, func(i int) {
		hasLostWrites[i], failures[i] = HasLostWrites(ctx, drives[i])
	})
	if slices.Contains(hasLostWrites, true) {
		return RetainedForLostWrites, nil
	}

	var failure error
	for i, err := range failures {
		isOffline := errs.Is(err, errs.Drive) || errs.Is(err, errs.Unavailable)
		if err != nil && (i < len(s.Required) || !isOffline) {
			failure = err
		}
	}
	if s.HasHeldLoss {
		return RetainedForLoss, nil
	}
	return NoRetention, failure
}
