package conversion

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/dustin/go-humanize"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

// space is an amount of disk space.
type space struct{ bytes, inodes int64 }

func (s space) plus(other space) space  { return space{s.bytes + other.bytes, s.inodes + other.inodes} }
func (s space) minus(other space) space { return space{s.bytes - other.bytes, s.inodes - other.inodes} }

// fileSystem is a file system that has some of MinIO's directories.
type fileSystem struct {
	device uint64
	path   string
	drives []int // the indexes of those directories
}

func fileSystemsOf(dirs []string) (all []fileSystem, err error) {
	for i, path := range dirs {
		for !exists(path) { // A confirmed directory is created later.
			path = filepath.Dir(path)
		}
		info, err := os.Stat(path)
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
		inode, _ := vfsx.InodeOf(info)
		at := slices.IndexFunc(all, func(f fileSystem) bool { return f.device == inode.Dev })
		if at < 0 {
			at = len(all)
			all = append(all, fileSystem{device: inode.Dev, path: path})
		}
		all[at].drives = append(all[at].drives, i)
	}
	return all, nil
}

// unlimited stands for free space that a file system does not report.
const unlimited = math.MaxInt64 - 1<<40

// measure returns the free space, and the part of it that the drives leave free.
func (f *fileSystem) measure() (free, reserve space) {
	free = space{unlimited, unlimited}
	if usage, err := vfs.Default.GetDiskUsage(f.path); err == nil && usage.TotalBytes > 0 {
		free.bytes = int64(min(usage.AvailBytes, unlimited))
		reserve.bytes = int64((&disk.Options{MemTableSize: maxMemTable}).Reserve(usage.TotalBytes))
	}
	if total, inodes := vfsx.CountInodes(vfs.Default, f.path); total > 0 {
		free.inodes = int64(min(inodes, unlimited))
		reserve.inodes = int64(min(total/4, max(1000, min(total/20, 10_000))))
	}
	return free, reserve
}

// addShortfall describes how much the file system lacks for need and the reserve, if it lacks any.
func (f *fileSystem) addShortfall(need space, short *examples) {
	free, reserve := f.measure()
	need = need.plus(reserve)
	if need.bytes > free.bytes {
		short.add(fmt.Sprintf("%s lacks %s (%s needed, %s free)", f.path,
			humanize.IBytes(uint64(need.bytes-free.bytes)), humanize.IBytes(uint64(need.bytes)), humanize.IBytes(uint64(free.bytes))))
	}
	if need.inodes > free.inodes {
		short.add(fmt.Sprintf("%s lacks %d inodes (%d needed, %d free)", f.path, need.inodes-free.inodes, need.inodes, free.inodes))
	}
}

// footprint is an upper estimate of the space that copies need on a drive that has a shard of each.
type footprint struct {
	space
	database int64 // the part of the bytes that is stored in the metadata database
}

func (f footprint) plus(other footprint) footprint {
	return footprint{f.space.plus(other.space), f.database + other.database}
}

// footprintOf returns the footprint of all versions of a key.
func footprintOf(item *miniovolume.Item, p erasure.Profile) (f footprint) {
	const (
		recordSize    = 768      // of a version, a part or a shard, with its entry in the manifest, but without the key
		maxFullCopy   = 8 << 10  // Smaller data is stored in full on each drive.
		maxInline     = 64 << 10 // Smaller data is stored in the database.
		encryptedUnit = 2048     // Encryption adds less than one byte to this many.
		page          = 4 << 10
	)
	record := recordSize + 2*int64(len(item.Key))
	for i := range item.Versions {
		f.database += record
		for n, size := range miniovolume.PartSizes(&item.Versions[i]) {
			if n > 0 {
				f.database += record
			}
			size += size / encryptedUnit
			switch {
			case size <= maxFullCopy:
				f.database += size
			case size <= maxInline:
				f.database += size/int64(p.Data) + 1
			default:
				for left := size; left > 0; left -= erasure.ChunkSize {
					f.bytes += (erasure.ShardFileSize(p, min(left, erasure.ChunkSize)) + page - 1) / page * page
					f.inodes++
				}
			}
		}
	}
	f.bytes += f.database
	return f
}

// overheadOf returns the space that a drive needs besides the footprint of its copies: for its
// directories, the record of the conversion, and the logs and compactions of its database.
func overheadOf(f footprint) space {
	const (
		fixed         = 11 << 20 // including two logs, which are allocated in advance
		moreLogs      = 4 * maxMemTable
		maxCompaction = 1 << 30
		fixedInodes   = 300
	)
	return space{fixed + min(f.database, moreLogs) + min(f.database/32, maxCompaction), fixedInodes + f.database/maxMemTable*2}
}

// spacePlan finds the most space that each file system needs at any step of a move. Its keys must
// be added in the order in which they are moved. A range has only one key if space is short, so the
// peak is reached when all earlier keys are deleted, and one more is copied.
type spacePlan struct {
	systems []fileSystem
	share   float64   // the fraction of all chunks of which a drive has a shard
	copied  footprint // of the earlier keys
	freed   []space   // by file system
	peak    []space   // by file system, without the reserve
}

func newSpacePlan(systems []fileSystem, p erasure.Profile, drives int) *spacePlan {
	plan := &spacePlan{systems: systems, share: float64(p.N()) / float64(drives)}
	plan.freed = make([]space, len(systems))
	plan.peak = make([]space, len(systems))
	plan.add(footprint{}, make([]miniovolume.Space, drives))
	return plan
}

// add plans the move of a key. freed is the space that its deletion frees in each directory.
func (p *spacePlan) add(key footprint, freed []miniovolume.Space) {
	scale := func(n int64) int64 { return int64(math.Ceil(float64(n) * p.share)) }
	// The earlier keys are spread evenly, but any drive may get a shard of each chunk of this one.
	onDrive := footprint{space{scale(p.copied.bytes), scale(p.copied.inodes)}, scale(p.copied.database)}.plus(key)
	perDrive := onDrive.space.plus(overheadOf(onDrive))
	for i, f := range p.systems {
		n := int64(len(f.drives))
		need := space{perDrive.bytes * n, perDrive.inodes * n}.minus(p.freed[i])
		p.peak[i] = space{max(p.peak[i].bytes, need.bytes), max(p.peak[i].inodes, need.inodes)}
		for _, drive := range f.drives {
			p.freed[i] = p.freed[i].plus(space{freed[drive].Bytes, freed[drive].Inodes})
		}
	}
	p.copied = p.copied.plus(key)
}
