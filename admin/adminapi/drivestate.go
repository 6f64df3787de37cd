package adminapi

import (
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/node"
)

// IsOnline reports whether the drive is in service, and is not hung.
func (d *DriveStatus) IsOnline() bool {
	return d.State == string(disk.Online) || d.State == string(disk.StateFull)
}

// DisplayState returns the drive's state in the words that all displays use. A drive that is out of
// service is "offline", followed by the cause.
func (d *DriveStatus) DisplayState() string {
	offline := func(cause string) string { return "offline (" + cause + ")" }
	switch state := node.PathState(d.State); {
	case d.IsOnline() && d.Stale:
		return d.State + " (not responding)"
	case d.IsOnline() && d.Problem != "":
		return d.State + " (failing)"
	case d.IsOnline(), state == node.PathReplaced, state == node.PathEmpty && d.Number == nil:
		return d.State
	case d.ServesReads:
		return "hung (reads only)"
	case state == node.PathAbsent:
		return offline("missing")
	case state == node.PathRetired:
		return offline("damaged")
	case state == node.PathFaulty, state == node.PathQuarantined && d.By != node.ByOperator:
		return offline("failed")
	}
	return offline(d.State)
}

// Device describes the drive's last known device, or returns "" if it is unknown.
func (d *DriveStatus) Device() string {
	return devices.Device{Place: devices.Place{FileSystem: d.FileSystem, Disk: d.Disk}, Model: d.Model, Serial: d.Serial}.String()
}
