package accounts

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// namedKeysCommand manages the named SSE-KMS keys.
func namedKeysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := cli.Group("named", "List, create and rotate named SSE-KMS keys",
		listNamedKeysCommand(p, e),
		changeNamedKeyCommand(p, e, "create", "Create a named key", "Creates the key NAME. When the command returns, the key is available on all nodes."),
		changeNamedKeyCommand(p, e, "rotate", "Rotate a named SSE-KMS key", `Generates new key material for the key NAME. Within a minute, all nodes use it for new objects.
Existing objects are not re-encrypted, and remain readable with the old material.`))
	c.Long = `Manages the keys that clients and buckets can select for SSE-KMS, in addition to the built-in
alias/aws/s3. Named keys are protected by the master keys. They cannot be deleted, because the
objects encrypted with them would be lost.`
	c.Example = `  ostraka admin keys named create payroll
  aws --endpoint-url http://127.0.0.1:9000 s3 cp --sse aws:kms --sse-kms-key-id payroll june.csv s3://reports/
  ostraka admin keys named rotate payroll`
	return c
}

func listNamedKeysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "list", Short: "List named keys", Args: cli.Exactly(0, "list takes no argument"), Example: "  ostraka admin keys named list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "encryption-keys"}, asJSON, printNamedKeys)
		},
	}
	return cli.JSONFlag(c, &asJSON)
}

func changeNamedKeyCommand(p cli.Process, e *cli.Endpoint, verb, short, long string) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   verb + " NAME",
		Short: short,
		Long:  long,
		Args:  cli.Exactly(1, "missing argument: key name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "encryption-keys/" + verb, Body: adminapi.NamedKeyRequest{Name: args[0]}}, asJSON, printNamedKeys)
		},
	}
	return cli.JSONFlag(c, &asJSON)
}

func printNamedKeys(w io.Writer, k *adminapi.NamedKeys) error {
	var text strings.Builder
	for _, is := range k.Keys {
		fmt.Fprintf(&text, "%s  created %s", is.Name, is.Created.Format(time.DateOnly))
		if is.Rotated != nil {
			fmt.Fprintf(&text, ", rotated %s", is.Rotated.Format(time.DateOnly))
		}
		text.WriteString("\n")
	}
	if len(k.Keys) == 0 {
		text.WriteString("no named keys exist; only the built-in alias/aws/s3 is available\n")
	}
	_, err := io.WriteString(w, text.String())
	return err
}
