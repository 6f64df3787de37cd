package sim

import (
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/faultfs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// medium is the in-memory file system that is currently in a drive slot. It becomes dead after a
// power cut or when the drive is pulled, and may then be replaced by a crash clone.
type medium struct {
	faultfs.Mount
	drive *simDrive
	fs    *vfs.MemFS
}

// simDrive is a drive slot with its injected faults.
type simDrive struct {
	*faultfs.Drive
	dir string
	// num is the number of the drive in this slot. retired is true if the slot's drive was removed
	// or has no number yet. Only the main goroutine uses these two fields.
	num     uint16
	retired bool

	nearlyFull atomic.Bool // free space varies around the reserve; see startRound

	armed triggers // the faults that have not affected an operation yet, by name

	// mu guards the fields below.
	mu  sync.Mutex
	rng *rand.Rand
	cur *medium
	// unwritten holds the files whose sync has failed, by name.
	unwritten   map[string]failedSync
	readEIO     float64      // probability that a read of a shard file fails
	failedReads []failedRead // the reads that have failed in that way, oldest first
}

// newDrive returns a slot with an empty disk. It draws one number from rng.
func newDrive(dir string, rng *rand.Rand) *simDrive {
	d := &simDrive{dir: dir, rng: rand.New(rand.NewPCG(rng.Uint64(), 2))}
	d.Drive = faultfs.NewDrive(new(faultfs.Sectors), d.recordFault)
	d.cur = d.mount(newDisk(dir))
	return d
}

func (d *simDrive) mount(fs *vfs.MemFS) *medium {
	return &medium{Mount: faultfs.Mount{Drive: d.Drive}, drive: d, fs: fs}
}

// recordFault is called when a fault has affected a call.
func (d *simDrive) recordFault(fault, name string) {
	d.armed.fire(fault)
	if fault == faultfs.FaultSyncError {
		d.recordFailedSync(name)
	}
}

// clone returns the state of the medium after a power cut: all synced data and some of the unsynced
// data.
func (d *simDrive) clone() *vfs.MemFS {
	d.mu.Lock()
	defer d.mu.Unlock()
	rng := rand.New(rand.NewPCG(d.rng.Uint64(), 1))
	m := d.cur.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 10 + d.rng.IntN(81), RNG: rng})
	for name, s := range d.unwritten {
		s.revert(m, name)
	}
	return m
}

// replug puts fs into the slot. Files that are open on the previous medium fail from then on.
func (d *simDrive) replug(fs *vfs.MemFS) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cur.Dead.Store(true)
	d.cur = d.mount(fs)
	d.unwritten = nil
	d.readEIO = 0
	d.CancelErrors()
}

// medium returns the slot's current medium.
func (d *simDrive) medium() *medium {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cur
}

// intercept is the medium's hook. It adds the faults that affect random calls on shards.
func (m *medium) intercept(c *faultfs.Call) error {
	if err := m.Admit(c); err != nil {
		return err
	}
	d := m.drive
	switch c.Op {
	case faultfs.Open, faultfs.OpenDir, faultfs.Read:
		if d.failsRead(c) {
			return c.Fail(syscall.EIO)
		}
	case faultfs.Write:
		if fits, runsOut := d.runsOutOfSpace(c.Path, len(c.Data)); runsOut {
			return c.WritePart(fits, c.Fail(syscall.ENOSPC))
		}
	case faultfs.StatFS:
		return nil // GetDiskUsage supplies the result.
	}

	if err := m.Perform(c); err != nil {
		return err
	}
	switch c.Op {
	case faultfs.Create:
		d.renamed("", c.Path)
		if strings.HasSuffix(c.Path, ".pack") {
			d.armed.fire("pack created")
		}
	case faultfs.Rename:
		d.renamed(c.OldPath, c.Path)
	}
	return nil
}

// failsRead reports whether the fault read-eio fails a read.
func (d *simDrive) failsRead(c *faultfs.Call) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	fails := d.readEIO > 0 && isShard(c.Path) && d.rng.Float64() < d.readEIO
	if fails {
		d.armed.fire("read-eio")
		d.failedReads = append(d.failedReads, failedReadOf(c))
	}
	return fails
}

func isShard(name string) bool { return strings.Contains(name, "/shards/") }

// simFS is the file system of a process. Each drive is mounted at its own directory.
type simFS struct {
	vfs.FS

	mu     sync.RWMutex // guards drives
	drives map[string]*simDrive
}

func (f *simFS) add(d *simDrive) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drives[d.dir] = d
}

func newFS(n int, rng *rand.Rand) (*simFS, []*simDrive) {
	f := &simFS{drives: map[string]*simDrive{}}
	f.FS = faultfs.Route(vfs.NewMem(), f.resolve)
	var list []*simDrive
	for i := range n {
		d := newDrive(fmt.Sprintf("/d%d", i+1), rng)
		d.num = uint16(i + 1)
		f.add(d)
		list = append(list, d)
	}
	return f, list
}

// newDisk returns an empty disk that is mounted at dir.
func newDisk(dir string) *vfs.MemFS {
	m := vfs.NewCrashableMem()
	if err := m.MkdirAll(dir, 0o755); err != nil {
		panic(err)
	}
	if err := vfsx.SyncDir(m, "/"); err != nil {
		panic(err)
	}
	return m
}

// driveOf returns the slot that contains a path, or nil.
func (f *simFS) driveOf(name string) *simDrive {
	first, _, _ := strings.Cut(strings.TrimPrefix(name, "/"), "/")
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.drives["/"+first]
}

func (f *simFS) resolve(name string) (vfs.FS, faultfs.Hook) {
	d := f.driveOf(name)
	if d == nil {
		return nil, func(c *faultfs.Call) error { return c.Fail(fs.ErrNotExist) }
	}
	m := d.medium()
	return m.fs, m.intercept
}

func (f *simFS) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	if _, err := f.FS.GetDiskUsage(name); err != nil {
		return vfs.DiskUsage{}, err
	}
	d := f.driveOf(name)
	return d.Usage(d.freeSpace), nil
}

func (f *simFS) Lock(name string) (io.Closer, error) {
	lock, err := f.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	heldLocks.Add(1)
	return countedLock(sync.OnceValue(func() error { heldLocks.Add(-1); return lock.Close() })), nil
}

// heldLocks counts the file locks of all drives and databases. Runs do not overlap.
var heldLocks atomic.Int64

type countedLock func() error

func (release countedLock) Close() error { return release() }
