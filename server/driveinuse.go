package server

import "github.com/ostraka/ostraka/engine/machine"

// DriveInUse reports whether another process has the drive at path open. Do not call it in a process
// that runs a server, because that would release the server's lock on the drive.
func DriveInUse(path string) bool { return machine.DriveInUse(path) }
