package machine

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/faultfs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/node"
)

const (
	simMountPoint = "/simulated/mnt/disk"
	simDrive      = simMountPoint + "/data"
	simMarkers    = "/simulated/home/.local/state/ostraka/markers"
)

// simDisk is a file system that loses its unsynced data in a power cut.
type simDisk struct {
	id  string
	mem *vfs.MemFS
}

func newSimDisk(t *testing.T, id string) *simDisk {
	d := &simDisk{id: id, mem: vfs.NewCrashableMem()}
	d.wipe(t)
	return d
}

// wipe durably leaves an empty drive directory, and nothing else below the mount point.
func (d *simDisk) wipe(t *testing.T) {
	t.Helper()
	if err := errors.Join(d.mem.RemoveAll(simMountPoint), d.mkdir(simDrive)); err != nil {
		t.Fatal(err)
	}
}

// mkdir durably creates a directory.
func (d *simDisk) mkdir(path string) error {
	err := d.mem.MkdirAll(path, 0o755)
	for path != "/" {
		path = filepath.Dir(path)
		err = errors.Join(err, vfsx.SyncDir(d.mem, path))
	}
	return err
}

// plantedBug is a deliberate fault that the trials must detect.
type plantedBug string

const (
	skipsSyncs       plantedBug = "markers are not synced"
	usesDeviceNumber plantedBug = "the ID of a file system changes at each boot"
	ignoresDisk      plantedBug = "every file system looks the same"
)

// simMachine is a machine whose only drive is a subdirectory of a data disk. Each run of its server
// ends with a power cut.
type simMachine struct {
	t      *testing.T
	system *simDisk
	data   *simDisk // nil if no disk is mounted
	cfg    config.Server
	bug    plantedBug
	boots  int
	hook   faultfs.Hook // sees the calls on markers, if set
	log    bytes.Buffer
}

func newSimMachine(t *testing.T, bug plantedBug) *simMachine {
	return &simMachine{
		t:      t,
		system: newSimDisk(t, "system"),
		data:   newSimDisk(t, "data"),
		cfg:    config.Server{Drives: []string{simDrive}, MarkerDirectory: simMarkers},
		bug:    bug,
	}
}

func (m *simMachine) diskOf(path string) *simDisk {
	if m.data != nil && strings.HasPrefix(path, simMountPoint) {
		return m.data
	}
	return m.system
}

func (m *simMachine) fileSystemOf(dir string) devices.FileSystem {
	f := devices.FileSystem{Type: "ext4", ID: m.diskOf(dir).id, Root: dir}
	if m.diskOf(dir) == m.data {
		f.Root = strings.TrimPrefix(dir, simMountPoint)
	}
	switch m.bug {
	case usesDeviceNumber:
		f.ID += fmt.Sprint(m.boots)
	case ignoresDisk:
		f.ID = "any"
	}
	return f
}

func (m *simMachine) fs(hook faultfs.Hook) vfs.FS {
	return faultfs.Route(vfs.NewMem(), func(path string) (vfs.FS, faultfs.Hook) { return m.diskOf(path).mem, hook })
}

func (m *simMachine) markerCall(c *faultfs.Call) error {
	switch {
	case m.bug == skipsSyncs && c.Op == faultfs.Sync:
		return nil
	case m.hook != nil:
		return m.hook(c)
	}
	return c.Do()
}

// run boots the machine, starts the server as package server does, and returns the ID of its store.
func (m *simMachine) run() (disk.ID, error) {
	defer m.cutPower()
	m.boots++
	m.log.Reset()
	markers := NewMarkers(&m.cfg, slog.New(slog.NewTextHandler(&m.log, nil)))
	markers.fs = m.fs(m.markerCall)
	markers.fileSystemOf = m.fileSystemOf

	ctx := m.t.Context()
	set, err := node.OpenSet(ctx, m.cfg.Drives, node.Options{FS: m.fs((*faultfs.Call).Do), WatchEvery: -1, Begin: markers.CheckFormat})
	if err != nil {
		return disk.ID{}, err
	}
	markers.Update(set, true)
	return set.Cluster(), errors.Join(set.MarkFormed(ctx), set.Close(ctx))
}

func (m *simMachine) cutPower() {
	for _, d := range []*simDisk{m.system, m.data} {
		if d != nil {
			d.mem = d.mem.CrashClone(vfs.CrashCloneCfg{})
		}
	}
}

// expectStore returns an error unless the server starts with the store want.
func (m *simMachine) expectStore(when string, want disk.ID) error {
	if got, err := m.run(); err != nil || got != want {
		return fmt.Errorf("%s, the server has the store %s and the error %v, want the store %s", when, got, err, want)
	}
	return nil
}

// expectMissingDisk returns an error unless a start without the data disk is rejected.
func (m *simMachine) expectMissingDisk(when string) error {
	data := m.data
	m.data = nil
	defer func() { m.data = data }()
	if got, err := m.run(); !errs.Is(err, errs.Precondition) {
		return fmt.Errorf("%s, a start without the disk has the store %s and the error %v, want Precondition", when, got, err)
	}
	return nil
}

// liveThrough takes a store through changes that must not get it rejected, and that must not end its
// protection. It returns the first violation.
func (m *simMachine) liveThrough() error {
	store, err := m.run()
	if err != nil {
		return err
	}
	snapshot := m.data.mem.CrashClone(vfs.CrashCloneCfg{})
	for _, change := range []struct {
		when  string
		apply func()
	}{
		{"after a reboot", func() {}},
		{"after a move to another disk", func() { m.data.id = "copy" }},
		{"after a move to another machine", func() { m.system = newSimDisk(m.t, "other system") }},
		{"after a restore to a new disk", func() { m.data = &simDisk{id: "restored", mem: snapshot} }},
		{"as the first node of a cluster", func() { m.cfg.NodeAddress = "127.0.0.1:7000" }},
	} {
		change.apply()
		if err := errors.Join(m.expectStore(change.when, store), m.expectMissingDisk(change.when)); err != nil {
			return err
		}
	}

	m.cfg.NodeAddress = ""
	m.data.wipe(m.t)
	if got, err := m.run(); err != nil || got == store {
		return fmt.Errorf("after a wipe, the server has the store %s and the error %v, want a new store", got, err)
	}
	return nil
}

func TestOnlyAMissingDiskIsRejected(t *testing.T) {
	if err := newSimMachine(t, "").liveThrough(); err != nil {
		t.Error(err)
	}
}

func TestPlantedMarkerBugsAreDetected(t *testing.T) {
	for bug, symptom := range map[plantedBug]string{
		skipsSyncs:       "a start without the disk",
		ignoresDisk:      "a start without the disk",
		usesDeviceNumber: "after a wipe",
	} {
		if err := newSimMachine(t, bug).liveThrough(); err == nil || !strings.Contains(err.Error(), symptom) {
			t.Errorf("if %s, the trial returns %v, want a failure with %q", bug, err, symptom)
		}
	}
}

// Each call on a marker fails once, or fails together with all later ones, as after a power cut. That
// happens at the first start, and at the first start after the store has moved to the data disk.
func TestMarkersWithAFaultAtEveryStep(t *testing.T) {
	for _, moved := range []bool{false, true} {
		for _, lasting := range []bool{false, true} {
			step := 1
			for tryMarkerFault(t, moved, lasting, step) {
				step++
			}
			if step < 15 {
				t.Errorf("only %d steps were tried, want those of two files", step)
			}
		}
	}
}

// tryMarkerFault runs one trial, and reports whether the server has reached the step.
func tryMarkerFault(t *testing.T, moved, lasting bool, step int) (reached bool) {
	t.Helper()
	m := newSimMachine(t, "")
	if moved {
		m.data.id = m.system.id
		if _, err := m.run(); err != nil {
			t.Fatal(err)
		}
		m.data.id = "data"
	}
	calls := 0
	m.hook = func(c *faultfs.Call) error {
		calls++
		if calls == step || lasting && calls > step {
			return c.Fail(syscall.EIO)
		}
		return c.Do()
	}
	store, err := m.run()
	m.hook = nil
	warned := strings.Contains(m.log.String(), "failed to write a drive marker")

	var problems []error
	switch {
	case err != nil && (moved || !strings.Contains(err.Error(), "failed to read the marker")):
		problems = append(problems, fmt.Errorf("the fault has stopped the server: %w", err))
	case err != nil: // Empty directories are not formatted while their markers are unreadable.
		store, err = m.run()
		problems = append(problems, err)
	case !warned:
		problems = append(problems, m.expectMissingDisk("after a start without a warning"))
	}
	problems = append(problems, m.expectStore("after the fault", store), m.expectMissingDisk("after the fault"))
	if err := errors.Join(problems...); err != nil {
		t.Fatalf("step %d, moved %t, lasting %t: %v", step, moved, lasting, err)
	}
	return calls >= step
}

func TestNewStoreAbandonsAMissingDiskOnce(t *testing.T) {
	m := newSimMachine(t, "")
	first, err := m.run()
	if err != nil {
		t.Fatal(err)
	}
	m.data = newSimDisk(t, "replacement")
	if _, err := m.run(); !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "--new-store") {
		t.Errorf("with a new disk: got %v, want the advice to use --new-store", err)
	}
	m.cfg.NewStore = true
	if second, err := m.run(); err != nil || second == first {
		t.Errorf("with --new-store: got the store %s and %v, want a new store", second, err)
	}
	if err := m.expectMissingDisk("with --new-store left in place"); err != nil {
		t.Error(err)
	}
}

// The runbook for a total loss must also work for a store that was itself created with --new-store.
func TestNewStoreWorksAgainAfterAStartWithoutIt(t *testing.T) {
	m := newSimMachine(t, "")
	m.cfg.NewStore = true
	first, err := m.run()
	if err != nil {
		t.Fatal(err)
	}
	m.cfg.NewStore = false
	if err := m.expectStore("without --new-store", first); err != nil {
		t.Fatal(err)
	}

	m.data = newSimDisk(t, "replacement")
	m.cfg.NewStore = true
	if second, err := m.run(); err != nil || second == first {
		t.Errorf("with --new-store again: got the store %s and %v, want a new store", second, err)
	}
	if err := m.expectMissingDisk("with --new-store left in place"); err != nil {
		t.Error(err)
	}
}

func TestChangedPathsCreateNoSecondStore(t *testing.T) {
	m := newSimMachine(t, "")
	m.cfg.MarkerDirectory = ""
	m.cfg.StateDirectory = "/simulated/state"
	const other = simMountPoint + "/other"
	first, err := m.run()
	if err := errors.Join(err, m.data.mkdir(other)); err != nil {
		t.Fatal(err)
	}

	m.cfg.Drives = []string{other}
	if _, err := m.run(); !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "other paths: "+simDrive) {
		t.Errorf("with another path: got %v, want Precondition with the previous path", err)
	}
	m.cfg.NewStore = true
	if second, err := m.run(); err != nil || second == first {
		t.Errorf("with --new-store: got the store %s and %v, want a new store", second, err)
	}
	m.cfg.Drives = []string{simDrive}
	if err := m.expectStore("with the first path again", first); err != nil {
		t.Error(err)
	}
}

func TestUserMarkersExemptATmpfs(t *testing.T) {
	onDisk := devices.FileSystem{Type: "ext4", ID: "data", Root: "/minio"}
	for name, c := range map[string]struct {
		was, now devices.FileSystem
		rejected bool
	}{
		"an unmounted tmpfs":           {was: devices.FileSystem{Type: "tmpfs", Root: "/minio"}, now: onDisk},
		"a tmpfs in place of the disk": {was: onDisk, now: devices.FileSystem{Type: "tmpfs", Root: "/minio"}},
		"a mount point below /run":     {was: onDisk, now: devices.FileSystem{Type: "tmpfs", Root: "/media/disk/minio"}, rejected: true},
	} {
		dir := filepath.Join(t.TempDir(), "disk", "minio")
		n := NewMarkers(&config.Server{Drives: []string{dir}, MarkerDirectory: t.TempDir()}, slog.New(slog.DiscardHandler))
		n.write(marker{Path: dir, Cluster: disk.NewID(), Drive: 1, FileSystem: c.was}, true)
		if err := os.RemoveAll(filepath.Dir(dir)); err != nil {
			t.Fatal(err)
		}
		n.fileSystemOf = func(string) devices.FileSystem { return c.now }
		if err := n.CheckFormat(); (err != nil) != c.rejected {
			t.Errorf("%s: got %v, want a rejection: %t", name, err, c.rejected)
		}
	}
}

// Under systemd and in containers, a directory is a mount point with or without its disk.
func TestBareMountPointIsUnmountedButANewDiskIsNot(t *testing.T) {
	dir := t.TempDir()
	n := NewMarkers(&config.Server{MetadataDirs: []string{dir}, MarkerDirectory: t.TempDir()}, slog.New(slog.DiscardHandler))
	was := devices.FileSystem{Type: "xfs", ID: "old", Root: "/"}
	n.write(marker{Path: dir, Cluster: disk.NewID(), Mounted: true, FileSystem: was}, true)
	for now, want := range map[devices.FileSystem]bool{
		was:                                     false,
		{Type: "xfs", ID: "new", Root: "/"}:     false,
		{Type: "ext4", ID: "system", Root: dir}: true,
	} {
		n.fileSystemOf = func(string) devices.FileSystem { return now }
		if got, err := n.Unmounted(dir), n.CheckMetadataDir(dir); got != want || (err != nil) != want {
			t.Errorf("on %+v, Unmounted is %t and the metadata directory gets %v, want unmounted: %t", now, got, err, want)
		}
	}
}

func TestUserMarkersStayOutOfDrives(t *testing.T) {
	home := t.TempDir()
	n := NewMarkers(&config.Server{Drives: []string{home}, MarkerDirectory: home + "/.local/markers"}, slog.New(slog.DiscardHandler))
	n.write(marker{Path: home, Cluster: disk.NewID(), Drive: 1}, true)
	if entries, err := os.ReadDir(home); err != nil || len(entries) > 0 {
		t.Errorf("the drive contains %v (%v), want nothing", entries, err)
	}
}

func TestOnlyUserMarkersOfDeletedDirectoriesAreRemoved(t *testing.T) {
	base := t.TempDir()
	n := NewMarkers(&config.Server{MarkerDirectory: t.TempDir()}, slog.New(slog.DiscardHandler))
	n.fileSystemOf = func(dir string) devices.FileSystem { return devices.FileSystem{Type: "ext4", ID: "system", Root: dir} }
	existing := t.TempDir()
	deleted := base + "/deleted"
	unmounted := base + "/unmounted"
	n.write(n.describe(existing, disk.NewID()), true)
	n.write(n.describe(deleted, disk.NewID()), true)
	n.write(marker{Path: unmounted, FileSystem: devices.FileSystem{Type: "ext4", ID: "data", Root: "/"}}, true)

	n.removeObsolete(map[string]bool{"system": true, "data": true})
	for path, want := range map[string]bool{existing: true, deleted: false, unmounted: true} {
		if got := exists(n.files(path)[1]); got != want {
			t.Errorf("the marker of %s exists: %t, want %t", path, got, want)
		}
	}
}
