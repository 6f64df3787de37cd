//go:build linux || darwin

package recovery

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/secretfile"
	"github.com/ostraka/ostraka/keys/kms"
	"github.com/ostraka/ostraka/recovery/backup"
	"github.com/ostraka/ostraka/recovery/salvage"
)

// salvageProgressEvery is the interval between progress lines.
const salvageProgressEvery = 5 * time.Second

// salvageFlags holds the flags that are not fields of salvage.Options.
type salvageFlags struct {
	to, kmsFile, backupFile, identityFile string
	customerKeyFiles                      []string
	target                                cli.Endpoint
}

// SalvageCommand returns `ostraka salvage`.
func SalvageCommand(p cli.Process) *cobra.Command {
	var o salvage.Options
	var f salvageFlags
	c := &cobra.Command{
		Use:   "salvage --to DIRECTORY|s3://BUCKET[/PREFIX] [flags] DRIVE...",
		Short: "Copy objects out of drives without a server or a quorum",
		Long: `Reads every version that the drives still hold, and writes it to a directory or an S3 bucket. Stop
the server first. The drives may be retired, damaged, mounted read-only, or taken from several nodes
of one deployment. Pass as many as you have. The command never writes to them, and never replaces
anything at the target. To resume an interrupted run, repeat the command.

Standard output has one line of JSON for each version, with its path at the target and its status:
recovered, uncertain (the data is intact, but may be outdated), lost, or rejected (by the target).
The exit code is 1 if a version is lost or rejected, or if too few drives were given to find every
version.

See docs/operations/salvage.md.`,
		Example: `  ostraka salvage --to /mnt/rescue '/mnt/d{1...4}' > report.jsonl
  ostraka salvage --to s3://rescue --endpoint https://s3.example.net --bucket photos '/mnt/d{1...4}'`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) == 0 || f.to == "" {
				return errs.E("salvage", errs.Invalid, "specify the drives and --to; see ostraka salvage --help")
			}
			if o.Drives, err = config.ExpandAll(args); err != nil {
				return err
			}
			if o.MetadataDirs, err = config.ExpandMetadataDirs(o.MetadataDirs, o.Drives); err != nil {
				return err
			}
			if o.WrappingKeys, err = config.ReadWrappingKeys(p.Environ, os.ReadFile); err != nil {
				return err
			}
			if err := f.readKeys(&o); err != nil {
				return err
			}
			if strings.Contains(f.to, "://") {
				if o.Target, err = f.openBucket(cmd.Context(), p); err != nil {
					return err
				}
				return runSalvage(cmd.Context(), p, o)
			}
			if f.target.URL != "" {
				return errs.E("salvage", errs.Invalid, "--endpoint needs a target such as s3://BUCKET")
			}
			dir, err := salvage.OpenDirectory(f.to, append(o.MetadataDirs[:len(o.MetadataDirs):len(o.MetadataDirs)], o.Drives...))
			if err != nil {
				return err
			}
			o.Target = dir
			return errors.Join(runSalvage(cmd.Context(), p, o), dir.Close())
		},
	}
	fs := c.Flags()
	fs.StringVar(&f.to, "to", "", "`TARGET`: a directory, or s3://BUCKET[/PREFIX] with credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	fs.StringVar(&o.Bucket, "bucket", "", "salvage only this `BUCKET`")
	fs.StringVar(&o.Prefix, "prefix", "", "salvage only the keys that start with `PREFIX`")
	fs.StringSliceVar(&o.MetadataDirs, "metadata-dir", nil, "the server's metadata `DIRECTORY`; repeatable, and accepts ranges such as /mnt/ssd{1...3}")
	fs.StringVar(&f.identityFile, "identity", "", IdentityUsage)
	fs.StringVar(&o.MasterKeyFile, "master-key-file", "", "`FILE` with the master keys, if they are not stored on the drives")
	fs.StringVar(&f.kmsFile, "kms-file", "", "the server's KMS settings `FILE`, for objects that an external KMS protects")
	fs.StringArrayVar(&f.customerKeyFiles, "sse-c-key-file", nil, "`FILE` with an SSE-C key, as 32 bytes or in Base64; repeatable")
	fs.StringVar(&f.backupFile, "backup", "", "control plane backup `FILE` that supplies keys and bucket names if the drives have lost them")
	fs.StringVar(&f.target.URL, "endpoint", "", "`URL` of the store that has the target bucket")
	fs.StringVar(&f.target.Region, "region", "", "`REGION` of the target bucket (default: ask the store)")
	fs.StringVar(&f.target.CA, "ca", "", "PEM `FILE` containing the CA certificate used to verify the store")
	return c
}

// readKeys loads the files that supply keys.
func (f *salvageFlags) readKeys(o *salvage.Options) (err error) {
	if f.kmsFile != "" {
		if o.KMS, err = kms.Read(f.kmsFile); err != nil {
			return err
		}
	}
	if f.backupFile != "" {
		if o.Backup, err = backup.Load(f.backupFile, f.identityFile); err != nil {
			return &errs.Error{Op: "salvage", Kind: errs.Invalid, Msg: "cannot use the --backup file", Err: err}
		}
	} else if f.identityFile != "" {
		return errs.E("salvage", errs.Invalid, "--identity requires --backup")
	}
	for _, name := range f.customerKeyFiles {
		raw, err := os.ReadFile(name)
		if err != nil {
			return &errs.Error{Op: "salvage", Kind: errs.Invalid, Msg: "cannot read the --sse-c-key-file", Err: err}
		}
		key, err := crypt.KeyOf(raw)
		if err != nil {
			text, _ := secretfile.ReadText(name) // Unreadable text is reported as an invalid key.
			raw, _ = base64.StdEncoding.DecodeString(strings.TrimSpace(string(text)))
			key, err = crypt.KeyOf(raw)
		}
		if err != nil {
			return errs.E("salvage", errs.Invalid, name+" is not an SSE-C key: expected 32 bytes, or 32 bytes in Base64")
		}
		o.CustomerKeys = append(o.CustomerKeys, key)
	}
	return nil
}

// openBucket connects to the target bucket, and checks that it exists.
func (f *salvageFlags) openBucket(ctx context.Context, p cli.Process) (*salvage.S3, error) {
	invalid := func(msg string) (*salvage.S3, error) { return nil, errs.E("salvage", errs.Invalid, msg) }
	isS3 := strings.HasPrefix(f.to, cli.S3Scheme)
	bucket, prefix := cli.SplitBucketPath(f.to)
	if prefix != "" && !strings.HasSuffix(prefix, "/") {
		prefix += "/"
	}
	u, err := url.Parse(f.target.URL)
	access, secret := p.Getenv("AWS_ACCESS_KEY_ID"), p.Getenv("AWS_SECRET_ACCESS_KEY")
	switch {
	case !isS3 || bucket == "":
		return invalid("--to must be a directory or s3://BUCKET[/PREFIX]")
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		return invalid("an S3 target needs --endpoint with a URL such as https://s3.example.net")
	case access == "" || secret == "":
		return invalid("an S3 target needs credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	f.target.CABundle = p.Getenv("AWS_CA_BUNDLE")
	roots, err := f.target.Roots()
	if err != nil {
		return nil, err
	}
	transport := outbound.NewTransport(outbound.Options{
		Proxy:           http.ProxyFromEnvironment,
		TLS:             &tls.Config{RootCAs: roots},
		IdleConnections: 16,
		HTTP1:           true,
		StallTimeout:    2 * time.Minute,
	})
	transport.DisableCompression = true
	client, err := minio.New(u.Host, &minio.Options{Creds: credentials.NewStaticV4(access, secret, p.Getenv("AWS_SESSION_TOKEN")),
		Secure: u.Scheme == "https", Region: f.target.Region, Transport: transport})
	exists := false
	if err == nil {
		exists, err = client.BucketExists(ctx, bucket)
	}
	switch {
	case err != nil:
		return nil, &errs.Error{Op: "salvage", Kind: errs.Unavailable, Msg: "cannot access the target bucket", Err: err}
	case !exists:
		return nil, errs.E("salvage", errs.NotFound, "the target bucket "+bucket+" does not exist; create it first")
	}
	return &salvage.S3{Client: client, Bucket: bucket, Prefix: prefix}, nil
}

// runSalvage prints the report to stdout, and the progress and the summary to stderr.
func runSalvage(ctx context.Context, p cli.Process, o salvage.Options) error {
	describe := func(s salvage.Summary) string {
		text := fmt.Sprintf("%d recovered, %d uncertain, %d lost, %s", s.Recovered, s.Uncertain, s.Lost, humanize.IBytes(uint64(s.Bytes)))
		if s.Rejected > 0 {
			text += fmt.Sprintf("; %d rejected by the target", s.Rejected)
		}
		return text
	}
	var progress salvage.Summary
	shown, report := time.Now(), json.NewEncoder(p.Stdout)
	report.SetEscapeHTML(false)
	o.Warn = func(text string) { fmt.Fprintln(p.Stderr, "warning:", text) }
	o.Report = func(l *salvage.Line) error {
		if progress.Add(l); time.Since(shown) >= cmp.Or(p.PollInterval, salvageProgressEvery) {
			shown = time.Now()
			fmt.Fprintf(p.Stderr, "%s; at %q\n", describe(progress), l.Bucket+"/"+l.Key)
		}
		return report.Encode(l)
	}
	summary, err := salvage.Run(ctx, o)
	switch {
	case ctx.Err() != nil:
		return errs.E("salvage", errs.Canceled, "interrupted after "+describe(summary)+"; run the command again to continue")
	case err != nil:
		return err
	}
	fmt.Fprintln(p.Stderr, "finished:", describe(summary))
	switch {
	case summary.Lost > 0:
		return errs.E("salvage", errs.Corrupt, fmt.Sprintf("%d versions could not be read; the report gives the reasons. "+
			"If you have more drives or keys, add them and run the command again", summary.Lost))
	case summary.Rejected > 0:
		return errs.E("salvage", errs.Corrupt, fmt.Sprintf("the target rejected %d versions; the report gives the reasons. "+
			"Fix the cause and run the command again, or salvage them to a directory", summary.Rejected))
	case summary.Incomplete:
		return errs.E("salvage", errs.Corrupt, "versions may be missing from the report. If you have more drives, add them and run the command again")
	}
	return nil
}
