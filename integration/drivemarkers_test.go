package integration

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/ostraka/ostraka/integration/harness"
)

// refusedWith starts the server with additional arguments, and expects exit code 3 and each of
// texts in the output. The server must not write to any directory.
func (s *server) refusedWith(t *testing.T, args []string, texts ...string) {
	t.Helper()
	var before []string
	for _, d := range s.dirs {
		before = append(before, strings.Join(names(t, d), " "))
	}
	role := s.role
	if role == "" {
		role = "server"
	}
	cmd := exec.Command(*exe, slices.Concat([]string{role, "--address", s.addr}, s.args, args, s.dirs)...)
	cmd.Env = s.env
	timer := time.AfterFunc(30*time.Second, func() { _ = cmd.Process.Kill() })
	out, err := cmd.CombinedOutput()
	timer.Stop()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 3 {
		t.Fatalf("exited with %v, want exit code 3\n%s", err, out)
	}
	for _, text := range texts {
		if !strings.Contains(string(out), text) {
			t.Errorf("the error does not contain %q:\n%s", text, out)
		}
	}
	for i, d := range s.dirs {
		if after := strings.Join(names(t, d), " "); after != before[i] {
			t.Errorf("%s contained %q, and contains %q after the rejected start", d, before[i], after)
		}
	}
}

// names lists a directory.
func names(t *testing.T, dir string) (list []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		list = append(list, e.Name())
	}
	return list
}

// bucketNames returns the names of all buckets.
func (s *server) bucketNames(t *testing.T) (list []string) {
	t.Helper()
	out, err := s.s3().ListBuckets(t.Context(), &s3.ListBucketsInput{})
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range out.Buckets {
		list = append(list, *b.Name)
	}
	return list
}

// pull simulates unmounted disks by leaving empty directories in place of the drives.
func (s *server) pull(t *testing.T) {
	t.Helper()
	for i, d := range s.dirs {
		s.takeDrive(i)
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

// plug undoes pull.
func (s *server) plug(t *testing.T) {
	t.Helper()
	for i, d := range s.dirs {
		if err := os.Remove(d); err != nil {
			t.Fatal(err)
		}
		s.returnDrive(i)
	}
}

func TestUnmountedDisksAreNotFormattedAtStartup(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	bucket := s.bucket(t, "precious")
	s.stop(20 * time.Second)
	s.pull(t)
	s.refusedWith(t, nil, "mounted", s.dirs[0], s.dirs[3], "--new-store")
	s.plug(t)
	s.start()
	if got := s.bucketNames(t); !slices.Equal(got, []string{bucket}) {
		t.Errorf("after remounting the disks, the buckets are %q, want the original one", got)
	}

	// A store from a build without marker files gets them at startup.
	s.stop(20 * time.Second)
	if err := os.RemoveAll(filepath.Join(filepath.Dir(s.dirs[0]), ".ostraka")); err != nil {
		t.Fatal(err)
	}
	s.start()
	s.stop(20 * time.Second)
	s.pull(t)
	s.refusedWith(t, nil, "--new-store")

	// The operator abandons the store. If the flag stays in the service file, it does not create
	// another store.
	s.args = append(s.args, "--new-store")
	s.start()
	if got := s.bucketNames(t); len(got) != 0 {
		t.Errorf("a new store has the buckets %q, want none", got)
	}
	s.stop(20 * time.Second)
	s.start()
	s.stop(20 * time.Second)
	for _, d := range s.dirs {
		if err := errors.Join(os.RemoveAll(d), os.Mkdir(d, 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	s.refusedWith(t, nil, "mounted", "remove")

	// Deleting a trial store also deletes its marker files.
	if err := os.RemoveAll(filepath.Dir(s.dirs[0])); err != nil {
		t.Fatal(err)
	}
	for _, d := range s.dirs {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s.args = nil
	s.start()
}

func TestStateDirectoryDetectsUnmountedParent(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"the setting", "the variable of systemd"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, 2)
			state := t.TempDir()
			if how == "the setting" {
				s.args = []string{"--state-directory", state}
			} else {
				s.env = append(s.env, "STATE_DIRECTORY="+state+":/elsewhere")
			}
			s.start()
			s.stop(20 * time.Second)
			// All directories were on one disk, and that is not mounted.
			above := filepath.Dir(s.dirs[0])
			if err := os.Rename(above, above+".away"); err != nil {
				t.Fatal(err)
			}
			for _, d := range s.dirs {
				if err := os.MkdirAll(d, 0o755); err != nil {
					t.Fatal(err)
				}
			}
			s.refusedWith(t, nil, "mounted", s.dirs[1], "--new-store")
		})
	}
}

func TestStartupErrorNamesTheUnmountedPath(t *testing.T) {
	needMounts(t)
	s := newServer(t, 2)
	for i := range s.dirs {
		if err := harness.Mount("tmpfs", s.dirs[i], "tmpfs", 0, "size=256m"); err != nil {
			lacking(t, "nothing was mounted: tmpfs: "+err.Error())
		}
	}
	s.start()
	s.stop(20 * time.Second)
	for _, d := range s.dirs {
		if err := syscall.Unmount(d, 0); err != nil {
			t.Fatal(err)
		}
	}
	s.refusedWith(t, nil, "No disk is mounted at "+s.dirs[0]+", "+s.dirs[1], "--new-store")
}

// A container has no persistent marker files, so its drives must be mounts. The test mimics a
// container runtime: the server is the first process of a PID namespace, on an overlay file system.
func TestTheDrivesOfAContainerAreMounts(t *testing.T) {
	needMounts(t)
	base := t.TempDir()
	if err := harness.Mount("tmpfs", base, "tmpfs", 0, "size=512m"); err != nil {
		lacking(t, "nothing was mounted: tmpfs: "+err.Error())
	}
	t.Cleanup(func() { _ = syscall.Unmount(base, harness.UnmountLazily) })
	root := filepath.Join(base, "root")
	for _, d := range []string{"root", "upper", "work", "lower/data/d1", "lower/volume", "lower/proc", "lower/tmp", "lower/usr", "lower/lib", "lower/lib64"} {
		if err := os.MkdirAll(filepath.Join(base, d), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	binary, err := os.ReadFile(*exe)
	if err == nil {
		err = os.WriteFile(filepath.Join(base, "lower/ostraka"), binary, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	layers := "lowerdir=" + base + "/lower,upperdir=" + base + "/upper,workdir=" + base + "/work"
	if err := harness.Mount("overlay", root, "overlay", 0, layers); err != nil {
		lacking(t, "no layered file system: "+err.Error())
	}
	if err := errors.Join(harness.Mount("proc", root+"/proc", "proc", 0, ""), harness.Mount("tmpfs", root+"/volume", "tmpfs", 0, "size=256m")); err != nil {
		lacking(t, "nothing was mounted: "+err.Error())
	}
	for _, libraries := range []string{"/usr", "/lib", "/lib64"} {
		// A dynamically linked binary needs these. Not every system has all of them.
		if err := harness.Mount(libraries, root+libraries, "", harness.MountBind, ""); err != nil && !errors.Is(err, os.ErrNotExist) {
			lacking(t, "nothing was mounted: "+err.Error())
		}
	}
	if err := os.Mkdir(root+"/volume/d1", 0o755); err != nil {
		t.Fatal(err)
	}
	addr := freeAddress(t)
	run := func(args ...string) (*harness.Process, *harness.Log) {
		cmd := exec.Command("/ostraka", slices.Concat([]string{"server", "--address", addr}, args)...)
		cmd.Dir, cmd.Env = "/", nil
		log := new(harness.Log)
		cmd.SysProcAttr = harness.InNamespace(harness.ProcessNamespace, &syscall.SysProcAttr{Chroot: root})
		p, err := harness.Supervise(cmd, log)
		if err != nil {
			lacking(t, "no process namespace: "+err.Error())
		}
		return p, log
	}
	p, log := run("/data/d1")
	p.ExitsWithin(20 * time.Second)
	p.Kill()
	if exit := new(exec.ExitError); !errors.As(p.Err, &exit) || exit.ExitCode() != 3 ||
		!strings.Contains(log.String(), "/data/d1") || !strings.Contains(log.String(), "volume") || len(names(t, root+"/data/d1")) > 0 {
		t.Errorf("a start in the container's own file system returned %v, want code 3 and advice to mount a volume\n%s", p.Err, log)
	}
	for _, args := range [][]string{{"/volume/d1"}, {"--new-store", "/data/d1"}} {
		p, log := run(args...)
		s := &server{t: t, addr: addr, scheme: "http", client: &http.Client{Timeout: callTimeout}}
		poll(t, time.Minute, 10*time.Millisecond, "the server to be ready", func() error { return s.probe("/-/ready") })
		p.Kill()
		if t.Failed() {
			t.Logf("%q:\n%s", args, log)
		}
	}
}

func TestMistakesAtTheFirstStartAreFoundBeforeAnythingIsWritten(t *testing.T) {
	t.Parallel()
	base, err := os.MkdirTemp("", "first-start-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(base) })
	binary, err := os.ReadFile(*exe)
	if err != nil {
		t.Fatal(err)
	}
	at := func(name string) string { return filepath.Join(base, name) }
	// Run as another user, because root can write anywhere. That user needs access to these files.
	err = errors.Join(os.Chmod(base, 0o755), os.WriteFile(at("ostraka"), binary, 0o755), os.WriteFile(at("file"), nil, 0o644))
	for _, d := range []string{"d1", "d3", "locked", "readable"} {
		err = errors.Join(err, os.MkdirAll(at(d), 0o755))
	}
	uid := os.Getuid()
	if uid == 0 {
		uid = 65534
		for _, d := range []string{"d1", "d3", "locked", "readable"} {
			err = errors.Join(err, os.Chown(at(d), uid, uid))
		}
	}
	err = errors.Join(err, os.Symlink(at("d1"), at("link")), os.Symlink(at("d3/below"), at("below")), os.Mkdir(at("d3/below"), 0o755),
		os.Chmod(at("locked"), 0), os.Chmod(at("readable"), 0o555))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		dirs []string
		says []string
	}{
		{"one twice, by a link", []string{"d1", "link"}, []string{"d1", "link", "same directory"}},
		{"one without permission", []string{"d1", "locked"}, []string{"locked", "permission"}},
		{"one that is read-only", []string{"d1", "readable"}, []string{"readable", "permission"}},
		{"two mistakes", []string{"d1", "readable", "locked"}, []string{"locked", "permission"}},
		{"one inside another, by a link", []string{"d1", "d3", "below"}, []string{"d3", "below", "not empty"}},
		{"a file", []string{"d1", "file"}, []string{"file", "not a directory"}},
		{"a missing directory", []string{"d1", "none"}, []string{"none", "does not exist"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := []string{"server", "--address", freeAddress(t)}
			for _, d := range c.dirs {
				args = append(args, at(d))
			}
			cmd := exec.Command(at("ostraka"), args...)
			cmd.Dir = base
			cmd.SysProcAttr = harness.KillWithParent(&syscall.SysProcAttr{})
			if os.Getuid() == 0 {
				cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}
			}
			timer := time.AfterFunc(20*time.Second, func() { _ = cmd.Process.Kill() })
			defer timer.Stop()
			out, err := cmd.CombinedOutput()
			var exit *exec.ExitError
			if !errors.As(err, &exit) || exit.ExitCode() <= 0 {
				t.Fatalf("exited with %v, want a failure\n%s", err, out)
			}
			for _, text := range c.says {
				if !strings.Contains(string(out), text) {
					t.Errorf("the error does not contain %q:\n%s", text, out)
				}
			}
			if left := names(t, at("d1")); len(left) > 0 {
				t.Errorf("the valid directory contains %q after the rejected start, want nothing", left)
			}
		})
	}
}

// loopDisk is a file system in a file.
type loopDisk struct {
	t     *testing.T
	image string
}

func newLoopDisk(t *testing.T, fileSystem string) loopDisk {
	t.Helper()
	d := loopDisk{t: t, image: filepath.Join(t.TempDir(), "image")}
	if err := errors.Join(os.WriteFile(d.image, nil, 0o600), os.Truncate(d.image, 1<<30)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs."+fileSystem, "-q", d.image).CombinedOutput(); err != nil {
		t.Skipf("NOT RUN: mkfs.%s: %v: %s", fileSystem, err, out)
	}
	return d
}

// mount mounts the disk from the first free loop device, and returns a function that unmounts it.
func (d loopDisk) mount(point string) (unmount func()) {
	d.t.Helper()
	if out, err := exec.Command("mount", "-o", "loop", d.image, point).CombinedOutput(); err != nil {
		lacking(d.t, "nothing was mounted: "+string(out))
	}
	unmount = sync.OnceFunc(func() {
		if err := syscall.Unmount(point, harness.UnmountLazily); err != nil {
			d.t.Error(err)
		}
	})
	d.t.Cleanup(unmount)
	return unmount
}

func TestDefaultMarkersDetectAMissingDisk(t *testing.T) {
	needMounts(t)
	for _, fileSystem := range []string{"ext4", "xfs"} {
		t.Run(fileSystem, func(t *testing.T) {
			first, second := newLoopDisk(t, fileSystem), newLoopDisk(t, fileSystem)
			s := newServer(t, 1, "--shutdown-delay", "0s")
			point, elsewhere := filepath.Dir(s.dirs[0]), t.TempDir()
			wipe := func() {
				t.Helper()
				if err := errors.Join(os.RemoveAll(s.dirs[0]), os.RemoveAll(point+"/.ostraka"), os.Mkdir(s.dirs[0], 0o755)); err != nil {
					t.Fatal(err)
				}
			}
			expectBuckets := func(when string, want ...string) {
				t.Helper()
				s.start()
				if got := s.bucketNames(t); !slices.Equal(got, want) {
					t.Errorf("%s, the buckets are %q, want %q", when, got, want)
				}
				s.stop(20 * time.Second)
			}

			unmount := first.mount(point)
			wipe()
			s.start()
			bucket := s.bucket(t, "precious")
			s.kill()
			unmount()
			s.refusedWith(t, nil, "No disk is mounted at "+s.dirs[0])

			// As under systemd, the empty directory is a mount point.
			if err := harness.Mount(s.dirs[0], s.dirs[0], "", harness.MountBind, ""); err != nil {
				t.Fatal(err)
			}
			s.refusedWith(t, nil, "No disk is mounted at "+s.dirs[0])
			if err := syscall.Unmount(s.dirs[0], 0); err != nil {
				t.Fatal(err)
			}

			// The second disk is empty. It then gets a copy of the store.
			unmount = second.mount(point)
			wipe()
			s.refusedWith(t, nil, "Are the disks mounted?")
			unmountFirst := first.mount(elsewhere)
			runTool(t, "cp", "-a", elsewhere+"/d1", point)
			expectBuckets("on another disk", bucket)

			// The disks swap their device numbers.
			unmount()
			unmountFirst()
			first.mount(elsewhere)
			second.mount(point)
			wipe()
			expectBuckets("after a wipe")
		})
	}
}
