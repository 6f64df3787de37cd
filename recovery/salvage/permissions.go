package salvage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// findDenied looks for files that this user may not read, because they must not look like damage. It
// returns the facts about them if the user owns the directories, and otherwise an error. If all files
// are readable, it returns neither.
func findDenied(drives, metadataDirs []string) (*doctor.Stopped, error) {
	var x doctor.Stopped
	for _, dir := range slices.Concat(drives, metadataDirs) {
		file := firstDenied(dir)
		if file == "" {
			continue
		}
		if uid, _, ok := vfsx.OwnerOf(dir); !ok || uid != os.Geteuid() {
			return nil, &errs.Error{Op: op, Kind: errs.Denied, Msg: "run this command as the server's user: cannot read " + file, Err: fs.ErrPermission}
		}
		x.Problems = append(x.Problems, file+": permission denied")
		x.Chown = append(x.Chown, vfsx.ChownToSelfCommand(machine.DiskOf(dir)))
	}
	if x.Chown == nil {
		return nil, nil
	}
	return &x, nil
}

// firstDenied returns a file in a drive or metadata directory that this user may not read, or "". It
// examines the files that the server needs in order to start.
func firstDenied(dir string) string {
	databases, _ := fs.Glob(os.DirFS(dir), "*/meta") // These are the locations in a metadata directory.
	dirs := []string{".", "meta"}
	for _, database := range databases {
		dirs = append(dirs, filepath.Dir(database), database)
	}
	for _, sub := range dirs {
		sub = filepath.Join(dir, sub)
		entries, err := os.ReadDir(sub)
		if errors.Is(err, fs.ErrPermission) {
			return sub
		}
		for _, e := range entries {
			if name := filepath.Join(sub, e.Name()); e.Type().IsRegular() && isDenied(name) {
				return name
			}
		}
	}
	return ""
}

func isDenied(name string) bool {
	f, err := os.Open(name)
	if err == nil {
		_ = f.Close() // It was not read.
	}
	return errors.Is(err, fs.ErrPermission)
}
