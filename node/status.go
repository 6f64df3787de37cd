package node

import (
	"errors"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/errs"
)

// PathState is the condition of one path, as shown to operators.
type PathState string

// Path states.
const (
	PathOpen PathState = "open" // the drive is online
	// PathFull means that there is no space for new shards. PathStatus.Open shows whether the drive
	// is still online.
	PathFull   PathState = "full"
	PathAbsent PathState = "absent" // the directory does not exist
	PathEmpty  PathState = "empty"  // a spare for a replacement, or a disk that is not mounted
	// PathForeign means that the directory contains a different drive, a drive of another cluster,
	// or other files.
	PathForeign PathState = "foreign"
	// PathHung means that the disk does not respond. PathStatus.Open shows whether the drive still
	// serves reads.
	PathHung PathState = "hung"
	// PathQuarantined means that the drive was taken out of service; see PathStatus.By.
	PathQuarantined PathState = "quarantined"
	PathRetired     PathState = "retired"  // the drive's records are damaged, so it must be replaced
	PathReplaced    PathState = "replaced" // the cluster has permanently replaced the drive
	PathFaulty      PathState = "faulty"   // present but unusable; see PathStatus.Err
)

// Values of PathStatus.By.
const (
	ByOperator = "operator"
	ByDrive    = "drive" // automatic, after a failed write or sync or a rollback
)

// PathStatus describes one path of a Set.
type PathStatus struct {
	Path string
	Num  uint16
	// Known is true if Num is valid, that is, a drive has been seen at this path.
	Known bool
	// Was holds the number of the drive that was at this path when the cluster was created, or 0.
	// It is informational.
	Was   uint16
	Spare bool // The path is one of Options.Spares.
	Open  bool
	State PathState
	// The By field tells who quarantined the drive (ByOperator or ByDrive). The Why field is the
	// reason that the drive is out of service. The Since field is the time when it went out of
	// service, or zero if it has never been online in this process.
	By, Why string
	Since   time.Time
	// ReopenAt is the time of the next automatic attempt to open a drive that has failed, or zero.
	ReopenAt time.Time
	// Problem describes a drive that keeps failing, is read-only or fails its reads. It can be set while
	// the drive is in service.
	Problem string
	// Blocked is true while calls to the path make no progress. Accessing it may then block.
	Blocked bool
	// NoInodes is true if the drive is offline because its file system has too few free inodes.
	NoInodes bool
	// RolledBack is true if the drive is offline because it is missing acknowledged writes.
	RolledBack bool
	// Forked is true if such a drive has also run without the other drives.
	Forked bool
	// LostWrites is true if the drive is in service although it was rolled back, and the operator has
	// not acknowledged that with Release.
	LostWrites bool
	// Device is where the drive was when this process last opened it.
	Device devices.Device
	// Err is the reason why the drive is not open. Use disk.StatusOf to classify it.
	Err error
	// MetadataRiskAccepted is true if the operator accepts that the loss of one of this node's
	// metadata disks can lose data.
	MetadataRiskAccepted bool
}

// IdleSpare reports whether the path is a hot spare that has not been used.
func (p PathStatus) IdleSpare() bool { return p.Spare && p.State == PathEmpty && !p.Known }

// Status returns the status of each path, in the order given to OpenSet. It does no I/O.
func (s *Set) Status() []PathStatus {
	out := make([]PathStatus, len(s.slots))
	for i, sl := range s.slots {
		out[i] = s.status(sl)
		out[i].MetadataRiskAccepted = s.o.AcceptMetadataRisk
		for _, f := range s.founders {
			if f.Path == sl.path {
				out[i].Was = f.Num
			}
		}
	}
	return out
}

// SetLastDevice records where the drive at path was in an earlier process, unless it has been opened since.
func (s *Set) SetLastDevice(path string, device devices.Device) {
	for _, sl := range s.slots {
		sl.mu.Lock()
		if sl.path == path && !sl.bound {
			sl.device = device
		}
		sl.mu.Unlock()
	}
}

// status derives the state of a path. Every display of a drive starts from it.
func (s *Set) status(sl *slot) PathStatus {
	sl.mu.Lock()
	p := PathStatus{Path: sl.path, Spare: sl.spare, Num: sl.num, Known: sl.num != 0, Open: sl.drive != nil, Err: sl.err, Since: sl.since,
		Device: sl.device, NoInodes: sl.full && sl.noInodes, Blocked: sl.stall.Longest() > 0, Problem: sl.history.problem(time.Now())}
	d := sl.drive
	hold := sl.hold
	full := sl.full
	failed := sl.history.isPostponed()
	if failed && hold == nil && !p.Blocked {
		p.ReopenAt = s.o.Now().Add(time.Until(sl.history.reopenAt))
	}
	writesHung := sl.writesHung
	readOnly := sl.readOnly
	if d == nil && hold == nil && sl.stall.Longest() >= hungAfter && !errors.Is(p.Err, errHung) {
		p.Err = lateError(sl.path)
	}
	sl.mu.Unlock()
	if d != nil {
		f := d.Fault()
		if f == nil {
			p.describeOpenDrive(d, writesHung, readOnly)
			p.LostWrites = sl.lostWrites.Load()
			return p
		}
		p.Open, p.Err, p.Since = false, faultError{f}, f.At
		failed = true
	}
	p.State = stateOf(p.Err)
	switch {
	case hold != nil && (p.State == PathFaulty || p.State == PathQuarantined || p.State == PathHung):
		p.State, p.By, p.Why, p.Since = PathQuarantined, ByOperator, hold.Why, hold.At
		return p
	case p.Known && s.isReplaced(p.Num) && (p.State == PathFaulty || p.State == PathHung):
		p.State = PathReplaced
	case p.State == PathQuarantined: // The drive was already quarantined at startup.
		var se *disk.StatusError
		if errors.As(p.Err, &se) && se.Identity != nil && se.Identity.Hold != nil {
			p.By, p.Why, p.Since = ByOperator, se.Identity.Hold.Why, se.Identity.Hold.At
			return p
		}
		p.By = ByDrive
		p.RolledBack = true
		p.Forked = errors.Is(p.Err, errForked)
	case full && p.State == PathFaulty:
		p.State = PathFull
	case d != nil && d.Fault().Corrupt:
		p.State = PathRetired
	case failed && p.State == PathFaulty:
		p.State, p.By = PathQuarantined, ByDrive
	}
	if p.Err != nil {
		p.Why = errs.Public(p.Err)
		var se *disk.StatusError
		if errors.As(p.Err, &se) {
			p.Why = se.Detail
		} else if p.NoInodes {
			p.Why = "out of service until its disk has free inodes: " + p.Why
		} else if p.State == PathFull {
			p.Why = "out of service until its disk has free space: " + p.Why
		}
	}
	return p
}

// describeOpenDrive sets the state of a path whose drive d is in service.
func (p *PathStatus) describeOpenDrive(d *disk.Drive, writesHung, readOnly bool) {
	switch {
	case writesHung:
		p.State = PathHung
		p.Why = writesHungReason + "; it still serves reads, because a quorum needs it"
	case d.Full():
		p.State = PathFull
		p.Why = "drive is full: new shards are rejected"
	default:
		p.State = PathOpen
	}
	if readOnly {
		p.Problem = readOnlyReason
	} else if reads := d.ReadProblem(); reads != "" {
		p.Problem = reads
	}
}

// stateOf returns the path state that corresponds to the error of an offline drive.
func stateOf(err error) PathState {
	if errors.Is(err, errHung) {
		return PathHung
	}
	switch disk.StatusOf(err) {
	case disk.Missing:
		return PathAbsent
	case disk.Empty:
		return PathEmpty
	case disk.Foreign, disk.WrongDrive, disk.Occupied:
		return PathForeign
	case disk.Held:
		return PathQuarantined
	case disk.Retired, disk.Corrupt:
		return PathRetired
	case disk.Replaced:
		return PathReplaced
	}
	return PathFaulty
}
