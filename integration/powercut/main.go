//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"time"
)

// Exit codes.
const (
	exitLoss       = 1
	exitUsage      = 2
	exitImpossible = 3
)

// impossible is an error that explains why the test cannot run on this machine.
type impossible struct{ err error }

func (e impossible) Error() string { return "cannot run on this machine: " + e.err.Error() }
func (e impossible) Unwrap() error { return e.err }

// config holds the values of the flags.
type config struct {
	cuts, singles int
	limit         time.Duration
	seed          uint64
	exe           string
	server        string
	drives        int
	metadataDisks int
	nearlyFull    int // percentage of the cuts
	compaction    bool
	ioErrors      bool
	size          int64 // bytes of each file system
	fresh         int   // rounds before the drives are reformatted
	load          time.Duration
	clients       int
	access        string
	secret        string
	region        string
	dir           string
	keep          bool
	verbose       bool
	drained       bool
	inside        bool
}

// ostraka reports whether the server under test is Ostraka, which allows additional checks.
func (c *config) ostraka() bool { return c.server == "" }

func main() {
	c := new(config)
	flag.IntVar(&c.cuts, "cuts", 100, "number of power cuts, each of which affects all drives and the server")
	flag.IntVar(&c.singles, "singles", -1, "number of rounds that fail one drive of the running server; -1 means one per twelve cuts")
	flag.DurationVar(&c.limit, "limit", 0, "start no new round after this duration; 0 means no limit")
	flag.Uint64Var(&c.seed, "seed", 0, "seed for the load and the timing of faults; 0 uses the current time")
	flag.StringVar(&c.exe, "ostraka", "bin/ostraka", "path of the ostraka binary")
	flag.StringVar(&c.server, "server", "", "shell command that starts another server, with placeholders {drives} {address} {access} {secret}")
	flag.IntVar(&c.drives, "drives", 4, "number of drives")
	flag.IntVar(&c.metadataDisks, "metadata-disks", 0, "number of additional file systems for the drives' metadata (--metadata-dir)")
	flag.IntVar(&c.nearlyFull, "nearly-full", 0, "`percentage` of the cuts in which the free space is near Ostraka's reserve; ignored with -server")
	flag.BoolVar(&c.compaction, "compaction", false, "overwrite small objects, and cut the power while Ostraka compacts a pack")
	flag.BoolVar(&c.ioErrors, "io-errors", false, "before each cut, fail writes or flushes, and wait until Ostraka reopens its drives")
	size := flag.Int64("size", 2048, "size of each drive's sparse image file in MiB")
	flag.IntVar(&c.fresh, "fresh", 12, "number of rounds before the drives are reformatted")
	flag.DurationVar(&c.load, "load", 1200*time.Millisecond, "maximum duration of the load before a cut")
	flag.IntVar(&c.clients, "clients", 8, "concurrent clients")
	flag.StringVar(&c.access, "access-key", "powercutkey", "root access key of the server")
	flag.StringVar(&c.secret, "secret-key", "powercut-secret-key", "root secret key of the server")
	flag.StringVar(&c.region, "region", "us-east-1", "region for request signatures")
	flag.StringVar(&c.dir, "dir", "", "parent directory for the disk images (default: the system's temporary directory)")
	flag.BoolVar(&c.keep, "keep", false, "keep the disk images if data was lost")
	flag.BoolVar(&c.drained, "drained", true, "wait for an empty repair queue before inspecting shards, instead of polling until they are complete")
	flag.BoolVar(&c.verbose, "v", false, "print a line for each round")
	flag.BoolVar(&c.inside, "inside", false, "internal: run in this mount namespace")
	flag.Parse()
	c.size = *size << 20
	if c.singles < 0 {
		c.singles = c.cuts / 12
	}
	if c.seed == 0 {
		c.seed = uint64(time.Now().UnixNano())
	}
	if flag.NArg() > 0 || c.drives < 1 || c.drives > 16 || c.size < 64<<20 || c.fresh < 1 || c.clients < 1 || c.clients > 64 ||
		c.nearlyFull < 0 || c.nearlyFull > 100 || (c.compaction || c.ioErrors) && !c.ostraka() ||
		c.load < 0 || c.cuts < 0 || c.metadataDisks < 0 || c.metadataDisks > c.drives || c.metadataDisks > 0 && !c.ostraka() {
		fmt.Fprintln(os.Stderr, "powercut: invalid arguments; run with -h for usage")
		os.Exit(exitUsage)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var code int
	if c.inside {
		code = inside(ctx, c)
	} else {
		code = outside(ctx, c)
	}
	stop()
	os.Exit(code)
}

// outside creates the working directory and reruns this command in a private mount namespace. It
// serves the disks, and removes the directory when the child exits.
func outside(ctx context.Context, c *config) int {
	if err := checkPrerequisites(c); err != nil {
		fmt.Fprintln(os.Stderr, "powercut:", err)
		return code(err)
	}
	dir, err := os.MkdirTemp(c.dir, "powercut-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "powercut:", err)
		return exitUsage
	}
	self, err := os.Executable()
	if err != nil {
		self = os.Args[0]
	}
	cmd := exec.Command(self, append(os.Args[1:len(os.Args):len(os.Args)], "-inside", "-dir", dir, "-seed", strconv.FormatUint(c.seed, 10))...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	for i := range c.drives + c.metadataDisks {
		disk, err := newDiskServer(imagePath(dir, i), c.size)
		if err != nil {
			fmt.Fprintln(os.Stderr, "powercut:", impossible{err})
			return exitCodeAfterCleanup(os.RemoveAll(dir), exitImpossible)
		}
		cmd.ExtraFiles = append(cmd.ExtraFiles, disk.device)
		go disk.serve() // The kernel uses the disks until the child has exited, and this process exits then.
	}
	// The death signal is tied to the thread that starts the child.
	runtime.LockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if err := cmd.Start(); err != nil {
		fmt.Fprintln(os.Stderr, "powercut:", impossible{fmt.Errorf("create a mount namespace: %w", err)})
		return exitCodeAfterCleanup(os.RemoveAll(dir), exitImpossible)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case err = <-ended:
	case <-ctx.Done():
		// The child may have just exited. Wait reports its status.
		_ = cmd.Process.Signal(syscall.SIGTERM)
		err = <-ended
	}
	result := 0
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit) && exit.ExitCode() > 0:
		result = exit.ExitCode()
	case err != nil:
		fmt.Fprintln(os.Stderr, "powercut:", err)
		result = exitLoss
	}
	if c.keep && result == exitLoss {
		fmt.Println("powercut: the images are kept in", dir)
		return result
	}
	return exitCodeAfterCleanup(os.RemoveAll(dir), result)
}

// exitCodeAfterCleanup prints the cleanup error, if any, and returns the exit code. A cleanup error
// fails an otherwise successful run.
func exitCodeAfterCleanup(err error, result int) int {
	if err != nil {
		fmt.Fprintln(os.Stderr, "powercut:", err)
		if result == 0 {
			return exitLoss
		}
	}
	return result
}

// checkPrerequisites checks the prerequisites that can be checked without mounting anything.
func checkPrerequisites(c *config) error {
	if os.Geteuid() != 0 {
		return impossible{errors.New("it needs root, for loop devices and mounts")}
	}
	if _, err := exec.LookPath("mkfs.ext4"); err != nil {
		return impossible{errors.New("it needs mkfs.ext4 (e2fsprogs)")}
	}
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		return impossible{errors.New("it needs loop devices: there is no /dev/loop-control")}
	}
	if c.ostraka() {
		if _, err := os.Stat(c.exe); err != nil {
			return fmt.Errorf("cannot find the server binary: %w (run make build)", err)
		}
	}
	return nil
}

func code(err error) int {
	var no impossible
	switch {
	case errors.As(err, &no):
		return exitImpossible
	case err != nil:
		return exitLoss
	}
	return 0
}

// inside runs the test in the private mount namespace.
func inside(ctx context.Context, c *config) int {
	exe, err := filepath.Abs(c.exe)
	if err != nil {
		fmt.Fprintln(os.Stderr, "powercut:", err)
		return exitUsage
	}
	c.exe = exe
	r := newRun(c)
	err = r.all(ctx)
	r.report(os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "powercut:", err)
		return code(err)
	}
	return 0
}
