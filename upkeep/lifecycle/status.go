package lifecycle

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/upkeep/work"
)

// Status summarizes the last lifecycle walks of all drives in the cluster.
type Status struct {
	Buckets  int       // number of buckets with enabled rules
	Begun    time.Time // when the last walks started; zero if none has run
	Ended    time.Time // when the last of them finished; zero if some are running
	Done     Done      // totals of these walks over all drives
	Rows     int64     // rows that they examined
	Next     time.Time // no action is due before this time; zero if there are no rules
	Silent   int       // number of unresponsive drives
	Tomorrow time.Time // when the next day begins
}

// Status queries the drives for their lifecycle progress.
func (a *Worker) Status(ctx context.Context) Status {
	now := a.Now()
	s := Status{Tomorrow: a.day.After(now, 0)}
	l := a.Layout()
	if a.store == nil || l == nil {
		return s
	}
	buckets, mark := a.enabledRules(l)
	s.Buckets = len(buckets)
	var last int64
	inProgress := false
	for _, d := range l.Drives() {
		if !work.Placed(l, d.Num) || a.Retired(d.Num) {
			continue
		}
		var progress state
		if drive, ok := a.Drive(d.Num); !ok || a.Load(ctx, drive, work.JobAging, &progress) != nil {
			s.Silent++
			continue
		}
		if !progress.Next.IsZero() {
			progress.Next = progress.Next.Add(a.Delay()) // The drives store lifecycle times.
		}
		if progress.Mark != mark {
			progress.Next = s.Tomorrow // the drive has not evaluated the current rules yet
		}
		if s.Next.IsZero() || progress.Next.Before(s.Next) {
			s.Next = progress.Next
		}
		day := a.day.Of(progress.Begun)
		if progress.Round == 0 || day < last {
			continue
		}
		if day > last {
			last, inProgress = day, false
			s.Begun, s.Ended, s.Done, s.Rows = progress.Begun, time.Time{}, Done{}, 0
		}
		if progress.Begun.Before(s.Begun) {
			s.Begun = progress.Begun
		}
		if inProgress = inProgress || progress.Walking(); progress.Ended.After(s.Ended) {
			s.Ended = progress.Ended
		}
		s.Done = s.Done.Plus(progress.Done)
		s.Rows += progress.Rows
	}
	if inProgress {
		s.Ended = time.Time{}
	}
	if s.Buckets == 0 {
		s.Next = time.Time{}
	} else if s.Next.Before(s.Tomorrow) {
		s.Next = s.Tomorrow
	}
	return s
}
