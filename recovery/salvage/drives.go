package salvage

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/recovery/backup"
)

const (
	op = "salvage"
	// cacheBytes is the size of the block cache that all databases share. Their replayed logs count
	// against it.
	cacheBytes = 64 << 20
	// openTables is the number of tables that each database keeps open.
	openTables = 100
)

// source holds the drives that objects are read from.
type source struct {
	drives []*disk.ReadOnly
	// damage holds the damage in the records of each drive that has any. salvaged has a second view of
	// each such drive.
	damage   map[*disk.ReadOnly]error
	salvaged []*disk.ReadOnly
	// forks holds the drives that have run without the others. Only their shards are read.
	forks []*disk.ReadOnly
	// databases holds the readable metadata databases.
	databases []database
	// state is the newest copy of the control plane on the drives, or else their newest recovery file. It is nil
	// if neither is readable.
	state *cluster.State
	// restarted holds the partitions whose members may lack committed records after an accepted loss.
	restarted map[uint32]bool
	// retainsShards is true if the store keeps its unreferenced shards, because records may be lost.
	retainsShards bool
	warn          func(string)
}

// database is the metadata database of one drive.
type database struct {
	metadata.KV
	drive *disk.ReadOnly
	// member is the drive's number if the database counts toward quorums, and otherwise 0.
	member uint16
}

// openSource opens the drives of o. The caller must close the source, even after an error.
func openSource(ctx context.Context, o *Options) (*source, error) {
	s := &source{warn: o.Warn}
	options := disk.Options{MetadataDirs: o.MetadataDirs, Cache: disk.NewCache(cacheBytes), MaxOpenFiles: openTables}
	for _, path := range disk.ResolvePaths(o.Drives) {
		if err := s.add(path, options); disk.StatusOf(err) != 0 && disk.StatusOf(err) != disk.TooNew {
			s.warn("skipped: " + err.Error())
		} else if err != nil {
			return s, err
		}
	}
	if err := s.addDetachedMetadata(options); err != nil {
		return s, err
	}
	if len(s.drives) == 0 {
		return s, errs.E(op, errs.Invalid, "none of the paths is an Ostraka drive")
	}
	if err := s.excludeForks(ctx); err != nil {
		return s, err
	}
	if err := s.addSalvagedDatabases(ctx, options); err != nil {
		return s, err
	}
	var copies []cluster.DriveStore
	for _, d := range s.drives {
		if kv := d.Database(); kv != nil {
			s.databases = append(s.databases, database{KV: kv, drive: d})
			copies = append(copies, cluster.DriveStore{KV: kv})
		}
	}
	var err error
	if s.state, err = cluster.ReadState(copies); errs.Is(err, errs.Unsupported) {
		return s, err
	} else if err != nil {
		s.useRecoveryFile(o.Backup)
	}
	if s.state == nil {
		s.state = s.salvageState()
	}
	s.chooseMembers(ctx)
	s.databases = append(s.databases, s.salvagedDatabases()...)
	s.findRestarted()
	s.findRetention(ctx)
	return s, nil
}

// excludeForks moves the drives that have forked to s.forks. Their bucket IDs can denote other buckets.
func (s *source) excludeForks(ctx context.Context) (err error) {
	s.forks, err = node.FindForks(ctx, s.drives, func(d *disk.ReadOnly) bool { return d.Damage != nil })
	for _, d := range s.forks {
		s.warn(d.Path + forkWarning)
	}
	s.drives = slices.DeleteFunc(s.drives, func(d *disk.ReadOnly) bool { return slices.Contains(s.forks, d) })
	return err
}

const forkWarning = " was restored from an older copy, and may have run without the other drives, so its records are not used; " +
	"to copy its own objects out, run `ostraka salvage` without the other drives"

// useRecoveryFile takes the state from the newest recovery file, unless the backup, which may be nil, shows
// that the file is outdated.
func (s *source) useRecoveryFile(saved *backup.Backup) {
	var of disk.ID
	if d := s.identified(); d != nil {
		of = d.Identity.Cluster
	}
	var newest *backup.Recovery
	for _, d := range s.drives {
		if r, err := backup.ReadRecovery(d.Path, of); err != nil {
			s.warn("skipped: " + err.Error())
		} else if r != nil && r.NewerThan(newest) {
			newest, of = r, r.State.ClusterID
		}
	}
	if newest == nil || saved != nil && newest.OutdatedBy(saved.State) {
		s.warn("no drive has a readable copy of the control plane, so all results are uncertain")
		return
	}
	s.warn("no drive has a readable copy of the control plane; using the newest recovery file")
	s.state = newest.State
}

func (s *source) add(path string, o disk.Options) error {
	if machine.DriveInUse(path) {
		return errs.E(op, errs.Precondition, "drive "+path+" is in use: stop the server first, or salvage from a snapshot of the drives")
	}
	d, err := disk.OpenReadOnly(vfs.Default, path, o)
	if err != nil {
		return err
	}
	s.drives = append(s.drives, d)
	if first := s.identified(); d.Identity != nil && first.Identity.Cluster != d.Identity.Cluster {
		return errs.E(op, errs.Invalid, fmt.Sprintf("%s and %s belong to different deployments; salvage one deployment at a time", first.Path, path))
	}
	if d.Damage != nil {
		s.warn(fmt.Sprintf("%s: the metadata is missing or damaged: %v", path, d.Damage))
	}
	return nil
}

// identified returns the first drive that has an identity, or nil.
func (s *source) identified() *disk.ReadOnly {
	for _, d := range s.drives {
		if d.Identity != nil {
			return d
		}
	}
	return nil
}

// addDetachedMetadata adds the databases in the metadata directories whose drives were not given.
// They hold records and small objects.
func (s *source) addDetachedMetadata(o disk.Options) error {
	for _, dir := range o.MetadataDirs {
		paths, err := disk.MetadataLocations(vfs.Default, dir)
		if err != nil {
			s.warn(fmt.Sprintf("skipped: metadata directory %s cannot be read: %v", dir, err))
		}
		for _, path := range paths {
			if slices.ContainsFunc(s.drives, func(d *disk.ReadOnly) bool {
				return d.Identity != nil && disk.LocationName(d.Identity.Num, d.Identity.Drive) == filepath.Base(path)
			}) {
				continue
			}
			if err := s.add(path, o); err != nil && disk.StatusOf(err) == 0 {
				return err
			}
		}
	}
	return nil
}

// chooseMembers selects the databases that count toward quorums. A database that may have lost an
// acknowledged write is only evidence.
func (s *source) chooseMembers(ctx context.Context) {
	if s.state == nil {
		return
	}
	witnessed := node.WitnessedCeilings(ctx, s.drives)
	newest := map[uint16]uint64{} // the highest ceiling among the given copies of each drive
	ceilings := make([]uint64, len(s.databases))
	for i, db := range s.databases {
		if id := db.drive.Identity; id != nil {
			ceilings[i], _ = metadata.StoredCeiling(db.KV) // An unreadable ceiling counts as a rollback.
			newest[id.Num] = max(newest[id.Num], ceilings[i])
		}
	}
	chosen := map[uint16]bool{}
	for i := range s.databases {
		db := &s.databases[i]
		id := db.drive.Identity
		if id == nil || db.drive.Damage != nil {
			continue
		}
		lostWrites, err := node.HasLostWrites(ctx, db.drive)
		switch listed, ok := s.state.Layout().Drive(id.Num); {
		case !ok || listed.ID != id.Drive || id.Retired != "" || s.state.Retired(id.Num):
			s.warn(db.drive.Path + ": the drive is retired, so its records do not count toward a quorum")
		case ceilings[i] < max(newest[id.Num], witnessed[id.Num], s.state.Ceiling(listed.Node, id.Num)):
			s.warn(db.drive.Path + ": the drive was restored from an older copy, so its records do not count toward a quorum")
		case lostWrites || err != nil:
			s.warn(db.drive.Path + ": the drive may have lost writes, so its records do not count toward a quorum")
		case !chosen[id.Num]:
			db.member, chosen[id.Num] = id.Num, true
		}
	}
}

// findRestarted sets s.restarted. A loss counts until it is released, and afterward if one of its drives
// was given.
func (s *source) findRestarted() {
	s.restarted = map[uint32]bool{}
	if s.state == nil {
		return
	}
	for _, loss := range s.state.Losses() {
		given := func(d *disk.ReadOnly) bool { return d.Identity != nil && slices.Contains(loss.Drives, d.Identity.Num) }
		if loss.Released == 0 || slices.ContainsFunc(s.drives, given) {
			for _, p := range loss.Uncertain.List() {
				s.restarted[p] = true
			}
		}
	}
}

// findRetention sets s.retainsShards.
func (s *source) findRetention(ctx context.Context) {
	scope := node.RetentionScope{HasHeldLoss: s.state != nil && s.state.HoldsAnyShards()}
	for _, d := range s.drives {
		scope.Required = append(scope.Required, d)
	}
	retention, err := scope.Check(ctx)
	s.retainsShards = retention != node.NoRetention || err != nil
}

// missingLostDrives returns the drives of unreleased losses whose databases were not given.
func (s *source) missingLostDrives() (missing []uint16) {
	if len(s.restarted) == 0 {
		return nil
	}
	for _, loss := range s.state.Losses() {
		if loss.Released == 0 && len(loss.Uncertain) > 0 {
			missing = slices.Clone(loss.Drives) // It includes the drives of earlier losses.
		}
	}
	for _, db := range s.databases {
		if id := db.drive.Identity; id != nil && db.drive.Damage == nil {
			missing = slices.DeleteFunc(missing, func(num uint16) bool { return num == id.Num })
		}
	}
	return missing
}

// groupOf returns the members of a key's partition. The group is empty if the layout is unknown.
func (s *source) groupOf(bucket uint64, key []byte) placement.Group {
	if s.state == nil {
		return placement.Group{}
	}
	l := s.state.Layout()
	return l.Group(l.PartitionOf(bucket, key))
}

// hasAllQuorums reports whether every partition has a read quorum of trusted databases.
func (s *source) hasAllQuorums() bool {
	if s.state == nil {
		return false
	}
	l := s.state.Layout()
	for p := range l.Partitions() {
		g, members := l.Group(p), 0
		for i := range s.databases {
			if s.databases[i].isMemberOf(g) {
				members++
			}
		}
		if members < g.Quorum.R {
			return false
		}
	}
	return true
}

func (db *database) isMemberOf(g placement.Group) bool {
	return db.member != 0 && g.Position(db.member) >= 0
}

func (s *source) close() (err error) {
	for _, d := range slices.Concat(s.drives, s.salvaged, s.forks) {
		err = errors.Join(err, d.Close())
	}
	return err
}
