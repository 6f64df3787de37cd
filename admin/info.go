package admin

import (
	"context"
	"encoding/hex"
	"maps"
	"math"
	"net/http"
	"runtime"
	"slices"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

func (h *Handler) info(r *http.Request) (*adminapi.Info, error) {
	l := h.Layout()
	s := h.Healer.Status()
	p := l.Profile()
	pending := h.outstanding(r.Context(), false)
	i := &adminapi.Info{
		Version:      h.Version,
		Go:           runtime.Version(),
		Cluster:      hex.EncodeToString(h.Cluster[:]),
		Region:       h.Region,
		Started:      h.Started.UTC(),
		Uptime:       h.Now().Sub(h.Started).Seconds(),
		Ready:        true,
		Profile:      p.String(),
		Reduced:      l.Reduced().String(),
		Layout:       l.Number(),
		Partitions:   l.Partitions(),
		Redundancy:   h.withBlockedPartitions(h.reportedRedundancy(pending)),
		CatchingUp:   h.catchingUp(pending),
		Replacing:    len(h.Operator.Replacements()),
		Heal:         s.State,
		HealWhy:      s.Why,
		Verified:     optionalTime(s.Verified),
		Buckets:      h.Buckets(),
		Missing:      h.missing(),
		NoLeader:     h.noLeaderReason(),
		Finalization: h.unfinalized(),
		Warnings:     h.nodeWarnings(),
	}
	if h.Backup != nil {
		i.Backup = h.Backup()
	}
	if h.MinIOMode != nil && h.MinIOMode() {
		i.Compat = "minio"
	}
	i.Nodes = len(h.allNodes(r.Context()))
	ctx, cancel := context.WithTimeout(r.Context(), sampleWait)
	defer cancel()
	if err := h.Ready(ctx); err != nil {
		i.Ready, i.Reason = false, errs.Public(err)
	}
	h.fillCapacity(r.Context(), l, i)
	i.Growth, i.FullIn = h.growthForecast(i.Usable)
	return i, nil
}

// UsableSpace returns approximately how many bytes of STANDARD objects the cluster can store in
// total, and how many more fit now.
func (h *Handler) UsableSpace(ctx context.Context) (total, free uint64) {
	l, i := h.Layout(), &adminapi.Info{}
	h.fillCapacity(ctx, l, i)
	p := l.Profile()
	return i.Total / uint64(p.N()) * uint64(p.Data), i.Usable
}

// fillCapacity sets the fields of i that count drives and their space.
func (h *Handler) fillCapacity(ctx context.Context, l *placement.Layout, i *adminapi.Info) {
	p := l.Profile()
	list := slices.DeleteFunc(h.driveStatuses(ctx), func(d adminapi.DriveStatus) bool { return d.Role != "member" && d.Role != "rebuilding" })
	room := capacityOf(list)
	free := h.withOfflineDrives(freeBytesByDrive(list))
	i.Total, i.Free = room.total, room.free
	for _, d := range list {
		i.Members++
		if d.IsOnline() {
			i.Online++
		}
	}
	i.Usable = i.Free / uint64(p.N()) * uint64(p.Data)
	if takes, first, ok := usableCapacity(l, free); ok && takes < i.Usable {
		if takes < i.Usable/10*9 {
			i.FullFirst = first
		}
		i.Usable = takes
	}
}

// freeBytesByDrive returns the bytes that each drive can still store. It omits drives that report
// no size.
func freeBytesByDrive(list []adminapi.DriveStatus) map[uint16]uint64 {
	room, free := capacityOf(list), map[uint16]uint64{}
	for _, d := range list {
		switch {
		case d.Number == nil || d.Total == 0:
		case d.State == string(disk.StateFull):
			free[uint16(*d.Number)] = 0
		default:
			free[uint16(*d.Number)] = (d.Free - min(d.Reserve, d.Free)) / room.share(&d)
		}
	}
	return free
}

// usableCapacity returns how many bytes of STANDARD objects fit until the first drive is full, and
// the number of that drive. It assumes that objects spread evenly over the partitions, and that
// each member of a partition stores one shard. ok is false if no drive in free is a member of a
// partition.
func usableCapacity(l *placement.Layout, free map[uint16]uint64) (room uint64, first uint16, ok bool) {
	share := map[uint16]float64{} // bytes stored on each drive per byte written to every partition
	for p := range l.Partitions() {
		g := l.Group(p)
		for _, num := range g.Drives {
			share[num] += 1 / float64(g.Profile.Data)
		}
	}
	least := math.Inf(1)
	for _, num := range slices.Sorted(maps.Keys(free)) {
		if share[num] == 0 {
			continue
		}
		if takes := float64(free[num]) * float64(l.Partitions()) / share[num]; takes < least {
			least, first, ok = takes, num, true
		}
	}
	if !ok || least >= math.MaxInt64 {
		return 0, 0, false
	}
	return uint64(least), first, true
}

// UsageReporter reports bucket usage. If the drives have no counters yet, it lists the buckets,
// which can take a long time. In that case it may return a result that is a few minutes old, unless
// fresh is set.
type UsageReporter interface {
	Usage(ctx context.Context, fresh bool) (*adminapi.Usage, error)
}

func (h *Handler) usage(r *http.Request) (*adminapi.Usage, error) {
	q := r.URL.Query()
	fresh, err := boolParameter("admin.usage", "fresh", q.Get("fresh"))
	if err != nil {
		return nil, err
	}
	u, err := h.Usage.Usage(r.Context(), fresh)
	if err != nil {
		return nil, err
	}
	if u.Buckets == nil {
		u.Buckets = []adminapi.BucketUsage{}
	}
	u.Total = adminapi.BucketUsage{}
	for _, b := range u.Buckets {
		u.Total.Objects += b.Objects
		u.Total.Versions += b.Versions
		u.Total.Bytes += b.Bytes
		u.Total.Noncurrent += b.Noncurrent
		u.Total.NoncurrentBytes += b.NoncurrentBytes
		u.Total.DeleteMarkers += b.DeleteMarkers
		u.Total.Uploads += b.Uploads
		u.Total.UploadBytes += b.UploadBytes
	}
	return u, nil
}
