package commands

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file groups the commands in help texts, and points to other tools for their tasks.

// addSection adds commands to c, and lists them under one heading in c's help.
func addSection(c *cobra.Command, title string, commands ...*cobra.Command) {
	if slices.ContainsFunc(commands, (*cobra.Command).IsAvailableCommand) {
		c.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, sub := range commands {
			sub.GroupID = title
		}
	}
	c.AddCommand(commands...)
}

// signposts returns hidden commands for the tasks that belong to S3 and IAM clients. They only name
// the right tool.
func signposts() []*cobra.Command {
	signpost := func(text string, names ...string) *cobra.Command {
		fail := func(*cobra.Command, []string) error { return errs.E("admin", errs.Invalid, text) }
		// Args runs before the search for credentials.
		return &cobra.Command{Use: names[0], Aliases: names[1:], Long: text, Hidden: true, DisableFlagParsing: true, Args: fail, RunE: fail}
	}
	const others = "\nYou can also use the web console, or declare them in a file for `ostraka admin apply`. See "
	return []*cobra.Command{
		signpost("to give an application a key for one bucket, run `ostraka admin app-key USER BUCKET`.\n"+
			"To list, rotate or revoke access keys, run `ostraka admin access-key`.\n"+
			"Otherwise, manage users, groups and policies with an IAM client, for example:\n"+
			"  aws --endpoint-url URL iam create-user --user-name NAME"+others+"docs/guides/users-and-policies.md.",
			"user", "users", "group", "groups", "policy", "policies", "role", "roles", "accesskey"),
		signpost("manage buckets with an S3 client, for example:\n"+
			"  aws --endpoint-url URL s3 mb s3://NAME"+others+"docs/guides/clients.md.",
			"bucket", "buckets", "mb", "rb"),
	}
}
