package doctor

import "time"

// These are the codes of the findings about clocks.
const (
	ClockWrong     = "CLOCK_WRONG"
	ClockJumped    = "CLOCK_JUMPED"
	LockTimeAhead  = "LOCK_TIME_AHEAD"
	LockTimeBehind = "LOCK_TIME_BEHIND"
)

// IfClockWrong is the value of Branch.If for a server whose system clock is wrong.
const IfClockWrong = "clock_wrong"

func correctClocks() Step {
	return manual(Review, "Compare the system clock of each server with a trusted one, and correct it. No restart is needed.")
}

// SlowClock returns the finding of a process that rejects writes because of its clock. problem is a
// clause that describes the error.
func SlowClock(problem string) Finding {
	return Finding{Code: ClockWrong, Severity: Error, Details: []string{problem},
		Summary:  "A server rejects writes, because its clock is behind.",
		Branches: []Branch{branch(correctClocks())}}
}

// FastClock is like SlowClock for a clock that is ahead of most nodes.
func FastClock(problem string) Finding {
	return Finding{Code: ClockWrong, Severity: Error, Details: []string{problem},
		Summary:  "A server dates objects in the future and rejects default retentions, because its clock is ahead.",
		Branches: []Branch{branch(correctClocks())}}
}

// ClocksDisagree returns the finding of a process that finds no time on which most nodes agree.
func ClocksDisagree() Finding {
	return Finding{Code: ClockWrong, Severity: Warning,
		Summary:  "The clocks of the nodes differ by over an hour, and no majority agrees on the time.",
		Branches: []Branch{branch(correctClocks())}}
}

// isRejectedClock reports whether x comes from SlowClock or FastClock.
func isRejectedClock(x Finding) bool { return x.Code == ClockWrong && x.Severity == Error }

// isClockDisagreement reports whether x comes from ClocksDisagree.
func isClockDisagreement(x Finding) bool { return x.Code == ClockWrong && x.Severity == Warning }

// FastLockTime returns the finding for a lock time that is ahead of the wall clock by the formatted
// duration lead.
func FastLockTime(lead string) Finding {
	x := Finding{Code: LockTimeAhead, Severity: Warning,
		Summary: "The Object Lock clock is " + lead + " ahead of the system clock.",
		Details: []string{"While it is over a day ahead, writes that would get a default retention fail."}}
	setBack := admin("clock", "set-back").saying("This shows the effect first. It can only make retentions last longer.")
	x.Branches = []Branch{
		branch(correctClocks()).when(IfClockWrong, "the system clock of a server is wrong"),
		irreversible(setBack),
	}
	return x
}

// UnconfirmedClockJump returns the finding for a lifecycle time that is behind the wall clock by the
// formatted duration jump.
func UnconfirmedClockJump(jump string) Finding {
	confirm := admin("clock", "confirm-jump").saying("This shows the effect first. Lifecycle rules then delete the objects that are due.")
	return Finding{Code: ClockJumped, Severity: Warning,
		Summary: "Lifecycle rules act " + jump + " late, because the system clock has jumped ahead or the server was off for that long.",
		Branches: []Branch{
			branch(correctClocks()).when(IfClockWrong, "the system clock of a server is wrong"),
			irreversible(confirm),
		}}
}

// SlowLockTime returns the finding for a lock time that is behind the wall clock by the formatted
// duration lag, and that an undo window keeps from restarting.
func SlowLockTime(lag string) Finding {
	return Finding{Code: LockTimeBehind, Severity: Info,
		Summary: "Object Lock retentions end about " + lag + " after their dates, because the Object Lock clock is behind.",
		Details: []string{
			"That clock stops during downtime, and cannot catch up while any bucket has an undo window.",
			"An undo window itself is extended only by the downtime after a version was replaced.",
		},
		Branches: []Branch{
			branch(correctClocks()).when(IfClockWrong, "the system clock of a server is wrong"),
			wait("Allow for the delay when you choose retention periods."),
		}}
}

// AddHeldLoss adds a loss that was accepted at the given time and has not been released. checked is
// the start of the last complete integrity check.
func (f *Facts) AddHeldLoss(id uint64, accepted, checked, now time.Time) {
	f.HeldLosses = append(f.HeldLosses, id)
	future := now.Add(MaxSkew)
	switch {
	case accepted.After(future):
		f.FutureLoss = true
	case checked.Before(accepted) || checked.After(future):
		f.UncheckedLoss = true
	}
}
