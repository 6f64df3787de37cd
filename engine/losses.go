package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/lost"
)

// Losses lists and accepts the effects of losing more drives than the erasure profile tolerates.
type Losses struct {
	Engine  *Engine
	Control *cluster.Control
}

// Offline returns the drives that have data and are neither online nor retired.
func (x Losses) Offline() []uint16 {
	s := x.Control.State()
	_, offline := x.Engine.Healer.Members(s.Layout())
	return slices.DeleteFunc(offline, s.Retired)
}

// missing returns a predicate for the drives that are offline or retired.
func (x Losses) missing(s *cluster.State) func(uint16) bool {
	offline := x.Offline()
	return func(num uint16) bool { return s.Retired(num) || slices.Contains(offline, num) }
}

// Plan returns the loss that Accept would record. The error is of kind Precondition if there is
// none, or if a partition without a quorum has an offline member that is not retired.
func (x Losses) Plan() (cluster.Loss, error) {
	const op = "engine.Losses"
	s := x.Control.State()
	short := s.ShortPartitions(x.missing(s)).List()
	var needed []string
	for _, num := range x.Offline() {
		if slices.ContainsFunc(short, func(p uint32) bool { return s.Layout().Group(p).Position(num) >= 0 }) {
			needed = append(needed, fmt.Sprint(num))
		}
	}
	if len(needed) > 0 {
		return cluster.Loss{}, errs.E(op, errs.Precondition, fmt.Sprintf("%d partitions have no quorum, but some of their drives are only offline (%s): "+
			"run `ostraka doctor` for the steps that bring them back or retire them",
			len(short), strings.Join(needed, ", ")))
	}
	loss, ok := s.PendingLoss()
	if !ok {
		return loss, errs.E(op, errs.Precondition, "there is no new loss to accept; `ostraka admin lost report` shows earlier ones")
	}
	return loss, nil
}

// Accept accepts the loss with the given plan number. The restart then proceeds in the background,
// also after a crash. Accept is idempotent.
func (x Losses) Accept(ctx context.Context, number string) (cluster.Loss, error) {
	if err := x.Control.Refresh(ctx); err != nil {
		return cluster.Loss{}, err
	}
	if loss, ok := x.Control.State().LossByNumber(number); ok {
		return loss, nil
	}
	if _, err := x.Plan(); err != nil {
		return cluster.Loss{}, err
	}
	if err := x.Control.AcceptLoss(ctx, number); err != nil {
		return cluster.Loss{}, err
	}
	err := x.Control.Refresh(ctx)
	x.Engine.Healer.Trigger()
	loss, _ := x.Control.State().LossByNumber(number)
	return loss, err
}

// Release allows the deletion of the unreferenced shards that are kept for a loss.
func (x Losses) Release(ctx context.Context, id uint64) (cluster.Loss, error) {
	if err := x.Control.Refresh(ctx); err != nil {
		return cluster.Loss{}, err
	}
	return x.Control.ReleaseLoss(ctx, id)
}

// Uncertain returns the partitions whose online members may be missing committed writes, each with
// the time of the last such write. A restarted partition stays uncertain until its loss is
// released.
func (x Losses) Uncertain() map[uint32]time.Time {
	s, until := x.Control.State(), make(map[uint32]time.Time)
	for _, loss := range s.Losses() {
		for _, p := range loss.Uncertain.List() {
			if loss.Released == 0 {
				until[p] = time.Unix(0, loss.Accepted)
			}
		}
	}
	missing, now := x.missing(s), x.Engine.Healer.Now()
	for p := range s.Layout().Partitions() {
		if g := s.Layout().Group(p); cluster.Survivors(g, missing) <= g.Quorum.N-g.Quorum.W {
			until[p] = now
		}
	}
	return until
}

// List returns one page of the affected objects.
func (x Losses) List(ctx context.Context, q lost.Query) (lost.Page, error) {
	l := lost.Lister{Env: x.Engine.Healer.Env, Objects: x.Engine.Objects, Bucket: x.Control.State().BucketByID, Uncertain: x.Uncertain(),
		Report: x.Engine.Healer.Parts.Passes.Repairs.ReportLoss}
	return l.List(ctx, q)
}

// WriteOff writes off one entry of List. See object.Losses.WriteOff for the errors.
func (x Losses) WriteOff(ctx context.Context, e lost.Entry) error {
	return x.WriteOffAll(ctx, []lost.Entry{e})[0]
}

// WriteOffAll is like WriteOff for several entries. It returns one error, possibly nil, for each.
func (x Losses) WriteOffAll(ctx context.Context, entries []lost.Entry) []error {
	failures := make([]error, len(entries))
	var keys []health.Key
	for i, e := range entries {
		b, err := x.Engine.Objects.HeadBucket(ctx, e.Bucket)
		if err == nil {
			item := object.LostItem{Key: e.Key, VersionID: e.VersionID, UploadID: e.UploadID, Part: e.Part, Data: e.Data}
			err = object.NewLosses(x.Engine.Objects).WriteOff(ctx, b, item)
		}
		if failures[i] = err; err == nil {
			keys = append(keys, health.Key{Bucket: b.ID, Name: e.Key})
		}
	}
	for _, key := range slices.Compact(keys) {
		if err := x.Engine.Healer.Parts.Passes.AfterWriteOff(ctx, key.Bucket, []byte(key.Name)); err != nil {
			x.Engine.Healer.Logger.Info("failed to remove a written-off record from the repair queues; will retry", "bucket", key.Bucket, "err", err)
		}
	}
	return failures
}

// mayHaveLostData reports whether a loss was accepted, or retired drives are still being rebuilt.
func mayHaveLostData(s *cluster.State) bool {
	return len(s.Losses())+len(s.Replacements())+len(s.ForceRemoved()) > 0
}

// afterLosses reports whether all losses were accepted before t, and all retired drives are rebuilt.
func afterLosses(s *cluster.State, t time.Time) bool {
	later := func(x cluster.Loss) bool { return x.Accepted >= t.UnixNano() }
	return len(s.Replacements())+len(s.ForceRemoved()) == 0 && !slices.ContainsFunc(s.Losses(), later)
}
