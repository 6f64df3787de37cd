package heal

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/stall"
)

// distantLink is a stall.Link with a fixed round trip.
type distantLink struct {
	stall.Link
	roundTrip time.Duration
}

func (distantLink) Moved() int64               { return 0 }
func (l distantLink) RoundTrip() time.Duration { return l.roundTrip }

func TestWorkersOverlapRoundTripsButNotDriveTime(t *testing.T) {
	const repairs, roundTrips, busy = 1000, 20, 2
	for _, tc := range []struct {
		name                 string
		roundTrip, driveTime time.Duration // The drive serves one repair at a time.
		cpuDelay             time.Duration // after each round trip
		hasRequests          bool
		minRate              float64 // repairs per second
	}{
		{"one machine", 0, 10 * time.Millisecond, 0, true, 99},
		{"far SSD", 30 * time.Millisecond, time.Millisecond, 0, true, 80},
		{"far hard disk", 30 * time.Millisecond, 50 * time.Millisecond, 0, true, 16},
		{"near hard disk without requests", 500 * time.Microsecond, 50 * time.Millisecond, 0, false, 19},
		{"busy CPU without requests", 30 * time.Millisecond, time.Millisecond, 20 * time.Millisecond, false, 45},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				drive := make(chan struct{}, 1)
				var started, atDrive atomic.Int64
				repair := func(ctx context.Context) {
					for range roundTrips {
						end := stall.Begin(ctx, distantLink{roundTrip: tc.roundTrip})
						time.Sleep(tc.roundTrip)
						end()
						time.Sleep(tc.cpuDelay)
					}
					queued := time.Now()
					drive <- struct{}{}
					time.Sleep(tc.driveTime)
					<-drive
					atDrive.Add(int64(time.Since(queued)))
				}

				began := time.Now()
				pool := &workerPool{busy: busy, most: maxRepairWorkers, hasRequests: func() bool { return tc.hasRequests }}
				pool.run(func() bool {
					if started.Add(1) > repairs {
						return false
					}
					pool.measure(t.Context(), repair)
					return true
				})
				took := time.Since(began)
				rate := repairs / took.Seconds()
				queueLength := float64(atDrive.Load()) / float64(took)
				if rate < tc.minRate || queueLength > busy*1.1 {
					t.Errorf("%.0f repairs per second with %.1f at the drive, want at least %.0f with %d", rate, queueLength, tc.minRate, busy)
				}
			})
		})
	}
}

func TestQueueStartsWithItsOwnTasksAndCoversEverything(t *testing.T) {
	var tasks []*repairTask
	for i := range 6 {
		tasks = append(tasks, &repairTask{Key: fmt.Sprint(i), redundancy: 1, own: i == 1 || i == 4})
	}
	tasks[2].redundancy = 0

	var got []string
	for _, task := range newTaskQueue(tasks).unmeasured {
		got = append(got, task.Key)
	}
	if want := []string{"2", "1", "4", "5", "3", "0"}; !slices.Equal(got, want) {
		t.Errorf("got the order %v, want %v", got, want)
	}
}
