package object

import (
	"context"

	"github.com/ostraka/ostraka/metadata"
)

// Underway is the former name of PendingWrite.
//
// Deprecated: Use PendingWrite.
type Underway = PendingWrite

// Held is the former name of UsageReport.
//
// Deprecated: Use UsageReport.
type Held = UsageReport

// Keeper is the former name of ReusableTransform.
//
// Deprecated: Use ReusableTransform.
type Keeper = ReusableTransform

// TriedRule is the former name of RuleEffect.
//
// Deprecated: Use RuleEffect.
type TriedRule = RuleEffect

// ShardPlace is the former name of ShardLocation.
//
// Deprecated: Use ShardLocation.
type ShardPlace = ShardLocation

// RowPlace is the former name of RowLocation.
//
// Deprecated: Use RowLocation.
type RowPlace = RowLocation

// MaxDoubtful is the former name of MaxUnresolved.
//
// Deprecated: Use MaxUnresolved.
const MaxDoubtful = MaxUnresolved

// ErrWrittenMeanwhile is the former name of ErrWrittenSinceUpload.
//
// Deprecated: Use ErrWrittenSinceUpload.
var ErrWrittenMeanwhile = ErrWrittenSinceUpload

// Alike is the former name of DuplicateCandidates.
//
// Deprecated: Use DuplicateCandidates.
func Alike(versions []metadata.Version) (groups [][]uint64) { return DuplicateCandidates(versions) }

// Held is the former name of QueryUsageReport.
//
// Deprecated: Use QueryUsageReport.
func (s *Store) Held(ctx context.Context) (*UsageReport, error) { return s.QueryUsageReport(ctx) }

// Named is the former name of IsSet.
//
// Deprecated: Use IsSet.
func (l *Lock) Named() bool { return l.IsSet() }

// Doubtful is the former name of NeedsVerification.
//
// Deprecated: Use NeedsVerification.
func (c *Check) Doubtful() bool { return c.NeedsVerification() }

// EndDoubt is the former name of EndVerification.
//
// Deprecated: Use EndVerification.
func (r Replicator) EndDoubt(ctx context.Context, a metadata.Address, read Check) error {
	return r.EndVerification(ctx, a, read)
}
