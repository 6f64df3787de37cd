package buckets

import (
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

func notifyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := cli.Group("notify", "Manage event notification targets",
		notifyStatusCommand(p, e), notifySetCommand(p, e),
		notifyNameCommand(p, e, "remove", "Remove a notification target", `Removes the target NAME. Buckets that refer to it keep working, but no more events are delivered
to the target. Pending events are dropped after one hour.`),
		notifyNameCommand(p, e, "test", "Send a test event to a target", "Sends an s3:TestEvent message to the target NAME and reports the result."))
	c.Long = `Manages the webhooks and the Kafka, NATS and AMQP brokers that receive S3 event notifications. An
operator creates the targets. Bucket owners then refer to them by ARN in
"aws s3api put-bucket-notification-configuration" or "mc event add". Because only operators set
the URLs, bucket owners cannot make the server call arbitrary addresses.`
	c.Example = `  ostraka admin notify set thumbnails https://worker.example.net/s3 --token-file token
  ostraka admin notify test thumbnails
  ostraka admin notify status`
	return c
}

func notifyStatusCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: "status", Aliases: []string{"list"}, Short: "List notification targets and their delivery status",
		Args: cli.Exactly(0, "status takes no argument"), Example: "  ostraka admin notify status",
		Long: `Lists the targets and the ARNs that buckets use to refer to them. Delivery counts cover only the
server at --endpoint, since its last start. In a cluster, each node delivers the events that are
queued on its own drives, so the counts differ between nodes.

The path of a webhook's URL may be a credential, so only --json shows it.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "notify/targets"}, asJSON, printTargets)
		},
	}, &asJSON)
}

func notifySetCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.NotifyTargetRequest
	files := []struct {
		flag, content, usage, name string
		to                         *string
	}{
		{flag: "token-file", content: "token", to: &q.Token, usage: "`FILE` containing the token or password for the target; use - for standard input"},
		{flag: "password-file", content: "password", to: &q.Token, usage: "`FILE` containing the password; the same as --token-file"},
		{flag: "tls-ca-file", content: "certificate", to: &q.TLSCA, usage: "PEM `FILE` with the target's certificate authority (default: the system's CAs)"},
		{flag: "tls-cert-file", content: "certificate", to: &q.TLSCert, usage: "PEM `FILE` with a client certificate for the target"},
		{flag: "tls-key-file", content: "key", to: &q.TLSKey, usage: "PEM `FILE` with the key of the client certificate"},
	}
	c := &cobra.Command{
		Use:   "set NAME URL",
		Short: "Create or update a notification target",
		Long: `Creates or replaces the target NAME. The URL selects the type of the target:

  http[s]://HOST/PATH
  kafka[+tls]://[USER@]HOST[:PORT][,...]/TOPIC[?sasl=scram-sha-512&discover=true]
  nats[+tls]://[USER@]HOST[:PORT][,...]/SUBJECT[?jetstream=true]
  amqp[s]://[USER@]HOST[:PORT][,...][/VHOST]?exchange=NAME&routing-key=KEY

An event counts as delivered when a webhook responds with 2xx, or when the broker acknowledges it.

The secret in --token-file depends on the target:

  - For a webhook, it is the bearer token.
  - For a broker URL that includes USER, it is that user's password.
  - For NATS, it can instead be a token, an NKey seed or the contents of a .creds file.

Secrets are stored encrypted. When you replace a target, pass its secret and TLS settings again.
Any that you omit are removed from the target.`,
		Example: `  ostraka admin notify set thumbnails https://worker.example.net/s3
  ostraka admin notify set audit http://10.0.0.7:8080/events --token-file token --account research
  ostraka admin notify set lake 'kafka+tls://s3@kafka1:9093,kafka2:9093/uploads' --password-file password
  ostraka admin notify set jobs 'nats://10.0.0.8/s3.events?jetstream=true' --format minio`,
		Args: cli.Exactly(2, "expected two arguments: target name and URL"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			q.Name, q.URL = args[0], args[1]
			for _, f := range files {
				if f.name == "" {
					continue
				}
				if *f.to, err = readTargetFile(p, f.name, f.content); err != nil {
					return err
				}
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "notify/put", Body: q}, asJSON, printTargets)
		},
	}
	for i := range files {
		c.Flags().StringVar(&files[i].name, files[i].flag, "", files[i].usage)
	}
	c.MarkFlagsMutuallyExclusive("token-file", "password-file")
	c.Flags().BoolVar(&q.TLSSkipVerify, "tls-skip-verify", false, "do not verify the target's certificate; this is insecure")
	c.Flags().StringVar(&q.Format, "format", "",
		"message `FORMAT`: aws or minio; if omitted, an existing target keeps its format, and a new one uses aws "+
			"(minio if the server runs with --compat minio, or if a rule from an import of MinIO needs the target)")
	accountOfTarget(c, &q)
	return cli.JSONFlag(c, &asJSON)
}

func notifyNameCommand(p cli.Process, e *cli.Endpoint, verb, short, long string) *cobra.Command {
	var asJSON bool
	var q adminapi.NotifyTargetRequest
	c := &cobra.Command{
		Use: verb + " NAME", Short: short, Long: long, Example: "  ostraka admin notify " + verb + " thumbnails", Args: cli.Exactly(1, "missing argument: target name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Name = args[0]
			format := printTargets
			if verb == "test" { // The delivery counts do not include tests.
				format = func(w io.Writer, _ *adminapi.NotifyTargets) error {
					_, err := fmt.Fprintln(w, "the test event was delivered to", q.Name)
					return err
				}
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "notify/" + verb, Body: q}, asJSON, format)
		},
	}
	accountOfTarget(c, &q)
	return cli.JSONFlag(c, &asJSON)
}

func accountOfTarget(c *cobra.Command, q *adminapi.NotifyTargetRequest) {
	c.Flags().StringVar(&q.Account, "account", "", "`ACCOUNT` (name or ID) whose buckets can use the target (default: the operator account)")
}

// readTargetFile reads a secret or certificate, ignoring a byte-order mark and surrounding white space.
func readTargetFile(p cli.Process, file, content string) (string, error) {
	from := io.Reader(p.Stdin)
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: file + " cannot be read", Err: err}
		}
		defer f.Close()
		from = f
	}
	raw, err := io.ReadAll(io.LimitReader(from, 64<<10))
	var token string
	if err == nil {
		token, err = secretfile.Parse(raw)
	}
	if err != nil || token == "" {
		return "", &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "no " + content + " found in " + file, Err: err}
	}
	return token, nil
}

func printTargets(w io.Writer, l *adminapi.NotifyTargets) error {
	if len(l.Targets) == 0 {
		_, err := fmt.Fprintln(w, "no notification targets exist; create one with: ostraka admin notify set")
		return err
	}
	t := cli.Table(w)
	for _, x := range l.Targets {
		fmt.Fprintf(t, "%s\t%s\n", x.Name, audit.RedactPaths(x.URL))
		for _, arn := range x.ARNs {
			fmt.Fprintf(t, "\t%s\n", arn)
		}
		if x.Format == "minio" {
			fmt.Fprintf(t, "\t%s\n\tmessage format: minio\n", x.MinIOARN)
		}
		fmt.Fprintf(t, "\t%s sent, %s pending\n", humanize.Comma(int64(x.Sent)), humanize.Comma(int64(x.Pending)))
		if x.Abandoned > 0 {
			fmt.Fprintf(t, "\t%s dropped\n", humanize.Comma(int64(x.Abandoned)))
		}
		if x.Error != "" {
			fmt.Fprintf(t, "\tfailing since %s: %s\n", cli.Moment(x.Since), x.Error)
		}
	}
	return t.Flush()
}
