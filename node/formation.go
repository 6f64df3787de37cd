package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// formationPlan is the result of planFormation. It identifies the cluster that the inspected paths
// belong to, and the paths that must be formatted.
type formationPlan struct {
	cluster  disk.ID
	founders []disk.Founder        // the drives that the cluster is created with
	formed   bool                  // the creation of the cluster has finished
	format   map[int]disk.Identity // by index of path
}

// planFormation decides what to do with the inspected paths. They either contain a fully
// initialized cluster, need a new cluster, or contain a cluster whose creation was interrupted and
// must be resumed.
//
// The argument want is the expected cluster, or zero. noForm forbids creating a cluster, and join
// means that empty directories will join an existing one.
func planFormation(found []disk.Inspection, want disk.ID, noForm, join bool) (*formationPlan, error) {
	const op = "node.OpenSet"
	p := &formationPlan{cluster: want, format: map[int]disk.Identity{}}
	at := map[disk.ID]string{} // the path of each drive
	var first *disk.Inspection // the first path that contains a drive
	var empty, bad []int
	for i := range found {
		in := &found[i]
		switch in.Status {
		case disk.Empty:
			empty = append(empty, i)
			continue
		case disk.Identified:
		default:
			bad = append(bad, i)
			continue
		}

		id := in.Identity
		if other, twice := at[id.Drive]; twice {
			return nil, errs.E(op, errs.Invalid,
				fmt.Sprintf("drives %s and %s are both copies of drive %d (%s): remove one of them", other, in.Path, id.Num, id.Drive))
		}
		at[id.Drive] = in.Path
		if first != nil && first.Identity.Cluster != id.Cluster {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the drives belong to two different clusters: %s belongs to %s, and %s to %s",
				first.Path, first.Identity.Cluster, in.Path, id.Cluster))
		}
		if first == nil {
			first = in
		}
		founder := slices.ContainsFunc(id.Founders, func(f disk.Founder) bool { return f.Drive == id.Drive })
		if !id.Forming || !founder {
			// The cluster already exists. Either this drive is fully initialized, or it is not a
			// founding drive and so is joining an existing cluster.
			p.formed = true
		}
		if len(id.Founders) > len(p.founders) {
			p.founders = id.Founders
		}
	}

	if first != nil {
		if !want.IsZero() && first.Identity.Cluster != want {
			return nil, errs.E(op, errs.Invalid,
				fmt.Sprintf("drive %s belongs to cluster %s, not to %s", first.Path, first.Identity.Cluster, want))
		}
		p.cluster = first.Identity.Cluster
	}
	if p.formed || join && first == nil {
		return p, nil
	}

	if len(bad) > 0 && (first != nil || len(empty) > 0) {
		// Refuse to create the cluster without all of its drives. There is no data to serve yet,
		// and a drive that is left out now could never become a founding drive.
		var unusable problems
		for _, i := range bad {
			unusable = append(unusable, found[i].Err)
		}
		return nil, &errs.Error{
			Op:   op,
			Kind: errs.Drive,
			Msg:  "creating a new cluster requires all drive directories to exist and be empty",
			Err:  unusable,
		}
	}
	if first == nil {
		if len(empty) == 0 {
			return p, nil // nothing usable; each path has its own error
		}
		if noForm {
			return nil, errs.E(op, errs.Drive, "all drives are empty; check that their disks are mounted")
		}
		p.planNewCluster(found)
		return p, nil
	}
	return p, p.planResumption(found, at, empty)
}

// planNewCluster plans the creation of a new cluster with a drive at each path. All paths must be
// empty.
func (p *formationPlan) planNewCluster(found []disk.Inspection) {
	if p.cluster.IsZero() {
		p.cluster = disk.NewID()
	}
	for i, in := range found {
		p.founders = append(p.founders, disk.Founder{Num: uint16(i + 1), Drive: disk.NewID(), Path: in.Path})
	}
	for i, f := range p.founders {
		p.format[i] = p.identity(f)
	}
}

func (p *formationPlan) identity(f disk.Founder) disk.Identity {
	return disk.Identity{
		Cluster:  p.cluster,
		Drive:    f.Drive,
		Num:      f.Num,
		Founders: p.founders,
		Created:  time.Now().UTC().Truncate(time.Second),
	}
}

// planResumption resumes an interrupted cluster creation. It assigns the identities of the
// cluster's missing original drives (founders) to the empty paths.
func (p *formationPlan) planResumption(found []disk.Inspection, at map[disk.ID]string, empty []int) error {
	var missing []disk.Founder
	for _, f := range p.founders {
		if at[f.Drive] == "" {
			missing = append(missing, f)
		}
	}
	if len(missing) != len(empty) {
		return errs.E("node.OpenSet", errs.Drive, fmt.Sprintf("the initialization of cluster %s with %d drives was interrupted; "+
			"specify the same %d paths to finish it, or start over with other directories",
			p.cluster, len(p.founders), len(p.founders)))
	}

	// Prefer each drive's original path, if it is still among the empty ones.
	for _, i := range empty {
		n := slices.IndexFunc(missing, func(f disk.Founder) bool { return f.Path == found[i].Path })
		if n >= 0 {
			p.format[i] = p.identity(missing[n])
			missing = slices.Delete(missing, n, n+1)
		}
	}
	for _, i := range empty {
		if _, done := p.format[i]; !done {
			p.format[i] = p.identity(missing[0])
			missing = missing[1:]
		}
	}
	return nil
}

// checkBeforeFormat returns an error if the directories that are about to become drives must not be
// formatted. It calls Options.Begin if all directories are empty. The argument joining is true if
// an earlier attempt to join a cluster was interrupted.
func (s *Set) checkBeforeFormat(found []disk.Inspection, p *formationPlan, joining bool) error {
	var all, fresh []string // fresh lists the paths that are about to become drives
	isFirstStart := !joining
	for i := range found {
		all = append(all, found[i].Path)
		isEmpty := found[i].Status == disk.Empty
		_, isFounder := p.format[i]
		if isFounder || s.o.Join && isEmpty {
			fresh = append(fresh, found[i].Path)
		}
		isFirstStart = isFirstStart && isEmpty
	}
	if !isFirstStart && len(p.format) == 0 {
		return nil
	}

	if err := s.checkMetadataDirs(fresh); err != nil {
		return err
	}
	if isFirstStart && !s.o.Join {
		if err := s.checkNoPromise(all); err != nil {
			return err
		}
	}
	if isFirstStart && s.o.Begin != nil {
		if err := s.o.Begin(); err != nil {
			return err
		}
	}
	return mayFormat(s.fs, fresh, all)
}

// formatFounders formats the directories that p makes founding drives of a new cluster.
func (s *Set) formatFounders(p *formationPlan) error {
	var formatted []string
	for i, id := range p.format {
		id.MetadataDir = MetadataDirAt(s.o.Disk.MetadataDirs, i)
		if err := disk.Format(s.formatFS(), s.slots[i].path, id); err != nil {
			return err
		}
		formatted = append(formatted, s.slots[i].path)
	}
	if len(formatted) > 0 {
		slices.Sort(formatted)
		s.log.Info("formatted new drives", "paths", formatted, "cluster", s.cluster)
	}
	return nil
}

// Founders returns the drives that the cluster was created with.
func (s *Set) Founders() []disk.Founder { return slices.Clone(s.founders) }

// Forming reports whether the cluster is still being initialized: it is new, and MarkFormed has not
// been called yet.
func (s *Set) Forming() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.formed
}

// MarkFormed marks all open drives as fully initialized. Call it once the control plane has its
// first state. A drive on which this fails is quarantined. MarkFormed returns an error only if it
// fails on all drives.
func (s *Set) MarkFormed(ctx context.Context) error {
	var failed []error
	done := false
	for _, d := range s.Open() {
		if err := d.MarkFormed(ctx); err != nil {
			failed = append(failed, err)
			continue
		}
		done = true
	}
	if !done {
		return errs.Wrap("node.MarkFormed", errors.Join(append(failed, errNoDrives)...))
	}
	s.mu.Lock()
	s.formed = true
	s.mu.Unlock()
	return nil
}
