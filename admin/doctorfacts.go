package admin

import (
	"path/filepath"
	"slices"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/node"
)

// addReports adds the reports of the processes, without the details that the caller may not see.
func (x *examination) addReports(reports []ProcessReport) {
	hidden := func(kind string) bool {
		if kind == doctor.ReplicationWork {
			return !x.may("admin:GetReplication")
		}
		return !x.may("admin:GetHealing")
	}
	for _, r := range reports {
		if r.Silent {
			x.Unknown = append(x.Unknown, "node "+r.Node+" did not report its own findings in time")
		}
		x.Reports = append(x.Reports, x.withoutHiddenDrops(r).WithoutStallDetails(hidden))
	}
}

// withoutHiddenDrops removes the names of the buckets whose events were dropped, unless the caller may
// see the notification targets. Those buckets can belong to any account.
func (x *examination) withoutHiddenDrops(r ProcessReport) ProcessReport {
	r.Findings = slices.Clone(r.Findings)
	for i, f := range r.Findings {
		if f.Code == doctor.EventsDropped && !x.may("admin:ListNotificationTargets") {
			r.Findings[i].Details = nil
		}
	}
	return r
}

// addDelivery adds the failing replication destinations and notification targets. d may be nil.
func (x *examination) addDelivery(d *adminapi.Delivery) {
	if d == nil {
		return
	}
	x.FailingDestinations = d.FailingDestinations
	x.FailingTargets = d.FailingTargets
	x.FailingRemotes = d.Remotes
	x.TenantDestinations = d.OfTenants[adminapi.TargetReplication]
	x.TenantTargets = d.OfTenants[adminapi.TargetNotification]
	for _, t := range d.Failing {
		list, text := &x.TargetErrors, "target "+t.Name
		if t.Kind == adminapi.TargetReplication {
			list, text = &x.DestinationErrors, "bucket "+t.Bucket+" to "+t.Name
		}
		if t.Error != "" {
			text += ": " + t.Error
		}
		if len(*list) < maxNames {
			*list = append(*list, text)
		}
	}
}

// addSpace adds the free bytes and inodes of a drive that is in service, unless it is full.
func (x *examination) addSpace(d doctor.Drive, s *adminapi.DriveStatus) {
	if s.State != string(disk.Online) {
		return
	}
	add := func(bytes doctor.Space, n *adminapi.InodeStatus) {
		x.Space = append(x.Space, bytes)
		if n != nil {
			x.Space = append(x.Space, doctor.Space{Drive: d, Metadata: bytes.Metadata, Inodes: true,
				Total: n.Total, Free: n.Free, Reserve: n.Reserve})
		}
	}
	add(doctor.Space{Drive: d, Total: s.Total, Free: s.Free, Reserve: s.Reserve}, s.Inodes)
	if m := s.Metadata; m != nil {
		add(doctor.Space{Drive: d, Metadata: true, Total: m.Total, Free: m.Free, Reserve: m.Reserve}, m.Inodes)
	}
}

// addIfFailing adds a drive that is in service, if it is hung or has a problem.
func (x *examination) addIfFailing(d doctor.Drive, s *adminapi.DriveStatus) {
	if s.State == string(node.PathHung) {
		d.Cause = doctor.CauseHung
		d.Reason = s.Reason
	} else if s.Problem == "" {
		return
	}
	x.FailingDrives = append(x.FailingDrives, d)
}

// addUnusedPaths adds the empty directories that could become drives.
func (x *examination) addUnusedPaths() {
	for _, p := range x.paths {
		if p.State == string(node.PathEmpty) && p.Number == nil && p.Reason != hotSpare {
			x.UnusedPaths = append(x.UnusedPaths, doctor.Drive{Node: doctor.Node{Name: p.Node}, Path: givenPath(p.Path)})
		}
	}
}

// givenPath returns a drive's path as the operator wrote it. A server that has converted a MinIO volume
// keeps its drives in subdirectories of those paths.
func givenPath(path string) string {
	if dir := filepath.Dir(filepath.Dir(path)); disk.IsConfiguredAs(path, dir) {
		return dir
	}
	return path
}

// addLastDevice sets the device of a drive that has been offline since the start, if its path is known.
func addLastDevice(d *doctor.Drive, paths []adminapi.DriveStatus) {
	for i := range paths {
		if p := &paths[i]; d.Device == "" && d.Path != "" && p.Path == d.Path && p.Node == d.Node.Name {
			d.Device = p.Device()
		}
	}
}

// offlineCause determines from the paths of a drive's node why the drive is offline. If
// a path that the server may not read can be the drive's, it sets the drive's reason to that path's.
func offlineCause(d *doctor.Drive, paths []adminapi.DriveStatus) doctor.Cause {
	paths = slices.DeleteFunc(slices.Clone(paths), func(p adminapi.DriveStatus) bool { return p.Path == "" || p.Node != d.Node.Name })
	if len(paths) == 0 { // The node did not report its paths.
		return doctor.CauseUnknown
	}
	candidates := slices.DeleteFunc(paths, func(p adminapi.DriveStatus) bool {
		if d.Path != "" {
			return p.Path != d.Path
		}
		return p.Number != nil || p.Reason == hotSpare
	})
	if i := slices.IndexFunc(candidates, func(p adminapi.DriveStatus) bool { return p.PermissionDenied }); i >= 0 {
		d.Reason = candidates[i].Reason
		return doctor.CauseDenied
	}
	switch {
	case len(candidates) == 0:
		return doctor.CauseUnlisted
	case candidates[0].Forked:
		return doctor.CauseForked
	case candidates[0].RolledBack:
		return doctor.CauseRolledBack
	case d.Path != "" && candidates[0].State == string(node.PathForeign):
		return doctor.CauseForeign
	case !slices.ContainsFunc(candidates, func(p adminapi.DriveStatus) bool { return p.State != string(node.PathHung) }):
		d.Reason = candidates[0].Reason
		return doctor.CauseHung
	case !slices.ContainsFunc(candidates, func(p adminapi.DriveStatus) bool { return p.State != string(node.PathEmpty) }):
		return doctor.CauseEmpty
	}
	return doctor.CauseUnknown
}

// isFailedGateway reports whether n is a gateway that has failed and has not been restarted. A gateway gets
// a new ID at every start, so its successor has only the same name.
func isFailedGateway(n *adminapi.NodeStatus, all []adminapi.NodeStatus) bool {
	isSuccessor := func(other adminapi.NodeStatus) bool { return other.Name == n.Name && other.State == "alive" }
	return n.State == "failed" && !slices.Contains(n.Roles, "storage") && !slices.ContainsFunc(all, isSuccessor)
}

// withoutURLSecrets returns the texts without the passwords and queries of their URLs.
func withoutURLSecrets(texts []string) (list []string) {
	for _, text := range texts {
		list = append(list, audit.RedactURLs(text))
	}
	return list
}
