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

// The mover delegates a walk by storing a copyRequest on each destination drive. Each node then
// fills its own drives in one walk, and stores a copyReport on them, which the mover polls.

// pollBackoff gives the intervals at which the mover reads the reports.
var pollBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}

// copyAttemptID identifies one attempt at a walk. See moveProgress for Round and Upto.
type copyAttemptID struct {
	Plan, Term, Round, Upto uint64
	Epochs                  uint64 // the sum of the epochs of the moves' partitions, which only grow
}

// copyRequest is the mover's request to copy the moved shards to a drive.
type copyRequest struct {
	ID    copyAttemptID
	Start walkPosition // The mover has filled all destination drives up to here.
}

// copyReport is the progress of one node, which is stored on each of its destination drives.
type copyReport struct {
	ID     copyAttemptID
	Drives []uint16 // the drives that the progress applies to
	copyProgress
	Err string `json:",omitempty"` // why the last step failed
}

func (r *copyReport) complete() bool { return r.Walked && len(r.Behind) == 0 }

// currentAttempt returns the ID that a walk of the moves up to the given layout has now, and those
// moves.
func (m *Moves) currentAttempt(plan *MovePlan, term, maxLayout uint64) (copyAttemptID, []placement.Move) {
	moves, layout := publishedMoves(plan.Moves, maxLayout), m.Layout()
	id := copyAttemptID{Plan: plan.ID, Term: term, Round: hashMoves(moves), Upto: maxLayout}
	for _, move := range moves {
		id.Epochs += layout.Group(move.Partition).Epoch
	}
	return id, moves
}

// shouldDelegateCopy reports whether the destination drives' own nodes fill them. If all drives are
// local, that is only the case if a previous mover has requested it, because their reports hold the
// progress.
func (m *Moves) shouldDelegateCopy(ctx context.Context, run *planRun, destinations []node.Drive) bool {
	local := m.BoundedDrives.Open()
	return slices.ContainsFunc(destinations, func(dest node.Drive) bool {
		var request copyRequest
		return !slices.ContainsFunc(local, func(drive node.Drive) bool { return drive.Num() == dest.Num() }) ||
			m.Load(ctx, dest, work.JobFillOrder, &request) == nil && request.ID.Plan == run.Plan.ID
	})
}

// pollReports requests the walk on the destination drives, and reads their reports. It marks the
// walk as finished if every drive has a complete report for the current attempt.
func (m *Moves) pollReports(ctx context.Context, run *planRun) error {
	const op = "rebalance.pollReports"
	plan, ok := m.Plans.Plan()
	id, moves := m.currentAttempt(&plan, run.Term, run.State.Upto)
	if !ok || plan.Elsewhere || plan.Term > run.Term || id.Plan != run.Plan.ID || id.Round != run.State.Round {
		return errs.E(op, errs.Stale, "the layout plan changed while its shard moves were being processed")
	}
	var total copyProgress
	var failures []error
	complete := true
	for _, driveNum := range destinationsOf(moves) {
		run.drivesWithSavedState[driveNum] = true
		report, err := m.requestCopyAndReadReport(ctx, driveNum, copyRequest{id, run.State.walkPosition})
		if report.ID.Plan == id.Plan && report.ID.Round == id.Round && slices.Index(report.Drives, driveNum) == 0 {
			total.addCounts(&report.copyProgress)
		}
		reportIsCurrent := report.ID == id && slices.Contains(report.Drives, driveNum)
		if reportIsCurrent && report.Err != "" {
			err = errs.E(op, errs.Unavailable, fmt.Sprintf("failed to copy moved shards to drive %d: %s", driveNum, report.Err))
		}
		complete, failures = complete && err == nil && reportIsCurrent && report.complete(), append(failures, err)
	}
	m.AskFill.Kick()
	if run.delegatedProgress = total; complete {
		run.State.addCounts(&total)
		run.State.Walked, run.delegatedProgress = true, copyProgress{}
		return m.saveProgress(ctx, run)
	}
	m.updateStatus(run, func(*health.Job) {})
	return errors.Join(failures...)
}

// requestCopyAndReadReport stores a request on a drive, unless the drive has it, and returns the
// drive's report.
func (m *Moves) requestCopyAndReadReport(ctx context.Context, driveNum uint16, request copyRequest) (report copyReport, err error) {
	drive, ok := m.Drive(driveNum)
	if !ok {
		return report, errs.E("rebalance.requestCopyAndReadReport", errs.Unavailable, fmt.Sprintf("destination drive %d is not in service", driveNum))
	}
	var stored copyRequest
	if err = m.Load(ctx, drive, work.JobFillOrder, &stored); err == nil && stored.ID != request.ID {
		err = work.Save(ctx, drive, work.JobFillOrder, &request)
	}
	if err == nil {
		err = m.Load(ctx, drive, work.JobFillReport, &report)
	}
	return report, err
}

// FillLocal fills the local drives for which the mover has stored a copy request, as far as
// possible. It may run concurrently with Work.
func (m *Moves) FillLocal(ctx context.Context) error {
	for m.Plans != nil && !m.Paused() && work.Passed(m.Now(), m.localCopyFailedAt, m.Every) {
		if more, err := m.stepLocalCopy(ctx); err != nil || !more {
			return errs.Wrap("rebalance.FillLocal", err)
		}
	}
	return nil
}

// stepLocalCopy performs one step of the walk for the local drives that have a current request.
func (m *Moves) stepLocalCopy(ctx context.Context) (more bool, err error) {
	plan, ok := m.Plans.Plan()
	if !ok {
		return false, nil
	}
	var request copyRequest
	var moves []placement.Move
	var drives []node.Drive
	var driveNums []uint16
	for _, drive := range m.Local() {
		var stored copyRequest
		if m.Load(ctx, drive, work.JobFillOrder, &stored) != nil || stored.ID.Plan != plan.ID || stored.ID.Term < plan.Term {
			continue // The mover reports a drive that it cannot read.
		}
		if id, currentMoves := m.currentAttempt(&plan, stored.ID.Term, stored.ID.Upto); id == stored.ID && (drives == nil || id == request.ID) {
			request, moves, drives, driveNums = stored, currentMoves, append(drives, drive), append(driveNums, drive.Num())
		}
	}
	// The progress of an earlier term or epoch remains valid, because copied shards stay in place.
	report, resumedFromReport, allReportsComplete := copyReport{copyProgress: copyProgress{walkPosition: request.Start}}, false, true
	for _, drive := range drives {
		var stored copyReport
		if err := m.Load(ctx, drive, work.JobFillReport, &stored); err != nil {
			return false, err
		}
		allReportsComplete = allReportsComplete && stored.ID == request.ID && stored.complete() && stored.Err == ""
		if !resumedFromReport && stored.ID.Plan == plan.ID && stored.ID.Round == request.ID.Round &&
			!slices.ContainsFunc(driveNums, func(driveNum uint16) bool { return !slices.Contains(stored.Drives, driveNum) }) {
			report, resumedFromReport = stored, true
		}
	}
	if allReportsComplete {
		return false, nil
	}
	retrying := report.Err != ""
	report.ID, report.Drives, report.Err = request.ID, driveNums, ""
	job := newMoveCopyJob(&report.copyProgress, moves, drives)
	job.publishProgress = func() {}
	job.save = func(ctx context.Context) (err error) {
		for _, drive := range drives {
			err = errors.Join(err, work.Save(ctx, drive, work.JobFillReport, &report))
		}
		return err
	}
	if retrying || report.Walked { // The mover must not wait for a whole page to learn this.
		err = job.save(ctx)
	}
	if err == nil && report.Walked {
		err = m.localShardCopier.retryFailed(ctx, job)
	} else if err == nil {
		err = m.localShardCopier.copyNextPage(ctx, job)
	}
	if err == nil || ctx.Err() != nil {
		return true, ctx.Err()
	}
	m.Logger.Info("failed to copy moved shards to this node; will retry", "plan", plan.ID, "err", err)
	report.Err, m.localCopyFailedAt = err.Error()[:min(len(err.Error()), maxReportedErrorBytes)], m.Now()
	return false, job.save(ctx)
}

// maxReportedErrorBytes limits the length of copyReport.Err in bytes, so that the report fits on a
// drive.
const maxReportedErrorBytes = 1024
