//go:build linux || darwin

package serve

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/server/frontend"
)

// healthWithin is the default timeout of `ostraka health`.
const healthWithin = 5 * time.Second

// HealthCommand returns `ostraka health`.
func HealthCommand(p cli.Process) *cobra.Command {
	var live bool
	within := healthWithin
	c := &cobra.Command{
		Use:   "health",
		Short: "Check whether the local server is ready",
		Long: `Checks the local server's readiness. Exits with code 0 if the server is ready, and with code 1
if it is not ready or does not respond. Use it as a container health check. A ready server can still
have problems, which "ostraka doctor" lists.

The command reads the same environment variables and --config file as the server. If you pass
--address or --tls-cert to the server as flags, pass them to this command too.`,
		Example: `  HEALTHCHECK CMD ["ostraka", "health"]`,
		Args:    cobra.NoArgs,
	}
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		address, secure, err := config.Probe(config.Sources{Flags: cmd.Flags(), Environ: p.Environ, Read: os.ReadFile})
		if err != nil {
			return err
		}
		path := frontend.ReadyPath
		if live {
			path = frontend.LivePath
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), within)
		defer cancel()
		said, err := fetchHealth(ctx, address, secure, path)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(p.Stdout, said)
		return err
	}
	f := c.Flags()
	f.String("address", "", "`HOST:PORT` of the server")
	f.String("config", "", "the server's YAML configuration `FILE`")
	f.String("tls-cert", "", "the server's certificate `FILE`; if set, the check uses HTTPS")
	f.BoolVar(&live, "live", false, "check only that the process responds (liveness)")
	f.Var(duration.NewFlag(&within), "timeout", "`TIME` to wait for a response")
	return c
}

// fetchHealth queries a local server and returns its status if it is healthy. It does not verify
// the certificate, which is issued for the server's public names. The request contains no secrets.
func fetchHealth(ctx context.Context, address string, secure bool, path string) (string, error) {
	const op = "health"
	at, err := cli.LocalDialAddress(address)
	if err != nil {
		return "", errs.Wrap(op, err)
	}
	scheme := "http"
	if secure {
		scheme = "https"
	}
	url := scheme + "://" + at + path
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", errs.As(op, errs.Invalid, err)
	}
	unverified := &tls.Config{InsecureSkipVerify: true} // See the function comment.
	tr := outbound.NewTransport(outbound.Options{TLS: unverified, HTTP1: true})
	tr.DisableKeepAlives = true
	resp, err := tr.RoundTrip(r)
	if err != nil {
		return "", &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "no server is responding at " + url, Err: err}
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if err != nil {
		return "", &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "the response from " + url + " was interrupted", Err: err}
	}
	var a adminapi.Readiness
	if json.Unmarshal(raw, &a) != nil || a.Status == "" {
		return "", errs.E(op, errs.Unavailable, "the server at "+url+" is not Ostraka: "+resp.Status)
	}
	if resp.StatusCode != http.StatusOK {
		said := a.Status
		if a.Reason != "" {
			said += ": " + a.Reason
		}
		return "", errs.E(op, errs.Unavailable, said)
	}
	return a.Status, nil
}
