package cli

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/rootkeys"
	"github.com/ostraka/ostraka/node"
)

// This file chooses the local drives on which commands read and stage root keys. A server updates the key
// file, and looks for staged keys, only on its drives in service. Any other drive may have missed a
// rotation.

const (
	keyFilePoll  = 100 * time.Millisecond
	keyFileWait  = 5 * time.Second  // for the server to update the file of a drive that has just returned
	adoptionWait = 30 * time.Second // for the server to adopt staged keys, which may include an election
	maxNeighbors = 256              // directories that findOpenPeer examines beside a drive
)

// DriveUse ranks drives by how reliable their key file is, from the lowest.
type DriveUse int

const (
	notADrive    DriveUse = iota // The directory is missing or unreadable, or has no identity.
	outOfService                 // The drive is quarantined or retired, so a server does not open it.
	notOpen                      // The server is stopped, or the drive has failed.
	InService                    // A running server has the drive open.
)

// KeyDrive is a local drive with its root key file.
type KeyDrive struct {
	Dir      string
	Use      DriveUse
	identity *disk.Identity // nil for notADrive
	keys     rootkeys.Keys  // zero if the file is missing or unreadable
	err      error          // why the file is unreadable
	// openPeer is a drive that the same server has open, if this drive is notOpen. This drive has then
	// failed.
	openPeer string
}

// KeyDrives is a list of drives with the same use. It is never empty.
type KeyDrives []KeyDrive

// KeyFinder examines the drives of the local server.
type KeyFinder struct {
	configured []string // the drives in the server's configuration file, if there is one
	isOpen     func(dir string) bool
	// listLocked, if set, returns directories among which are the drives of this machine's servers.
	listLocked func() []string
}

// NewKeyFinder returns the KeyFinder for a server's settings, which may be nil.
func NewKeyFinder(cfg *config.Server) KeyFinder {
	f := KeyFinder{isOpen: driveInUse, listLocked: lockedDirectories}
	if cfg != nil {
		f.configured = cfg.Drives
	}
	return f
}

// Find returns the most reliable drives of the server that has the given drive, starting with that drive
// if it is one of them. If path is empty, Find uses the configured drives, of which there must be one.
func (f KeyFinder) Find(path string) KeyDrives {
	for deadline := time.Now().Add(keyFileWait); ; time.Sleep(keyFilePoll) {
		drives := f.examineServer(path)
		best := slices.MaxFunc(drives, func(a, b KeyDrive) int { return cmp.Compare(a.Use, b.Use) }).Use
		drives = slices.DeleteFunc(drives, func(d KeyDrive) bool { return d.Use != best })
		_, err := KeyDrives(drives).Keys()
		isUpdating := best == InService && errs.Is(err, errs.Invalid)
		if best == notOpen {
			drives[0].openPeer = f.findOpenPeer(cmp.Or(path, drives[0].Dir), drives[0])
		}
		if !isUpdating || time.Now().After(deadline) {
			return drives
		}
	}
}

// examineServer examines a drive, and the other drives of its server. It takes them from the
// configuration, or else from the paths with which the server was created. A list that lacks the drive
// itself describes another server, such as the original of a copied drive.
func (f KeyFinder) examineServer(path string) []KeyDrive {
	if path == "" {
		return examineAll(f.configured, f.examine)
	}
	given := f.examine(path)
	if given.identity == nil {
		return []KeyDrive{given}
	}

	var founders []string
	for _, founder := range given.identity.Founders {
		founders = append(founders, founder.Path)
	}
	for _, paths := range [][]string{f.configured, founders} {
		drives := slices.DeleteFunc(examineAll(paths, f.examine), func(d KeyDrive) bool {
			return d.identity == nil || d.identity.Cluster != given.identity.Cluster
		})
		if i := slices.IndexFunc(drives, func(d KeyDrive) bool { return isSameDirectory(d.Dir, given.Dir) }); i >= 0 {
			return append([]KeyDrive{given}, slices.Delete(drives, i, i+1)...)
		}
	}
	return []KeyDrive{given}
}

// findOpenPeer returns a drive that the server of the closed drive d has open, or "". A drive that was
// added later is in no list of examineServer, so it also searches the directories that other processes
// have locked, and those beside path. It returns "" if d is the copy of a drive in service.
func (f KeyFinder) findOpenPeer(path string, d KeyDrive) (open string) {
	paths := append([]string{d.Dir}, f.configured...)
	for _, founder := range d.identity.Founders {
		paths = append(paths, founder.Path)
	}
	if f.listLocked != nil {
		paths = append(paths, f.listLocked()...)
	}
	parent := filepath.Join(path, "..")
	entries, _ := os.ReadDir(parent)
	for _, entry := range entries[:min(len(entries), maxNeighbors)] {
		paths = append(paths, filepath.Join(parent, entry.Name()))
	}

	for _, other := range examineAll(paths, f.examineUse) {
		switch {
		case other.Use != InService || other.identity.Cluster != d.identity.Cluster:
		case other.identity.Drive == d.identity.Drive: // d is a copy, or the server has just opened it.
			return ""
		case node.OwnerOf(other.Dir) == node.OwnerOf(d.Dir):
			open = cmp.Or(open, other.Dir)
		}
	}
	return open
}

// examineAll examines drives concurrently. Once a usable one has responded, it waits only
// briefly for the others, which may be hung.
func examineAll(paths []string, examine func(path string) KeyDrive) (drives []KeyDrive) {
	results := make(chan KeyDrive, len(paths))
	for _, path := range paths {
		go func() { results <- examine(path) }() // A read that hangs ends with the process.
	}
	var deadline <-chan time.Time
	for range paths {
		select {
		case d := <-results:
			drives = append(drives, d)
			if deadline == nil && d.Use >= notOpen {
				deadline = time.After(tokenWait)
			}
		case <-deadline:
			return drives
		}
	}
	slices.SortFunc(drives, func(a, b KeyDrive) int { return cmp.Compare(a.Dir, b.Dir) })
	return drives
}

func (f KeyFinder) examine(path string) KeyDrive {
	d := f.examineUse(path)
	d.keys, _, d.err = rootkeys.Read([]string{d.Dir})
	return d
}

// examineUse is like examine, but reads no keys, so it also suits the drives of other deployments.
func (f KeyFinder) examineUse(path string) KeyDrive {
	dir := DriveDirs([]string{path})[0]
	d := KeyDrive{Dir: dir, identity: disk.Inspect(vfs.Default, dir).Identity}
	switch {
	case d.identity == nil:
		d.Use = notADrive
	case d.identity.Hold != nil || d.identity.Retired != "":
		d.Use = outOfService
	case f.isOpen(d.Dir):
		d.Use = InService
	default:
		d.Use = notOpen
	}
	return d
}

func isSameDirectory(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// Keys returns the keys on the drives, or zero if none has a key file. The error is of kind Invalid if
// the files differ. An unreadable file is an error only if no other drive has keys.
func (drives KeyDrives) Keys() (rootkeys.Keys, error) {
	var source KeyDrive
	var unreadable error
	for _, d := range drives {
		switch {
		case d.keys.IsZero():
			unreadable = cmp.Or(unreadable, d.err)
		case source.keys.IsZero():
			source = d
		case d.keys != source.keys:
			return rootkeys.Keys{}, errs.E("admin", errs.Invalid, source.Dir+" and "+d.Dir+" contain different root keys, "+
				"because one drive has missed a rotation: start the server, or remove the older "+rootkeys.FileName)
		}
	}
	if source.keys.IsZero() {
		return rootkeys.Keys{}, unreadable
	}
	return source.keys, nil
}

// RequireUsable returns an error if no server would open the drives, or their server runs without them.
func (drives KeyDrives) RequireUsable() error {
	if peer := drives[0].openPeer; peer != "" {
		return errs.E("admin", errs.Precondition, "the server is running without the drive "+drives[0].Dir+", so it neither updates "+
			"nor reads that drive's root keys: specify a drive that is in service, such as "+peer)
	}
	if drives[0].Use != outOfService {
		return nil
	}
	return errs.E("admin", errs.Precondition, "the drive "+drives[0].Dir+" is quarantined or retired, so the server neither updates "+
		"nor reads its root keys: specify a drive that is in service. "+
		"If all are quarantined, stop the server, and run `ostraka admin drive release "+drives[0].Dir+"`")
}

// ReplaceKeys stages new root keys on the first drive. If the server is running, it waits until the
// server has adopted them, and withdraws them if that does not happen.
func (drives KeyDrives) ReplaceKeys(ctx context.Context, k rootkeys.Keys) error {
	if err := drives.RequireUsable(); err != nil {
		return err
	}
	target := drives[0]
	if err := rootkeys.Stage(target.Dir, k); err != nil || target.Use != InService {
		return errs.Wrap("admin", err)
	}

	ctx, cancel := context.WithTimeout(ctx, adoptionWait)
	defer cancel()
	isAdopted := func() bool {
		stored, _, err := rootkeys.Read([]string{target.Dir})
		return err == nil && stored == k
	}
	staged := filepath.Join(target.Dir, rootkeys.StagedName)
	for retry.Sleep(ctx, keyFilePoll) {
		// The server removes the staged file last, after it has updated the gateways.
		if _, err := os.Stat(staged); errors.Is(err, os.ErrNotExist) && isAdopted() {
			return nil
		}
	}

	if err := os.Remove(staged); err != nil && !errors.Is(err, os.ErrNotExist) {
		return &errs.Error{Op: "admin", Kind: errs.Drive, Msg: "the server has not adopted the new root keys; delete " + staged, Err: err}
	}
	if isAdopted() {
		return nil
	}
	// The server may have read the file already, and may still commit the keys.
	return errs.E("admin", errs.Unavailable, "the running server has not confirmed the new root keys, so their file was deleted, "+
		"and the previous keys may or may not work; see the server's log. Repeat the command as the server's user, "+
		"on a server that has a leader and no root keys in its configuration, or stop the server first")
}
