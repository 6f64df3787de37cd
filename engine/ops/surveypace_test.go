package ops

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
)

// Unsigned requests can cause surveys, so neither many callers nor callers that disconnect may keep
// the nodes busy.
func TestSurveysTakeAtMostAThirdOfTheTime(t *testing.T) {
	const duration, total = time.Second, time.Minute
	for _, patience := range []time.Duration{total, duration / 2} {
		synctest.Test(t, func(t *testing.T) {
			var busy time.Duration // guarded by r.turn
			r := &Restarts{turn: make(chan struct{}, 1), take: func(ctx context.Context) *survey {
				s := &survey{begun: time.Now()}
				retry.Sleep(ctx, duration)
				busy += time.Since(s.begun)
				return s
			}}
			var callers sync.WaitGroup
			for range total / (100 * time.Millisecond) {
				callers.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), patience)
					defer cancel()
					called := time.Now()
					s, err := r.survey(ctx)
					if patience == total && (err != nil || s.begun.Before(called)) {
						t.Errorf("a caller got no survey that began after its call: %v", err)
					}
				})
				retry.Sleep(t.Context(), 100*time.Millisecond)
			}
			callers.Wait()
			if busy == 0 || busy > total/3+2*duration {
				t.Errorf("with callers that wait for %v, surveys ran for %v of %v", patience, busy, total)
			}
		})
	}
}
