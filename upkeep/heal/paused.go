package heal

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/work"
)

// This file keeps the list of lost registers true while healing is paused. It examines the registers
// in which a read has found damage, within the rate limit of healing. It writes no shard, and leaves
// the work lists as they are.

// maxExaminationsPerPass limits the load on drives that the operator may have wanted to spare.
const maxExaminationsPerPass = 64

// examination records that a register was examined during the current pause.
type examination struct {
	fingerprint uint64    // changes with a new request, and when a drive returns
	notBefore   time.Time // from when a new fingerprint causes another examination
	retryAt     time.Time // set if the examination gave no verdict
}

// examineDamage updates p.Lost for the tasks that report damage, or are listed in it.
func (p *Passes) examineDamage(ctx context.Context, tasks []*repairTask) {
	layout := p.Layout()
	listed, _ := p.Lost.Addresses()
	previous := p.examinations
	p.examinations = map[string]examination{}

	budget := maxExaminationsPerPass
	for _, task := range tasks {
		parity := layout.Group(layout.PartitionOf(task.Addr.Bucket, task.Addr.Key)).Profile.Parity
		reportsDamage := slices.ContainsFunc(task.repairRows, func(row repairRowRef) bool {
			return row.reportsDamage(parity) && !metadata.OnlyMissedWrites(row.requestID)
		})
		if !reportsDamage && indexOf(listed, task.Addr) < 0 {
			continue
		}

		fingerprint := task.requestFingerprint() + p.driveReturnCount.Load()
		last, known := previous[task.Key]
		if known {
			p.examinations[task.Key] = last
		}
		if budget == 0 || known && !last.isDue(time.Now(), fingerprint) || ctx.Err() != nil || !p.Paused() {
			continue
		}
		budget--

		started := time.Now()
		state := p.Repairs.classifyWithoutRepair(ctx, task.Addr, p.Paused)
		result := examination{fingerprint: fingerprint, notBefore: time.Now().Add(tooFewShardsPauseFactor * time.Since(started))}
		switch state {
		case loss.Lost:
			p.Lost.add(task.Addr)
		case loss.Unavailable:
			result.retryAt = result.notBefore.Add(maxBackoff)
		default:
			p.Lost.remove(task.Addr)
		}
		p.examinations[task.Key] = result
	}
}

func (e examination) isDue(now time.Time, fingerprint uint64) bool {
	isRequested := fingerprint != e.fingerprint && !now.Before(e.notBefore)
	return isRequested || !e.retryAt.IsZero() && !now.Before(e.retryAt)
}

// classifyWithoutRepair is like Classify, but only reads the shards. It stops if mayContinue returns
// false.
func (r *Repairs) classifyWithoutRepair(ctx context.Context, addr metadata.Address, mayContinue func() bool) loss.State {
	layout := r.Layout()
	group := layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
	view, err := r.readForRepair(ctx, group, addr)
	if err != nil {
		return loss.Unavailable
	}

	lost := lostChunks{}
	isComplete := true
	err = r.Versions(group, addr, view, work.ExistingThroughout).EachData(ctx, nil, func(data *metadata.Data) error {
		for index := range data.Chunks() {
			if !mayContinue() {
				return context.Canceled
			}
			size := work.ChunkOf(addr, data, index).Size
			if err := r.Pace.Take(ctx, max(int(size), work.NominalBytes)); err != nil {
				return err
			}
			examiner := object.ShardExaminer{Drive: r.Drive, Layout: r.Layout, Retired: r.Retired, Coders: r.Coders, Timeout: r.Bound(size)}
			evidence := examiner.Chunk(ctx, group.Partition, data, index, true)
			if evidence.State() == loss.Lost {
				lost[data.ID] = evidence
				return nil
			}
			isComplete = isComplete && evidence.State() == loss.Readable
		}
		return nil
	})

	state := loss.Readable
	if len(lost) > 0 {
		var readErr error
		if state, readErr = r.classifyRegister(ctx, group, addr, lost); readErr != nil {
			return loss.Unavailable
		}
	}
	if state != loss.Lost && (err != nil || !isComplete) {
		return loss.Unavailable
	}
	return state
}
