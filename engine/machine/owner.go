package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// WarnIfOwnedByAnotherUser warns if root runs on another user's drives. That user's server may be unable
// to use the files that root creates.
func WarnIfOwnedByAnotherUser(drives []*disk.Drive, log *slog.Logger) {
	if os.Geteuid() != 0 {
		return
	}
	for _, d := range drives {
		// The server that formatted the drive has created this directory, unlike the mount point.
		if uid, gid, ok := vfsx.OwnerOf(filepath.Join(d.Path(), "shards")); ok && uid != 0 {
			log.Warn("running as root on another user's drive; give the files back before you start the server as that user",
				"path", d.Path(), "remedy", vfsx.ChownCommand(uid, gid, DiskOf(d.Path())))
		}
	}
}

// AdviseChown adds the chown commands to an error that a missing permission in one of the drives has
// caused. It returns other errors unchanged.
func AdviseChown(err error, drives []string) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	var commands []string
	for _, path := range drives {
		if strings.Contains(err.Error(), path) {
			commands = append(commands, vfsx.ChownToSelfCommand(DiskOf(path)))
		}
	}
	if len(commands) == 0 {
		return err
	}
	msg := "a file permission is missing; to give the drives to this user, run `" + strings.Join(commands, " && ") + "` as root"
	return &errs.Error{Op: "server", Kind: errs.KindOf(err), Msg: msg, Err: err}
}

// CheckDriveOwner returns an error if another user owns the drive. The server would not be able to
// open the files that this process creates.
func CheckDriveOwner(path string) error {
	fi, err := os.Stat(filepath.Join(path, disk.IdentityFile))
	if err != nil {
		return nil // Opening the drive reports the problem.
	}
	if st, ok := fi.Sys().(*syscall.Stat_t); ok && int(st.Uid) != os.Geteuid() {
		return errs.E("machine.CheckDriveOwner", errs.Precondition,
			fmt.Sprintf("drive %s belongs to the user with ID %d: run the command as that user, for example with sudo -u", path, st.Uid))
	}
	return nil
}
