package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// The mover delegates a walk by storing a fillOrder on each destination drive. Each node then fills
// its own drives in one walk, and stores a fillReport on them, which the mover polls.

// pollBackoff gives the intervals at which the mover reads the reports.
var pollBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}

// fillID identifies one attempt at a walk. See moveProgress for Round and Upto.
type fillID struct {
	Plan, Term, Round, Upto uint64
	Epochs                  uint64 // the sum of the epochs of the moves' partitions, which only grow
}

// fillOrder is the mover's request to fill a drive.
type fillOrder struct {
	ID    fillID
	Start walkPosition // The mover has filled all destination drives up to here.
}

// fillReport is the progress of one node, which is stored on each of its destination drives.
type fillReport struct {
	ID     fillID
	Drives []uint16 // the drives that the progress applies to
	fillState
	Err string `json:",omitempty"` // why the last step failed
}

func (r *fillReport) complete() bool { return r.Walked && len(r.Behind) == 0 }

// currentID returns the ID that a walk of the moves up to the given layout has now, and those moves.
func (m *Moves) currentID(plan *MovePlan, term, upto uint64) (fillID, []placement.Move) {
	moves, layout := publishedMoves(plan.Moves, upto), m.Layout()
	id := fillID{Plan: plan.ID, Term: term, Round: hashMoves(moves), Upto: upto}
	for _, move := range moves {
		id.Epochs += layout.Group(move.Partition).Epoch
	}
	return id, moves
}

// delegates reports whether the destination drives' own nodes fill them. If all drives are local, that
// is only the case if a previous mover has ordered it, because their reports hold the progress.
func (m *Moves) delegates(ctx context.Context, run *planRun, destinations []node.Drive) bool {
	local := m.BoundedDrives.Open()
	return m.filler.isScoped() && slices.ContainsFunc(destinations, func(dest node.Drive) bool {
		var order fillOrder
		return !slices.ContainsFunc(local, func(drive node.Drive) bool { return drive.Num() == dest.Num() }) ||
			m.Load(ctx, dest, work.JobFillOrder, &order) == nil && order.ID.Plan == run.Plan.ID
	})
}

// pollReports orders the walk on the destination drives, and reads their reports. It marks the walk
// as finished if every drive has a complete report for the current attempt.
func (m *Moves) pollReports(ctx context.Context, run *planRun) error {
	const op = "rebalance.pollReports"
	plan, ok := m.Plans.Plan()
	id, moves := m.currentID(&plan, run.Term, run.State.Upto)
	if !ok || plan.Elsewhere || plan.Term > run.Term || id.Plan != run.Plan.ID || id.Round != run.State.Round {
		return errs.E(op, errs.Stale, "the layout plan changed while its shard moves were being processed")
	}
	var total fillState
	var failures []error
	complete := true
	for _, driveNum := range destinationsOf(moves) {
		run.savedOn[driveNum] = true
		report, err := m.pollDrive(ctx, driveNum, fillOrder{id, run.State.walkPosition})
		if report.ID.Plan == id.Plan && report.ID.Round == id.Round && slices.Index(report.Drives, driveNum) == 0 {
			total.addCounts(&report.fillState)
		}
		current := report.ID == id && slices.Contains(report.Drives, driveNum)
		if current && report.Err != "" {
			err = errs.E(op, errs.Unavailable, fmt.Sprintf("failed to fill drive %d: %s", driveNum, report.Err))
		}
		complete, failures = complete && err == nil && current && report.complete(), append(failures, err)
	}
	m.AskFill.Kick()
	if run.delegated = total; complete {
		run.State.addCounts(&total)
		run.State.Walked, run.delegated = true, fillState{}
		return m.saveProgress(ctx, run)
	}
	m.updateStatus(run, func(*health.Job) {})
	return errors.Join(failures...)
}

// pollDrive stores an order on a drive, unless the drive has it, and returns the drive's report.
func (m *Moves) pollDrive(ctx context.Context, driveNum uint16, order fillOrder) (report fillReport, err error) {
	drive, ok := m.Drive(driveNum)
	if !ok {
		return report, errs.E("rebalance.pollDrive", errs.Unavailable, fmt.Sprintf("destination drive %d is not in service", driveNum))
	}
	var stored fillOrder
	if err = m.Load(ctx, drive, work.JobFillOrder, &stored); err == nil && stored.ID != order.ID {
		err = work.Save(ctx, drive, work.JobFillOrder, &order)
	}
	if err == nil {
		err = m.Load(ctx, drive, work.JobFillReport, &report)
	}
	return report, err
}

// FillLocal fills the local drives that the mover has ordered to be filled, as far as possible. It
// may run concurrently with Work.
func (m *Moves) FillLocal(ctx context.Context) error {
	for m.Plans != nil && !m.Paused() && work.Passed(m.Now(), m.fillFailed, m.Every) {
		if more, err := m.advanceLocalFill(ctx); err != nil || !more {
			return errs.Wrap("rebalance.FillLocal", err)
		}
	}
	return nil
}

// advanceLocalFill performs one step of the walk for the local drives that have a current order.
func (m *Moves) advanceLocalFill(ctx context.Context) (more bool, err error) {
	plan, ok := m.Plans.Plan()
	if !ok {
		return false, nil
	}
	var order fillOrder
	var moves []placement.Move
	var drives []node.Drive
	var driveNums []uint16
	for _, drive := range m.Local() {
		var stored fillOrder
		if m.Load(ctx, drive, work.JobFillOrder, &stored) != nil || stored.ID.Plan != plan.ID || stored.ID.Term < plan.Term {
			continue // The mover reports a drive that it cannot read.
		}
		if id, current := m.currentID(&plan, stored.ID.Term, stored.ID.Upto); id == stored.ID && (drives == nil || id == order.ID) {
			order, moves, drives, driveNums = stored, current, append(drives, drive), append(driveNums, drive.Num())
		}
	}
	// The progress of an earlier term or epoch remains valid, because copied shards stay in place.
	report, resumed, finished := fillReport{fillState: fillState{walkPosition: order.Start}}, false, true
	for _, drive := range drives {
		var stored fillReport
		if err := m.Load(ctx, drive, work.JobFillReport, &stored); err != nil {
			return false, err
		}
		finished = finished && stored.ID == order.ID && stored.complete() && stored.Err == ""
		if !resumed && stored.ID.Plan == plan.ID && stored.ID.Round == order.ID.Round &&
			!slices.ContainsFunc(driveNums, func(driveNum uint16) bool { return !slices.Contains(stored.Drives, driveNum) }) {
			report, resumed = stored, true
		}
	}
	if finished {
		return false, nil
	}
	retrying := report.Err != ""
	report.ID, report.Drives, report.Err = order.ID, driveNums, ""
	fill := newMoveFill(&report.fillState, moves, drives)
	fill.publishProgress = func() {}
	fill.save = func(ctx context.Context) (err error) {
		for _, drive := range drives {
			err = errors.Join(err, work.Save(ctx, drive, work.JobFillReport, &report))
		}
		return err
	}
	if retrying || report.Walked { // The mover must not wait for a whole page to learn this.
		err = fill.save(ctx)
	}
	if err == nil && report.Walked {
		err = m.localFiller.retryFailed(ctx, fill)
	} else if err == nil {
		err = m.localFiller.fillPage(ctx, fill)
	}
	if err == nil || ctx.Err() != nil {
		return true, ctx.Err()
	}
	m.Logger.Info("failed to copy moved shards to this node; will retry", "plan", plan.ID, "err", err)
	report.Err, m.fillFailed = err.Error()[:min(len(err.Error()), maxReportedError)], m.Now()
	return false, fill.save(ctx)
}

// maxReportedError limits the length of fillReport.Err in bytes, so that the report fits on a drive.
const maxReportedError = 1024
