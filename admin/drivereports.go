package admin

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/placement"
)

// driveReport is a snapshot of the drive properties that affect redundancy. It is immutable.
type driveReport struct {
	at   time.Time
	full map[uint16]bool   // drives that reject new shards
	disk map[uint16]string // physical disk of each drive, unique across nodes; missing if unknown
	// metadataDisk is like disk, for the drives that use a metadata directory.
	metadataDisk map[uint16]string
	// free holds the bytes that each drive could still store when it last reported its size.
	free map[uint16]uint64
	// writesHang is true if a hung drive still serves reads. A partition has no write quorum without it.
	writesHang bool
}

// A readiness probe uses a driveReport for up to driveReportTTL, and waits at most
// driveReportTimeout for a new one.
const (
	driveReportTTL     = 10 * time.Second
	driveReportTimeout = 500 * time.Millisecond
)

// pollDrives queries the local and remote drives, and stores a new driveReport.
func (h *Handler) pollDrives(ctx context.Context) {
	s := &driveReport{at: h.Now(), full: map[uint16]bool{}, disk: map[uint16]string{}, metadataDisk: map[uint16]string{}}
	var all []adminapi.DriveStatus
	add := func(at string, list []adminapi.DriveStatus) {
		for _, d := range list {
			d.Node = at
			all = append(all, d)
			if d.Number == nil {
				continue
			}
			num := uint16(*d.Number)
			if d.State == string(disk.StateFull) {
				s.full[num] = true
			}
			s.writesHang = s.writesHang || d.ServesReads
			if d.Disk != "" {
				s.disk[num] = at + " " + d.Disk
			}
			if d.Metadata != nil && d.Metadata.Disk != "" {
				s.metadataDisk[num] = at + " " + d.Metadata.Disk
			}
		}
	}
	add("", driveStatuses(h.Drives.Status(), h.Samples.Sample(ctx)))
	for _, n := range h.allNodes(ctx) {
		if !n.Self {
			add(n.ID, n.Drives)
		}
	}
	s.free = h.withOfflineDrives(freeBytesByDrive(all))
	h.driveReports.Store(s)
}

// withOfflineDrives adds to free the last known free space of the layout's other drives, and returns
// it. An offline drive must store its share of all new objects once it returns, so it still limits
// the usable capacity.
func (h *Handler) withOfflineDrives(free map[uint16]uint64) map[uint16]uint64 {
	last := h.lastDriveReport().free
	for _, d := range h.Layout().Drives() {
		_, online := free[d.Num]
		if bytes, known := last[d.Num]; known && !online {
			free[d.Num] = bytes
		}
	}
	return free
}

// drivePollInterval is the interval at which WatchDrives polls the drives.
const drivePollInterval = 30 * time.Second

// WatchDrives polls the drives until ctx is done, so that the free space of a drive is known after
// it has gone offline.
func (h *Handler) WatchDrives(ctx context.Context) {
	backoff := retry.Backoff{First: sampleWait, Max: drivePollInterval}
	for wait := backoff.First; retry.Sleep(ctx, tick.Within(wait)); wait = backoff.Next(wait) {
		h.pollDrives(ctx)
	}
}

// lastDriveReport returns the most recent driveReport, which may be outdated.
func (h *Handler) lastDriveReport() *driveReport {
	if s := h.driveReports.Load(); s != nil {
		return s
	}
	return &driveReport{}
}

// Disks computes how many physical disks can fail, given the number of drive failures that can be
// tolerated (the parameter lose). The map named on gives the disk of each drive, and the function
// here reports whether a drive is online.
//
// The result n is the number of disks that hold the online drives, or 0 if no drives are known to
// share a disk. mayLose is how many of these disks can fail in the worst case.
func Disks(l *placement.Layout, here func(num uint16) bool, on map[uint16]string, lose int) (n, mayLose int) {
	return adminapi.DisksWithMetadata(l, here, on, nil, lose)
}

// tolerableDomainLosses computes how many nodes and how many zones can fail in the worst case,
// given the number of drive failures that can be tolerated (the parameter lose). A result is nil if
// there is only one node or zone.
func tolerableDomainLosses(l *placement.Layout, here func(num uint16) bool, lose int) (nodes, zones *int) {
	node, zone := map[uint16]string{}, map[uint16]string{}
	for _, d := range l.Drives() {
		node[d.Num], zone[d.Num] = string(d.Node[:]), "zone "+d.Zone
	}
	of := func(by map[uint16]string) *int {
		if len(slices.Compact(slices.Sorted(maps.Values(by)))) < 2 {
			return nil
		}
		_, may := Disks(l, here, by, lose)
		return &may
	}
	return of(node), of(zone)
}

// capacity sums the sizes of file systems. A file system with several drives counts once.
type capacity struct {
	drives map[string]int // number of drives, by node and file system
	total  uint64
	free   uint64
}

func fileSystemKey(d *adminapi.DriveStatus) string { return d.Node + " " + d.FileSystem }

func capacityOf(list []adminapi.DriveStatus) capacity {
	r := capacity{drives: map[string]int{}}
	for i := range list {
		d := &list[i]
		if d.FileSystem != "" && d.Total > 0 {
			if r.drives[fileSystemKey(d)]++; r.drives[fileSystemKey(d)] > 1 {
				continue
			}
		}
		r.total += d.Total
		r.free += d.Free
	}
	return r
}

// share returns the number of drives that share the file system of d, including d.
func (r *capacity) share(d *adminapi.DriveStatus) uint64 {
	return uint64(max(r.drives[fileSystemKey(d)], 1))
}
