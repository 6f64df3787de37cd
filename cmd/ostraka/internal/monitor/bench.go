package monitor

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/minio/minio-go/v7"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/bench"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
)

// BenchCommand returns `ostraka bench`.
func BenchCommand(p cli.Process) *cobra.Command {
	var e cli.Endpoint
	var versus bench.Target
	o := bench.Options{}
	var sizes []string
	var rangeSize, picture string
	var asJSON bool
	c := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark an S3 endpoint: throughput, latency and server CPU time",
		Long: `Runs each operation at each object size against any S3 endpoint, then deletes the objects that it
wrote.

If you run the benchmark on the server's machine, two flags add measurements:

  - --server-pid reports the server's CPU time and disk I/O per operation. If you pass exactly one
    PID and can read the server's /-/metrics, the report also includes the server's disk sync calls.
  - --floor-dir reports a lower bound for that CPU time, by measuring each stage of a request
    (such as network transfer and disk writes) in isolation.

By default, reads use the objects that the put phase has just written, which are probably cached.
With --dataset, reads use a fixed set of objects that is written once and kept for later runs. No
objects are deleted in that case, so remove the bucket when you no longer need it.

With --versus, the benchmark alternates between two endpoints. For each pair of runs, it divides
the first endpoint's result by the second's. The report shows the median and the interquartile
range of these ratios.

Operations: ` + strings.Join(bench.Operations(), ", ") + `.

  get-once     Reads each object at most once, for measurements with cold caches.
  range        Reads --range-size bytes from a random offset.
  put-signed   Uploads with minio-go's defaults, which sign each chunk unless HTTPS is used.
  copy         Copies an object with CopyObject.
  multipart    Uploads four parts of the given size, or one part if the size is below 5 MiB.
  cli-upload   Uploads an object as the AWS CLI does: in 8 MiB parts with CRC64NVME checksums.
  mixed        Sends 45% GET, 30% HEAD, 15% PUT and 10% DELETE requests. With --sizes 10MiB
               and --clients 20, this is the default mix of MinIO's warp.
  delete-many  Deletes 1000 objects of at most 1 MiB in one request.
  list         Reads a page of 1000 keys without owners, or fewer if --max-ops is lower.`,
		Example: `  ostraka bench --server-pid $(pidof ostraka) --floor-dir data/d1
  ostraka bench --endpoint https://s3.example.net --region eu-west-1 --sizes 1MiB --duration 30s
  ostraka bench --endpoint http://127.0.0.1:9000 --versus http://127.0.0.1:9100 --ops get,mixed --plot bench.svg`,
		Args: cli.Exactly(0, "bench takes flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := e.Usable(); err != nil {
				return err
			}
			for _, s := range sizes {
				var z config.Size
				if err := z.UnmarshalText([]byte(s)); err != nil {
					return err
				}
				o.Sizes = append(o.Sizes, int64(z))
			}
			var rangeBytes config.Size
			if err := rangeBytes.UnmarshalText([]byte(rangeSize)); err != nil {
				return err
			}
			o.RangeSize = int64(rangeBytes)
			roots, err := e.Roots()
			if err != nil {
				return err
			}
			o.Endpoint, o.AccessKey, o.SecretKey, o.Session, o.Region, o.Roots = e.URL, e.Access, e.Secret, e.Session, e.Region, roots
			if versus.Endpoint != "" {
				versus.AccessKey = cmp.Or(versus.AccessKey, p.Getenv("OSTRAKA_VERSUS_ACCESS_KEY"))
				versus.SecretKey = cmp.Or(versus.SecretKey, p.Getenv("OSTRAKA_VERSUS_SECRET_KEY"))
				if versus.AccessKey == "" && versus.SecretKey == "" {
					versus.AccessKey, versus.SecretKey, versus.Session = e.Access, e.Secret, e.Session
				}
				versus.Region, versus.Roots = e.Region, roots
				o.Versus = &versus
			}
			o.Floor = o.FloorDir != ""
			if o.Seed == 0 {
				o.Seed = uint64(time.Now().UnixNano())
			}
			if p.Terminal != nil && !asJSON {
				if width, ok := p.Terminal(); ok {
					o.Progress = func(x bench.Progress) { benchLine(p, x, width) }
				}
			}
			report, err := bench.Run(cmd.Context(), o)
			if o.Progress != nil {
				cli.RewriteLine(p.Stdout, "")
			}
			var rejected minio.ErrorResponse
			if errors.As(err, &rejected) && rejected.StatusCode == http.StatusForbidden && o.Versus == nil {
				return errs.E("bench", errs.Denied, err.Error()+e.KeyOrigin())
			}
			if err != nil { // Keep the whole text, because the innermost cause does not say what failed.
				return errs.E("bench", errs.KindOf(err), err.Error())
			}
			if picture != "" {
				if err := plot(report, picture); err != nil {
					return err
				}
			}
			if asJSON {
				return report.JSON(p.Stdout)
			}
			return report.Print(p.Stdout)
		},
	}
	e.Flags(c, p)
	fs := c.Flags()
	fs.StringVar(&o.Bucket, "bucket", "ostraka-bench", "`BUCKET` to use, created if missing; only objects with the prefix bench- are touched")
	fs.StringSliceVar(&o.Ops, "ops", bench.DefaultOps, "`OPERATIONS` to run")
	fs.StringSliceVar(&sizes, "sizes", []string{"4KiB", "1MiB", "64MiB"}, "object `SIZES`")
	fs.StringVar(&rangeSize, "range-size", "1MiB", "`SIZE` that the operation range reads, or the whole object if that is smaller")
	fs.BoolVar(&o.Encrypt, "encrypt", false, "request SSE-S3 for all uploads and copies")
	o.Duration = 10 * time.Second
	fs.Var(duration.NewFlag(&o.Duration), "duration", "`TIME` to measure each operation at each object size")
	fs.Var(duration.NewFlag(&o.WarmUp), "warm-up", "`TIME` to run each operation before its measurement starts")
	fs.IntVar(&o.MaxOps, "max-ops", 100000, "maximum number of times to run each operation at each object size")
	fs.IntVar(&o.Clients, "clients", 0, "number of concurrent clients; if 0, the number depends on the object size")
	fs.IntVar(&o.Dataset, "dataset", 0, "benchmark reads on a reusable dataset with this `NUMBER` of objects of each size; the objects are not deleted afterwards")
	fs.BoolVar(&o.Skewed, "skewed", false, "send most reads to a few popular objects")
	fs.IntSliceVar(&o.PIDs, "server-pid", nil, "`PIDS` of the local server processes, to measure their CPU time")
	fs.StringVar(&versus.Endpoint, "versus", "", "`URL` of a second endpoint to compare with")
	fs.StringVar(&versus.AccessKey, "versus-access-key", "", "access `KEY` for the second endpoint, if different (OSTRAKA_VERSUS_ACCESS_KEY)")
	fs.StringVar(&versus.SecretKey, "versus-secret-key", "", "secret `KEY` for the second endpoint; prefer OSTRAKA_VERSUS_SECRET_KEY, because other users can see command-line arguments")
	fs.IntSliceVar(&versus.PIDs, "versus-server-pid", nil, "`PIDS` of the second endpoint's local processes, to measure their CPU time")
	fs.IntVar(&o.Pairs, "pairs", 5, "number of runs against each endpoint, with --versus")
	fs.StringVar(&o.FloorDir, "floor-dir", "", "also measure the minimum CPU cost of each operation; test files are written to `DIR`, which should be on the same file system as the drives")
	fs.Uint64Var(&o.Seed, "seed", 0, "random seed for object data and request order; 0 uses the current time")
	fs.StringVar(&picture, "plot", "", "write a latency chart to `FILE` as SVG")
	fs.BoolVar(&asJSON, "json", false, "print the report as JSON")
	return c
}

// benchLine shows the progress of a phase by rewriting the current terminal line.
func benchLine(p cli.Process, x bench.Progress, width int) {
	text := fmt.Sprintf("%s  %s %s  %d operations in %.0f s", x.Endpoint, x.Op, humanize.IBytes(uint64(x.Size)), x.Ops, x.Passed.Seconds())
	if x.Errors > 0 {
		text += fmt.Sprintf(", %d errors", x.Errors)
	}
	cli.RewriteLine(p.Stdout, text[:min(len(text), width)])
}

func plot(report *bench.Report, name string) error {
	f, err := os.Create(name)
	if err != nil {
		return &errs.Error{Op: "bench", Kind: errs.Invalid, Msg: "cannot write the --plot file", Err: err}
	}
	return errs.Wrap("bench", errors.Join(report.Plot(f), f.Close()))
}
