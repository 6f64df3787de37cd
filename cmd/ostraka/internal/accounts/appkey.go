package accounts

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/client"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// appKey holds everything that an application needs to use its bucket.
type appKey struct {
	User      string    `json:"user"`
	Bucket    string    `json:"bucket"`
	Endpoint  string    `json:"endpoint"`
	Region    string    `json:"region"`
	AccessKey string    `json:"access_key"`
	SecretKey string    `json:"secret_key"`
	Expires   time.Time `json:"expires,omitzero"`
}

func appKeyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var template, expiry string
	c := &cobra.Command{
		Use:   "app-key USER BUCKET",
		Short: "Create a user and an access key for one bucket",
		Long: `Creates the IAM user USER, with a policy that covers only BUCKET, and an access key. The command
prints the endpoint, the region and the key as shell exports, followed by a command that tests them.
The secret key is shown only once. The bucket must exist, and the user must not.

--template selects the permissions. Each template also allows listing the bucket.

  read        Download objects and their versions.
  read-write  Download, upload and delete objects. Previous versions cannot be deleted.
  write       Upload objects, but neither download nor delete them.
  full        Every S3 action on the bucket, including changes to its settings.

You need iam:CreateUser, iam:PutUserPolicy and iam:CreateAccessKey. To manage the key later, use
"ostraka admin access-key". To change or delete the user, use the web console or an IAM client.`,
		Example: "  ostraka admin app-key photo-app photos\n  ostraka admin app-key reports photos --template read --expires 7d",
		Args:    cli.Exactly(2, "expected two arguments: the name of the new user, and the bucket"),
		RunE: func(cmd *cobra.Command, args []string) error {
			key := appKey{User: args[0], Bucket: args[1], Endpoint: e.URL}
			policy, err := bucketPolicy(template, key.Bucket)
			if err != nil {
				return err
			}
			if key.Expires, err = parseExpiry(expiry, time.Now()); err != nil {
				return err
			}
			api, err := e.Client()
			if err != nil {
				return err
			}
			if key.Region, err = regionOf(cmd.Context(), api, key.Bucket); err != nil {
				return err
			}
			warnOfPlainSecret(p, e)
			if err := key.create(cmd.Context(), api, policy); err != nil {
				return err
			}
			if asJSON {
				return json.NewEncoder(p.Stdout).Encode(key)
			}
			return key.print(p.Stdout)
		},
	}
	c.Flags().StringVar(&template, "template", "read-write", "`NAME` of the policy template: read, read-write, write or full")
	expiresFlag(c, &expiry)
	c.Flags().BoolVar(&asJSON, "json", false, "print the settings as JSON")
	return c
}

// bucketPolicy returns the policy of a template. The console has the same templates in
// pages/iam/documents.ts, and a browser test compares them.
func bucketPolicy(template, bucket string) ([]byte, error) {
	if strings.ContainsAny(bucket, "*?$") { // A wildcard or a variable would extend the policy to other buckets.
		return nil, errs.E("admin", errs.Invalid, fmt.Sprintf("%q is not a bucket name", bucket))
	}
	list := []string{"s3:ListBucket", "s3:GetBucketLocation"}
	read := []string{"s3:GetObject", "s3:GetObjectVersion"}
	upload := []string{"s3:PutObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"}
	var onBucket, onObjects []string
	switch template {
	case "read":
		onBucket = list
		onObjects = read
	case "read-write":
		onBucket = slices.Concat(list, []string{"s3:ListBucketVersions", "s3:ListBucketMultipartUploads"})
		onObjects = slices.Concat(read, upload, []string{"s3:DeleteObject"})
	case "write":
		onBucket = list
		onObjects = upload
	case "full":
		onBucket = []string{"s3:*"}
		onObjects = onBucket
	default:
		return nil, errs.E("admin", errs.Invalid, fmt.Sprintf("invalid --template %q: expected read, read-write, write or full", template))
	}

	type statement struct {
		Effect   string
		Action   []string
		Resource string
	}
	arn := "arn:aws:s3:::" + bucket
	return json.Marshal(struct {
		Version   string
		Statement []statement
	}{"2012-10-17", []statement{{"Allow", onBucket, arn}, {"Allow", onObjects, arn + "/*"}}})
}

// regionOf returns the region of a bucket, or an error if the bucket does not exist. If the caller may
// not read the bucket's location, it returns the region of the client, because servers accept any.
func regionOf(ctx context.Context, api *client.Client, bucket string) (string, error) {
	document, err := api.GetBucket(ctx, bucket, url.Values{"location": {""}})
	if errs.Is(err, errs.Denied) {
		return api.Region, nil
	}
	if err != nil {
		return "", err
	}
	var region string
	if err := xml.Unmarshal(document, &region); err != nil {
		return "", &errs.Error{Op: "admin", Kind: errs.Internal, Msg: "cannot decode the bucket's location", Err: err}
	}
	return cmp.Or(region, "us-east-1"), nil
}

// create creates the user with its policy and its access key. If a step fails, it deletes the user, so
// that the command can be repeated.
func (k *appKey) create(ctx context.Context, api *client.Client, policy []byte) error {
	user := url.Values{"UserName": {k.User}}
	if _, err := api.CallIAM(ctx, "CreateUser", user); err != nil {
		return err
	}
	err := k.grant(ctx, api, policy)
	if err == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	// The policy may not exist. If it remains, DeleteUser fails.
	_, _ = api.CallIAM(ctx, "DeleteUserPolicy", url.Values{"UserName": {k.User}, "PolicyName": {k.Bucket}})
	if _, undoErr := api.CallIAM(ctx, "DeleteUser", user); undoErr != nil {
		return errs.E("admin", errs.KindOf(err), errs.Public(err)+"; the incomplete user "+k.User+" remains: delete it in the console, or with aws iam")
	}
	return err
}

// grant gives the existing user its policy and its access key.
func (k *appKey) grant(ctx context.Context, api *client.Client, policy []byte) error {
	parameters := url.Values{"UserName": {k.User}, "PolicyName": {k.Bucket}, "PolicyDocument": {string(policy)}}
	if _, err := api.CallIAM(ctx, "PutUserPolicy", parameters); err != nil {
		return err
	}
	key, err := createKey(ctx, api, k.User, k.Expires)
	if err != nil {
		return err
	}
	k.AccessKey = key.AccessKey
	k.SecretKey = key.SecretKey
	if key.Expires != nil {
		k.Expires = *key.Expires
	}
	return nil
}

func (k *appKey) print(w io.Writer) error {
	endpoint := cli.ShellQuoted(k.Endpoint)
	fmt.Fprintf(w, "export AWS_ENDPOINT_URL='%s'\nexport AWS_DEFAULT_REGION='%s'\n", endpoint, cli.ShellQuoted(k.Region))
	if err := printKeys(w, rootkeys.Keys{Access: k.AccessKey, Secret: k.SecretKey}); err != nil {
		return err
	}
	if !k.Expires.IsZero() {
		if err := printExpiry(w, &k.Expires); err != nil {
			return err
		}
	}
	// Older versions of the AWS CLI ignore AWS_ENDPOINT_URL, and would send the request to AWS.
	_, err := fmt.Fprintf(w, "# To test the key, run: aws --endpoint-url '%s' s3 ls s3://%s\n", endpoint, k.Bucket)
	return err
}
