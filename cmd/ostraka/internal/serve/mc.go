//go:build linux || darwin

package serve

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/server/frontend"
)

// mcUsage is both the help and the error for unsupported commands.
const mcUsage = `this mc is part of Ostraka, and supports only "mc ready", "mc alias set" and "mc mb". ` +
	`To create a public bucket, pass --buckets NAME:public to the server or set OSTRAKA_BUCKETS. ` +
	`For users, policies and bucket settings, give the server a declared state with --apply. ` +
	`For other commands, run MinIO's own client`

// mcPoll is the time between the checks of `mc ready`.
const mcPoll = 250 * time.Millisecond

// MCCommand returns the commands of the program when it is started as mc. The compatibility image
// has a link of that name, because compose files for MinIO use `mc ready local` as a health check.
func MCCommand(p cli.Process) *cobra.Command {
	unsupported := errs.E("mc", errs.Invalid, mcUsage)
	root := &cobra.Command{
		Use:           "mc",
		Long:          mcUsage,
		Args:          cobra.ArbitraryArgs,
		RunE:          func(*cobra.Command, []string) error { return unsupported },
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetArgs(p.Args)
	root.SetOut(p.Stdout)
	root.SetErr(p.Stderr)
	root.SetFlagErrorFunc(func(*cobra.Command, error) error { return unsupported })
	s := &mcSession{p: p}
	root.PersistentFlags().BoolVarP(&s.quiet, "quiet", "q", false, "print only errors")
	root.PersistentFlags().BoolVar(&s.insecure, "insecure", false, "skip certificate verification; a readiness check never verifies, because it sends no credentials")
	root.PersistentFlags().StringVarP(&s.configDir, "config-dir", "C", "", "`DIRECTORY` for aliases (default: ~/.mc)")
	root.PersistentFlags().Bool("no-color", true, "print no colors; always on")
	parent := func(name string, child *cobra.Command) *cobra.Command {
		c := &cobra.Command{Use: name, RunE: root.RunE}
		c.AddCommand(child)
		return c
	}
	root.AddCommand(s.makeBucketCommand(), parent("alias", s.setAliasCommand("set")), parent("config", parent("host", s.setAliasCommand("add"))))
	root.AddCommand(&cobra.Command{
		Use:   "ready ALIAS",
		Short: "Wait until the server is ready",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return unsupported
			}
			alias := strings.TrimSuffix(args[0], "/")
			address, secure, err := s.readyTarget(alias)
			if err != nil {
				return err
			}
			if err := waitUntilReady(cmd.Context(), p, address, secure, s.quiet); err != nil || s.quiet {
				return err
			}
			_, err = fmt.Fprintf(p.Stdout, "The cluster '%s' is ready\n", alias) // Scripts search for this text.
			return err
		},
	})
	return root
}

// readyTarget returns the server of an alias.
func (s *mcSession) readyTarget(name string) (address string, secure bool, err error) {
	a, err := s.alias(name)
	switch {
	case err != nil:
		return "", false, err
	case a == nil && name == "local":
		return config.Probe(config.Sources{Environ: s.p.Environ, Read: os.ReadFile})
	case a == nil:
		return "", false, errs.E("mc", errs.Invalid, fmt.Sprintf(`unknown alias %q; use "mc ready local", or set MC_HOST_%s to the server's URL`, name, name))
	}
	u, err := a.parse()
	if err != nil {
		return "", false, err
	}
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	return net.JoinHostPort(u.Hostname(), port), u.Scheme == "https", nil
}

// waitUntilReady polls a server until it is ready or ctx is done. It prints each new reason for the
// wait, which container engines keep in the log of the health check.
func waitUntilReady(ctx context.Context, p cli.Process, address string, secure, quiet bool) error {
	for last := ""; ; {
		attempt, cancel := context.WithTimeout(ctx, healthWithin)
		_, err := fetchHealth(attempt, address, secure, frontend.ReadyPath)
		cancel()
		if !errs.Is(err, errs.Unavailable) {
			return err
		}
		if reason := errs.Public(err); reason != last && !quiet {
			fmt.Fprintln(p.Stderr, "waiting:", reason)
			last = reason
		}
		if !retry.Sleep(ctx, mcPoll) {
			return err
		}
	}
}
