package commands

import (
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/accounts"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/buckets"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/drives"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/monitor"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/recovery"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/replication"
)

func adminCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := cli.Group("admin", "Inspect and manage a running server or cluster", signposts()...)
	addSection(c, "Monitor", monitor.AdminCommands(p, e)...)
	addSection(c, "Drives and nodes", drives.AdminCommands(p, e)...)
	addSection(c, "Buckets and objects", buckets.AdminCommands(p, e)...)
	addSection(c, "Accounts, keys and limits", accounts.AdminCommands(p, e)...)
	addSection(c, "Replication and migration", replication.AdminCommands(p, e)...)
	addSection(c, "Backup and recovery", recovery.AdminCommands(p, e)...)
	c.Long = `To check a deployment, run "ostraka doctor" and "ostraka admin info". "ostraka --help" says when you
need the other checks, and which command recovers from which failure.

The admin commands call the admin API of a running server. They sign requests with the root
credentials, or with the credentials of an IAM user or role whose policies allow the required
admin actions. Most commands accept --json, which prints the server's response as described in
docs/reference/admin-api.md. Long operations accept --wait, which shows their progress until they
finish.

A bucket can be written as BUCKET or s3://BUCKET, and an object as BUCKET/KEY or s3://BUCKET/KEY.
An empty time, size or name is an error, and so is repeating a filter that takes one value. An
empty --prefix, such as from an unset shell variable, selects the whole bucket and prints a note.

While a bucket has a strict undo window, the commands that can destroy data or admit a node must
run on a server, as a user who can read its drives. If the server has no configuration file, pass
one of its drives as --server-drive.

To give an application a key for one bucket, run "ostraka admin app-key". To list, rotate or revoke
keys, run "ostraka admin access-key". To create other users, and buckets, use an IAM or S3 client,
the web console, or "ostraka admin apply".

Exit codes:

  0  Success.
  1  The operation failed.
  2  The command line is invalid, or refers to something that does not exist.
  3  A safety check or precondition failed. Some commands accept --force to override it.
  4  You canceled the command. Work that has already started continues on the server.`
	c.Example = `  eval "$(ostraka admin keys /mnt/d1)"
  ostraka doctor
  ostraka admin info
  ostraka admin drive replace /mnt/d3
  ostraka admin heal status --watch`
	e.Flags(c, p)
	c.PersistentFlags().StringVar(&e.ServerDrive, "server-drive", "", "`PATH` of a drive of the local server, to prove access to that server "+
		"(OSTRAKA_SERVER_DRIVE; default: the drives in its configuration)")
	return c
}
