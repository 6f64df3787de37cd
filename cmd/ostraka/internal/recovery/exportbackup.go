//go:build linux || darwin

package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/recovery/backup"
	"github.com/ostraka/ostraka/recovery/stateexport"
)

const (
	stateFileName = "state.yaml"
	// incompleteName is a file that marks the other files of its directory as an unfinished export.
	incompleteName = "export-backup.incomplete"
)

// ExportBackupCommand returns `ostraka export-backup`.
func ExportBackupCommand(p cli.Process) *cobra.Command {
	var identity string
	c := &cobra.Command{
		Use:   "export-backup BACKUP DIRECTORY",
		Short: "Convert a configuration backup into a state file with its secrets",
		Long: `Converts BACKUP, created by "ostraka admin backup", into DIRECTORY/state.yaml. It needs no server.
The file lists the accounts, users, policies and bucket settings. Each secret of an access key or a
notification target is in its own file in DIRECTORY/secrets, which only you can read.

DIRECTORY must be new or empty, or contain an interrupted export. The command exits with 1 if the
state file lacks a secret. It does not export passwords, the root credentials, encryption keys, or
the secret keys of remotes.

Warning: The secrets are in plain text. Delete the directory when you no longer need it.`,
		Example: `  ostraka export-backup ostraka.backup exported
  ostraka export-backup --identity key.txt ostraka.backup.age exported`,
		Args: cli.Exactly(2, "specify the backup file and a new directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			saved, err := backup.Load(args[0], identity)
			if err != nil {
				return err
			}
			archive, err := stateexport.Export(cmd.Context(), saved)
			if err != nil {
				return err
			}
			if err := writeArchive(cmd.Context(), p, args[1], archive); err != nil {
				return err
			}

			fmt.Fprintf(p.Stdout, "wrote %s with the configuration as of %s; number of secret files: %d\n",
				filepath.Join(args[1], stateFileName), saved.Made.Format(time.RFC3339), len(archive.Secrets))
			if len(archive.Problems) > 0 {
				return errs.E("export-backup", errs.Corrupt, "the state file lacks some secrets: "+strings.Join(archive.Problems, "; "))
			}
			return nil
		},
	}
	c.Flags().StringVar(&identity, "identity", "", IdentityUsage)
	return c
}

// writeArchive writes an archive to a new or empty directory, or replaces an unfinished export. If it
// fails or is canceled, it removes the secrets that it has written.
func writeArchive(ctx context.Context, p cli.Process, directory string, archive *declare.Archive) error {
	failed := func(err error) error {
		return &errs.Error{Op: "export-backup", Kind: errs.Invalid, Msg: "cannot write to " + directory, Err: err}
	}
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return failed(err)
	}
	entries, err := os.ReadDir(directory)
	if err != nil {
		return failed(err)
	}
	isUnfinished := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == incompleteName })
	if len(entries) > 0 && !isUnfinished {
		return errs.E("export-backup", errs.Invalid, directory+" is not empty: specify a new directory")
	}

	if err := removeExport(directory); err != nil {
		return failed(err)
	}
	if err := writeExport(ctx, p, directory, archive); err != nil {
		return failed(errors.Join(err, removeExport(directory)))
	}
	return nil
}

// writeExport writes the state file after the secrets, so that its presence proves that they are complete.
func writeExport(ctx context.Context, p cli.Process, directory string, archive *declare.Archive) error {
	marker := filepath.Join(directory, incompleteName)
	if err := os.WriteFile(marker, nil, 0o600); err != nil {
		return err
	}
	if err := vfsx.SyncParent(marker); err != nil {
		return err
	}

	secrets := filepath.Join(directory, declare.SecretsDirectory)
	if err := os.Mkdir(secrets, 0o700); err != nil {
		return err
	}
	for name, secret := range archive.Secrets {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := vfsx.ReplacePrivate(filepath.Join(secrets, name), secret); err != nil {
			return err
		}
	}
	if err := cli.ReplaceFile(p, filepath.Join(directory, stateFileName), string(archive.State)); err != nil {
		return err
	}
	return os.Remove(marker) // This is the commit point.
}

// removeExport removes the files of an unfinished export, and its marker last.
func removeExport(directory string) error {
	for _, name := range []string{stateFileName, stateFileName + ".new", declare.SecretsDirectory, incompleteName} {
		if err := os.RemoveAll(filepath.Join(directory, name)); err != nil {
			return err
		}
	}
	return nil
}
