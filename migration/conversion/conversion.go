// Package conversion converts a MinIO volume into a store on the same disks, once, while the server
// starts. Package miniovolume reads the volume, and package importer copies and compares it.
//
// Each of MinIO's directories gets these entries:
//
//	.ostraka/drive/                 the new drive
//	.ostraka/conversion.json        the record, which has the state of the conversion
//	.ostraka/conversion.json.bak    a copy of the record, once MinIO's files may be deleted
//	.ostraka/conversion-items.gz    the manifest, which lists MinIO's objects and identities
//	.ostraka/conversion-keys-checked
//	                                an empty file, once RestrictKeys has nothing left to do
//	.ostraka/conversion-report.txt  everything that was skipped or changed, for the operator
//
// The record is not in the control plane, so no restore can make a conversion run again.
//
// Invariants:
//
//   - The server serves no request until the record of every disk says that the conversion is
//     complete. Once any record says so, nothing is imported again.
//   - While MinIO writes to the volume, the conversion neither completes nor deletes its files
//     (running.go). Its changes until then are converted, and no later ones.
//   - The conversion writes only to a store that it has created.
//   - MinIO's files change only if the operator requests their deletion, after the conversion
//     (cleanup.go) or during it (move.go).
//   - Once any of MinIO's files may be deleted, no message advises converting again.
//   - If MinIO has changed the volume since the store was last served, the server starts only after
//     the operator has chosen one of the two copies (changes.go).
package conversion

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/migration/importer"
	"github.com/ostraka/ostraka/migration/miniovolume"
	"github.com/ostraka/ostraka/node"
)

const (
	op           = "conversion"
	recordFile   = "conversion.json"
	backupFile   = recordFile + ".bak"
	manifestFile = "conversion-items.gz"
	reportFile   = "conversion-report.txt"
	// keysFile is not a field of the record, because 0.8.0 would drop that after a rollback.
	keysFile = "conversion-keys-checked"

	liveImport = "run MinIO, and copy its data with `ostraka admin import` (docs/guides/importing.md)"
	startOver  = "rename " + config.NotesDirectory + " on every disk, and start with --new-store"
	onlyCopy   = "Do not delete or rename " + config.NotesDirectory + ", which has the only copy of the converted objects"
)

// objectName returns a name for a key that is safe for JSON and terminals.
func objectName(bucket, key string) string { return fmt.Sprintf("%q", bucket+"/"+key) }

// Conversion is the conversion of the volume that a server was started on. It may be complete.
type Conversion struct {
	// Settings are the server's settings, with the paths of the new drives.
	Settings *config.Server

	dirs []string // MinIO's directories, except those in late
	late []string // the directories that did not respond at the start of a converted store
	log  *slog.Logger
	// isRecordAssumed is true if no disk had a record. The assumed one must not be stored, because it
	// would supersede the real one if that returns with its disk.
	isRecordAssumed bool

	// The following fields are set only between Prepare and the end of Run.
	locks        []*os.File
	volume       *miniovolume.Volume
	inventory    *miniovolume.Inventory
	notes        importer.Notes
	leftovers    []string // the results of objectName for the importer's RangeResult.Leftovers
	profile      erasure.Profile
	stamps       stamps      // taken before the volume was read
	watch        *writeWatch // reset before the volume was read
	confirmed    []string    // the directories without a record that --convert-format-drive has confirmed
	reportStatus func(string)
	activity     atomic.Int64 // counts the keys and shards that a move has visited in the store

	warning atomic.Pointer[string] // set if MinIO's data has changed
	// isUndecided is true if the operator has not accepted the changes that the warning describes.
	isUndecided atomic.Bool
	buckets     atomic.Pointer[[]string] // record.Buckets, once Run has succeeded

	mu     sync.Mutex // guards record once the server runs, and serializes the walks of the volume
	record record
	// redated is when this process found record.Completed to be in the future. It is guarded by mu.
	redated time.Time
}

// Find returns the conversion of the drive directories in cfg, or nil if they neither hold nor held a
// MinIO volume. It changes nothing.
func Find(ctx context.Context, cfg *config.Server, log *slog.Logger) (*Conversion, error) {
	c := &Conversion{Settings: new(*cfg), log: log}
	c.Settings.Drives = nil
	probe := machine.Probe[diskContents]{Read: readDisk, Suffices: haveCompleteStore, Waiting: machine.LogWaiting(log)}
	disks, err := probe.Run(ctx, cfg.Drives)
	if err != nil {
		return nil, err
	}
	plainDrive := false // Some path refers directly to a drive.
	innerDrive := false // Some path refers to a disk that has a drive at the place of a converted one.
	formatted := false
	for _, given := range cfg.Drives {
		path, err := filepath.Abs(given)
		if err != nil {
			return nil, errs.As(op, errs.Invalid, err)
		}
		contents, responded := disks[given]
		dir := machine.DiskOf(path)
		if dir == path && !contents.isPlainDrive {
			path = machine.ConvertedDrive(dir)
			innerDrive = innerDrive || responded && isDrive(path)
		} else {
			plainDrive = true
		}
		c.Settings.Drives = append(c.Settings.Drives, path)
		if responded {
			c.dirs = append(c.dirs, dir)
			formatted = formatted || isDrive(path)
		} else {
			c.late = append(c.late, dir)
		}
	}
	c.readRecord()
	minio := slices.IndexFunc(c.dirs, miniovolume.Detect)
	switch {
	case c.record.State == converting && c.record.hasDeleted() && !formatted:
		return nil, refusal("some of the objects in %s were converted and then deleted from MinIO's files, but the drives that have "+
			"their copies are missing. Are all disks mounted? If the drives are lost, restore these objects from a backup", c.dirs[0])
	case !formatted && (c.record.State > complete || c.record.State == complete && minio < 0):
		return nil, refusal("the MinIO volume in %s was converted, and MinIO's files were deleted, but the drives of the converted store are "+
			"missing. Are all disks mounted? If the drives are lost, restore your data from a backup into empty directories", c.dirs[0])
	case c.record.State == complete && !formatted:
		return nil, refusal("the MinIO volume in %s was already converted, but the drives of that store are missing. Are all disks "+
			"mounted? To abandon all writes since then and convert again, %s", c.dirs[0], startOver)
	case c.record.State >= complete:
		return c, nil
	case c.record.State == converting:
	case minio < 0 && innerDrive: // Every disk that had a record has been replaced or drained, or is not mounted.
		c.record.State = deleted
		c.isRecordAssumed = true
		return c, nil
	case plainDrive, minio < 0:
		return nil, nil
	}
	for _, dir := range c.dirs {
		if c.record.State == notStarted && exists(pathOf(dir, backupFile)) {
			return nil, refusal("%s and its copy are unreadable, and MinIO's files may be partly deleted; nothing was changed. "+
				"Restore the file. To read the converted objects without it, specify %s as the drive. %s",
				pathOf(dir, recordFile), machine.ConvertedDrive(dir), onlyCopy)
		}
		if miniovolume.DetectRustFS(dir) && !c.record.hasDeleted() {
			return nil, refusal("RustFS has used %s, so the users and bucket settings in .minio.sys are outdated; nothing was changed. "+
				"Run RustFS, start Ostraka with empty directories, and copy the data with `ostraka admin import` "+
				"(docs/guides/migrating-from-minio.md)", dir)
		}
		own := filepath.Join(dir, config.NotesDirectory)
		if c.record.State == notStarted && isDrive(machine.ConvertedDrive(dir)) {
			own = machine.ConvertedDrive(dir)
		}
		if isDrive(own) {
			return nil, refusal("%s holds a store that no recorded conversion has created; nothing was changed. To use that store, "+
				"specify this path as the drive. If you have drained the disk with MinIO's volume, remove that disk's path instead. "+
				"To abandon the store and convert the volume, rename that directory on every disk, but only if none of MinIO's files were deleted", own)
		}
	}
	switch dir := c.dirs[max(minio, 0)]; {
	case !cfg.StartsInMinIOMode() && c.record.hasDeleted():
		return nil, errs.E(op, errs.Invalid, "the MinIO volume in "+dir+" is only partly converted. To resume, start with --compat minio "+
			"and MinIO's root credentials. "+onlyCopy)
	case !cfg.StartsInMinIOMode():
		return nil, errs.E(op, errs.Invalid, dir+" is a MinIO drive; nothing was changed. To convert it, start with --compat minio and "+
			"MinIO's root credentials. Otherwise, start Ostraka with an empty directory, "+liveImport)
	case cfg.InCluster():
		return nil, errs.E(op, errs.Invalid, dir+" is a MinIO drive, which only a standalone server can convert. "+
			"Start without --node-address, and add it after the conversion")
	case cfg.RootAccessKey == "":
		return nil, errs.E(op, errs.Invalid, "converting the MinIO drive "+dir+" requires root credentials; nothing was changed. Set "+
			"MINIO_ROOT_USER and MINIO_ROOT_PASSWORD as you did for MinIO. If MinIO ran without them, both were minioadmin")
	}
	return c, nil
}

func refusal(format string, args ...any) error {
	return errs.E(op, errs.Precondition, fmt.Sprintf(format, args...))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func isDrive(path string) bool { return exists(filepath.Join(path, disk.IdentityFile)) }

// pathOf returns the path of one of the conversion's files on a disk.
func pathOf(dir, file string) string { return filepath.Join(dir, config.NotesDirectory, file) }

// Pending reports whether the volume has yet to be converted. Call it only during startup.
func (c *Conversion) Pending() bool { return c != nil && c.record.State < complete }

// IsMinIOBucket reports whether a directory on the first disk may be one of MinIO's buckets. Such a
// directory must neither be removed nor be taken as a request for a new bucket. c may be nil.
func (c *Conversion) IsMinIOBucket(name string) bool {
	if c == nil || !miniovolume.Detect(c.dirs[0]) {
		return false
	}
	buckets := c.buckets.Load()
	return buckets == nil || slices.Contains(*buckets, name) || exists(filepath.Join(c.dirs[0], miniovolume.BucketSettings, name))
}

func store(dirs []string, file string, content []byte) error {
	for _, dir := range dirs {
		if err := vfsx.StorePrivate(pathOf(dir, file), string(content)); err != nil {
			return &errs.Error{Op: op, Kind: errs.KindOf(err), Msg: "cannot write " + pathOf(dir, file), Err: err}
		}
	}
	return nil
}

// mountedDisks returns the directories that have their new drive.
func (c *Conversion) mountedDisks() []string {
	return slices.DeleteFunc(slices.Clone(c.dirs), func(dir string) bool { return !isDrive(machine.ConvertedDrive(dir)) })
}

// Prepare checks that a pending conversion can succeed, chooses the erasure profile in c.Settings, and
// creates the drive directories. reportStatus receives the progress. Call Close afterwards.
func (c *Conversion) Prepare(ctx context.Context, reportStatus func(string)) error {
	c.reportStatus = reportStatus
	if err := c.lock(); err != nil {
		return err
	}
	c.watch = c.newWriteWatch()
	err := volumeCheck{c}.run(ctx)
	if err != nil && ctx.Err() == nil && c.watch.poll().hasWritten { // A write in progress can look like damage.
		return refusal("MinIO is running on the volume; nothing was changed. Stop MinIO, and start again. %s", recreateAdvice)
	} else if err != nil {
		return err
	}
	for _, dir := range c.dirs {
		drive := machine.ConvertedDrive(dir)
		if err := os.MkdirAll(drive, 0o750); err != nil {
			return &errs.Error{Op: op, Kind: errs.Invalid, Msg: "cannot create the drive " + drive, Err: err}
		}
		if err := vfsx.SyncDir(vfs.Default, dir); err != nil {
			return errs.Wrap(op, err)
		}
	}
	// The confirmation of a new disk is used up by the record, so that disk must get the record first.
	others := slices.DeleteFunc(slices.Clone(c.dirs), func(dir string) bool { return slices.Contains(c.confirmed, dir) })
	return c.advance(converting, slices.Concat(c.confirmed, others))
}

// lock keeps a second process from resetting the record. The drives' own locks come too late for that.
func (c *Conversion) lock() error {
	busy := false
	for _, dir := range c.dirs {
		if f, err := os.Open(dir); err == nil { // Otherwise, check reports the directory.
			c.locks = append(c.locks, f)
			// Some network file systems cannot lock a directory.
			busy = busy || errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
		}
	}
	if c.readRecord(); busy || !c.Pending() {
		return refusal("another process is converting %s, or a directory is specified twice", c.dirs[0])
	}
	return nil
}

// Close releases MinIO's directories. It can be repeated.
func (c *Conversion) Close() {
	for _, f := range c.locks {
		_ = f.Close() // It was only read.
	}
	if c.volume != nil {
		c.volume.Close()
	}
	c.locks, c.volume = nil, nil
}

// Bind ties a pending conversion to the store on the open drives. Call it before the store is marked
// as formed.
func (c *Conversion) Bind(drives *node.Set) error {
	if !drives.Forming() && drives.Cluster() != c.record.Store {
		return refusal("%s holds a store that this conversion has not created. Move that store away on every disk", c.Settings.Drives[0])
	}
	for _, p := range drives.Status() {
		switch {
		case p.Open || p.IdleSpare():
		case c.record.Move == nil:
			return refusal("the conversion needs all of its drives, but %s is offline (%v). Bring the disk back, or %s", p.Path, p.Err, startOver)
		case p.State != node.PathEmpty: // Prepare has accepted the disk of an empty drive, and Run replaces that drive.
			return refusal("the conversion needs all of its drives, but %s is offline (%v). Bring the disk back. If it has failed, "+
				"mount an empty disk at %s, and start with --convert-format-drive %[3]s. %s on the other disks",
				p.Path, p.Err, machine.DiskOf(p.Path), onlyCopy)
		}
	}
	c.record.Store = drives.Cluster()
	return c.advance(converting, c.dirs)
}
