//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
	"github.com/ostraka/ostraka/integration/internal/ledger"
)

// The flags match those of package integration, because one command runs both packages.
var (
	exe  = flag.String("ostraka", "", "path of the binary to test (default: build it)")
	long = flag.Bool("long", false, "cut more often")
	_    = flag.Bool("require-aws", false, "not used here")
	must = flag.Bool("require-faults", false, "fail if power cuts cannot be simulated, instead of skipping")
	seed = flag.Uint64("seed", 0, "seed; 0 uses the current time")
)

// built holds the paths of the powercut and server binaries.
type built struct{ powercut, ostraka string }

func build(t *testing.T) built {
	t.Helper()
	dir := t.TempDir()
	b := built{filepath.Join(dir, "powercut"), *exe}
	compile := func(out, pkg string) {
		if out, err := exec.Command("go", "build", "-o", out, pkg).CombinedOutput(); err != nil {
			t.Fatalf("building %s: %v\n%s", pkg, err, out)
		}
	}
	compile(b.powercut, "github.com/ostraka/ostraka/integration/powercut")
	if b.ostraka == "" {
		b.ostraka = filepath.Join(dir, "ostraka")
		compile(b.ostraka, "github.com/ostraka/ostraka/cmd/ostraka")
	}
	return b
}

// cut runs the command and returns its output and exit code. It skips the test if this machine
// cannot simulate power cuts.
func (b built) cut(t *testing.T, args ...string) (string, int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, b.powercut, append([]string{"-ostraka", b.ostraka, "-seed", strconv.FormatUint(*seed, 10)}, args...)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("%v\n%s", err, out)
	}
	code := cmd.ProcessState.ExitCode()
	if code == exitImpossible {
		lacking(t, "no power was cut: "+string(lastLine(out)))
	}
	return string(out), code
}

// lacking skips a test that this machine cannot run. With -require-faults, it fails the test
// instead.
func lacking(t *testing.T, why string) {
	t.Helper()
	if *must {
		t.Fatalf("NOT RUN: %s", why)
	}
	t.Skipf("NOT RUN: %s", why)
}

func lastLine(out []byte) []byte {
	out = bytes.TrimSpace(out)
	return out[bytes.LastIndexByte(out, '\n')+1:]
}

// TestPowerCut is a short version of `make powercut`.
func TestPowerCut(t *testing.T) {
	cuts, limit := 12, 45*time.Second
	if *long && !testing.Short() {
		cuts, limit = 100, 10*time.Minute
	}
	// A short run also formats the drives again.
	fresh := min(cuts/3, 12)
	out, code := build(t).cut(t, "-cuts", strconv.Itoa(cuts), "-singles", "0", "-fresh", strconv.Itoa(fresh), "-limit", limit.String())
	if code != 0 {
		t.Fatalf("exit %d\n%s", code, out)
	}
	t.Log(out)
}

// compactionArgs make a run cut the power during compactions.
var compactionArgs = []string{"-compaction", "-singles", "0", "-clients", "4", "-load", "300ms", "-size", "256"}

func TestPowerCutDuringCompaction(t *testing.T) {
	cuts := 4
	if *long && !testing.Short() {
		cuts = 60
	}
	out, code := build(t).cut(t, append([]string{"-cuts", strconv.Itoa(cuts), "-nearly-full", "33"}, compactionArgs...)...)
	if code != 0 || cuts > 4 && strings.Contains(out, "interrupted by 0 cuts") {
		t.Fatalf("exit %d, or no cut hit a compaction\n%s", code, out)
	}
	t.Log(out)
}

// TestPowerCutOfUnsyncedPacks builds a server that does not sync its packs. The harness must then
// detect data loss.
func TestPowerCutOfUnsyncedPacks(t *testing.T) {
	const sync = "err := file.SyncData()"
	name, err := filepath.Abs("../../disk/pack_append.go")
	source, readErr := os.ReadFile(name)
	if err := errors.Join(err, readErr); err != nil || !bytes.Contains(source, []byte(sync)) {
		t.Fatalf("%s does not contain %q: %v", name, sync, err)
	}
	if !*long || testing.Short() {
		t.Skip("building another server needs -long")
	}
	b, dir := build(t), t.TempDir()
	b.ostraka = dir + "/ostraka"
	err = errors.Join(
		os.WriteFile(dir+"/mutant.go", bytes.Replace(source, []byte(sync), []byte("err := error(nil)"), 1), 0o600),
		os.WriteFile(dir+"/overlay", fmt.Appendf(nil, `{"Replace": {%q: %q}}`, name, dir+"/mutant.go"), 0o600))
	log, buildErr := exec.Command("go", "build", "-overlay", dir+"/overlay", "-o", b.ostraka, "../../cmd/ostraka").CombinedOutput()
	if err := errors.Join(err, buildErr); err != nil {
		t.Fatalf("%v\n%s", err, log)
	}
	out, code := b.cut(t, append([]string{"-cuts", "30"}, compactionArgs...)...)
	if code != exitLoss || strings.Contains(out, "lost          0;") {
		t.Fatalf("a server that does not sync its packs: exit %d, want %d and a loss\n%s", code, exitLoss, out)
	}
	t.Log(out)
}

// TestOneDriveFails fails one drive of a running server, with a power cut or an error
// that remounts it read-only. The drive is quarantined, nothing hangs, and the load continues.
func TestOneDriveFails(t *testing.T) {
	singles := 3
	if *long && !testing.Short() {
		singles = 30
	}
	out, code := build(t).cut(t, "-cuts", "0", "-singles", strconv.Itoa(singles), "-drained=false")
	if code != 0 {
		t.Fatalf("exit %d\n%s", code, out)
	}
	t.Log(out)
}

// TestPowerCutOfUnsynced turns the server's syncs into no-ops. The harness must then detect data
// loss.
func TestPowerCutOfUnsynced(t *testing.T) {
	strace, err := exec.LookPath("strace")
	if err != nil {
		lacking(t, "no syncs were suppressed: it needs strace")
	}
	b := build(t)
	const syncs = "fsync,fdatasync,sync_file_range,msync"
	server := fmt.Sprintf("%s -f -qq -o /dev/null -e trace=%s -e inject=%s:retval=0 %s server --address {address} {drives}", strace, syncs, syncs, b.ostraka)
	out, code := b.cut(t, "-cuts", "3", "-singles", "0", "-load", "2s", "-server", server)
	if code != exitLoss || strings.Contains(out, "acknowledged  0,") || strings.Contains(out, "power cuts    0:") {
		t.Fatalf("a server that syncs nothing: exit %d, want %d\n%s", code, exitLoss, out)
	}
	t.Log(out)
}

// TestPowerCutLeavesNothing interrupts a run and checks for leftovers.
func TestPowerCutLeavesNothing(t *testing.T) {
	b := build(t)
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		t.Run(sig.String(), func(t *testing.T) {
			dir := t.TempDir()
			cmd := exec.Command(b.powercut, "-ostraka", b.ostraka, "-cuts", "1000", "-dir", dir, "-size", "256", "-v")
			var out harness.Log
			cmd.Stdout, cmd.Stderr = &out, &out
			cmd.WaitDelay = time.Minute
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				_ = cmd.Wait() // The exit code is checked below.
			}()
			await(t, "the first round", func() bool {
				select {
				case <-ended:
					return true
				default:
					return strings.Contains(out.String(), "round 1:")
				}
			})
			if err := cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
				t.Fatal(err)
			}
			<-ended
			if cmd.ProcessState.ExitCode() == exitImpossible {
				lacking(t, "no power was cut: "+string(lastLine([]byte(out.String()))))
			}
			if cmd.ProcessState.Success() {
				t.Errorf("an interrupted run exited successfully\n%s", out.String())
			}
			await(t, "the loop devices to be detached", func() bool { return len(loops(t, dir)) == 0 })
			mounts, err := os.ReadFile("/proc/self/mounts")
			if err != nil {
				t.Fatal(err)
			}
			if bytes.Contains(mounts, []byte(dir)) {
				t.Errorf("a mount is left under %s", dir)
			}
			if left, err := os.ReadDir(dir); sig != syscall.SIGKILL && (err != nil || len(left) > 0) {
				t.Errorf("%d directories are left, %v", len(left), err)
			}
		})
	}
}

// loops returns the loop devices whose backing file is under dir.
func loops(t *testing.T, dir string) (out []string) {
	t.Helper()
	files, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		// Skip devices that were detached after the Glob call.
		if b, err := os.ReadFile(f); err == nil && strings.HasPrefix(string(b), dir+"/") {
			out = append(out, f)
		}
	}
	return out
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(time.Minute)
	for !done() {
		select {
		case <-limit:
			t.Fatalf("waited a minute for %s", what)
		case <-tick.C:
		}
	}
}

func TestLedger(t *testing.T) {
	a, b, c, d := content{1, small}, content{2, small}, content{3, small}, content{4, small}
	e := new(entry)
	check := func(step string, want ...content) {
		t.Helper()
		for _, x := range []content{nothing, a, b, c, d} {
			allowed := false
			for _, w := range want {
				allowed = allowed || w == x
			}
			if e.Allows(x) != allowed {
				t.Errorf("%s: %v is allowed: %v, want %v", step, x, e.Allows(x), allowed)
			}
		}
	}
	check("a key that was never written", nothing)
	e.RecordWrite(a, ledger.Acknowledged, nil)
	check("an acknowledged body", a)
	e.RecordWrite(b, ledger.Rejected, errGoneWrong)
	check("a rejected write after it", a)
	e.RecordWrite(b, ledger.Unknown, errGoneWrong)
	e.RecordWrite(nothing, ledger.Unknown, errGoneWrong)
	e.RecordWrite(c, ledger.Unknown, errGoneWrong)
	check("three writes without a response", a, b, nothing, c)
	e.RecordRead(a)
	check("the old one was read, and they may still take effect", a, b, nothing, c)
	e.RecordRead(nothing)
	check("the second was read: no way back", nothing, c)
	e.RecordWrite(d, ledger.Acknowledged, nil)
	check("a later one was acknowledged", d)
	e.RecordWrite(nothing, ledger.Acknowledged, nil)
	check("an acknowledged delete", nothing)
}

func TestLedgerChecksListings(t *testing.T) {
	entries := map[string]*entry{"a": {}, "b": {}, "c": {}}
	entries["a"].RecordWrite(content{1, small}, ledger.Acknowledged, nil)
	entries["b"].RecordWrite(content{2, middle}, ledger.Unknown, errGoneWrong)
	a := ledger.Listed{Key: "a", Size: small}
	b := ledger.Listed{Key: "b", Size: middle}
	for _, c := range []struct {
		name        string
		listing     []ledger.Listed
		differences int
	}{
		{"without the unacknowledged object", []ledger.Listed{a}, 0},
		{"with the unacknowledged object", []ledger.Listed{a, b}, 0},
		{"a missing object", []ledger.Listed{b}, 1},
		{"a wrong size", []ledger.Listed{{Key: "a", Size: middle}}, 1},
		{"a wrong order", []ledger.Listed{b, a}, 1},
		{"a duplicate", []ledger.Listed{a, a}, 1},
		{"an empty object that must be absent", []ledger.Listed{a, {Key: "c"}}, 1},
		{"an unknown key", []ledger.Listed{a, {Key: "d"}}, 1},
	} {
		if got := ledger.CheckListing(c.listing, entries); len(got) != c.differences {
			t.Errorf("%s: got the differences %q, want %d", c.name, got, c.differences)
		}
	}
}

var errGoneWrong = errors.New("gone wrong")

func TestBodies(t *testing.T) {
	p := newPool(7)
	for _, size := range []int64{small, middle, part + lastPart, large} {
		c := content{uint64(size) * 3, size}
		body := p.body(c)
		got, err := p.read(bytes.NewReader(body), size)
		if got != c || err != nil {
			t.Fatalf("read %v, %v, want %v", got, err, c)
		}
		other := p.body(content{c.id + 1, size})
		copy(other, body[:8])
		var d damage
		if _, err := p.read(bytes.NewReader(other), size); !errors.As(err, &d) {
			t.Errorf("another object's data under this ID returned %v, want corruption", err)
		}
		for _, at := range []int64{8, size / 2, size - 1} {
			body[at] ^= 1
			if _, err := p.read(bytes.NewReader(body), size); !errors.As(err, &d) {
				t.Errorf("a flipped bit at %d of %d: %v, want damage", at, size, err)
			}
			body[at] ^= 1
		}
		if _, err := p.read(bytes.NewReader(body[:size-1]), size); err == nil {
			t.Error("a truncated body was accepted as complete")
		}
		if _, err := p.read(bytes.NewReader(append(body, 0)), size); !errors.As(err, &d) {
			t.Errorf("a body with extra bytes returned %v, want corruption", err)
		}
	}
}

func TestVolatileDiskKeepsOnlyFlushedWrites(t *testing.T) {
	image, err := os.Create(filepath.Join(t.TempDir(), "image"))
	if err != nil {
		t.Fatal(err)
	}
	defer image.Close()
	v := &volatileDisk{image: image}
	want := func(step, text string, err error) {
		t.Helper()
		got := make([]byte, len(text))
		if err := errors.Join(err, v.read(got, 0)); err != nil || string(got) != text {
			t.Fatalf("%s: read %q, %v; want %q", step, got, err, text)
		}
	}
	cut := func(keptPercent int) error {
		err := v.cut(keptPercent, rand.New(rand.NewPCG(1, 1)))
		if v.flush() == nil || v.write([]byte("x"), 0) == nil {
			t.Fatal("the disk works without power")
		}
		v.off = false
		return err
	}
	want("a flushed write", "aaaa", errors.Join(v.write([]byte("aaaa"), 0), v.flush()))
	want("cached writes", "abcc", errors.Join(v.write([]byte("bb"), 1), v.write([]byte("ccc"), 2)))
	want("a cut that keeps nothing", "aaaa", cut(0))
	want("a cut that keeps everything", "aada", errors.Join(v.write([]byte("d"), 2), cut(100)))
}
