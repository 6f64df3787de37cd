package recovery

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// writeOffList is the output of `lost write-off` without a plan number.
type writeOffList struct {
	Number  string               `json:"plan_number,omitempty"` // omitted if there are no entries
	Entries []adminapi.LostEntry `json:"entries"`
}

func lostWriteOffCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, verify bool
	var filter lostFilter
	c := cli.JSONFlag(&cobra.Command{
		Use:   "write-off [PLAN]",
		Short: "Acknowledge lost versions and uploads, so that they no longer block maintenance",
		Long: `Without PLAN, lists the lost versions and upload parts, and prints the number of that list. With
PLAN, verifies each entry of exactly that list again, and writes it off. Written-off data no longer
blocks the health state, hot spares, replacements, drains or re-encoding.

A write-off deletes nothing, changes no lock, and is not replicated. The entries stay in
"lost list". If their shards return, healing repairs them and removes the write-off.

The command exits with code 1 if the list has changed, or if an entry was skipped.`,
		Example: "  ostraka admin lost write-off\n  ostraka admin lost write-off w-5f0c2a9e41d7",
		Args: func(cmd *cobra.Command, args []string) error {
			return cli.Exactly(min(len(args), 1), "specify at most one plan number")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			list := writeOffList{Entries: []adminapi.LostEntry{}}
			err := filter.eachPage(cmd.Context(), e, verify, func(page *adminapi.LostPage) error {
				for _, x := range page.Entries {
					if x.State == adminapi.LostStateLost {
						list.Entries = append(list.Entries, x)
					}
				}
				return nil
			})
			if len(list.Entries) > 0 {
				list.Number = adminapi.WriteOffPlan(list.Entries)
			}
			switch {
			case err != nil:
				return err
			case len(args) == 0 && asJSON:
				return json.NewEncoder(p.Stdout).Encode(list)
			case len(args) == 0 && list.Number == "" && filter.isSet():
				_, err = fmt.Fprintf(p.Stdout, "no lost entry matches %s; to see all lost entries, omit the filter\n", &filter)
				return err
			case len(args) == 0:
				return list.print(p.Stdout, filter.isSet() || verify)
			case list.Number == "" || strings.TrimSpace(args[0]) != list.Number:
				return errs.E("admin", errs.Conflict, fmt.Sprintf("nothing was written off, because %q is not the number of "+
					"the present list; run the command without it to see the list", args[0]))
			}
			return list.writeOff(cmd, p, e, asJSON)
		},
	}, &asJSON)
	filter.flags(c)
	c.Flags().BoolVar(&verify, "verify", false, "read all shards, to also find damage that no read or check has reported")
	return c
}

func (l *writeOffList) print(w io.Writer, withFlags bool) error {
	if l.Number == "" {
		_, err := fmt.Fprintln(w, "there is nothing to write off; `ostraka admin lost list` also shows data that needs an offline drive")
		return err
	}
	for i := range l.Entries {
		fmt.Fprintln(w, describeLost(&l.Entries[i]))
	}
	how := "run"
	if withFlags {
		how = "add the same flags to"
	}
	_, err := fmt.Fprintf(w, "\nNothing has changed yet. To confirm this list, %s: ostraka admin lost write-off %s\n", how, l.Number)
	return err
}

// writeOff sends the entries in batches. It reports the progress even if a request fails.
func (l *writeOffList) writeOff(cmd *cobra.Command, p cli.Process, e *cli.Endpoint, asJSON bool) (err error) {
	var total adminapi.WriteOffResult
	for batch := range slices.Chunk(l.Entries, adminapi.MaxWriteOffEntries) {
		var result adminapi.WriteOffResult
		q := cli.Request{Method: http.MethodPost, Path: "lost/write-off", Body: adminapi.WriteOffRequest{Entries: batch}, Timeout: lostPageTimeout}
		if _, err = e.Send(cmd.Context(), q, &result); err != nil {
			break
		}
		total.WrittenOff, total.Skipped = total.WrittenOff+result.WrittenOff, append(total.Skipped, result.Skipped...)
	}
	if asJSON {
		if printErr := json.NewEncoder(p.Stdout).Encode(total); err == nil {
			err = printErr
		}
	} else {
		for _, x := range total.Skipped {
			x.Entry.State = "skipped"
			fmt.Fprintf(p.Stdout, "%s: %s\n", describeLost(&x.Entry), cli.OneLine(x.Reason))
		}
		fmt.Fprintf(p.Stdout, "%d of %d written off\n", total.WrittenOff, len(l.Entries))
	}
	if err == nil && len(total.Skipped) > 0 {
		err = errs.E("admin", errs.Conflict, "some entries were skipped; run the command without the plan number to see what is still lost")
	}
	return err
}
