package drives

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func attachCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var q adminapi.AttachRequest
	var asJSON bool
	c := cli.JSONFlag(&cobra.Command{
		Use:   "attach PATH",
		Short: "Copy missing shards from a retired drive",
		Long: `Reads a replaced or otherwise retired drive of this deployment, and copies each shard that an
existing version needs to the drive that is missing it. Healing then restores the remaining shards.
Use it if a rebuild reports lost objects and you still have the old disk.

PATH can be any directory that the server can read, including a read-only mount. The drive is never
written to, and does not return to service. You can interrupt and repeat the command.`,
		Example: "  ostraka admin drive attach /mnt/old-disk --node n2",
		Args:    cli.Exactly(1, "specify the path of the retired drive"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if q.Path, err = filepath.Abs(args[0]); err != nil {
				return errs.As("admin", errs.Invalid, err)
			}
			var total adminapi.AttachResult
			f := cli.NewFollower(p, e, asJSON)
			defer f.End()
			for {
				var step adminapi.AttachResult
				if _, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "drives/attach", Body: q}, &step); err != nil {
					return err
				}
				total = adminapi.AttachResult{Drive: step.Drive, Copied: total.Copied + step.Copied, Present: total.Present + step.Present,
					Unused: total.Unused + step.Unused, Damaged: total.Damaged + step.Damaged, Failed: total.Failed + step.Failed,
					Problem: cmp.Or(total.Problem, step.Problem), Warning: step.Warning}
				f.Line(fmt.Sprintf("shards of drive %d: %d copied, %d already present, %d unused, %d damaged, %d failed",
					total.Drive, total.Copied, total.Present, total.Unused, total.Damaged, total.Failed), fmt.Sprint("last: ", step.Next == ""))
				if q.Cursor = step.Next; q.Cursor == "" {
					f.End()
					return finishAttach(p, &total, asJSON)
				}
			}
		},
	}, &asJSON)
	c.Flags().StringVar(&q.Node, "node", "", "`NAME` of the node on which the drive is mounted")
	return c
}

func finishAttach(p cli.Process, total *adminapi.AttachResult, asJSON bool) error {
	if asJSON {
		if err := json.NewEncoder(p.Stdout).Encode(total); err != nil {
			return err
		}
	} else if total.Warning != "" {
		fmt.Fprintln(p.Stderr, "warning:", total.Warning)
	}
	if total.Failed > 0 {
		return errs.E("admin", errs.Unavailable,
			fmt.Sprintf("%d shards could not be checked or copied: %s. Keep the disk, and run the command again", total.Failed, total.Problem))
	}
	if !asJSON {
		fmt.Fprintln(p.Stdout, "Keep the disk until `ostraka admin heal start` reports no lost objects.")
	}
	return nil
}
