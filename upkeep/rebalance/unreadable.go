package rebalance

import (
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// readAroundDamage calls read with the given drives. If a drive fails, it calls read again without
// each source drive in turn that the job could also do without if it were offline. Damage in one
// database therefore does not stop the job.
func (f *Filler) readAroundDamage(job *copyJob, layout *placement.Layout, drives []node.Drive, read func([]node.Drive) error) error {
	err := read(drives)
	if !errs.Is(err, errs.Drive) {
		return err
	}

	_, offline := f.Members(layout)
	for i, drive := range drives {
		unusable := append(slices.Clone(offline), drive.Num())
		if job.destinations[drive.Num()] != nil || !f.canFindAllRecords(layout, unusable, job.emptyDrives()) {
			continue
		}
		if read(slices.Delete(slices.Clone(drives), i, i+1)) == nil {
			return nil
		}
	}
	return err
}

// emptyDrives returns the drives that the job rebuilds, which do not count toward a quorum.
func (j *copyJob) emptyDrives() (list []uint16) {
	if j.isTargetMember != nil {
		return nil
	}
	for num := range j.destinations {
		list = append(list, num)
	}
	return list
}
