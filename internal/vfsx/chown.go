package vfsx

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

var plainPath = regexp.MustCompile(`^[A-Za-z0-9_@%+=:,./-]+$`)

// ChownCommand returns the shell command that gives all files in dir to a user and a group.
func ChownCommand(uid, gid int, dir string) string {
	if !plainPath.MatchString(dir) {
		dir = "'" + strings.ReplaceAll(dir, "'", `'\''`) + "'"
	}
	return fmt.Sprintf("chown -R %d:%d %s", uid, gid, dir)
}

// ChownToSelfCommand returns the ChownCommand for the user of this process.
func ChownToSelfCommand(dir string) string { return ChownCommand(os.Geteuid(), os.Getegid(), dir) }
