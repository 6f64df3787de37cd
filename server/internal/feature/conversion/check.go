package conversion

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/dustin/go-humanize"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/server/internal/feature/miniovolume"
	"github.com/ostraka/ostraka/server/internal/machine"
)

const (
	maxExamples = 10      // findings that an error message lists
	maxMemTable = 4 << 20 // as the server configures it; it affects a drive's reserve
	// skipHint follows a list of unreadable objects.
	skipHint = "Bring missing drives back, or let MinIO heal them. To continue without these objects, start with " +
		"--convert-skip-unreadable (OSTRAKA_CONVERT_SKIP_UNREADABLE=on)"
)

// examples counts findings, and keeps the first few.
type examples struct {
	first []string
	count int
}

func (e *examples) add(text string) {
	if e.count++; e.count <= maxExamples {
		e.first = append(e.first, text)
	}
}

func (e *examples) String() string {
	text := strings.Join(e.first, "; ")
	if e.count > maxExamples {
		text += fmt.Sprintf("; and %d more", e.count-maxExamples)
	}
	return text
}

// check opens and inspects the volume, and returns the reason why it cannot be converted, if any.
func (c *Conversion) check(ctx context.Context) (err error) {
	c.log.Warn("converting a MinIO volume; requests fail with 503 until the conversion is complete", "drives", len(c.dirs))
	c.reportStatus("converting a MinIO volume: checking its objects")
	if c.volume, err = c.openVolume(); err != nil {
		return refusal("cannot convert the MinIO volume: %s. If all its drives are mounted and specified, %s", admin.Explain(err), liveImport)
	}
	if err := c.checkDrives(); err != nil {
		return err
	}
	if err := c.inspect(ctx); err != nil {
		return err
	}
	parity := c.inventory.Parity
	if text, ok := strings.CutPrefix(string(c.Settings.MinIOEnv["MINIO_STORAGE_CLASS_STANDARD"]), "EC:"); ok {
		if n, err := strconv.Atoi(text); err == nil && n >= 0 && n <= c.volume.SetSize/2 {
			parity = n
		}
	}
	profile, err := chooseProfile(c.Settings.Profile, len(c.dirs), c.volume.SetSize, parity)
	if err != nil {
		return err
	}
	c.Settings.Profile = profile.String()
	return checkSpace(c.dirs, c.needPerDrive(profile, parity))
}

func (c *Conversion) openVolume() (*miniovolume.Volume, error) {
	return miniovolume.Open(c.dirs, miniovolume.Options{RootUser: c.Settings.RootAccessKey, RandomETags: c.Settings.MinIORandomETags})
}

// checkDrives requires a path for each of MinIO's drives, and a confirmation for each path without one.
func (c *Conversion) checkDrives() error {
	total := c.volume.Absent
	for i, d := range c.volume.Drives {
		confirmed := slices.ContainsFunc(c.Settings.ConvertFormatDrives, func(path string) bool {
			abs, err := filepath.Abs(path)
			return err == nil && abs == c.dirs[i]
		})
		switch {
		case d.Err == nil:
			total++
		case confirmed || recordOn(c.dirs[i]).State == converting:
			c.notes = append(c.notes, fmt.Sprintf("%s was not read, because it has no usable MinIO drive: %s", c.dirs[i], admin.Explain(d.Err)))
		default:
			return refusal("%s has no usable MinIO drive (%s); nothing was changed. Is its disk mounted? To convert from the other drives "+
				"and create a new drive there, start with --convert-format-drive %[1]s (OSTRAKA_CONVERT_FORMAT_DRIVE)", c.dirs[i], admin.Explain(d.Err))
		}
	}
	if len(c.dirs) < total {
		return refusal("the MinIO volume has %d drives, but only %d are specified; nothing was changed. For each lost drive, "+
			"specify an empty directory, and confirm it with --convert-format-drive", total, len(c.dirs))
	}
	return nil
}

// inspect walks the volume, and rejects everything that the conversion would lose.
func (c *Conversion) inspect(ctx context.Context) (err error) {
	env := c.Settings.MinIOEnv
	var unsupported, settings, objects examples
	restrictions := restrictingVariables(env)
	defer periodically(ctx, func() { // The total is not known yet.
		versions := c.volume.Walked.Load()
		c.log.Info("converting the MinIO volume", "phase", "checking", "versions", versions)
		c.reportStatus(fmt.Sprintf("converting a MinIO volume: checked %d versions", versions))
	})()
	c.inventory, err = c.volume.Inspect(ctx, func(f miniovolume.Finding) {
		text := f.Text
		if f.Bucket != "" {
			text = objectName(f.Bucket, f.Key) + ": " + text
		}
		switch f.Kind {
		case miniovolume.Note:
			c.notes = append(c.notes, text)
		case miniovolume.Restriction: // As in MinIO, a variable overrides the stored setting.
			if name := "MINIO_" + strings.ToUpper(strings.ReplaceAll(f.Key, " ", "_")); env[name] == "" {
				restrictions.add(fmt.Sprintf("the stored setting %s (%s)", f.Text, name))
			}
		case miniovolume.UnreadableObject:
			objects.add(text)
		case miniovolume.UnreadableSetting:
			settings.add(text)
		default:
			unsupported.add(text)
		}
	})
	switch {
	case err != nil:
		return errs.Wrap(op, err)
	case unsupported.count > 0:
		return refusal("the MinIO volume uses features that the conversion does not support: %s. Instead, %s", &unsupported, liveImport)
	case settings.count > 0:
		return refusal("settings or identities of the MinIO volume are unreadable, and converting without them could widen access: %s. "+
			"Bring missing drives back, or repair these items with MinIO", &settings)
	case restrictions.count > 0:
		return refusal("MinIO is configured to restrict access in a way that Ostraka would ignore: %s. To convert without a restriction, "+
			"remove its variable, or run `mc admin config reset` with MinIO. For a stored api setting, you can instead set the variable", &restrictions)
	case objects.count > 0 && !c.Settings.ConvertSkipUnreadable:
		return refusal("some of MinIO's objects are unreadable: %s. %s", &objects, skipHint)
	}
	return nil
}

// restrictingVariables returns the variables with which MinIO denies requests that Ostraka would allow.
func restrictingVariables(env map[string]config.Secret) (found examples) {
	isOff := func(name string) bool {
		on, err := config.ParseSwitch(string(env[name]))
		return env[name] != "" && (err != nil || !on)
	}
	if isOff("MINIO_API_ROOT_ACCESS") {
		found.add("MINIO_API_ROOT_ACCESS")
	}
	// With LDAP or etcd, MinIO does not accept the users that are stored on the volume.
	for _, name := range []string{"MINIO_POLICY_PLUGIN_URL", "MINIO_POLICY_OPA_URL", "MINIO_IDENTITY_LDAP_SERVER_ADDR", "MINIO_ETCD_ENDPOINTS"} {
		if env[name] != "" {
			found.add(name)
		}
	}
	return found
}

// chooseProfile returns the configured erasure profile, or else the default one with at least MinIO's
// parity. setSize is the number of drives in one of MinIO's erasure sets.
func chooseProfile(configured string, drives, setSize, parity int) (erasure.Profile, error) {
	if configured != "" {
		p, err := erasure.ParseProfile(configured)
		if err == nil && (int(p.Parity) < parity || p.N() > drives) {
			err = errs.E(op, errs.Invalid, fmt.Sprintf("--profile %s must have at least MinIO's %d parity shards, and at most %d shards", p, parity, drives))
		}
		return p, err
	}
	p, err := placement.DefaultProfile(drives)
	if int(p.Parity) < parity {
		p = erasure.Profile{Data: uint8(setSize - parity), Parity: uint8(parity)}
	}
	return p, err
}

// space is an amount of disk space.
type space struct{ bytes, inodes int64 }

// needPerDrive estimates the size of each new drive. parity is MinIO's.
func (c *Conversion) needPerDrive(p erasure.Profile, parity int) space {
	const chunk, fixedInodes = 64 << 20, 300 // A drive has 256 shard directories and a database.
	v, inventory := c.volume, c.inventory
	var allocated, usable float64
	for i, d := range v.Drives {
		if d.Err == nil {
			allocated, usable = allocated+float64(inventory.Allocated[i]), usable+1
		}
	}
	allocated *= (usable + float64(v.Absent)) / usable
	// The copies of compressed objects are not compressed.
	data := max(allocated*float64(v.SetSize-parity)/float64(v.SetSize), float64(inventory.StoredBytes)) + float64(inventory.Bytes-inventory.StoredBytes)
	share := float64(p.N()) / float64(len(c.dirs)) // the fraction of all chunks of which a drive has a shard
	return space{int64(data / float64(p.Data) * share), int64(float64(inventory.Parts+inventory.Bytes/chunk)*share) + fixedInodes}
}

// checkSpace returns an error that states the shortfall of each file system, if there is any. The files
// of an interrupted conversion count as available.
func checkSpace(dirs []string, perDrive space) error {
	type fileSystem struct {
		device uint64
		path   string
		need   space
	}
	var all []fileSystem
	for _, dir := range dirs {
		path := dir
		for !exists(path) { // A confirmed directory is created later.
			path = filepath.Dir(path)
		}
		info, err := os.Stat(path)
		if err != nil {
			return errs.Wrap(op, err)
		}
		inode, _ := vfsx.InodeOf(info)
		i := slices.IndexFunc(all, func(f fileSystem) bool { return f.device == inode.Dev })
		if i < 0 {
			i, all = len(all), append(all, fileSystem{device: inode.Dev, path: path})
		}
		used := spaceOf(machine.ConvertedDrive(dir))
		all[i].need.bytes += max(perDrive.bytes-used.bytes, 0)
		all[i].need.inodes += max(perDrive.inodes-used.inodes, 0)
	}
	var short examples
	for _, f := range all {
		usage, err := vfs.Default.GetDiskUsage(f.path)
		need := uint64(f.need.bytes) + (&disk.Options{MemTableSize: maxMemTable}).Reserve(usage.TotalBytes)
		if err == nil && usage.TotalBytes > 0 && need > usage.AvailBytes {
			short.add(fmt.Sprintf("%s lacks %s (%s needed, %s free)", f.path,
				humanize.IBytes(need-usage.AvailBytes), humanize.IBytes(need), humanize.IBytes(usage.AvailBytes)))
		}
		total, free := vfsx.CountInodes(vfs.Default, f.path)
		// A drive reserves at most this many inodes.
		if need := uint64(f.need.inodes) + min(total/4, max(1000, min(total/20, 10_000))); total > 0 && need > free {
			short.add(fmt.Sprintf("%s lacks %d inodes (%d needed, %d free)", f.path, need-free, need, free))
		}
	}
	if short.count > 0 {
		return refusal("the conversion needs space for a second copy of MinIO's data: %s. Free or add space and start again, "+
			"or move one bucket at a time (docs/guides/migrating-on-the-same-disks.md)", &short)
	}
	return nil
}

// spaceOf returns the space that is allocated to the readable files in a directory tree.
func spaceOf(dir string) (used space) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			stat, _ := info.Sys().(*syscall.Stat_t)
			used = space{used.bytes + 512*cmp.Or(stat, &syscall.Stat_t{}).Blocks, used.inodes + 1}
		}
		return nil
	})
	return used
}
