package drives

import (
	"encoding/json"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/disk"
)

// releaseStoppedDrive lifts the quarantine of the local drive at path without a server. If there is no
// quarantined drive, it returns noServer, the error of contacting the server.
func releaseStoppedDrive(p cli.Process, path string, asJSON bool, noServer error) error {
	path = disk.ResolvePath(path)
	id := disk.Inspect(vfs.Default, path).Identity
	if id == nil || id.Hold == nil {
		return noServer
	}
	if err := disk.ReleaseStopped(path, id.Drive); err != nil {
		return err
	}
	if asJSON {
		return json.NewEncoder(p.Stdout).Encode(adminapi.DriveAnswer{Drive: id.Num, Path: path})
	}
	_, err := fmt.Fprintf(p.Stdout, "no server responded, so drive %d was released in %s; it returns to service when its server next starts\n",
		id.Num, path)
	return err
}
