package conversion

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume"
	"github.com/ostraka/ostraka/placement"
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

// volumeCheck decides whether a volume can be converted.
type volumeCheck struct{ *Conversion }

// run opens and inspects the volume, and returns the reason why it cannot be converted, if any.
func (c volumeCheck) run(ctx context.Context) (err error) {
	c.log.Warn("converting a MinIO volume; requests fail with 503 until the conversion is complete", "drives", len(c.dirs))
	c.reportStatus("converting a MinIO volume: checking its objects")
	c.watch.reset()
	c.stamps = c.readStamps()
	c.volume, err = c.openVolume()
	if err != nil && c.record.hasDeleted() {
		return refusal("cannot continue the conversion of the MinIO volume: %s. Mount and specify all its drives. %s",
			adminapi.Explain(err), onlyCopy)
	} else if err != nil {
		return refusal("cannot convert the MinIO volume: %s. If all its drives are mounted and specified, %s", adminapi.Explain(err), liveImport)
	}
	if m := c.record.Move; m != nil && !c.record.hasDeleted() && c.stamps.changedSince(m.Stamps) {
		c.record.Move = nil // The operator has returned to MinIO, so the option and the check are needed again.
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
	c.profile, err = chooseProfile(c.Settings.Profile, len(c.dirs), c.volume.SetSize, parity)
	if err != nil {
		return err
	}
	c.Settings.Profile = c.profile.String()
	if c.record.Move != nil || c.Settings.ConvertDeleteMinIOFiles {
		return moveCheck(c).run(ctx)
	}
	return checkSpace(c.dirs, c.needPerDrive(c.profile, parity))
}

func (c *Conversion) openVolume() (*miniovolume.Volume, error) {
	return miniovolume.Open(c.dirs, miniovolume.Options{RootUser: c.Settings.RootAccessKey, RandomETags: c.Settings.MinIORandomETags})
}

// checkDrives requires a path for each of MinIO's drives, and a confirmation for each path without one.
func (c volumeCheck) checkDrives() error {
	total := c.volume.Absent
	for i, d := range c.volume.Drives {
		value, confirmed := c.confirmation(c.dirs[i])
		hasRecord := recordOn(c.dirs[i]).State == converting
		if confirmed {
			c.record.Confirmed = append(c.record.Confirmed, value)
		}
		if confirmed && !hasRecord {
			c.confirmed = append(c.confirmed, c.dirs[i])
		}
		switch {
		case d.Err == nil:
			total++
		case confirmed || hasRecord:
			c.notes.Others = append(c.notes.Others,
				fmt.Sprintf("%s was not read, because it has no usable MinIO drive: %s", c.dirs[i], adminapi.Explain(d.Err)))
		default:
			return refusal("%s has no usable MinIO drive (%s); nothing was changed. Is its disk mounted? To convert from the other drives "+
				"and create a new drive there, start with --convert-format-drive %s (OSTRAKA_CONVERT_FORMAT_DRIVE)",
				c.dirs[i], adminapi.Explain(d.Err), value)
		}
	}
	if len(c.dirs) < total {
		return refusal("the MinIO volume has %d drives, but only %d are specified; nothing was changed. For each lost drive, "+
			"specify an empty directory, and confirm it with --convert-format-drive", total, len(c.dirs))
	}
	return nil
}

// confirmation returns the value of --convert-format-drive that confirms the loss of the drive in
// dir, and whether it is given. A value that was left in a service file must not format a disk that
// is unmounted later, so after the path itself come PATH@2, PATH@3 and so on.
func (c volumeCheck) confirmation(dir string) (value string, given bool) {
	value = dir
	for n := 2; slices.Contains(c.record.Confirmed, value); n++ {
		value = fmt.Sprintf("%s@%d", dir, n)
	}
	return value, slices.ContainsFunc(c.Settings.ConvertFormatDrives, func(path string) bool {
		abs, err := filepath.Abs(path)
		return err == nil && abs == value
	})
}

// skipsUnreadable reports whether the operator has accepted that unreadable objects are not
// converted.
func (c *Conversion) skipsUnreadable() bool {
	return c.Settings.ConvertSkipUnreadable || c.record.Move != nil && c.record.Move.SkipUnreadable
}

// inspect walks the volume, and rejects everything that the conversion would lose.
func (c volumeCheck) inspect(ctx context.Context) (err error) {
	env := c.Settings.MinIOEnv
	var unsupported, settings, objects, fields, restrictions examples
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
			c.notes.Others = append(c.notes.Others, text)
		case miniovolume.Loss:
			c.notes.Losses = append(c.notes.Losses, text)
		case miniovolume.Restriction: // As in MinIO, a variable overrides the stored setting.
			if name := "MINIO_" + strings.ToUpper(strings.ReplaceAll(f.Key, " ", "_")); env[name] == "" {
				restrictions.add(fmt.Sprintf("the stored setting %s (%s)", f.Text, name))
			}
		case miniovolume.UnreadableObject:
			if !c.record.wasMoved(f.Bucket, f.Key) { // Otherwise, it may be the rest of a deletion. The copy decides.
				objects.add(text)
			}
		case miniovolume.UnknownField:
			fields.add(text)
			c.notes.Losses = append(c.notes.Losses, text+" was not converted")
		case miniovolume.UnreadableSetting:
			settings.add(text)
		default:
			if isObject := f.Key != "" && !strings.HasPrefix(f.Bucket, "."); isObject && c.record.hasDeleted() {
				objects.add(text) // MinIO has written it since the check, and a live import is no longer possible.
			} else {
				unsupported.add(text)
			}
		}
	})
	switch {
	case err != nil:
		return errs.Wrap(op, err)
	case unsupported.count > 0 && c.record.hasDeleted():
		return refusal("the MinIO volume now uses features that the conversion does not support: %s. "+
			"Remove these items with MinIO, and start again to resume. %s", &unsupported, onlyCopy)
	case unsupported.count > 0:
		return refusal("the MinIO volume uses features that the conversion does not support: %s. Instead, %s", &unsupported, liveImport)
	case settings.count > 0:
		return refusal("settings or identities of the MinIO volume are unreadable, and converting without them could widen access: %s. "+
			"Bring missing drives back, or repair these items with MinIO", &settings)
	case restrictions.count > 0:
		return refusal("MinIO is configured to restrict access in a way that Ostraka would ignore: %s. To convert without a restriction, "+
			"run `mc admin config reset` with MinIO. For an api setting, you can instead set the variable", &restrictions)
	case fields.count > 0 && !c.Settings.ConvertIgnoreUnknownFields:
		return refusal("the volume has fields that MinIO does not store, and a fork of MinIO may use them to restrict access: %s. "+
			"To convert without them, start with --convert-ignore-unknown-fields (OSTRAKA_CONVERT_IGNORE_UNKNOWN_FIELDS=on)", &fields)
	case objects.count > 0 && !c.skipsUnreadable():
		return refusal("some of MinIO's objects are unreadable: %s. %s", &objects, skipHint)
	}
	return nil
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

// needPerDrive estimates the size of each new drive. parity is MinIO's.
func (c volumeCheck) needPerDrive(p erasure.Profile, parity int) space {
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
	systems, err := fileSystemsOf(dirs)
	if err != nil {
		return err
	}
	var short examples
	for _, f := range systems {
		var need space
		for _, i := range f.drives {
			used := spaceOf(machine.ConvertedDrive(dirs[i]))
			need = need.plus(space{max(perDrive.bytes-used.bytes, 0), max(perDrive.inodes-used.inodes, 0)})
		}
		f.addShortfall(need, &short)
	}
	if short.count > 0 {
		return refusal("the conversion needs space for a second copy of MinIO's data: %s. Free or add space and start again, "+
			"or move one bucket at a time (docs/guides/importing.md#importing-on-the-same-disks). Otherwise, start with %s "+
			"(OSTRAKA_CONVERT_DELETE_MINIO_FILES=on), which deletes each of MinIO's objects once its copy is verified. "+
			"There is then no way back to MinIO, so make a backup first", &short, moveOption)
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
