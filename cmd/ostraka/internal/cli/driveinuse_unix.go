//go:build linux || darwin

package cli

import "github.com/ostraka/ostraka/engine/machine"

// driveInUse reports whether a running server has the drive open.
func driveInUse(dir string) bool { return machine.DriveInUse(dir) }
