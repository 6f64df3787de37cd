package verify

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// In a cluster, one process coordinates the integrity check of all drives. The other processes send
// the coordinator their reasons to distrust the last result and their requests for a check, and
// receive its status in return. A new coordinator resumes from the state on the drives, or from the
// last report that it received from the previous coordinator.

// Checks connects the processes of a cluster for the integrity check.
type Checks interface {
	// Mine reports whether this process is the coordinator. If two processes are briefly both
	// coordinators, the only effect is duplicate work.
	Mine() bool
	// Exchange sends a message to the coordinator, whose Runner handles it in CheckAnswer.
	Exchange(ctx context.Context, request []byte) (response []byte, err error)
}

// checkMessage is the message that a process sends to the coordinator.
type checkMessage struct {
	Taint string   // why the last result is invalid, if a reason is known
	Away  []uint16 // if Taint is ReasonDriveOffline, the offline drives; empty if unknown
	Want  bool     // a check was requested
	// Wake is set only in a message from the coordinator, and requests an early exchange.
	Wake bool `json:",omitempty"`
}

// checkReport is the coordinator's response.
type checkReport struct {
	State    checkState
	Job      health.Job     // if State.Begun is not zero
	Ended    []health.Job   // finished checks, newest first
	Lost     []sweep.Cursor // registers that the coordinator knows to have lost data
	MoreLost bool
	Round    uint64 `json:",omitempty"` // the ID of the scrub rounds to run now, if any
}

// isCoordinator reports whether this process is the coordinator.
func (c *Check) isCoordinator() bool { return c.Checks == nil || c.Checks.Mine() }

// CheckAnswer handles a message from another process. It returns an Unavailable error if this
// process is not the coordinator or has not loaded the check's state yet.
func (c *Check) CheckAnswer(request []byte) ([]byte, error) {
	const op = "verify.CheckAnswer"
	var message checkMessage
	if err := json.Unmarshal(request, &message); err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	if message.Wake {
		c.AskJobs.Kick()
		return nil, nil
	}
	if !c.isCoordinator() {
		return nil, errs.E(op, errs.Unavailable, "cannot report the status: another node runs the integrity check")
	}
	c.mu.Lock()
	stateLoaded := c.isReadyCoordinator
	c.mu.Unlock()
	if !stateLoaded {
		return nil, errs.E(op, errs.Unavailable, "the integrity check's progress has not been loaded yet")
	}
	if message.Taint == heal.ReasonDriveOffline {
		c.checkInvalidations.RecordOffline(message.Away...)
	} else if message.Taint != "" {
		c.checkInvalidations.Invalidate(message.Taint)
	}
	if message.Want {
		c.checkInvalidations.StartCheck()
	}
	report := checkReport{Round: c.scrubber.requestedCheckID()}
	// Read the unpersisted reason to distrust the last check before reading the state. If the
	// reason is persisted in between, the state includes it.
	reason, _ := c.checkInvalidations.UnsavedReason()
	lost, more := c.lostRecords.Addresses()
	c.mu.Lock()
	report.State, report.Job, report.MoreLost = c.publishedState, c.job, more
	c.mu.Unlock()
	if report.State.Tainted == "" {
		report.State.Tainted = reason
	}
	for _, job := range c.Ended() {
		if job.Kind == health.KindCheck {
			report.Ended = append(report.Ended, job)
		}
	}
	for i := range lost {
		report.Lost = append(report.Lost, sweep.CursorOf(&lost[i]))
	}
	encoded, err := json.Marshal(&report)
	return encoded, errs.As(op, errs.Internal, err)
}

// syncWithCoordinator sends this process's findings to the coordinator and adopts its report.
func (c *Check) syncWithCoordinator(ctx context.Context) error {
	message := checkMessage{Want: c.checkInvalidations.CheckRequested()}
	if message.Taint, message.Away = c.checkInvalidations.UnsavedReason(); message.Taint != heal.ReasonDriveOffline {
		message.Away = nil
	}
	c.mu.Lock()
	c.isReadyCoordinator = false
	c.mu.Unlock()
	c.totalScrubProgress, c.knownLost = checkScrubProgress{}, nil
	c.stateLoaded = false // reload the state from the drives on becoming the coordinator
	if err := c.SaveLostList(ctx); err != nil {
		return err
	}
	request, err := json.Marshal(&message)
	if err != nil {
		return errs.As("verify.syncWithCoordinator", errs.Internal, err)
	}
	response, err := c.Checks.Exchange(ctx, request)
	var report checkReport
	if err == nil {
		err = json.Unmarshal(response, &report)
	}
	if err != nil {
		c.Logger.Debug("the node that runs the integrity check is not responding", "err", err)
		if c.state.Serial > 0 {
			return nil // retried on the next call
		}
		return c.loadFromDrives(ctx) // fall back to the state on the drives
	}
	c.state = report.State
	c.mu.Lock()
	c.publishedState, c.job = report.State, report.Job
	c.lastReport = coordinatorReport{lostListTruncated: report.MoreLost, finishedJobs: report.Ended}
	for _, cursor := range report.Lost {
		if addr := cursor.Address(); addr != nil {
			c.lastReport.lost = append(c.lastReport.lost, *addr)
		}
	}
	c.mu.Unlock()
	c.checkInvalidations.MarkSaved(message.Taint, message.Away) // the adopted state includes the reason
	if message.Want {
		c.checkInvalidations.ClearCheckRequest()
	}
	c.scrubber.requestScrubRounds(ctx, report.Round)
	c.refreshCoverage(ctx)
	return nil
}

// loadFromDrives loads the state from the drives while no report from the coordinator is available.
func (c *Check) loadFromDrives(ctx context.Context) error {
	err := c.loadState(ctx)
	c.stateLoaded = false
	c.mu.Lock()
	c.isReadyCoordinator = false
	c.mu.Unlock()
	return err
}

// coordinatorReport holds the parts of the coordinator's report other than its state. It is guarded
// by Check.mu.
type coordinatorReport struct {
	lost              []metadata.Address
	lostListTruncated bool
	finishedJobs      []health.Job
}

// Lost returns the first few records that have too few intact shards, as far as this process or the
// coordinator knows. The result more is true if there are others.
func (c *Check) Lost() (lost []metadata.Address, more bool) {
	lost, more = c.lostRecords.Addresses()
	locallyLost := lost
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.statusComesFromCoordinator() {
		more = more || c.lastReport.lostListTruncated
		for _, addr := range c.lastReport.lost {
			if slices.ContainsFunc(locallyLost, func(other metadata.Address) bool { return sweep.Compare(&addr, &other) == 0 }) {
				continue
			}
			if len(lost) == heal.MaxLost {
				more = true
				break
			}
			lost = append(lost, addr)
		}
	}
	return lost, more
}

// EndedJobs returns the finished jobs, newest first, including checks run by other processes.
func (c *Check) EndedJobs() []health.Job {
	finished := c.Ended()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.statusComesFromCoordinator() {
		return finished
	}
	jobs := slices.DeleteFunc(slices.Clone(finished), func(job health.Job) bool { return job.Kind == health.KindCheck })
	jobs = append(jobs, c.lastReport.finishedJobs...)
	slices.SortStableFunc(jobs, func(a, b health.Job) int { return b.Ended.Compare(a.Ended) })
	return jobs
}

// statusComesFromCoordinator reports whether the check's status comes from another process. The
// caller must hold c.mu.
func (c *Check) statusComesFromCoordinator() bool { return c.Checks != nil && !c.isReadyCoordinator }

// checkStateDrives returns the drives that may have a copy of the check's state.
func (c *Check) checkStateDrives() []node.Drive {
	layout := c.Layout()
	if c.Checks == nil || layout == nil {
		return c.Local()
	}
	online, _ := c.Members(layout)
	return online
}

// localLostList is the list of lost registers that a cluster process stores on its local drives.
type localLostList struct {
	Names      []sweep.Cursor
	WrittenOff []sweep.Cursor `json:",omitempty"`
}

// loadLocalLostList loads this process's list of lost registers, once.
func (c *Check) loadLocalLostList(ctx context.Context) error {
	if c.lostListLoaded {
		return nil
	}
	for _, drive := range c.Local() {
		var stored localLostList
		if err := c.Load(ctx, drive, work.JobLost, &stored); err != nil {
			return err
		}
		c.lostRecords.Restore(stored.Names, stored.WrittenOff)
	}
	c.lostListLoaded = true
	return nil
}

// saveLocalLostList saves this process's list of lost registers on the local drives. It succeeds if
// at least one drive stores the list.
func (c *Check) saveLocalLostList(ctx context.Context) error {
	var stored localLostList
	stored.Names, stored.WrittenOff = c.lostRecords.Cursors()
	drivesWritten := 0
	var failures []error
	for _, drive := range c.Local() {
		if err := work.Save(ctx, drive, work.JobLost, &stored); err != nil {
			failures = append(failures, err)
			continue
		}
		drivesWritten++
	}
	if drivesWritten == 0 {
		return errors.Join(append(failures,
			errs.E("verify.saveLocalLostList", errs.Unavailable,
				"failed to save the list of lost objects: no drive could store it"))...)
	}
	return nil
}
