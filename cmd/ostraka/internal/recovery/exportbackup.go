//go:build linux || darwin

package recovery

import (
	"fmt"
	"os"
	"path/filepath"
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

const stateFileName = "state.yaml"

// ExportBackupCommand returns `ostraka export-backup`.
func ExportBackupCommand(p cli.Process) *cobra.Command {
	var identity string
	c := &cobra.Command{
		Use:   "export-backup BACKUP DIRECTORY",
		Short: "Convert a configuration backup into a state file with its secrets",
		Long: `Converts BACKUP, created by "ostraka admin backup", into DIRECTORY/state.yaml. It needs no server.
The file lists the accounts, users, policies and bucket settings. Each secret of an access key or a
notification target is in its own file in DIRECTORY/secrets, which only you can read.

DIRECTORY must be new or empty. The command exits with 1 if the state file lacks a secret. It does
not export passwords, the root credentials, encryption keys, or the secret keys of remotes.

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
			if err := writeArchive(p, args[1], archive); err != nil {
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

// writeArchive writes an archive to a new or empty directory. It writes the state file last, so that
// its presence proves that the secret files are complete.
func writeArchive(p cli.Process, directory string, archive *declare.Archive) error {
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
	if len(entries) > 0 {
		return errs.E("export-backup", errs.Invalid, directory+" is not empty: specify a new directory")
	}

	secrets := filepath.Join(directory, declare.SecretsDirectory)
	if err := os.Mkdir(secrets, 0o700); err != nil {
		return failed(err)
	}
	for name, secret := range archive.Secrets {
		if err := vfsx.ReplacePrivate(filepath.Join(secrets, name), secret); err != nil {
			return failed(err)
		}
	}
	return cli.ReplaceFile(p, filepath.Join(directory, stateFileName), string(archive.State))
}
