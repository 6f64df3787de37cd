package replication

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

func checkMinIOCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var file, root string
	c := &cobra.Command{
		Use:   "check-minio-policies [ZIP]",
		Short: "Find policies that an earlier import from MinIO made too permissive",
		Long: `Earlier releases of Ostraka imported MinIO policies incorrectly: some Deny statements blocked
fewer requests than they did on MinIO. This command lists the affected policies, and exits with
code 1 if there are any. It changes nothing.

Pass the ZIP that you imported (from "mc admin cluster iam export") for an exact check. The
command converts the ZIP again, and lists each stored policy that differs from the result. The
list therefore includes policies that you have edited since the import.

Without the ZIP, the command cannot tell which policies were imported. It lists every policy whose
Deny statements would block more requests on MinIO than on Ostraka, even if you wrote the policy
yourself. To detect other import errors, the command needs the ZIP.

--file writes the corrected policies as a state file. Review the file, remove the policies that
you do not want to change, and pass the file to "ostraka admin apply" without --prune.`,
		Example: `  ostraka admin check-minio-policies old-iam-info.zip --file fix.yaml
  ostraka admin apply fix.yaml`,
		Args: func(cmd *cobra.Command, args []string) error { return cli.Exactly(min(len(args), 1), "")(cmd, args) },
		RunE: func(cmd *cobra.Command, args []string) error {
			var fresh *declare.Imported
			if len(args) > 0 {
				raw, err := declare.ReadFile(args[0])
				if err == nil {
					fresh, err = declare.FromMinIOAsSeparateUsers(raw, root)
				}
				if err != nil {
					return err
				}
			} else if root != "" {
				return errs.E("admin", errs.Invalid, "--minio-root requires the ZIP argument")
			}
			var exported adminapi.StateFile
			if _, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodGet, Path: "state"}, &exported); err != nil {
				return err
			}
			store, err := declare.Parse([]byte(exported.File))
			if err != nil {
				return err
			}
			return reportRepair(p.Stdout, declare.RepairMinIO(store, fresh), file)
		},
	}
	c.Flags().StringVar(&file, "file", "", "write the corrected policies to `FILE`")
	c.Flags().StringVar(&root, "minio-root", "", "`NAME` of MinIO's root user, if you specified it during the import")
	return c
}

// reportRepair prints the findings, and writes the fix to file unless that is empty.
func reportRepair(w io.Writer, r *declare.Repair, file string) error {
	findings := strings.Join(r.Findings, "\n")
	if file != "" {
		text, err := r.Fix.Encode("Corrections of policies that were imported from MinIO. Review them, and apply without --prune.\n" + findings)
		if err == nil {
			err = vfsx.ReplacePrivate(file, string(text))
		}
		if err != nil {
			return &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot write " + file, Err: err}
		}
	}
	if len(r.Findings) == 0 {
		_, err := fmt.Fprintln(w, "no affected policy was found")
		return err
	}
	if _, err := fmt.Fprintln(w, findings); err != nil {
		return err
	}
	next := "run this command with --file FILE to write the corrections"
	if file != "" {
		next = "review " + file + ", then run: ostraka admin apply " + file
	}
	return errs.E("admin", errs.Internal, "some policies might grant more access than they did on MinIO; "+next)
}

// ImportRequest returns the request that applies a converted MinIO export, and its notes.
func ImportRequest(m *declare.Imported, err error) (*adminapi.StateRequest, []string, error) {
	if err != nil {
		return nil, nil, err
	}
	raw, err := m.State.Encode("")
	return &adminapi.StateRequest{File: string(raw), Secrets: m.Secrets}, m.Notes, err
}

// PreferWorkingImport returns q and its notes, or the form of the same export in which service
// accounts are separate users, if fewer of that form's changes fail in a dry run. This is the case
// if an earlier release imported the same keys.
func PreferWorkingImport(zip, root string, q *adminapi.StateRequest, notes []string,
	send func(*adminapi.StateRequest, *declare.Report) error) (*adminapi.StateRequest, []string) {
	failures := func(trial adminapi.StateRequest) int {
		var r declare.Report
		if trial.DryRun = true; send(&trial, &r) != nil {
			return math.MaxInt // The real run reports the error.
		}
		return r.Failed
	}
	failed := failures(*q)
	if failed == 0 {
		return q, notes
	}
	raw, err := declare.ReadFile(zip)
	if err != nil {
		return q, notes
	}
	separate, separateNotes, err := ImportRequest(declare.FromMinIOAsSeparateUsers(raw, root))
	if err != nil || failures(*separate) >= failed {
		return q, notes
	}
	return separate, separateNotes
}
