package recovery

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/recovery/backup"
)

func backupCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var file string
	var asJSON bool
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
		Args: cli.Exactly(0, "backup takes no argument; use --file to specify the output file"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if e.InTheClear() {
				fmt.Fprintln(p.Stderr, "ostraka: warning: all secrets of the deployment are sent unencrypted; use HTTPS, or run this command on the server")
			}
			var b adminapi.BackupFile
			if _, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "backup"}, &b); err != nil {
				return err
			}
			if file != "" {
				if err := cli.ReplaceFile(p, file, b.Backup); err != nil || !asJSON {
					return err
				}
				return cli.PrintWrittenFile(p.Stdout, file, b.Backup)
			}
			if out, ok := cli.Unescaped(p.Stdout).(*os.File); ok {
				if err := cli.RestrictOutput(p, out); err != nil {
					return err
				}
			}
			if asJSON {
				return json.NewEncoder(p.Stdout).Encode(b)
			}
			_, err := io.WriteString(cli.Unescaped(p.Stdout), b.Backup)
			return err
		},
	}
	c.Flags().StringVar(&file, "file", "", "write the backup to `FILE`, readable only by you")
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response as JSON or, with --file, the file's path and size")
	return c
}

func restoreCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var staging stagedRestore
	var identity string
	var q adminapi.RestoreRequest
	c := &cobra.Command{
		Use:   "restore [FILE]",
		Short: "Restore accounts, users, policies, keys and bucket settings from a backup",
		Long: `Restores FILE, created by "ostraka admin backup", into a running deployment. The deployment can be
new or partly damaged. The backup contains no objects; you can copy them into a new deployment
before or after this command. Existing items are kept unless you pass --overwrite. You can safely
repeat the command.

Encryption keys are never replaced, even with --overwrite. Instead, the backup's key material is
added to the existing keys. The command skips buckets, access keys and account aliases that now
belong to a different account. Revoked access keys stay revoked, and a deleted one returns inactive.
With --overwrite, the users and accounts in the backup lose the access keys that are newer than it.

The command lists every change, and every item that was skipped or still differs from the backup.
If there is such an item, it exits with 3, unless you pass --dry-run.

The root credentials are restored only if you pass --root-keys. The previous root credentials
then remain valid for one hour.

A server does not start if none of its drives has a readable copy of the control plane (the
configuration that a backup contains). To recover, run this command with --drive on the server's
machine, as the server's user, while all nodes are stopped. At its next start, the server combines
FILE with the newest recovery file on its drives, which has the current layout, buckets and keys.
Without FILE, users and bucket policies are lost. Buckets whose access settings may be outdated
are private until you run "ostraka admin paused resume --open". See docs/operations/backup.md.`,
		Example: `  ostraka admin restore --dry-run /media/safe/ostraka.backup
  ostraka admin restore /media/safe/ostraka.backup
  sudo -u ostraka ostraka admin restore --drive /mnt/d1 /media/safe/ostraka.backup`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case staging.drive == "" && (staging.replace || staging.acceptRisks || len(staging.recoveryFiles) > 0):
				return errs.E("admin", errs.Invalid, "--accept-upgrade-risks, --replace and --recovery-file require --drive")
			case staging.drive != "" && identity == "" && len(args) == 0:
				return nil
			}
			return cli.Exactly(1, "missing argument: backup file")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if staging.drive != "" {
				return staging.stage(p, args, identity)
			}
			raw, err := backup.ReadFile(args[0], identity)
			if err != nil {
				return err
			}
			if e.InTheClear() {
				fmt.Fprintln(p.Stderr, "ostraka: warning: all secrets in the backup are sent unencrypted; use HTTPS, or run this command on the server")
			}
			q.Backup = string(raw)
			var result adminapi.Restored
			request := cli.Request{Method: http.MethodPost, Path: "restore", Body: q}
			if err := cli.ShowResult(cmd, p, e, request, asJSON, printRestored, &result); err != nil {
				return err
			}
			return checkRestored(&result)
		},
	}
	fs := c.Flags()
	fs.StringVar(&staging.drive, "drive", "", "stage the restore in this drive `DIRECTORY`; at its next start, the server recovers its lost control plane")
	fs.BoolVar(&staging.replace, "replace", false, "with --drive, replace an existing control plane, and keep a copy of it on the drive")
	fs.StringArrayVar(&staging.recoveryFiles, "recovery-file", nil, "with --drive, also use this `FILE` (ostraka.recovery) from another node; can be repeated")
	fs.BoolVar(&staging.acceptRisks, "accept-upgrade-risks", false, "with --drive, "+acceptRisksUsage)
	fs.StringVar(&identity, "identity", "", IdentityUsage)
	fs.BoolVar(&q.Overwrite, "overwrite", false, "replace existing items with those from the backup")
	fs.BoolVar(&q.RootKeys, "root-keys", false, "also restore the root credentials")
	fs.BoolVar(&q.DryRun, "dry-run", false, "show the changes without making them")
	c.MarkFlagsMutuallyExclusive("drive", "overwrite")
	c.MarkFlagsMutuallyExclusive("drive", "root-keys")
	c.MarkFlagsMutuallyExclusive("drive", "dry-run")
	return cli.JSONFlag(c, &asJSON)
}

// IdentityUsage is the help text of the flag that names the key of an encrypted backup.
const IdentityUsage = "`FILE` with the age private key, if the backup is encrypted"

const acceptRisksUsage = "raise the cluster version of an old store even if that extends retentions, or lets policies allow replicas"

// stagedRestore holds the flags of restore --drive.
type stagedRestore struct {
	drive         string
	recoveryFiles []string
	replace       bool
	acceptRisks   bool
}

// stage writes the restore to the drive. args holds the path of the backup, if there is one.
func (s *stagedRestore) stage(p cli.Process, args []string, identity string) (err error) {
	s.drive = disk.ResolvePath(s.drive)
	id := disk.Inspect(vfs.Default, s.drive).Identity
	if id == nil {
		return errs.E("admin", errs.NotFound, s.drive+" is not an Ostraka drive, or you cannot read it")
	}
	if id.Retired != "" {
		return errs.E("admin", errs.Precondition, s.drive+" is retired, so the server does not open it; use another drive, or `ostraka salvage`")
	}
	q := backup.Request{Replace: s.replace, AcceptRisks: s.acceptRisks, Files: make([]*backup.Recovery, len(s.recoveryFiles))}
	if len(args) > 0 {
		if q.Backup, err = backup.Load(args[0], identity); err != nil {
			return err
		}
	}
	for i, path := range s.recoveryFiles {
		raw, err := os.ReadFile(path)
		if err == nil {
			q.Files[i], err = backup.ParseRecovery(raw)
		}
		if err != nil {
			return &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot read " + path, Err: err}
		}
	}
	if err := q.Check(id.Cluster); err != nil {
		return err
	}
	if err := q.CheckRisks(nil, nil); err != nil { // The server also checks the contents of its drives.
		return err
	}
	if err := q.Stage(s.drive); err != nil {
		return err
	}
	text := "restore staged; the server will perform it at its next start if no drive has a readable copy of the control plane"
	if s.replace {
		text = "restore staged; the server will replace its control plane at its next start"
	}
	_, err = fmt.Fprintln(p.Stdout, text)
	return err
}

// checkRestored returns an error of kind Precondition if a restore has left differences from the backup.
func checkRestored(a *adminapi.Restored) error {
	differences := len(a.Skipped) + len(a.Kept)
	if differences == 0 || a.DryRun {
		return nil
	}
	return errs.E("admin", errs.Precondition, fmt.Sprintf("the deployment still differs from the backup; review the skipped and kept items (%d)", differences))
}

func printRestored(w io.Writer, a *adminapi.Restored) error {
	t := cli.Table(w)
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
	for _, item := range a.Changes {
		fmt.Fprintf(t, "%s\t%s\n", item.Action, describeRestoreItem(item))
	}
	for _, item := range a.Kept {
		fmt.Fprintf(t, "KEPT\t%s: %s\n", describeRestoreItem(item), item.Reason)
	}
	for _, item := range a.Skipped {
		fmt.Fprintf(t, "SKIPPED\t%s: %s\n", describeRestoreItem(item), item.Reason)
	}
	if slices.ContainsFunc(a.Changes, isPause) {
		fmt.Fprintln(t, "PAUSED\tthe replication, notification and lifecycle rules of some buckets wait for your review; run `ostraka admin paused list`")
	}
	return t.Flush()
}

func isPause(item adminapi.RestoreItem) bool {
	return item.Kind == "bucket setting" && strings.HasSuffix(item.Name, "/"+bucket.PausedDocument)
}

func describeRestoreItem(item adminapi.RestoreItem) string {
	text := fmt.Sprintf("%s %q", item.Kind, item.Name)
	if item.Account != "" {
		text += " in account " + item.Account
	}
	return text
}
