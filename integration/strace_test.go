package integration

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ostraka/ostraka/integration/harness"
)

// injection is a strace process that is attached to the server and makes its system calls fail.
type injection struct {
	t    *testing.T
	proc *harness.Process
	file string
	said *harness.Log
}

// inject makes the server's system calls on the given paths fail with EIO. Without paths, it
// affects all files. when is a strace expression that is counted per thread: "2" selects the second
// call, and "" every call. inject returns once strace is attached to every thread.
func (s *server) inject(t *testing.T, calls, when string, paths ...string) *injection {
	t.Helper()
	if when != "" {
		when = ":when=" + when
	}
	return s.tamper(t, calls, "error=EIO"+when, paths...)
}

// slow delays the server's system calls. It returns once strace is attached to every thread.
func (s *server) slow(t *testing.T, calls string, by time.Duration) *injection {
	t.Helper()
	return s.tamper(t, calls, "delay_enter="+strconv.FormatInt(by.Microseconds(), 10))
}

func (s *server) tamper(t *testing.T, calls, how string, paths ...string) *injection {
	t.Helper()
	strace, err := exec.LookPath("strace")
	if err != nil {
		lacking(t, "injecting system call failures needs strace")
	}
	i := &injection{t: t, file: filepath.Join(t.TempDir(), "strace"), said: new(harness.Log)}
	args := []string{"-f", "-qq", "-p", strconv.Itoa(s.proc.Pid), "-o", i.file, "-e", "trace=" + calls, "-e", "inject=" + calls + ":" + how}
	for _, p := range paths {
		args = append(args, "-P", p)
	}
	i.proc = supervise(t, exec.Command(strace, args...), i.said)
	t.Cleanup(i.stop)
	pid := s.proc.Pid
	poll(t, time.Minute, 10*time.Millisecond, "strace to attach", func() error {
		if !i.proc.Running() {
			lacking(t, fmt.Sprintf("injecting system call failures: strace cannot attach (%v): %s", i.proc.Err, i.said.Tail()))
		}
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
		if err != nil || len(threads) == 0 {
			return errors.Join(err, errors.New("no threads"))
		}
		for _, th := range threads {
			// Skip threads that have exited.
			if raw, err := os.ReadFile(th); err == nil && strings.Contains(string(raw), "TracerPid:\t0\n") {
				return fmt.Errorf("%s is not traced", th)
			}
		}
		return nil
	})
	return i
}

// stop ends the injection. It is idempotent.
func (i *injection) stop() {
	// strace may have exited with the server.
	_ = i.proc.Signal(syscall.SIGTERM)
	<-i.proc.Exited
}

// hits counts the calls that were made to fail.
func (i *injection) hits() int {
	raw, err := os.ReadFile(i.file)
	if err != nil {
		i.t.Fatal(err)
	}
	return strings.Count(string(raw), "(INJECTED)")
}

// waitHit waits until a call was made to fail. The load has to be running.
func (i *injection) waitHit() {
	i.t.Helper()
	poll(i.t, time.Minute, 10*time.Millisecond, "a call to fail", func() error {
		if i.hits() == 0 {
			return errors.New("no call has hit the fault")
		}
		return nil
	})
}

// logFiles returns the paths of the current log file of drive i and of its next log files.
func (s *server) logFiles(i int) (out []string) {
	last := 0
	for _, f := range regularFiles(s.t, filepath.Join(s.dirs[i], "meta")) {
		if n, err := strconv.Atoi(strings.TrimSuffix(filepath.Base(f), ".log")); err == nil {
			last = max(last, n)
			out = append(out, f)
		}
	}
	if len(out) == 0 {
		s.t.Fatal("the metadata database has no log")
	}
	for n := range 40 {
		out = append(out, filepath.Join(s.dirs[i], "meta", fmt.Sprintf("%06d.log", last+1+n)))
	}
	return out
}

// shardDirs are the packs of drive i, and the directories that hold its shards.
func (s *server) shardDirs(i int) (out []string) {
	out, _ = filepath.Glob(filepath.Join(s.dirs[i], "shards", "*.pack"))
	out = append(out, filepath.Join(s.dirs[i], "shards"))
	for n := range 256 {
		out = append(out, filepath.Join(s.dirs[i], "shards", fmt.Sprintf("%02x", n)))
	}
	return out
}

// onlyRefusals fails the test for each failure since the last call that is not a 503.
func (l *load) onlyRefusals(when string) (refused int) {
	l.t.Helper()
	for _, f := range l.takeFailures() {
		if f.status != http.StatusServiceUnavailable {
			l.t.Errorf("%s: %v, want no failure but 503", when, f)
		}
		refused++
	}
	return refused
}

// waitDriveLogged waits for a log line about drive i that has the given message and detail.
func (s *server) waitDriveLogged(i int, message, detail string) {
	s.t.Helper()
	poll(s.t, 6*time.Minute, 20*time.Millisecond, fmt.Sprintf("the message %q for drive %d", message, i+1), func() error {
		for line := range strings.Lines(s.log.String()) {
			if strings.Contains(line, message) && strings.Contains(line, s.dirs[i]) && strings.Contains(line, detail) {
				return nil
			}
		}
		return errors.New("it was not logged")
	})
}

// TestFaultEIOOnOneDrive makes writes and syncs on one drive fail. The first failure takes the drive
// out of service, even if the next sync would succeed, and the load continues. The drive then returns
// without an operator, and catches up.
func TestFaultEIOOnOneDrive(t *testing.T) {
	parallelUnlessLong(t)
	ops := int64(80)
	if *long && !testing.Short() {
		ops = 800
	}
	s := startLoaded(t, 4)
	l, rng := newLoad(t, s, 40), random(41)
	l.resume()
	for n, c := range []struct {
		name, calls, when string
		paths             func(i int) []string
	}{
		{"one sync of the log", "fsync,fdatasync", "1", s.logFiles},
		{"every sync of the log", "fsync,fdatasync", "", s.logFiles},
		{"a write of the log", "write,pwrite64,writev", "1", s.logFiles},
		{"a sync of shards", "fsync,fdatasync", "1", s.shardDirs},
	} {
		if t.Failed() {
			return
		}
		i := (n + rng.IntN(4)) % 4
		l.advance(ops, time.Minute)
		l.noFailures("before " + c.name)
		s.log.Reset()
		in := s.inject(t, c.calls, c.when, c.paths(i)...)
		in.waitHit()
		// The drive returns within seconds, so polling its state could miss the outage.
		s.waitDriveLogged(i, "drive went offline", "input/output error")
		l.pause() // Requests in flight may still be rejected.
		refused := l.onlyRefusals(c.name)
		l.resume()
		if refused > loadWorkers {
			t.Errorf("%s: %d requests were rejected, want at most the %d in flight", c.name, refused, loadWorkers)
		}
		l.advance(ops, time.Minute)
		l.noFailures(c.name + ", drive out")
		hits := in.hits()
		in.stop()
		l.advance(ops, time.Minute)
		l.noFailures(c.name + ", drive healthy again")
		l.pause()
		l.verifyAll()
		s.waitDriveLogged(i, "drive is back online", "")
		s.waitOnline(len(s.dirs))
		l.verifyAll()
		s.waitHealed(l.present(), 2*time.Minute)
		t.Logf("%s of drive %d: %d calls failed, %d requests in flight were rejected", c.name, i+1, hits, refused)
		l.resume()
	}
}

// TestFaultQuota briefly exhausts the file system quota of one drive. The drive returns to service
// automatically.
func TestFaultQuota(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	m := newMinioStore(t, s, "quota")
	if err := m.core.MakeBucket(t.Context(), "quota", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	full := s.tamper(t, "write,pwrite64,writev", "error=EDQUOT", s.logFiles(1)...)
	poll(t, time.Minute, 20*time.Millisecond, "the drive to be reported offline", func() error {
		if err := m.put(t.Context(), "k", []byte("v")); err != nil {
			return err
		}
		by, err := s.drives()
		if err == nil && by[s.dirs[1]].State == "online" {
			err = errors.New("it is online")
		}
		return err
	})
	if full.hits() == 0 {
		t.Error("test setup: no call hit the injected quota error")
	}
	full.stop()
	s.waitOnline(len(s.dirs))
}

// TestFaultReadEIO fails every read of one drive's shards, and then of its tables. The other drives
// serve the reads, and the data is intact afterwards.
func TestFaultReadEIO(t *testing.T) {
	t.Parallel()
	s := startLoaded(t, 4)
	h := &held{t: t, bodies: map[string][]byte{}}
	h.hold(s, "a", random(43))
	var keys []string
	for k := range h.bodies {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	s.waitHealed(keys, time.Minute)
	s.stop(30 * time.Second)
	s.start() // A restart flushes the log into tables.
	i := random(44).IntN(4)
	for _, dir := range []string{"shards", "meta"} {
		in := s.inject(t, "pread64,read,preadv", "", regularFiles(t, filepath.Join(s.dirs[i], dir))...)
		h.check(s, "reads of "+dir+" fail")
		hits := in.hits()
		if dir == "shards" && hits == 0 {
			t.Error("test setup: no read hit the injected error")
		}
		in.stop()
		h.check(s, "reads succeed again")
		by, err := s.drives()
		if err != nil {
			t.Fatal(err)
		}
		if by[s.dirs[i]].State != "online" {
			t.Logf("drive %d is out of service: %s", i+1, by[s.dirs[i]].Reason)
			s.waitOnline(len(s.dirs))
		}
		s.waitHealed(keys, time.Minute)
		t.Logf("%s of drive %d: %d reads failed", dir, i+1, hits)
	}
}

// TestFaultEIOAnywhere fails the n-th system call of one kind on every thread, regardless of the
// drive. No acknowledged write may be lost, even if all drives go offline. After a restart, all
// drives are online.
func TestFaultEIOAnywhere(t *testing.T) {
	t.Parallel()
	if !*long || testing.Short() {
		failAnyCall(t, 0, 3, 60)
		return
	}
	// A round mostly waits for repairs, so several servers share the rounds.
	for n := range uint64(3) {
		t.Run(fmt.Sprint("server ", n), func(t *testing.T) {
			t.Parallel()
			failAnyCall(t, n<<8, 20, 200)
		})
	}
}

func failAnyCall(t *testing.T, stream uint64, rounds int, ops int64) {
	s := startLoaded(t, 4)
	l, rng := newLoad(t, s, stream+45), random(stream+46)
	l.resume()
	calls := []string{"fdatasync", "pwrite64,pwritev", "fsync", "ftruncate", "fallocate", "unlinkat", "fdatasync,fsync,pwrite64,pwritev"}
	hit := map[string]int{}
	out := map[int]int{}
	for round := range rounds {
		l.advance(ops, time.Minute)
		l.noFailures("before")
		call := calls[round%len(calls)]
		if round >= len(calls) {
			call = calls[rng.IntN(len(calls))]
		}
		when := 1 + rng.IntN(4)
		in := s.inject(t, call, strconv.Itoa(when))
		met := l.tryHit(in, rng)
		in.stop()
		hit[call] += in.hits()
		online := s.settledOnline()
		out[len(s.dirs)-online]++
		name := fmt.Sprintf("round %d: call %d of %s fails (met %v), %d drives online", round, when, call, met, online)
		if online < 2 {
			l.pause()
			l.takeAbortedReads(s)
			l.resume()
		}
		l.onlyRefusals(name)
		l.advance(ops, 2*time.Minute)
		l.pause()
		refused := l.onlyRefusals(name)
		if online >= 3 && refused > loadWorkers {
			t.Errorf("%s: %d requests were rejected", name, refused)
		}
		if online >= 3 {
			l.verifyAll()
		}
		s.stop(30 * time.Second)
		s.start()
		s.waitOnline(4)
		l.verifyAll()
		if t.Failed() {
			t.Fatalf("%s (seed %d)", name, *seedFlag)
		}
		s.waitHealed(l.present(), 2*time.Minute)
		l.resume()
	}
	t.Logf("%d rounds, %d operations; calls that failed %v; rounds by drives lost %v", rounds, l.ops.Load(), hit, out)
}

// takeAbortedReads removes the failures of GETs that the server logged as aborted. If too many drives
// fail after a response has started, the server can no longer send 503 and closes the connection.
func (l *load) takeAbortedReads(s *server) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures = slices.DeleteFunc(l.failures, func(f failure) bool {
		if f.op != "GET" || !errors.Is(f.err, io.ErrUnexpectedEOF) {
			return false
		}
		line := regexp.MustCompile(`msg="response aborted".* key=` + regexp.QuoteMeta(f.key) + ` .*`).FindString(s.log.String())
		l.t.Logf("%v; the server logged %q", f, line)
		return line != ""
	})
}

// tryHit waits until a system call has failed or a fixed number of operations has finished.
func (l *load) tryHit(in *injection, rng *rand.Rand) bool {
	l.t.Helper()
	target := l.ops.Load() + 200
	poll(l.t, time.Minute, 10*time.Millisecond, "a call to fail", func() error {
		if in.hits() == 0 && l.ops.Load() < target {
			return errors.New("none yet")
		}
		return nil
	})
	return in.hits() > 0
}

// settledOnline returns the number of online drives once two consecutive polls agree. A failed
// drive takes a moment to go offline.
func (s *server) settledOnline() int {
	s.t.Helper()
	last := -1
	poll(s.t, time.Minute, 300*time.Millisecond, "the drives to settle", func() error {
		n, err := s.metric("ostraka_drive_state", `state="online"`)
		if err != nil {
			return err
		}
		before := last
		if last = int(n); before != last {
			return fmt.Errorf("%d and %d are online", before, last)
		}
		return nil
	})
	return last
}
