package monitor

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func profileCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var file string
	var seconds int
	c := &cobra.Command{
		Use:   "profile cpu|heap|allocs|goroutine|mutex|block",
		Short: "Capture a CPU, memory, goroutine or contention profile for go tool pprof",
		Long: `Captures a profile of the server at --endpoint, and writes it to a file for "go tool pprof". The
profile contains function names but no stored data. The cpu, mutex and block profiles are sampled for
several seconds, which adds little load. Mutex and block profiles include earlier recordings.`,
		Example: `  ostraka admin profile cpu --seconds 30
  go tool pprof -top cpu.pprof`,
		Args: cli.Exactly(1, "missing argument: cpu, heap, allocs, goroutine, mutex or block"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q := url.Values{"kind": {args[0]}}
			if cmd.Flags().Changed("seconds") {
				q.Set("seconds", strconv.Itoa(seconds))
			}
			var a adminapi.Profile
			if _, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodGet, Path: "profile", Query: q}, &a); err != nil {
				return err
			}
			if file == "" {
				file = a.Kind + ".pprof"
			}
			if err := os.WriteFile(file, a.Data, 0o600); err != nil {
				return &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot write the profile to " + file, Err: err}
			}
			_, err := fmt.Fprintln(p.Stdout, file)
			return err
		},
	}
	c.Flags().StringVar(&file, "file", "", "write the profile to `FILE` (default: named after its kind, such as cpu.pprof)")
	c.Flags().IntVar(&seconds, "seconds", 10, "duration of a cpu, mutex or block profile in `SECONDS`, at most 60")
	return c
}
