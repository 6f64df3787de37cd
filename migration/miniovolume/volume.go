// Package miniovolume reads the drives of a stopped MinIO server, as the source of an import.
//
// The format is described in the architecture notes on erasure coding of github.com/rustfs/rustfs, and by the
// recorded volumes in package volumetest. Each drive holds:
//
//	.minio.sys/format.json                    the erasure sets, and this drive's place in them
//	.minio.sys/config/                        server settings and identities, stored as objects
//	.minio.sys/buckets/BUCKET/.metadata.bin/  bucket settings, stored as an object
//	BUCKET/KEY/xl.meta                        all versions of a key, with the shards of small ones
//	BUCKET/KEY/DATADIR/part.N                 one shard of each block of a part
//
// Invariants:
//
//   - Only Volume.Delete changes files. All access goes through os.Root, and a symbolic link to a
//     directory is never followed.
//   - An item exists if MinIO's read quorum agrees on it, and is deleted if at least half of its erasure
//     set is readable and lacks it. Otherwise it is reported as unreadable.
//   - Every block is verified before use. The caller verifies the ETag (remote.Object.StrictETag).
//   - Memory use depends on the versions of one key and on the number of identities, but not on the
//     number of keys.
package miniovolume

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	op = "miniovolume"

	systemDir = ".minio.sys"
	rustFSDir = ".rustfs.sys"
	// Identities and BucketSettings take the place of a bucket's name in Walk.
	Identities     = systemDir + "/config/iam"
	BucketSettings = systemDir + "/buckets"

	maxSetSize    = 16
	maxFormatSize = 1 << 20
)

// Options holds the settings that MinIO does not store.
type Options struct {
	// RootUser is the access key of MinIO's root user, whose service accounts are imported too.
	RootUser string
	// RandomETags means that MinIO ran with --no-compat. Its ETags then only look like digests.
	RandomETags bool
}

// Volume is a set of MinIO drives. It is safe for concurrent use.
type Volume struct {
	ID      string  // of the deployment
	SetSize int     // drives per erasure set
	Drives  []Drive // one for each argument of Open
	Absent  int     // the number of MinIO's drives that are not usable
	// AbsentIDs holds the IDs of those drives.
	AbsentIDs []string
	// Walked counts the versions that all walks have read, for reports of progress.
	Walked atomic.Int64
	// Reads counts the reads of object data, which show progress within a large key.
	Reads atomic.Int64

	// isSilo is set once an identity or a bucket's settings show that Silo has used the volume. Inspect
	// reads all of them, so it must precede SyncIdentities and OpenBucket.
	isSilo atomic.Bool

	options Options
	omitted map[string][]string // the arguments of OmitSettings
	top     *directory          // the drives' root directories
	healing []bool              // by position; MinIO has not finished filling the drive
}

// Drive is a directory that was passed to Open.
type Drive struct {
	Dir string
	ID  string // MinIO's ID of the drive; empty if Err is set
	// Err is the reason why the directory is not used. It matches fs.ErrNotExist if it has no format.json.
	Err error

	position int // in the concatenated erasure sets
}

// format is the content of format.json.
type format struct {
	Format, ID string
	XL         struct {
		Version, This string
		Sets          [][]string
	}
}

func (f *format) samePool(g *format) bool {
	return f != nil && g != nil && f.Format == g.Format && f.ID == g.ID && f.XL.Version == g.XL.Version &&
		slices.EqualFunc(f.XL.Sets, g.XL.Sets, slices.Equal)
}

// Detect reports whether dir has MinIO's system directory, in any format or state.
func Detect(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, systemDir))
	return err == nil
}

// DetectRustFS reports whether RustFS has used dir. It copies MinIO's system directory once, and
// then leaves the original outdated.
func DetectRustFS(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, rustFSDir))
	return err == nil
}

// Stamp returns a text that changes whenever MinIO starts on dir, or writes or deletes an object
// there. It is empty if MinIO's directory for temporary files cannot be examined.
func Stamp(dir string) (stamp string) {
	for i, name := range []string{systemDir + "/tmp", systemDir + "/tmp/.trash", rustFSDir + "/tmp"} {
		info, err := os.Lstat(filepath.Join(dir, name))
		if err == nil {
			stamp += fmt.Sprintf("%d:%d;", i, info.ModTime().UnixNano())
		} else if i == 0 {
			return ""
		}
	}
	return stamp
}

// Open opens the drives of one pool, in any order. It fails with errs.Unsupported if their format is not
// supported, and with errs.Precondition if an erasure set has too few usable drives.
func Open(dirs []string, o Options) (*Volume, error) {
	v := &Volume{options: o, top: &directory{}}
	roots, formats := make([]*os.Root, len(dirs)), make([]*format, len(dirs))
	defer (&directory{roots: roots}).close() // Those that are used are removed below.
	for i, dir := range dirs {
		var err error
		if roots[i], err = os.OpenRoot(dir); err == nil {
			formats[i], err = readFormat(roots[i])
		}
		v.Drives = append(v.Drives, Drive{Dir: dir, Err: err})
	}
	pool, err := choosePool(formats)
	if err != nil {
		return nil, err
	}
	if pool == nil {
		return nil, v.tooFewDrives("no drive has a readable " + systemDir + "/format.json")
	}
	ids := slices.Concat(pool.XL.Sets...)
	v.ID, v.SetSize, v.Absent = pool.ID, len(pool.XL.Sets[0]), len(ids)
	v.top.roots, v.top.failures, v.healing = make([]*os.Root, len(ids)), slices.Repeat([]error{errOffline}, len(ids)), make([]bool, len(ids))
	for i := range v.Drives {
		d := &v.Drives[i]
		if d.Err != nil {
			continue
		}
		if d.position = slices.Index(ids, formats[i].XL.This); d.position < 0 || !pool.samePool(formats[i]) {
			d.Err = errs.E(op, errs.Corrupt, "its format.json is damaged, or belongs to another pool or deployment")
			continue
		}
		if v.top.roots[d.position] != nil {
			v.Close()
			return nil, errs.E(op, errs.Precondition, d.Dir+" is the same MinIO drive as another directory, or a copy of it")
		}
		_, err := roots[i].Lstat(BucketSettings + "/.healing.bin")
		v.top.roots[d.position], v.top.failures[d.position], v.healing[d.position] = roots[i], nil, err == nil
		roots[i], v.Absent = nil, v.Absent-1
		d.ID = ids[d.position]
	}
	for position, id := range ids {
		if v.top.roots[position] == nil {
			v.AbsentIDs = append(v.AbsentIDs, id)
		}
	}
	if v.checkQuorum(v.top.failures) != nil {
		v.Close()
		return nil, v.tooFewDrives(fmt.Sprintf("fewer than %d of the %d drives of an erasure set are usable and healed", v.half(), v.SetSize))
	}
	return v, nil
}

// Close closes the drives.
func (v *Volume) Close() { v.top.close() }

func (v *Volume) tooFewDrives(text string) error {
	for _, d := range v.Drives {
		if d.Err != nil {
			text += fmt.Sprintf("; %s: %s", d.Dir, explain(d.Err))
		}
	}
	return errs.E(op, errs.Precondition, text)
}

func readFormat(root *os.Root) (*format, error) {
	file, _, err := openFile(root, systemDir+"/format.json")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	f := new(format)
	if json.NewDecoder(io.LimitReader(file, maxFormatSize)).Decode(f) != nil {
		return nil, errs.E(op, errs.Corrupt, "its format.json is damaged")
	}
	return f, nil
}

// choosePool returns the format that the drives share, or nil if none has one. A single drive that
// contradicts several others is taken to be damaged.
func choosePool(formats []*format) (pool *format, err error) {
	votes, most := make([]int, len(formats)), 0
	for i, f := range formats {
		for _, g := range formats {
			if f.samePool(g) {
				votes[i]++
			}
		}
		if votes[i] > most {
			pool, most = f, votes[i]
		}
	}
	for i, f := range formats {
		switch {
		case f == nil || f.samePool(pool) || votes[i] == 1 && most > 1:
		case f.ID == pool.ID:
			return nil, errSeveralPools
		default:
			return nil, unsupported("the drives belong to several MinIO deployments")
		}
	}
	switch {
	case pool == nil:
	case pool.Format == "fs":
		return nil, unsupported("the volume has MinIO's old fs format")
	case pool.Format != "xl" && pool.Format != "xl-single" || pool.XL.Version != "3":
		return nil, unsupported("the volume has the unknown format %.20q, version %.20q", pool.Format, pool.XL.Version)
	case len(pool.XL.Sets) == 0 || slices.ContainsFunc(pool.XL.Sets, func(set []string) bool {
		return len(set) == 0 || len(set) > maxSetSize || len(set) != len(pool.XL.Sets[0])
	}):
		return nil, unsupported("format.json has invalid erasure sets")
	}
	return pool, nil
}

// half returns the read quorum for items without erasure coding, and for the absence of an item.
func (v *Volume) half() int { return (v.SetSize + 1) / 2 }

// checkQuorum returns an error unless each erasure set has enough drives without a failure to prove that
// an item does not exist.
func (v *Volume) checkQuorum(failures []error) error {
	for first := 0; first < len(failures); first += v.SetSize {
		reliable := 0
		for i := first; i < first+v.SetSize; i++ {
			if failures[i] == nil && !v.healing[i] {
				reliable++
			}
		}
		if reliable < v.half() {
			return unreadable("too few drives are readable", failures[first:first+v.SetSize]...)
		}
	}
	return nil
}

var (
	errOffline      = errors.New("a drive is missing")
	errSeveralPools = unsupported("the deployment has several server pools")
)

func unsupported(format string, args ...any) error {
	return &errs.Error{Op: op, Kind: errs.Unsupported, Msg: fmt.Sprintf(format, args...), Err: remote.ErrPermanent}
}

// unreadable returns the error for an item that is damaged, given the failures of its drives. If one of
// them shows that the item is not at fault, it returns that failure instead.
func unreadable(text string, failures ...error) error {
	for _, err := range failures {
		switch {
		case errs.Is(err, errs.Unsupported):
			return err
		case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE), errors.Is(err, syscall.ENOMEM):
			return errs.E(op, errs.Busy, "cannot read MinIO's files: "+explain(err))
		}
	}
	if cause := cmp.Or(failures...); cause != nil {
		text += " (" + explain(cause) + ")"
	}
	return &errs.Error{Op: op, Kind: errs.Corrupt, Msg: text, Err: remote.ErrPermanent}
}

// explain returns the text of an error without a path, which may contain control characters.
func explain(err error) string {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err.Error()
	}
	if e, ok := errors.AsType[*errs.Error](err); ok {
		return errs.Public(e)
	}
	return err.Error()
}
