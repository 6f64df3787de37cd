package monitor

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
)

// DoctorTimeout limits the request for a diagnosis. It allows for the safety check.
const DoctorTimeout = 3 * time.Minute

// DoctorCommand returns `ostraka doctor`.
func DoctorCommand(p cli.Process) *cobra.Command {
	var e cli.Endpoint
	var asJSON, quiet bool
	var metadataDirs []string
	c := &cobra.Command{
		Use:   "doctor [flags] [DRIVE...]",
		Short: "Find what is wrong, and print the next command",
		Long: `Lists the problems of a deployment in the order in which to resolve them. Follow the first finding,
and then run the command again. The doctor only advises, and changes nothing.

Without arguments, it queries a running server, like "ostraka admin". If the server does not start,
pass its drives instead. A drive that you do not pass is never assumed to be lost.

If the advice depends on something that only you know, a finding has several branches. Follow the
first one that applies. Replace the placeholders in capitals, such as NEW_DRIVE. With --json, each
command is an argument list.

The exit code is 1 if something needs attention, which includes an unreachable server. It is 2 if the
server rejects your credentials, or if they lack the permission. docs/operations/recovery.md explains
each finding.`,
		Example: "  ostraka doctor\n  ostraka doctor '/mnt/d{1...4}'",
		RunE: func(cmd *cobra.Command, drives []string) (err error) {
			var d *doctor.Diagnosis
			switch {
			case len(drives) > 0 && cmd.Flags().Changed("endpoint"):
				return errs.E("doctor", errs.Invalid, "specify either drives or --endpoint")
			case len(drives) > 0:
				if drives, err = config.ExpandAll(drives); err == nil {
					d, err = diagnoseDrives(cmd.Context(), cli.DriveDirs(drives), metadataDirs)
				}
			case len(metadataDirs) > 0:
				return errs.E("doctor", errs.Invalid, "--metadata-dir requires drives as arguments")
			default:
				d, err = diagnoseServer(cmd, &e)
			}
			if err != nil || quiet && !d.NeedsAttention {
				return err
			}
			if asJSON {
				out := json.NewEncoder(p.Stdout)
				out.SetIndent("", "  ")
				err = out.Encode(d)
			} else {
				_, err = io.WriteString(p.Stdout, formatDiagnosis(d))
			}
			if err == nil && d.NeedsAttention {
				err = errs.E("doctor", errs.Unavailable, "the deployment needs attention")
			}
			return err
		},
	}
	e.Flags(c, p)
	connect := c.PersistentPreRunE
	c.PersistentPreRunE = func(cmd *cobra.Command, drives []string) error {
		if len(drives) > 0 {
			return nil
		}
		return connect(cmd, drives)
	}
	c.Flags().StringSliceVar(&metadataDirs, "metadata-dir", nil, "with drives: the server's metadata `DIRECTORY`; repeatable, and accepts ranges")
	c.Flags().BoolVar(&asJSON, "json", false, "print the findings as JSON")
	c.Flags().BoolVarP(&quiet, "quiet", "q", false, "print nothing unless something needs attention, as a cron job requires")
	return c
}

// diagnoseServer returns the findings of a running server. Their admin commands repeat the flags that
// selected the server, but not the credentials.
func diagnoseServer(cmd *cobra.Command, e *cli.Endpoint) (*doctor.Diagnosis, error) {
	d, err := fetchDiagnosis(cmd.Context(), e)
	switch {
	case errs.Is(err, errs.NotFound):
		return nil, errs.E("doctor", errs.Precondition, "the admin API was not found: check the endpoint, and that no proxy blocks /-/admin/")
	case errs.Is(err, errs.Denied): // Scripts must be able to distinguish this from a finding.
		return nil, errs.E("doctor", errs.Invalid, errs.Public(err))
	case err != nil:
		return nil, err
	}
	var flags []string
	for _, name := range []string{"endpoint", "ca", "region"} {
		if f := cmd.Flags().Lookup(name); f.Changed {
			flags = append(flags, "--"+name, f.Value.String())
		}
	}
	for _, f := range d.Findings {
		for _, b := range f.Branches {
			for i, s := range b.Steps {
				if len(s.Command) > 1 && s.Command[1] == "admin" {
					b.Steps[i].Command = append(s.Command, flags...)
				}
			}
		}
	}
	return d, nil
}

func formatDiagnosis(d *doctor.Diagnosis) string {
	var b strings.Builder
	line := func(indent int, text string) {
		b.WriteString(strings.Repeat("  ", indent) + cli.SingleLine.Replace(text) + "\n")
	}
	for _, f := range d.Findings {
		line(0, fmt.Sprintf("%s (%s): %s", f.Code, f.Severity, f.Summary))
		for _, text := range f.Details {
			line(1, "- "+text)
		}
		for i, branch := range f.Branches {
			title := "Next"
			switch {
			case branch.If != "" && i == 0:
				title = "If " + branch.Condition
			case branch.If != "":
				title = "Otherwise, if " + branch.Condition
			case i > 0:
				title = "Otherwise"
			}
			if branch.Irreversible {
				title += " (CANNOT BE UNDONE)"
			}
			line(1, title+":")
			for _, s := range branch.Steps {
				if s.Text != "" {
					line(2, s.Text)
				}
				if len(s.Command) > 0 {
					line(3, s.Shell())
				}
			}
		}
		line(0, "")
	}
	if d.NeedsAttention {
		line(0, "Follow the first finding that does not ask you to wait, and then run the doctor again.")
	} else {
		line(0, "Nothing needs attention.")
	}
	return b.String()
}
