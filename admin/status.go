package admin

import (
	"context"
	"errors"
	"io/fs"
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/node"
)

// hotSpare is the Reason of an unused hot spare.
const hotSpare = "hot spare"

func (h *Handler) status(r *http.Request) (adminapi.Status, error) {
	s := adminapi.Status{
		Version:      h.Version,
		Profile:      h.Layout().Profile().String(),
		Uptime:       h.Now().Sub(h.Started).Seconds(),
		Ready:        true,
		Missing:      h.missing(),
		NoLeader:     h.noLeaderReason(),
		Finalization: h.unfinalized(),
		Warnings:     h.nodeWarnings(),
	}
	ctx, cancel := context.WithTimeout(r.Context(), sampleWait)
	defer cancel()
	if err := h.Ready(ctx); err != nil {
		s.Ready, s.Reason = false, errs.Public(err)
	}
	if n, err := h.Backlog.Backlog(ctx); err == nil {
		s.Repairs = &n
	}
	s.Drives, s.WritesReason = h.driveStatuses(r.Context()), h.unwritableReason(r.Context())
	return s, nil
}

// LocalStatuses returns the status of this process's drives, as it is reported to other nodes.
func LocalStatuses(ctx context.Context, drives Drives, samples *Sampler) []adminapi.DriveStatus {
	return driveStatuses(drives.Status(), samples.Sample(ctx))
}

// driveStatuses combines the status of each path with the sample of its drive.
func driveStatuses(paths []node.PathStatus, samples map[uint16]Sample) []adminapi.DriveStatus {
	out := make([]adminapi.DriveStatus, 0, len(paths))
	for _, p := range paths {
		d := adminapi.DriveStatus{Path: p.Path, State: string(p.State), By: p.By, Reason: p.Why, Since: optionalTime(p.Since),
			ReopenAt: optionalTime(p.ReopenAt), Problem: p.Problem, OutOfInodes: p.NoInodes, RolledBack: p.RolledBack, Forked: p.Forked,
			FileSystem: p.Device.FileSystem, Disk: p.Device.Disk, Model: p.Device.Model, Serial: p.Device.Serial}
		if p.Known {
			d.Number = new(int(p.Num))
		}
		if p.Err != nil && p.By != node.ByOperator {
			d.Reason = p.Err.Error() // The full error includes the path.
			d.PermissionDenied = errors.Is(p.Err, fs.ErrPermission)
		}
		if d.PermissionDenied {
			d.Reason += "; run `" + vfsx.ChownToSelfCommand(p.Path) + "` as root"
		}
		if p.IdleSpare() {
			d.Reason = hotSpare
		} else if p.State == node.PathEmpty && !p.Known {
			d.Reason = "the directory " + p.Path + " is empty, so its disk is new or not mounted"
		}
		s, sampled := samples[p.Num]
		if sampled && p.Known {
			d.Total, d.Free, d.Reserve, d.Stale = s.Info.Total, s.Info.Avail, s.Info.Reserve, s.Stale
			d.Inodes = inodeStatusOf(s.Info.Inodes)
			d.ReadErrors, d.WriteErrors = s.Info.ReadErrors, s.Info.WriteErrors
			d.FileSystem, d.Disk = s.Info.Place.FileSystem, s.Info.Place.Disk
			if m := s.Info.Metadata; m != nil {
				d.Metadata = &adminapi.MetadataStatus{Path: m.Path, Used: s.Info.StoreBytes, Total: m.Total, Free: m.Avail, Reserve: m.Reserve,
					FileSystem: m.Place.FileSystem, Disk: m.Place.Disk, Inodes: inodeStatusOf(m.Inodes), RiskAccepted: p.MetadataRiskAccepted}
			}
		}
		switch {
		case p.State == node.PathHung:
			d.ServesReads = p.Open
		case p.Open && sampled && p.Known:
			d.State = string(s.Info.State)
			d.OutOfInodes = lowOnInodes(d.Inodes) || d.Metadata != nil && lowOnInodes(d.Metadata.Inodes)
			if s.Info.Reason != "" || s.Info.State == disk.Online { // The sample can be newer than p.Why.
				d.Reason = s.Info.Reason
			}
		case p.Open:
			d.State, d.Stale = string(disk.Online), true
		}
		out = append(out, d)
	}
	return out
}
