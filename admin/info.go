package admin

import (
	"context"
	"encoding/hex"
	"maps"
	"math"
	"net/http"
	"runtime"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// Info is the response of GET /-/admin/v1/info.
type Info struct {
	Version    string    `json:"version"`
	Go         string    `json:"go_version"`
	Cluster    string    `json:"cluster"` // cluster ID, 32 hex digits
	Region     string    `json:"region,omitempty"`
	Compat     string    `json:"compat,omitempty"` // "minio" in MinIO compatibility mode
	Started    time.Time `json:"started"`
	Uptime     float64   `json:"uptime_seconds"`
	Ready      bool      `json:"ready"`
	Reason     string    `json:"reason,omitempty"` // why the server is not ready
	Profile    string    `json:"profile"`          // erasure profile of STANDARD, such as "4+2"
	Reduced    string    `json:"reduced_profile"`  // erasure profile of REDUCED_REDUNDANCY
	Layout     uint64    `json:"layout"`           // layout number
	Partitions uint32    `json:"partitions"`
	Members    int       `json:"drives"`        // drives in the layout
	Online     int       `json:"drives_online"` // drives in the layout that are online
	// size of the online drives' file systems, each counted once
	Total uint64 `json:"total_bytes"`
	Free  uint64 `json:"free_bytes"` // free space of the same file systems
	// Usable is approximately how many more bytes of STANDARD objects can be stored before the
	// first drive is full.
	Usable uint64 `json:"usable_free_bytes"`
	// FullFirst is the number of the drive that will be full first. It is set only if the other
	// drives would still have much free space at that point.
	FullFirst uint16 `json:"full_first,omitempty"`
	// Growth is the recent growth rate of all buckets, or null if it is not known yet. FullIn is
	// omitted if usage is not growing.
	Growth     *int64     `json:"growth_bytes_per_day"`
	FullIn     *float64   `json:"full_in_days,omitempty"`
	Redundancy Redundancy `json:"redundancy"`
	Replacing  int        `json:"replacements"`       // in progress
	Heal       string     `json:"heal_state"`         // healthy, working, degraded or unknown
	HealWhy    []string   `json:"heal_why,omitempty"` // human-readable reasons for Heal
	Verified   *time.Time `json:"verified"`           // end of the last clean integrity check; null if none
	Buckets    int        `json:"buckets"`
	Nodes      int        `json:"nodes"` // 0 in a standalone server
	// nodes whose online drives are missing writes
	CatchingUp []CatchUp `json:"catching_up,omitempty"`
	// descriptions of the unavailable parts of the cluster
	Missing []string `json:"missing,omitempty"`
	// explanation, if the control plane has no leader
	NoLeader string   `json:"no_leader,omitempty"`
	Warnings []string `json:"warnings,omitempty"` // the same as in GET nodes
	// Finalization is present while the cluster is not finalized.
	Finalization *Finalization `json:"finalization,omitempty"`
	// Backup is present if the node that responds has --backup-dir.
	Backup *BackupStatus `json:"backup,omitempty"`
	// Delivery reports failing replication destinations and notification targets.
	Delivery *Delivery `json:"delivery,omitempty"`
}

func (h *Handler) info(r *http.Request) (*Info, error) {
	l := h.Layout()
	s := h.Healer.Status()
	p := l.Profile()
	pending := h.outstanding(r.Context(), false)
	i := &Info{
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
	l, i := h.Layout(), &Info{}
	h.fillCapacity(ctx, l, i)
	p := l.Profile()
	return i.Total / uint64(p.N()) * uint64(p.Data), i.Usable
}

// fillCapacity sets the fields of i that count drives and their space.
func (h *Handler) fillCapacity(ctx context.Context, l *placement.Layout, i *Info) {
	p := l.Profile()
	list := slices.DeleteFunc(h.driveStatuses(ctx), func(d DriveStatus) bool { return d.Role != "member" && d.Role != "rebuilding" })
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
func freeBytesByDrive(list []DriveStatus) map[uint16]uint64 {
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

// Usage is the response of GET /-/admin/v1/usage.
type Usage struct {
	At   time.Time `json:"counted_at"` // when the drives were queried
	Took float64   `json:"took_seconds"`
	// when the figures were last known to be exact; null if never
	Exact *time.Time `json:"exact_at"`
	// true if the figures come from listings, because the drives have no counters yet
	Listed  bool          `json:"listed"`
	Buckets []BucketUsage `json:"buckets"` // sorted by name
	Total   BucketUsage   `json:"total"`
}

// BucketUsage is the usage of one bucket.
type BucketUsage struct {
	Bucket   string `json:"bucket,omitempty"`
	Owner    string `json:"owner,omitempty"` // canonical ID of the owning account
	Objects  int64  `json:"objects"`         // keys whose current version is not a delete marker
	Versions int64  `json:"versions"`        // all versions except delete markers
	Bytes    int64  `json:"bytes"`           // logical size of all versions, excluding parity

	Noncurrent      int64        `json:"noncurrent_versions"` // included in Versions
	NoncurrentBytes int64        `json:"noncurrent_bytes"`    // included in Bytes
	DeleteMarkers   int64        `json:"delete_markers"`
	Uploads         int64        `json:"uploads"`           // incomplete multipart uploads
	UploadBytes     int64        `json:"upload_bytes"`      // size of their parts; not in Bytes; can briefly include a deleted multipart object
	Classes         []ClassUsage `json:"classes,omitempty"` // by storage class
}

// ClassUsage is the usage of one storage class in a bucket.
type ClassUsage struct {
	Class           string `json:"class"`
	Objects         int64  `json:"objects"` // current versions
	Bytes           int64  `json:"bytes"`   // size of the current versions
	Noncurrent      int64  `json:"noncurrent_versions"`
	NoncurrentBytes int64  `json:"noncurrent_bytes"`
}

// UsageReporter reports bucket usage. If the drives have no counters yet, it lists the buckets,
// which can take a long time. In that case it may return a result that is a few minutes old, unless
// fresh is set.
type UsageReporter interface {
	Usage(ctx context.Context, fresh bool) (*Usage, error)
}

func (h *Handler) usage(r *http.Request) (*Usage, error) {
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
		u.Buckets = []BucketUsage{}
	}
	u.Total = BucketUsage{}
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
