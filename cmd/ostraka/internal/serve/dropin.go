//go:build linux || darwin

package serve

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/unit"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/config"
)

// UnitCommand prints a systemd drop-in for a configuration. The package's generator runs it before
// systemd loads the units.
func UnitCommand(p cli.Process) *cobra.Command {
	c := &cobra.Command{
		Use:    "systemd-unit --config FILE",
		Short:  "Print a systemd drop-in that makes the service wait for its disks",
		Args:   cobra.NoArgs,
		Hidden: true,
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		file, err := cmd.Flags().GetString("config")
		if err != nil {
			return err
		}
		sources := config.Sources{Role: config.ServerRole, Flags: cmd.Flags(), Environ: cli.ServiceEnviron(file), Read: os.ReadFile}
		cfg, _, err := config.Load(sources)
		if err != nil { // A variable may name a file on a disk that is not mounted yet.
			sources.Environ = nil
			cfg, _, err = config.Load(sources)
		}
		if err != nil {
			return err
		}

		paths := slices.Concat(cfg.Drives, cfg.Spares, cfg.MetadataDirs)
		if cfg.BackupDir != "" {
			paths = append(paths, cfg.BackupDir)
		}
		for i, path := range paths {
			paths[i] = filepath.Join("/", path) // A system service runs in the root directory.
		}
		_, err = fmt.Fprint(p.Stdout, dropIn(paths, filepath.EvalSymlinks))
		return err
	}
	config.AddFlags(c.Flags(), config.ServerRole)
	return c
}

// dropIn returns a drop-in that starts the service after the absolute paths are mounted, and lets it
// write to them. resolve follows symbolic links.
//
// The mounts are wanted rather than required, so that the service starts even if a disk is dead.
// WantsMountsFor= does the same, but needs systemd 256.
//
// The sandbox options name no path. A failed XFS disk stays mounted, and stat fails on it with EIO.
// If ReadWritePaths= named such a disk, systemd could not start the service, even with the prefix "-".
func dropIn(paths []string, resolve func(string) (string, error)) string {
	targets := resolveAll(paths, resolve)
	all := slices.Concat(paths, targets)

	var b strings.Builder
	b.WriteString("[Unit]\n")
	for _, name := range mountUnits(all) {
		b.WriteString("Wants=" + name + "\nAfter=" + name + "\n")
	}

	// The option is always present, because an upgrade from source keeps the unit of an earlier
	// release, which has ProtectSystem=strict. See systemd.exec(5) for the directories.
	b.WriteString("[Service]\n")
	switch {
	case isAnyBelow(all, "/usr", "/boot", "/efi"):
		b.WriteString("ProtectSystem=no\n")
	case isAnyBelow(all, "/etc"):
		b.WriteString("ProtectSystem=yes\n")
	default:
		b.WriteString("ProtectSystem=full\n")
	}
	// At boot, this runs before the disks are mounted, so an unresolved path may be a link into /home.
	// Image-based distributions link /home and /root to directories in /var.
	if len(targets) < len(paths) || isAnyBelow(all, "/home", "/root", "/run/user", "/var/home", "/var/roothome") {
		b.WriteString("ProtectHome=no\n")
	}
	if isAnyBelow(all, "/tmp", "/var/tmp") {
		b.WriteString("PrivateTmp=no\n")
	}
	return b.String()
}

// resolveTimeout limits resolveAll, because systemd waits for its generators, and a disk may hang.
const resolveTimeout = 2 * time.Second

// resolveAll returns the targets of the paths that can be resolved in time, in any order.
func resolveAll(paths []string, resolve func(string) (string, error)) (targets []string) {
	results := make(chan string, len(paths))
	for _, path := range paths {
		go func() { // If it hangs, it ends with the process.
			target, err := resolve(path)
			if err != nil {
				target = ""
			}
			results <- target
		}()
	}

	timeout := time.After(resolveTimeout)
	for range paths {
		select {
		case target := <-results:
			if target != "" {
				targets = append(targets, target)
			}
		case <-timeout:
			return targets
		}
	}
	return targets
}

// isAnyBelow reports whether a path is one of the directories, or is inside one.
func isAnyBelow(paths []string, dirs ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path+"/", dir+"/") })
	})
}

// mountUnits returns the names of the mount units for the paths and their parent directories,
// sorted. systemd ignores a wanted unit that does not exist.
func mountUnits(paths []string) (names []string) {
	for _, path := range paths {
		for dir := path; dir != "/"; dir = filepath.Dir(dir) {
			names = append(names, unit.UnitNamePathEscape(dir)+".mount")
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
