package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
)

// inodeStatusOf returns nil if the file system does not report its inodes.
func inodeStatusOf(n disk.Inodes) *adminapi.InodeStatus {
	if n.Total == 0 {
		return nil
	}
	return &adminapi.InodeStatus{Total: n.Total, Free: n.Free, Reserve: n.Reserve}
}

// inodeDescs describes the metrics for inodes.
type inodeDescs struct{ total, free, reserve *prometheus.Desc }

func newInodeDescs(d func(name, help string, labels ...string) *prometheus.Desc) inodeDescs {
	return inodeDescs{
		total: d("ostraka_drive_total_inodes",
			"Inodes of a file system, if it reports them. The location is drive, or metadata for a metadata directory.", "path", "location"),
		free:    d("ostraka_drive_free_inodes", "Free inodes of the file system.", "path", "location"),
		reserve: d("ostraka_drive_reserve_inodes", "If fewer inodes are free, the drive rejects new shards.", "path", "location"),
	}
}

func (r *inodeDescs) collect(list []adminapi.DriveStatus, gauge func(*prometheus.Desc, float64, ...string)) {
	report := func(n *adminapi.InodeStatus, labels ...string) {
		if n != nil {
			gauge(r.total, float64(n.Total), labels...)
			gauge(r.free, float64(n.Free), labels...)
			gauge(r.reserve, float64(n.Reserve), labels...)
		}
	}
	for _, d := range list {
		report(d.Inodes, d.Path, "drive")
		if d.Metadata != nil {
			report(d.Metadata.Inodes, d.Path, "metadata")
		}
	}
}
