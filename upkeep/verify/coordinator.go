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
	Exchange(ctx context.Context, note []byte) (answer []byte, err error)
}

// checkNote is the message that a process sends to the coordinator.
type checkNote struct {
	Taint string   // why the last result is invalid, if a reason is known
	Away  []uint16 // if Taint is WasAway, the offline drives; empty if unknown
	Want  bool     // a check was requested
}

// checkReport is the coordinator's response.
type checkReport struct {
	State    checkState
	Job      health.Job     // if State.Begun is not zero
	Ended    []health.Job   // finished checks, newest first
	Lost     []sweep.Cursor // registers that the coordinator knows to have lost data
	MoreLost bool
}

// isCoordinator reports whether this process is the coordinator.
func (h *Check) isCoordinator() bool { return h.Checks == nil || h.Checks.Mine() }

// CheckAnswer handles a message from another process. It returns an Unavailable error if this
// process is not the coordinator or has not loaded the check's state yet.
func (h *Check) CheckAnswer(note []byte) ([]byte, error) {
	const op = "verify.CheckAnswer"
	var n checkNote
	if err := json.Unmarshal(note, &n); err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	if !h.isCoordinator() {
		return nil, errs.E(op, errs.Unavailable, "another node runs the integrity check")
	}
	h.mu.Lock()
	knows := h.knows
	h.mu.Unlock()
	if !knows {
		return nil, errs.E(op, errs.Unavailable, "the integrity check's progress has not been loaded yet")
	}
	if n.Taint == heal.WasAway {
		h.doubts.TaintAway(n.Away...)
	} else if n.Taint != "" {
		h.doubts.Taint(n.Taint)
	}
	if n.Want {
		h.doubts.StartCheck()
	}
	var r checkReport
	// Read the unpersisted reason to distrust the last check before reading the state. If the
	// reason is persisted in between, the state includes it.
	why, _ := h.doubts.Why()
	lost, more := h.lost.Names()
	h.mu.Lock()
	r.State, r.Job, r.MoreLost = h.shown, h.job, more
	h.mu.Unlock()
	if r.State.Tainted == "" {
		r.State.Tainted = why
	}
	for _, j := range h.Ended() {
		if j.Kind == health.KindCheck {
			r.Ended = append(r.Ended, j)
		}
	}
	for i := range lost {
		r.Lost = append(r.Lost, sweep.CursorOf(&lost[i]))
	}
	b, err := json.Marshal(&r)
	return b, errs.As(op, errs.Internal, err)
}

// followCheck sends this process's findings to the coordinator and adopts its report.
func (h *Check) followCheck(ctx context.Context) error {
	n := checkNote{Want: h.doubts.Wanted()}
	if n.Taint, n.Away = h.doubts.Why(); n.Taint != heal.WasAway {
		n.Away = nil
	}
	h.mu.Lock()
	h.knows = false
	h.mu.Unlock()
	h.loaded = false // reload the state from the drives on becoming the coordinator
	if err := h.KeepLost(ctx); err != nil {
		return err
	}
	note, err := json.Marshal(&n)
	if err != nil {
		return errs.As("verify.followCheck", errs.Internal, err)
	}
	answer, err := h.Checks.Exchange(ctx, note)
	var r checkReport
	if err == nil {
		err = json.Unmarshal(answer, &r)
	}
	if err != nil {
		h.Logger.Debug("the node that runs the integrity check is not responding", "err", err)
		if h.state.Serial > 0 {
			return nil // retried on the next call
		}
		return h.loadFromDrives(ctx) // fall back to the state on the drives
	}
	h.state = r.State
	h.mu.Lock()
	h.shown, h.job = r.State, r.Job
	h.reported = reported{more: r.MoreLost, ended: r.Ended}
	for _, c := range r.Lost {
		if a := c.Address(); a != nil {
			h.reported.lost = append(h.reported.lost, *a)
		}
	}
	h.mu.Unlock()
	h.doubts.Kept(n.Taint, n.Away) // the adopted state includes the reason
	if n.Want {
		h.doubts.Granted()
	}
	h.refreshSurvey(ctx)
	return nil
}

// loadFromDrives loads the state from the drives while no report from the coordinator is available.
func (h *Check) loadFromDrives(ctx context.Context) error {
	err := h.loadCheck(ctx)
	h.loaded = false
	h.mu.Lock()
	h.knows = false
	h.mu.Unlock()
	return err
}

// reported holds the parts of the coordinator's report other than its state. It is guarded by
// Check.mu.
type reported struct {
	lost  []metadata.Address
	more  bool
	ended []health.Job
}

// Lost returns the first few records that have too few intact shards, as far as this process or the
// coordinator knows. The result more is true if there are others.
func (h *Check) Lost() (list []metadata.Address, more bool) {
	list, more = h.lost.Names()
	own := list
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.checkedElsewhere() {
		more = more || h.reported.more
		for _, a := range h.reported.lost {
			if slices.ContainsFunc(own, func(b metadata.Address) bool { return sweep.Compare(&a, &b) == 0 }) {
				continue
			}
			if len(list) == heal.MaxLost {
				more = true
				break
			}
			list = append(list, a)
		}
	}
	return list, more
}

// EndedJobs returns the finished jobs, newest first, including checks run by other processes.
func (h *Check) EndedJobs() []health.Job {
	ended := h.Ended()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.checkedElsewhere() {
		return ended
	}
	list := slices.DeleteFunc(slices.Clone(ended), func(j health.Job) bool { return j.Kind == health.KindCheck })
	list = append(list, h.reported.ended...)
	slices.SortStableFunc(list, func(a, b health.Job) int { return b.Ended.Compare(a.Ended) })
	return list
}

// checkedElsewhere reports whether the check's status comes from another process. The caller must
// hold h.mu.
func (h *Check) checkedElsewhere() bool { return h.Checks != nil && !h.knows }

// checkDrives returns the drives that may have a copy of the check's state.
func (h *Check) checkDrives() []node.Drive {
	l := h.Layout()
	if h.Checks == nil || l == nil {
		return h.Local()
	}
	here, _ := h.Members(l)
	return here
}

// ownLost is the list of lost registers that a cluster process stores on its local drives.
type ownLost struct{ Names []sweep.Cursor }

// loadOwnLost loads this process's list of lost registers, once.
func (h *Check) loadOwnLost(ctx context.Context) error {
	if h.lostRead {
		return nil
	}
	for _, d := range h.Local() {
		var s ownLost
		if err := h.Load(ctx, d, work.JobLost, &s); err != nil {
			return err
		}
		h.lost.Take(s.Names)
	}
	h.lostRead = true
	return nil
}

// saveOwnLost saves this process's list of lost registers on the local drives. It succeeds if at
// least one drive stores the list.
func (h *Check) saveOwnLost(ctx context.Context) error {
	s := ownLost{Names: h.lost.Cursors()}
	n := 0
	var fails []error
	for _, d := range h.Local() {
		if err := work.Save(ctx, d, work.JobLost, &s); err != nil {
			fails = append(fails, err)
			continue
		}
		n++
	}
	if n == 0 {
		return errors.Join(append(fails, errs.E("verify.keepLost", errs.Unavailable, "failed to save the list of lost objects: no drive could store it"))...)
	}
	return nil
}
