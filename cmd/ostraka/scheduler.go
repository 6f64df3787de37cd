//go:build linux

package main

import (
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// fewCPUs is the largest number of CPUs for which the scheduler is tuned.
	fewCPUs = 3
	// timerSlack is how long the kernel may delay the end of a sleep. The default is 50 µs; see
	// PR_SET_TIMERSLACK(2const).
	timerSlack = 300 * time.Microsecond
)

// tuneScheduler adapts Go's scheduler to disk I/O on a machine with few CPUs. It does nothing if
// GOMAXPROCS is set.
//
// A thread that waits for a disk keeps one of the GOMAXPROCS slots until the runtime's monitor thread
// notices the wait. With few slots, a single write to several drives can occupy all of them while the
// CPUs are idle. The monitor thread also polls every 20 µs, which takes a noticeable share of a small
// machine. More slots keep the CPUs busy, and the timer slack makes the monitor poll less often.
func tuneScheduler() {
	if os.Getenv("GOMAXPROCS") != "" || runtime.NumCPU() > fewCPUs {
		return
	}
	runtime.GOMAXPROCS(2 * runtime.NumCPU())
	// The call fails in a binary that uses cgo, which then keeps the default slack.
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
}
