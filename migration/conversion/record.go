package conversion

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

// state is the progress of a conversion. It only increases. The values are stored.
type state int

const (
	notStarted state = iota
	converting
	complete
	deletingObjects
	deletingSystem // The objects are deleted, and .minio.sys is next.
	deleted
)

// record is the content of recordFile.
type record struct {
	State     state     `json:"state"`
	Store     disk.ID   `json:"store,omitzero"` // zero until the drives are formatted
	Completed time.Time `json:"completed,omitzero"`
	Buckets   []string  `json:"buckets,omitempty"`
	// Skipped holds the sorted results of objectName for the keys that were not converted entirely,
	// and for the leftovers of a move. Their files are never deleted.
	Skipped []string `json:"skipped,omitempty"`
	// Emptied lists the directories from which the objects were deleted. Any other directory is not
	// known to belong to this volume.
	Emptied []string `json:"emptied,omitempty"`

	// Records of 0.5.0 and earlier lack the following fields.

	// Step increases with each change of the record.
	Step uint64 `json:"step,omitempty"`
	// Confirmed lists the values of --convert-format-drive that were given. Each takes effect only
	// once.
	Confirmed []string `json:"confirmed,omitempty"`
	// Seen is the result of the last comparison of the volume with the manifest.
	Seen *comparison `json:"seen,omitempty"`
	// Move is set only in the state converting, and only if MinIO's files are deleted during it.
	Move *move `json:"move,omitempty"`

	// Releases up to 0.8.0 ignore the following fields, and drop them when they store the record.

	// Accepted holds MinIO's changes since the conversion that the operator has chosen to do without.
	Accepted changeSet `json:"accepted,omitzero"`
	// Paths holds the directory that each of MinIO's drives had at the conversion, by the drive's ID.
	Paths map[string]string `json:"paths,omitempty"`
	// Destroyed holds the results of missingDisks that the operator has declared destroyed.
	Destroyed []string `json:"destroyed,omitempty"`
}

// wasSkipped reports whether a key, or a directory above it, was not converted entirely. The
// manifest can list the keys of such a directory, if the directory failed only while it was being
// copied.
func (r *record) wasSkipped(bucket, key string) bool {
	listed := func(key string) bool {
		_, found := slices.BinarySearch(r.Skipped, objectName(bucket, key))
		return found
	}
	if len(r.Skipped) == 0 {
		return false
	}
	for i := range len(key) {
		if key[i] == '/' && listed(key[:i+1]) {
			return true
		}
	}
	return listed(key) || listed("/") // This key stands for the bucket's own directory.
}

// move is the progress of a conversion that deletes MinIO's files as it proceeds.
type move struct {
	// Stamps describes the volume when it was checked.
	Stamps stamps `json:"stamps,omitempty"`
	// SkipUnreadable is set once --convert-skip-unreadable was given, because later runs find the same
	// keys.
	SkipUnreadable bool `json:"skip_unreadable,omitempty"`
	// Until holds, by bucket, the last key that may have been deleted from the volume.
	Until map[string][]byte `json:"until,omitempty"`
	// Created holds the result of miniovolume's BucketCreated for each bucket in Until, as it was
	// before the bucket's first deletion.
	Created map[string]int64 `json:"created,omitempty"`
	// Deleting lists the keys of the last range. Their deletion may be incomplete.
	Deleting []miniovolume.Files `json:"deleting,omitempty"`
}

// hasDeleted reports whether some of MinIO's files may be gone. Converting again would then lose
// objects.
func (r *record) hasDeleted() bool {
	return r.State > complete || r.Move != nil && len(r.Move.Until) > 0
}

// wasMoved reports whether a key may have been deleted from the volume by an unfinished conversion.
func (r *record) wasMoved(bucket, key string) bool {
	return r.Move != nil && key != "" && key <= string(r.Move.Until[bucket])
}

// movingState replaces the number of the state converting if the record has a move. Releases up to
// 0.5.0 would ignore the move, and take each deleted file for a deleted object. They cannot parse
// this value, so they refuse the volume.
const movingState = "moving"

// UnmarshalJSON implements json.Unmarshaler.
func (s *state) UnmarshalJSON(raw []byte) error {
	if string(raw) == `"`+movingState+`"` {
		*s = converting
		return nil
	}
	return json.Unmarshal(raw, (*int)(s))
}

func (r *record) encode() ([]byte, error) {
	if r.Move == nil {
		return json.Marshal(r)
	}
	return json.Marshal(struct {
		State string `json:"state"`
		*record
	}{movingState, r})
}

// compare orders records by their progress.
func (r *record) compare(other *record) int {
	return cmp.Or(cmp.Compare(r.State, other.State), cmp.Compare(r.Step, other.Step))
}

// readRecord loads the most advanced record. It ignores unreadable copies: a conversion runs only
// if all disks have a record, and Find rejects drives without any.
func (c *Conversion) readRecord() {
	for _, dir := range c.dirs {
		r := recordOn(dir)
		if order := r.compare(&c.record); order > 0 || order == 0 && c.record.Store.IsZero() {
			c.record = r
		}
	}
}

// recordOn returns the record of a disk, or the zero record if it has no readable one.
func recordOn(dir string) record {
	if r := recordIn(dir, recordFile); r.State != notStarted {
		return r
	}
	return recordIn(dir, backupFile)
}

func recordIn(dir, file string) (r record) {
	raw, err := os.ReadFile(pathOf(dir, file))
	if err != nil || json.Unmarshal(raw, &r) != nil {
		return record{}
	}
	return r
}

// advance durably stores the record with a new state on the given disks.
func (c *Conversion) advance(next state, dirs []string) error {
	r := c.record
	r.State = next
	r.Step++
	if err := r.write(dirs); err != nil {
		return err
	}
	c.record = r
	return nil
}

// needsBackup reports whether the loss of the record could lead to the loss of objects.
func (r *record) needsBackup() bool { return r.Move != nil || r.State > complete }

// isStoredOn reports whether a disk has all copies of the record.
func (r *record) isStoredOn(dir string) bool {
	main := recordIn(dir, recordFile)
	backup := recordIn(dir, backupFile)
	return r.compare(&main) == 0 && (!r.needsBackup() || r.compare(&backup) == 0)
}

// write durably stores the record on the given disks.
func (r *record) write(dirs []string) error {
	raw, err := r.encode()
	if err != nil {
		return err
	}
	raw = append(raw, '\n')
	if err := store(dirs, recordFile, raw); err != nil {
		return err
	}
	if r.needsBackup() {
		return store(dirs, backupFile, raw)
	}
	for _, dir := range dirs { // A move that was abandoned before its first deletion has left one.
		err := os.Remove(pathOf(dir, backupFile))
		if err == nil {
			err = vfsx.SyncParent(pathOf(dir, backupFile))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return errs.Wrap(op, err)
		}
	}
	return nil
}
