package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
	"github.com/ostraka/ostraka/server/backup"
)

func backupCommand(p process, e *endpoint) *cobra.Command {
	var file string
	c := &cobra.Command{
		Use:   "backup [--file FILE]",
		Short: "Back up bucket settings, accounts, users and encryption keys",
		Long: `Prints a backup of the control plane, or writes it to a file that only you can read. The backup
contains buckets and their settings, accounts, users, policies, access keys and master keys. If
all drives are lost and you have no backup, you must recreate the users, and encrypted data is
unreadable.

The backup does not contain objects. To back up objects, see docs/operations/backup.md.

Warning: Anyone who has the backup can read and change all data. Store it securely.`,
		Example: `  ostraka admin backup --file /media/safe/ostraka.backup
  ostraka admin backup | age -r age1… > ostraka.backup.age`,
		Args: exactly(0, "backup takes no argument; use --file to specify the output file"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if e.inTheClear() {
				fmt.Fprintln(p.stderr, "ostraka: warning: all secrets of the deployment are sent unencrypted; use HTTPS, or run this command on the server")
			}
			var b admin.BackupFile
			if _, err := e.send(cmd.Context(), request{method: http.MethodPost, path: "backup"}, &b); err != nil {
				return err
			}
			if file != "" {
				return replaceFile(file, b.Backup)
			}
			if out, ok := unescaped(p.stdout).(*os.File); ok {
				// A file created by shell redirection may be readable by other users.
				if st, err := out.Stat(); err == nil && st.Mode().IsRegular() {
					if err := out.Chmod(0o600); err != nil {
						return errs.Wrap("admin", err)
					}
				}
			}
			_, err := io.WriteString(unescaped(p.stdout), b.Backup)
			return err
		},
	}
	c.Flags().StringVar(&file, "file", "", "write the backup to `FILE`, readable only by you")
	return c
}

func restoreCommand(p process, e *endpoint) *cobra.Command {
	var asJSON bool
	var drive string
	var q admin.RestoreRequest
	c := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore accounts, users, policies, keys and bucket settings from a backup",
		Long: `Restores FILE, created by "ostraka admin backup", into a running deployment. The deployment can be
new or partly damaged. The backup contains no objects; you can copy them into a new deployment
before or after this command. Existing items are kept unless you pass --overwrite. You can safely
repeat the command.

Encryption keys are never replaced, even with --overwrite. Instead, the backup's key material is
added to the existing keys. The command skips buckets, access keys and account aliases that now
belong to a different account. It lists the skipped items and still succeeds. --dry-run lists
every change by name.

The root credentials are restored only if you pass --root-keys. The previous root credentials
then remain valid for one hour.

A server does not start if none of its drives has a readable copy of the control plane (the
configuration that a backup contains). To recover, run this command with --drive on the server's
machine, as the server's user. The backup is copied to that drive and loaded at the next start.
Buckets and settings created after the backup are lost.`,
		Example: `  ostraka admin restore --dry-run /media/safe/ostraka.backup
  ostraka admin restore /media/safe/ostraka.backup
  sudo -u ostraka ostraka admin restore --drive /mnt/d1 /media/safe/ostraka.backup`,
		Args: exactly(1, "missing argument: backup file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			raw, err := secretfile.ReadText(args[0])
			if err != nil {
				return &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot read the backup", Err: err}
			}
			if drive != "" {
				return layBackup(p, drive, raw)
			}
			if e.inTheClear() {
				fmt.Fprintln(p.stderr, "ostraka: warning: all secrets in the backup are sent unencrypted; use HTTPS, or run this command on the server")
			}
			q.Backup = string(raw)
			return show(cmd, p, e, request{method: http.MethodPost, path: "restore", body: q}, asJSON, printRestored)
		},
	}
	fs := c.Flags()
	fs.StringVar(&drive, "drive", "", "copy the backup into this drive `DIRECTORY`; at its next start, the server recovers its lost configuration from that copy")
	fs.BoolVar(&q.Overwrite, "overwrite", false, "replace existing items with those from the backup")
	fs.BoolVar(&q.RootKeys, "root-keys", false, "also restore the root credentials")
	fs.BoolVar(&q.DryRun, "dry-run", false, "show the changes without making them")
	c.MarkFlagsMutuallyExclusive("drive", "overwrite")
	c.MarkFlagsMutuallyExclusive("drive", "root-keys")
	c.MarkFlagsMutuallyExclusive("drive", "dry-run")
	return jsonFlag(c, &asJSON)
}

func layBackup(p process, drive string, raw []byte) error {
	if _, err := os.Stat(filepath.Join(drive, disk.IdentityFile)); err != nil {
		return errs.E("admin", errs.NotFound, drive+" is not an Ostraka drive")
	}
	b, err := backup.Parse(raw)
	if err == nil {
		err = backup.Lay(drive, b)
	}
	if err == nil {
		_, err = fmt.Fprintln(p.stdout, "backup staged; the server will load it at its next start if no drive has a readable copy of the control plane")
	}
	return err
}

func printRestored(w io.Writer, a *admin.Restored) error {
	t := table(w)
	if a.DryRun {
		fmt.Fprintln(t, "dry run: nothing was changed")
	}
	fmt.Fprintf(t, "backup\tdeployment %s, created at %s\n", a.Store, a.Made)
	fmt.Fprintf(t, "buckets\t%d created, %d configured, %d unchanged\n", a.BucketsMade, a.BucketsConfigured, a.BucketsKept)
	fmt.Fprintf(t, "accounts and IAM\t%d documents restored, %d unchanged\n", a.Documents, a.DocumentsKept)
	fmt.Fprintf(t, "master keys\t%d\n", a.MasterKeys)
	if a.AccessKey != "" {
		fmt.Fprintf(t, "root keys\taccess key %s and its secret key\n", a.AccessKey)
	}
	if a.DryRun {
		for _, item := range a.Changes {
			fmt.Fprintf(t, "%s\t%s\n", item.Action, describeRestoreItem(item))
		}
	}
	for _, item := range a.Skipped {
		fmt.Fprintf(t, "SKIPPED\t%s: %s\n", describeRestoreItem(item), item.Reason)
	}
	return t.Flush()
}

func describeRestoreItem(item admin.RestoreItem) string {
	text := fmt.Sprintf("%s %q", item.Kind, item.Name)
	if item.Account != "" {
		text += " in account " + item.Account
	}
	return text
}
