// Package commands assembles the commands of the other packages into one tree, and runs a command
// line. It adds the features that apply to all commands: help sections, value checks, shell
// completion, man pages and exit codes.
//
// Tests that run whole command lines belong here, so that few test binaries link the whole program.
package commands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/monitor"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/serve"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// Root returns the tree of all commands, set up to execute p.Args.
func Root(p cli.Process) *cobra.Command {
	root := &cobra.Command{
		Use:   "ostraka",
		Short: "An S3-compatible, erasure-coded object store",
		Long: `Ostraka is an S3-compatible object store. It splits objects into erasure-coded shards and
spreads them across drives, so that data survives drive failures. A drive is a directory,
normally the mount point of one disk.

To get started, run "ostraka server --help".

To check a deployment, run "ostraka doctor" for its problems, and "ostraka admin info" for its
capacity and redundancy. You need the other checks only for details:

  health             Readiness of the local server, for a container's health check
  admin status       Whether the node that you query accepts reads and writes
  admin drive list   The number, state and device of each drive, such as before a replacement
  admin heal status  The progress of repairs, rebuilds and integrity checks

After a failure, run "ostraka doctor" first. Each recovery command is for one situation:

  admin rewind       Objects were deleted or overwritten in a versioned bucket.
  admin restore      Users, keys or settings were deleted, or no drive has the control plane.
  admin recover      The server runs, but most of the control plane's voters are permanently lost.
  repair             A metadata database is damaged, and the other drives cannot make up for it.
  salvage            The server cannot start, or too many drives are lost. It copies the objects out.`,
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       p.Version,
	}
	root.SetArgs(p.Args)
	root.SetOut(p.Stdout)
	root.SetErr(p.Stderr)
	root.SetFlagErrorFunc(cli.FlagError)
	servers := serverCommands(p)
	tools := slices.DeleteFunc(slices.Clone(servers), runsServer)
	addSection(root, "Run a server", slices.DeleteFunc(servers, func(c *cobra.Command) bool { return !runsServer(c) })...)
	var e cli.Endpoint
	addSection(root, "Manage and repair", append(tools, adminCommand(p, &e), monitor.DoctorCommand(p))...)
	root.AddCommand(monitor.BenchCommand(p), versionCommand(p), manCommand(p))
	addValueChecks(root, p.Args)
	addCompletions(root, p, &e)
	return root
}

func runsServer(c *cobra.Command) bool {
	return slices.Contains([]string{"server", "gateway", "node"}, c.Name())
}

// Run executes one command line and returns its exit code: 0 for success, 1 for a failure, 2 for an
// invalid command line or configuration or a missing item, 3 for a failed precondition, and 4 if
// the user canceled the command.
func Run(ctx context.Context, p cli.Process) int {
	p.Stdout, p.Stderr = cli.Escaped(p.Stdout), cli.Escaped(p.Stderr)
	p.Args = serve.TranslateMinIOArgs(p)
	root := Root
	if p.Name == "mc" {
		root = mcCommand
	}
	c, err := root(p).ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	if _, _, unknown := c.Find(p.Args); !c.HasParent() && unknown != nil {
		if i := slices.IndexFunc(p.Args, func(arg string) bool { return !strings.HasPrefix(arg, "-") }); i >= 0 {
			err = errors.New(cli.UnknownCommand(c, p.Args[i]))
		}
	}
	err = cli.WithUser(err)
	if runsServer(c) { // A blocked standard error must not keep the process from exiting.
		stderr := serve.NewOutput(p.Stderr, func(uint64) {})
		defer stderr.Flush()
		toJournal := serve.IsJournal(p, p.Stderr)
		p.Stderr = stderr
		if toJournal {
			p.Stderr = serve.WithPriority(stderr, slog.LevelError)
		}
	}
	if c.Flags().Lookup("log-format") != nil && config.LogFormat(config.Sources{Flags: c.Flags(), Environ: p.Environ, Read: os.ReadFile, Args: p.Args}) == "json" {
		slog.New(slog.NewJSONHandler(p.Stderr, nil)).Error(adminapi.Explain(err), "kind", errs.KindOf(err).String())
	} else {
		printError(p.Stderr, err, cli.WantsJSON(c, p.Args))
	}
	switch errs.KindOf(err) {
	case errs.Invalid, errs.NotFound:
		return 2
	case errs.Precondition:
		return 3
	case errs.Canceled:
		return 4
	}
	return 1
}

// printError prints the reason for a failure, as text or in the JSON error format of the admin API.
// Callers pass stderr, because stdout is reserved for results.
func printError(w io.Writer, err error, asJSON bool) {
	if !asJSON {
		fmt.Fprintln(w, "ostraka:", adminapi.Explain(err))
		return
	}
	var f adminapi.Failure
	f.Error.Kind, f.Error.Message = errs.KindOf(err).String(), adminapi.Explain(err)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	if err := e.Encode(f); err != nil {
		fmt.Fprintln(w, "ostraka:", f.Error.Message)
	}
}

func versionCommand(p cli.Process) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if asJSON {
				fields := map[string]string{"version": p.Version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH}
				return json.NewEncoder(p.Stdout).Encode(fields)
			}
			_, err := fmt.Fprintf(p.Stdout, "ostraka %s %s %s/%s\n", p.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
			return err
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print the version, the Go version, the operating system and the architecture as JSON")
	return c
}
