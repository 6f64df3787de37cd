//go:build linux

package service

import (
	"bufio"
	"bytes"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

var (
	machineDir  = flag.String("machine", "", "`directory` with the output of build-root and build-files")
	accelerator = flag.String("accel", "tcg", "QEMU's accelerator: tcg for software emulation, or kvm")
)

// stepTimeout limits a boot or a script, with ample time for software emulation on a busy machine.
const stepTimeout = 15 * time.Minute

// machine is a virtual machine, whose disks last for one test.
type machine struct {
	t   *testing.T
	dir string

	// These fields are valid while the power is on.
	qemu   *exec.Cmd
	agent  net.Conn
	output *bufio.Reader

	acknowledged []string // the keys of the objects that must not be lost
}

// newMachine boots a new machine, which has an empty data disk for each of the numbers.
func newMachine(t *testing.T, disks ...int) *machine {
	if *machineDir == "" {
		t.Skip("run `make service`, which builds the machine")
	}
	m := &machine{t: t, dir: t.TempDir()}
	m.createImage("-f", "qcow2", "-F", "raw", "-b", filepath.Join(*machineDir, "root.img"), "root")
	for _, disk := range disks {
		m.createImage("-f", "raw", fmt.Sprint("disk", disk), "4G")
	}

	t.Cleanup(func() {
		if t.Failed() {
			m.logState()
		}
		m.cutPower()
	})
	m.boot(disks...)
	return m
}

func (m *machine) createImage(args ...string) {
	cmd := exec.Command("qemu-img", append([]string{"create"}, args...)...)
	cmd.Dir = m.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("%v: %v: %s", cmd, err, out)
	}
}

// boot starts the machine with the given data disks, and waits for its agent.
func (m *machine) boot(disks ...int) {
	m.t.Helper()
	started := time.Now()
	// Emulation is much faster with an old processor model, and with fixed addresses, which let QEMU
	// reuse its translations of each program. On a busy host, the kernel would distrust the TSC, and
	// switch to a much slower clock.
	args := []string{
		"-accel", *accelerator, "-cpu", "Westmere", "-m", "2G", "-nodefaults", "-no-reboot", "-display", "none", "-nic", "none",
		"-kernel", filepath.Join(*machineDir, "kernel"), "-serial", "file:console",
		"-append", "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet panic=-1 mitigations=off init_on_alloc=0 norandmaps no_timer_check " +
			"tsc=reliable nowatchdog systemd.default_device_timeout_sec=600 systemd.default_timeout_start_sec=600",
		"-device", "virtio-rng-pci", "-device", "virtio-scsi-pci",
		"-drive", "id=root,if=none,format=qcow2,cache=unsafe,file=root", "-device", "nvme,drive=root,serial=root",
		"-drive", "id=files,if=none,format=raw,readonly=on,file=" + filepath.Join(*machineDir, "files.img"), "-device", "virtio-blk-pci,drive=files",
		"-chardev", "socket,id=agent,fd=3", "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=agent,name=agent",
	}
	for _, disk := range disks {
		args = append(args,
			"-drive", fmt.Sprintf("id=disk%d,if=none,format=raw,cache=unsafe,file=disk%[1]d", disk),
			"-device", fmt.Sprintf("scsi-hd,drive=disk%d,serial=disk%[1]d", disk))
	}

	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	ours := os.NewFile(uintptr(pair[0]), "test")
	defer ours.Close()
	theirs := os.NewFile(uintptr(pair[1]), "qemu")
	if m.agent, err = net.FileConn(ours); err != nil {
		m.t.Fatal(err)
	}
	m.output = bufio.NewReader(m.agent)

	qemu := exec.Command("qemu-system-x86_64", args...)
	qemu.Dir = m.dir
	qemu.Stderr = os.Stderr
	qemu.ExtraFiles = []*os.File{theirs}
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err = qemu.Start()
	theirs.Close() // If QEMU exits, reads then fail.
	if err != nil {
		m.t.Fatal(err)
	}
	m.qemu = qemu

	if _, err := m.receive(); err != nil {
		m.t.Fatalf("the machine did not boot: %v", err)
	}
	m.t.Logf("%3.0f s: boot", time.Since(started).Seconds())
}

// cutPower ends the machine immediately, which loses its page cache. The disks keep every write that
// has reached them; integration/powercut covers disks with a volatile cache.
func (m *machine) cutPower() {
	if m.qemu == nil {
		return
	}
	m.qemu.Process.Kill()
	m.qemu.Wait() // The error reports the signal.
	m.qemu = nil
	m.agent.Close()
}

// reboot shuts the machine down cleanly, and boots it with the given data disks.
func (m *machine) reboot(disks ...int) {
	m.t.Helper()
	if err := m.send("systemctl reboot"); err != nil {
		m.t.Fatal(err)
	}
	// With -no-reboot, QEMU exits, and so closes the connection.
	if _, err := io.Copy(io.Discard, m.output); err != nil {
		m.t.Fatalf("the machine did not shut down: %v", err)
	}
	m.cutPower()
	m.boot(disks...)
}

func (m *machine) send(script string) error {
	m.agent.SetDeadline(time.Now().Add(stepTimeout))
	_, err := m.agent.Write([]byte(script + "\x00"))
	return err
}

// receive returns the output of the running script, and an error unless it succeeds.
func (m *machine) receive() (string, error) {
	m.agent.SetDeadline(time.Now().Add(stepTimeout))
	output, err := m.output.ReadString(0)
	if err != nil {
		return output, err
	}
	output = strings.TrimSuffix(output, "\x00")
	code, err := m.output.ReadString('\n')
	if err == nil && code != "0\n" {
		err = fmt.Errorf("exit code %s", strings.TrimSpace(code))
	}
	return output, err
}

// try runs a bash script, which stops at its first failed command. If it fails, the test is marked as
// failed, but continues. The script can use the functions in guest/functions.
func (m *machine) try(step, script string) (output string, ok bool) {
	m.t.Helper()
	started := time.Now()
	err := m.send(script)
	if err == nil {
		output, err = m.receive()
	}
	if err != nil {
		m.t.Errorf("%s: %v\n%s", step, err, output)
	}
	m.t.Logf("%3.0f s: %s", time.Since(started).Seconds(), step)
	return output, err == nil
}

// run is like try, but ends the test if the script fails.
func (m *machine) run(step, script string) string {
	m.t.Helper()
	output, ok := m.try(step, script)
	if !ok {
		m.t.FailNow()
	}
	return output
}

// subtest runs a part of a test on the same machine, which saves a boot.
func (m *machine) subtest(name string, part func()) {
	parent := m.t
	defer func() { m.t = parent }()
	parent.Run(name, func(t *testing.T) {
		m.t = t
		m.acknowledged = nil
		t.Cleanup(func() {
			if t.Failed() {
				m.logState()
			}
		})
		part()
	})
}

// logState logs the end of the console, of the journal, and of each container's log.
func (m *machine) logState() {
	const script = `
		journalctl --lines 80 --no-hostname --output short-monotonic | cut -c -400
		if systemctl is-active --quiet docker; then docker ps --all --quiet | xargs -r -n 1 docker logs --tail 40; fi`
	console, _ := os.ReadFile(filepath.Join(m.dir, "console"))
	m.t.Logf("the console:\n%s", bytes.ToValidUTF8(console[max(0, len(console)-3000):], nil))
	if m.qemu != nil && m.send(script) == nil {
		journal, _ := m.receive()
		m.t.Logf("the logs:\n%s", journal)
	}
}

// put uploads objects of all stored forms.
func (m *machine) put(prefix string) {
	m.t.Helper()
	m.acknowledged = append(m.acknowledged, strings.Fields(m.run("upload objects", "client put "+prefix+" 8"))...)
}

// check verifies all objects, and that no acknowledged object is missing.
func (m *machine) check() {
	m.t.Helper()
	m.checkPrefix("")
}

// checkPrefix is like check, but verifies only the objects whose keys have the prefix.
func (m *machine) checkPrefix(prefix string) {
	m.t.Helper()
	verified := strings.Fields(m.run(fmt.Sprintf("verify %d objects", len(m.acknowledged)), "client check '"+prefix+"'"))
	for _, key := range m.acknowledged {
		if !slices.Contains(verified, key) {
			m.t.Errorf("the acknowledged object %s is lost", key)
		}
	}
}
