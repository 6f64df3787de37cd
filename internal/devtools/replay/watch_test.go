package replay

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitForHang(t *testing.T) {
	const runTime = 45 * time.Minute
	tests := []struct {
		name     string
		cpuTime  func(elapsed time.Duration) time.Duration
		wantHang bool
		wantTime time.Duration
	}{
		{"a slow run on a busy machine", func(d time.Duration) time.Duration { return d / 10 }, false, runTime},
		{"an endless loop", func(d time.Duration) time.Duration { return d }, true, 10 * time.Minute},
		{"an endless loop on a busy machine", func(d time.Duration) time.Duration { return d / 3 }, true, 30 * time.Minute},
		{"a deadlock", func(d time.Duration) time.Duration { return min(d, time.Minute) }, true, 20 * time.Minute},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const earlierRuns = time.Hour
				start := time.Now()
				done := make(chan struct{})
				defer time.AfterFunc(runTime, func() { close(done) }).Stop()

				hang := waitForHang(done, func() time.Duration { return earlierRuns + test.cpuTime(time.Since(start)) })
				if elapsed := time.Since(start); hang != test.wantHang || elapsed != test.wantTime {
					t.Errorf("got %t after %v, want %t after %v", hang, elapsed, test.wantHang, test.wantTime)
				}
			})
		})
	}
}
