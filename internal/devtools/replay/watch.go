package replay

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"
)

const (
	// checkInterval is the real time between the checks of a run.
	checkInterval = 10 * time.Minute
	// maxCPUTime is the CPU time after which a run is considered to loop forever.
	maxCPUTime = 10 * time.Minute
	// minCPUTime is the CPU time per interval below which a run is considered deadlocked.
	minCPUTime = 10 * time.Second
)

// Watch reports the seed of a run that panics or hangs, because such a run cannot call LogCommand.
// It prints the seed before the run. If the run hangs, it prints the stacks and the replay command,
// and exits. Call Watch outside the bubble, because a hung run stops the virtual clock.
func Watch(t *testing.T, seed uint64, flags ...string) (stop func()) {
	command := Command(t, seed, flags...)
	if !Enabled() {
		fmt.Printf("starting seed %d; after a panic, %s\n", seed, command)
	}
	done := make(chan struct{})
	go func() {
		if waitForHang(done, processCPUTime) {
			fmt.Fprintf(os.Stderr, "%s\nseed %d hangs; %s\n", Stacks(), seed, command)
			os.Exit(2)
		}
	}()
	return func() { close(done) }
}

// waitForHang returns true when the process hangs, or false when done is closed. It measures CPU
// time, because the real time of a run depends on the machine's other work.
func waitForHang(done <-chan struct{}, cpuTime func() time.Duration) bool {
	start := cpuTime()
	previous := start
	for {
		select {
		case <-done:
			return false
		case <-time.After(checkInterval):
		}
		current := cpuTime()
		if current-start >= maxCPUTime || current-previous < minCPUTime {
			return true
		}
		previous = current
	}
}

func processCPUTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// Stacks returns the stacks of all goroutines.
func Stacks() string {
	buf := make([]byte, 16<<20)
	return string(buf[:runtime.Stack(buf, true)])
}
