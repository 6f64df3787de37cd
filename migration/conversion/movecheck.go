package conversion

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

const (
	moveOption = "--convert-delete-minio-files"
	// checkWorkers is the number of keys whose data the check reads at a time.
	checkWorkers = 8
)

// moveCheck is the check that precedes a move.
type moveCheck struct{ *Conversion }

// run proves that a move can succeed, and adds it to the record. A move that resumes was
// checked before.
func (c moveCheck) run(ctx context.Context) error {
	if c.record.Move == nil {
		if err := c.proveSpace(ctx, nil); err != nil { // This comes first, because it reads no data.
			return err
		}
		damaged, err := c.verifyData(ctx)
		if err != nil {
			return err
		}
		if len(damaged) > 0 {
			if err := c.proveSpace(ctx, damaged); err != nil {
				return err
			}
		}
		if err := c.watch.checkStopped(); err != nil {
			return err
		}
		c.record.Move = &move{Stamps: c.stamps}
	}
	c.record.Move.SkipUnreadable = c.skipsUnreadable()
	return nil
}

// proveSpace returns an error unless each file system has enough space at every step of the move.
// The files of the keys in kept, which are results of objectName, are not deleted.
func (c moveCheck) proveSpace(ctx context.Context, kept map[string]bool) error {
	c.reportStatus("converting a MinIO volume: checking the free space")
	systems, err := fileSystemsOf(c.dirs)
	if err != nil {
		return err
	}
	plan := newSpacePlan(systems, c.profile, len(c.dirs))
	for _, bucket := range c.inventory.Buckets {
		for item := range c.volume.Walk(ctx, bucket, "") {
			freed := make([]miniovolume.Space, len(c.dirs))
			if len(item.Versions) > 0 && (kept == nil || !kept[objectName(bucket, item.Key)]) {
				freed = c.volume.Freeable(item)
			}
			plan.add(footprintOf(item, c.profile), freed)
		}
	}
	if err := ctx.Err(); err != nil {
		return errs.Wrap(op, err)
	}

	var short examples
	for i, f := range systems {
		f.addShortfall(plan.peak[i], &short)
	}
	if short.count == 0 {
		return nil
	}
	advice := "Free or add space, and start again"
	if isDrive(machine.ConvertedDrive(c.dirs[0])) {
		advice = "The unfinished copy occupies some of the space: move .ostraka away from every disk, and start with --new-store"
	}
	return refusal("even with %s, the conversion needs more space for its largest key, for decompression or for parity: %s; "+
		"nothing was changed. %s", moveOption, &short, advice)
}

// verifyData reads all data, so that damage is found while MinIO still has every object. It returns
// the results of objectName for the damaged keys, if the operator has chosen to skip them.
func (c moveCheck) verifyData(ctx context.Context) (damaged map[string]bool, err error) {
	c.reportStatus("converting a MinIO volume: reading all data before anything is deleted")
	var done atomic.Int64
	defer c.logProgress(ctx, func() (string, float64) { return "verifying", fractionOf(done.Load(), c.inventory) })()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	var mu sync.Mutex // guards damaged and found
	var found examples
	damaged = map[string]bool{}
	verify := func(bucket string, item *miniovolume.Item) {
		defer done.Add(costOf(item))
		for i := range item.Versions {
			err := c.volume.Verify(ctx, &item.Versions[i])
			if errs.Is(err, errs.Corrupt) {
				mu.Lock()
				damaged[objectName(bucket, item.Key)] = true
				found.add(objectName(bucket, item.Key) + ": " + adminapi.Explain(err))
				mu.Unlock()
				return
			} else if err != nil {
				stop(err)
				return
			}
		}
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, checkWorkers)
	for _, bucket := range c.inventory.Buckets {
		for item := range c.volume.Walk(ctx, bucket, "") {
			slots <- struct{}{}
			running.Go(func() {
				verify(bucket, item)
				<-slots
			})
		}
	}
	running.Wait()
	if err := context.Cause(ctx); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if found.count > 0 && !c.skipsUnreadable() {
		return nil, refusal("some of MinIO's objects are unreadable: %s. %s", &found, skipHint)
	}
	return damaged, nil
}

// versionCost is the number of bytes that take about as long to process as the overhead of a
// version.
const versionCost = 256 << 10

// costOf returns the weight of a key in reports of progress.
func costOf(item *miniovolume.Item) (cost int64) {
	for i := range item.Versions {
		cost += versionCost + item.Versions[i].Size
	}
	return cost
}

// fractionOf returns the fraction of the volume that a sum of costOf stands for.
func fractionOf(cost int64, inventory *miniovolume.Inventory) float64 {
	return min(float64(cost)/float64(max(inventory.Bytes+versionCost*inventory.Versions, 1)), 1)
}
