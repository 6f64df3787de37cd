package buckets

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func compressionCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	list := cli.JSONFlag(&cobra.Command{
		Use: "list", Short: "List buckets with compression enabled", Args: cli.Exactly(0, "list takes no argument"), Example: "  ostraka admin compression list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "compression"}, asJSON, printCompressed)
		},
	}, &asJSON)
	return cli.Group("compression", "Manage bucket compression", list,
		setCompressionCommand(p, e, "on", true, "Compress new objects in a bucket", `Compresses new objects in BUCKET with zstd, if that makes them at least one eighth smaller.
Compression is transparent to clients: sizes, ETags, checksums and ranges refer to the original
data.

Encrypted objects are never compressed. An object larger than 16 MiB is compressed only if it is
sent as a multipart upload, which most clients use at that size.`),
		setCompressionCommand(p, e, "off", false, "Stop compressing new objects in a bucket", "Stores new objects in BUCKET uncompressed. Existing objects stay compressed and remain readable."))
}

func setCompressionCommand(p cli.Process, e *cli.Endpoint, verb string, on bool, short, long string) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: verb + " BUCKET", Short: short, Long: long, Args: cli.Exactly(1, "missing argument: bucket name"), Example: "  ostraka admin compression " + verb + " logs",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "compression/set", Body: adminapi.CompressionRequest{Bucket: args[0], On: &on}}, asJSON, printCompressed)
		},
	}, &asJSON)
}

func printCompressed(w io.Writer, c *adminapi.CompressedBuckets) error {
	text := "no bucket has compression enabled\n"
	if len(c.Buckets) > 0 {
		text = strings.Join(c.Buckets, "\n") + "\n"
	}
	_, err := fmt.Fprint(w, text)
	return err
}
