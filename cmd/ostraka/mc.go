//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/server"
)

// mcUsage is both the help and the error for everything except `mc ready`.
const mcUsage = `this mc is part of Ostraka, and supports only "mc ready local" for health checks. ` +
	`To create buckets, pass --buckets NAME,... to the server or set OSTRAKA_BUCKETS. ` +
	`For other commands, run MinIO's own client, for example in a separate container`

// mcPoll is the time between the checks of `mc ready`.
const mcPoll = 250 * time.Millisecond

// mcCommand returns the commands of the program when it is started as mc. The compatibility image
// has a link of that name, because compose files for MinIO use `mc ready local` as a health check.
func mcCommand(p process) *cobra.Command {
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
	root.SetArgs(p.args)
	root.SetOut(p.stdout)
	root.SetErr(p.stderr)
	root.SetFlagErrorFunc(func(*cobra.Command, error) error { return unsupported })
	quiet := root.PersistentFlags().BoolP("quiet", "q", false, "print only errors")
	root.PersistentFlags().Bool("insecure", true, "skip certificate verification; always on, because the check sends no credentials")
	root.AddCommand(&cobra.Command{
		Use:   "ready ALIAS",
		Short: "Wait until the server is ready",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return unsupported
			}
			alias := strings.TrimSuffix(args[0], "/")
			address, secure, err := mcTarget(p, alias)
			if err != nil {
				return err
			}
			if err := waitUntilReady(cmd.Context(), p, address, secure, *quiet); err != nil || *quiet {
				return err
			}
			_, err = fmt.Fprintf(p.stdout, "The cluster '%s' is ready\n", alias) // Scripts search for this text.
			return err
		},
	})
	return root
}

// mcTarget returns the server of an alias. As in MinIO's client, MC_HOST_ALIAS defines an alias.
func mcTarget(p process, alias string) (address string, secure bool, err error) {
	name := "MC_HOST_" + alias
	value := p.getenv(name)
	switch {
	case value == "" && alias == "local":
		return config.Probe(config.Sources{Environ: p.environ, Read: os.ReadFile})
	case value == "":
		return "", false, errs.E("mc", errs.Invalid, fmt.Sprintf("unknown alias %q; use \"mc ready local\", or set %s to the server's URL", alias, name))
	}
	// The credentials are not needed, and can contain characters that are invalid in a URL.
	scheme, rest, _ := strings.Cut(value, "://")
	u, err := url.Parse(scheme + "://" + rest[strings.LastIndex(rest, "@")+1:])
	if err != nil || u.Hostname() == "" || scheme != "http" && scheme != "https" {
		return "", false, errs.E("mc", errs.Invalid, name+" must be a URL, such as http://localhost:9000")
	}
	if u.Port() == "" {
		return net.JoinHostPort(u.Hostname(), map[string]string{"http": "80", "https": "443"}[scheme]), scheme == "https", nil
	}
	return u.Host, scheme == "https", nil
}

// waitUntilReady polls a server until it is ready or ctx is done. It prints each new reason for the
// wait, which container engines keep in the log of the health check.
func waitUntilReady(ctx context.Context, p process, address string, secure, quiet bool) error {
	for last := ""; ; {
		attempt, cancel := context.WithTimeout(ctx, healthWithin)
		_, err := askHealth(attempt, address, secure, server.ReadyPath)
		cancel()
		if !errs.Is(err, errs.Unavailable) {
			return err
		}
		if reason := errs.Public(err); reason != last && !quiet {
			fmt.Fprintln(p.stderr, "waiting:", reason)
			last = reason
		}
		if !retry.Sleep(ctx, mcPoll) {
			return err
		}
	}
}
