package conversion

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/migration/miniovolume"
	"github.com/ostraka/ostraka/upkeep/health"
)

const (
	maxChanges    = 1000 // listed in a response
	deleteCommand = "ostraka admin import delete-minio-files"
)

// cleanup deletes MinIO's files after the conversion.
type cleanup struct{ *Conversion }

type service struct {
	cleanup // Its Conversion is nil if the drives were not converted.
	env     feature.Env
}

// Module returns the feature that watches and deletes MinIO's files after a conversion. c may be nil.
func Module(env feature.Env, c *Conversion) feature.Module {
	s := service{cleanup{c}, env}
	m := feature.Module{
		Name: "conversion",
		Routes: []admin.Route{
			// Deletes MinIO's files from the volume that this node has converted, and responds when that is
			// done. Fails with 412 without an integrity check since the conversion, if MinIO is running, if
			// one of its disks is missing, or if changes are not accepted.
			admin.Post("imports/delete-minio-files", "admin:FinishImport", s.deleteFiles),
		},
	}
	if c != nil {
		m.Findings = changeMonitor{c}.findings
	}
	return m
}

func (s service) deleteFiles(r *http.Request, q *adminapi.DeleteMinIOFilesRequest) (*adminapi.MinIOFiles, error) {
	if s.Conversion == nil {
		return nil, errs.E(op, errs.NotFound, "this server was not started on a converted MinIO volume")
	}
	if len(s.late) > 0 {
		return nil, refusal("%s did not respond when the server started; restart the server once that disk works or is replaced", s.late[0])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found := &adminapi.MinIOFiles{}
	obstacle := s.describeUnreachableFiles()
	var destroyed []string
	isDiskMissing := false
	if obstacle == "" {
		var err error
		if destroyed, obstacle, err = s.checkDisks(q.Destroyed); err != nil {
			return nil, err
		}
		isDiskMissing = obstacle != ""
	}
	switch {
	case obstacle != "" && q.DryRun:
		if isDiskMissing && s.record.State < deletingSystem { // The other disks still show the changes.
			var err error
			if found, err = s.sweep(r.Context(), false); err != nil {
				return nil, err
			}
		}
		found.Obstacle = obstacle
		return found, nil
	case obstacle != "":
		return nil, refusal("nothing was deleted: %s", obstacle)
	case !slices.ContainsFunc(s.dirs, miniovolume.Detect):
		found.Deleted = true
		return found, nil
	}
	watch := s.newWriteWatch()
	if s.record.State < deletingSystem {
		var err error
		if found, err = s.sweep(r.Context(), false); err != nil {
			return nil, err
		}
	}
	s.describeIntegrity(found, s.env.Engine.Healer.Status(), len(s.env.Control.State().Losses()))
	switch {
	case q.DryRun:
		return found, nil
	case found.Obstacle != "":
		return nil, refusal("%s; nothing was deleted", found.Obstacle)
	case (found.ChangeCount > 0 || found.AcceptedLoss) && !q.AcceptChanges:
		return nil, refusal("MinIO's files may have data that this store lacks; nothing was deleted. Review `%s --dry-run`, then add --accept-changes", deleteCommand)
	}
	if err := watch.confirmStopped(r.Context()); err != nil {
		return nil, errs.E(op, errs.KindOf(err), adminapi.Explain(err)+"; nothing was deleted. Stop MinIO, and run the command again")
	}
	s.record.Destroyed = destroyed // deleteAll stores the record.
	s.log.Warn("deleting MinIO's files, as an operator has requested", "objects", found.Objects, "kept", found.Kept)
	if err := s.deleteAll(r.Context(), found); err != nil {
		return nil, errs.E(op, errs.KindOf(err), "MinIO's files are only partly deleted: "+adminapi.Explain(err)+"; run the command again to continue")
	}
	s.warning.Store(nil)
	if found.ChangeCount > 0 && s.hasVolume() { // The request has accepted the changes, whose files were kept.
		monitor := changeMonitor(s.cleanup)
		if now := monitor.compareOrLog(r.Context()); now != nil {
			monitor.recordComparison(now, now.ByMinIO)
		}
	}
	if obstacle := s.describeUnreachableFiles(); obstacle != "" {
		return nil, refusal("MinIO's files are only partly deleted: %s", obstacle)
	}
	found.Deleted = true
	return found, nil
}

// describeUnreachableFiles explains where MinIO's files may remain although this server cannot delete
// them, or returns "".
func (s service) describeUnreachableFiles() string {
	withFiles := slices.IndexFunc(s.dirs, miniovolume.Detect)
	switch {
	case s.isRecordAssumed, withFiles < 0 && s.record.State < deletingSystem:
		return "none of this server's disks has MinIO's files, and their deletion is not recorded. " +
			"If the converted disk is not mounted, mount it, and restart the server. If you have drained and removed it, erase it yourself. " +
			"If the files are already deleted, no action is needed"
	case withFiles >= 0 && s.record.State == deleted:
		return s.dirs[withFiles] + " still has files of MinIO. They were not compared with this store, and may have objects that it lacks. " +
			"If you do not need them, delete .minio.sys and the buckets' directories there yourself. " + onlyCopy
	}
	return ""
}

// describeIntegrity sets the fields of found that concern this store. losses counts its accepted losses.
func (c cleanup) describeIntegrity(found *adminapi.MinIOFiles, status health.Status, losses int) {
	// A store is healthy again after its losses are accepted or written off, but MinIO may still have the objects.
	found.AcceptedLoss = losses > 0 || len(status.WrittenOff) > 0
	found.Obstacle = c.integrityObstacle(status)
}

// completedBy returns a time at which the conversion was complete. If a fast clock has dated it, no check
// would ever look newer, so the time at which that was noticed counts instead. A check that the fast clock
// has dated too may predate the conversion, so it must be repeated first.
func (c cleanup) completedBy(status health.Status, now time.Time) time.Time {
	isFuture := func(t time.Time) bool { return wallclock.IsFuture(t, now) }
	if !isFuture(c.record.Completed) || isFuture(status.VerifiedFrom) || isFuture(status.Read) {
		return c.record.Completed
	}
	if c.redated.IsZero() || c.redated.After(now) {
		c.redated = now
	}
	return c.redated
}

// integrityObstacle explains why the store is not proven to be intact, or returns "".
func (c cleanup) integrityObstacle(status health.Status) string {
	completed := c.completedBy(status, time.Now())
	switch {
	case !status.VerifiedFrom.After(completed) || !status.Read.After(completed):
		return "no integrity check has read all data since the conversion: run `ostraka admin heal start --watch`"
	case status.State != health.StateHealthy:
		return fmt.Sprintf("the store is %s instead of healthy (%s): see `ostraka admin heal status`", status.State, strings.Join(status.Why, "; "))
	}
	return ""
}

// deleteAll deletes the converted objects, and then the rest of the volume unless some items are kept.
// These need .minio.sys to stay readable for MinIO. The deletion then stays unfinished, so that it can be
// repeated once they are readable or deleted.
func (c cleanup) deleteAll(ctx context.Context, found *adminapi.MinIOFiles) error {
	dirs := c.recordedDisks()
	watch := c.newWriteWatch()
	if c.record.State < deletingSystem {
		if err := c.advance(deletingObjects, dirs); err != nil {
			return err
		}
		c.warning.Store(nil) // It may advise converting again.
		left, err := c.sweep(ctx, true)
		if err != nil {
			return err
		}
		found.Objects, found.Kept = left.Objects, left.Kept
		for _, dir := range c.record.Emptied {
			for _, bucket := range c.record.Buckets {
				removeEmpty(filepath.Join(dir, bucket), left.Kept > 0)
			}
		}
		if left.Kept > 0 {
			return nil
		}
		if err := watch.checkStopped(); err != nil {
			return err
		}
		if err := c.advance(deletingSystem, dirs); err != nil {
			return err
		}
	}
	for _, dir := range dirs {
		if !slices.Contains(c.record.Emptied, dir) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, ".minio.sys")); err != nil {
			return err
		}
	}
	return c.advance(deleted, dirs)
}

// recordedDisks returns the mounted directories that belong to this conversion.
func (c cleanup) recordedDisks() []string {
	dirs := c.mountedDisks()
	for _, dir := range c.dirs {
		// A disk keeps its record and MinIO's files if its drive is drained and removed.
		r := recordOn(dir)
		if r.State != notStarted && r.Store == c.record.Store && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// removeEmpty removes the directories of a tree that contain no files. It follows no links.
func removeEmpty(dir string, keepTop bool) {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return
	}
	defer f.Close()
	for err == nil { // A directory can have millions of entries.
		var names []string
		names, err = f.Readdirnames(1000)
		for _, name := range names {
			removeEmpty(filepath.Join(dir, name), false)
		}
	}
	if !keepTop {
		_ = syscall.Rmdir(dir) // It fails if files remain.
	}
}

// sweep compares the volume with the manifest. If remove is set, it deletes the objects that were
// converted and have not changed since.
func (c cleanup) sweep(ctx context.Context, remove bool) (*adminapi.MinIOFiles, error) {
	v, err := c.openVolume()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	var roots []*os.Root
	c.record.Emptied = nil
	for _, d := range v.Drives {
		if remove && d.Err == nil {
			root, err := os.OpenRoot(d.Dir)
			if err != nil {
				return nil, err
			}
			defer root.Close()
			roots, c.record.Emptied = append(roots, root), append(c.record.Emptied, d.Dir)
		}
	}
	found := &adminapi.MinIOFiles{}
	return found, c.eachItem(ctx, v, func(was, now *entry) error {
		change := describeChange(was, now)
		if change != "" && (now.Exists || c.record.State == complete) { // An earlier attempt deleted some objects.
			if found.ChangeCount++; len(found.Changes) < maxChanges {
				found.Changes = append(found.Changes, change)
			}
		}
		switch {
		case now.Exists && (change != "" || now.Unreadable), now.item != nil && c.record.wasSkipped(now.Bucket, now.Key):
			found.Kept++
		case was != nil && now.item != nil && now.isObject():
			if now.Exists {
				found.Objects++
			}
			for _, root := range roots {
				if err := removeObject(root, now.item); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// removeObject deletes one key from one drive. It leaves the key's directory, in which the walk still
// looks for other keys. The metadata goes last, because a later attempt needs it to find the parts.
func removeObject(root *os.Root, item *miniovolume.Item) error {
	remove := func(name string) error {
		if err := root.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	for _, name := range item.DataDirs {
		dir := path.Join(item.Path, name)
		entries, _ := fs.ReadDir(root.FS(), dir) // Inline objects have no such directory.
		for _, e := range entries {
			if e.Type().IsRegular() && strings.HasPrefix(e.Name(), "part.") {
				if err := remove(path.Join(dir, e.Name())); err != nil {
					return err
				}
			}
		}
	}
	return remove(path.Join(item.Path, "xl.meta"))
}
