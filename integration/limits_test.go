package integration

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7"
)

// callIAM sends an IAM request, with parameters as pairs of names and values, and returns the
// response body.
func (s *server) callIAM(t *testing.T, keys pair, action string, parameters ...string) string {
	t.Helper()
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	for i := 0; i < len(parameters); i += 2 {
		form.Set(parameters[i], parameters[i+1])
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url()+"/", strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	credentials := aws.Credentials{AccessKeyID: keys.access, SecretAccessKey: keys.secret}
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(form.Encode())))
	if err := v4.NewSigner().SignHTTP(t.Context(), credentials, r, hash, "iam", region, time.Now()); err != nil {
		t.Fatal(err)
	}
	_, body := answer(t, s.client, r)
	return body
}

func TestAnAccountAboveItsLimitsCannotGrowButCanRevoke(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	ctx, research := t.Context(), s.tenant("research")
	operate := func(s *server, args ...string) string {
		t.Helper()
		out, stderr, err := s.operate(rootPair, args...)
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, stderr)
		}
		return out
	}
	call := func(keys pair, wantCode, action string, parameters ...string) string {
		t.Helper()
		body := s.callIAM(t, keys, action, parameters...)
		if strings.Contains(body, "<Code>") != (wantCode != "") || !strings.Contains(body, wantCode) {
			t.Errorf("%s: got %s, want error code %q", action, body, wantCode)
		}
		return body
	}
	policy := func(effect, principal string, padding int) string {
		return `{"Version":"2012-10-17",` + strings.Repeat(" ", padding) + `"Statement":[{"Effect":"` + effect + `",` + principal +
			`"Action":"s3:GetObject","Resource":"arn:aws:s3:::first/*"}]}`
	}
	keys, client := research.keys(), s.clientOf(research.keys())

	operate(s, "account", "limits", "set", "--default", "--buckets", "1")
	operate(s, "account", "limits", "set", "research", "--bytes", "150KiB")
	if err := client.MakeBucket(ctx, "first", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := client.MakeBucket(ctx, "second", minio.MakeBucketOptions{}); minioCode(err) != "TooManyBuckets" {
		t.Errorf("a bucket beyond the limit: got %v, want TooManyBuckets", err)
	}
	state := filepath.Join(t.TempDir(), "state.yaml")
	if err := os.WriteFile(state, []byte("accounts: {research: {buckets: {second: {}}}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, stderr, err := s.operate(rootPair, "apply", "--dry-run", state); err == nil || !strings.Contains(out+stderr, "limit of 1 buckets") {
		t.Errorf("a dry run beyond the limit: got %v: %s%s, want the bucket limit", err, out, stderr)
	}
	call(keys, "", "CreateUser", "UserName", "ann")
	call(keys, "", "CreatePolicy", "PolicyName", "a", "PolicyDocument", policy("Allow", "", 100_000))
	call(keys, "LimitExceeded", "CreatePolicy", "PolicyName", "b", "PolicyDocument", policy("Allow", "", 100_000))
	call(keys, "LimitExceeded", "CreatePolicy", "PolicyName", "b", "PolicyDocument", policy("Deny", "", 100_000))

	operate(s, "account", "limits", "set", "research", "--bytes", "1KiB")
	call(keys, "LimitExceeded", "CreateUser", "UserName", "bob")
	call(keys, "LimitExceeded", "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", policy("Allow", "", 0))
	call(keys, "", "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", policy("Deny", "", 0))
	call(keys, "", "PutUserPermissionsBoundary", "UserName", "ann", "PermissionsBoundary", "arn:aws:iam::"+research.ID+":policy/a")
	_, keyID, _ := strings.Cut(call(keys, "", "CreateAccessKey", "UserName", "ann"), "<AccessKeyId>")
	keyID, _, _ = strings.Cut(keyID, "<")
	call(keys, "", "UpdateAccessKey", "UserName", "ann", "AccessKeyId", keyID, "Status", "Inactive")
	ann := `"Principal":{"AWS":"arn:aws:iam::` + research.ID + `:user/ann"},`
	err := client.SetBucketPolicy(ctx, "first", policy("Allow", ann, 0))
	if minioCode(err) != "QuotaExceeded" || !strings.Contains(err.Error(), "1024 bytes") {
		t.Errorf("a bucket policy beyond the limit: got %v, want QuotaExceeded with the limit", err)
	}
	if err := client.SetBucketPolicy(ctx, "first", policy("Deny", ann, 0)); err != nil {
		t.Errorf("a bucket policy that denies: %v", err)
	}
	if _, err := client.PutObject(ctx, "first", "k", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
		t.Errorf("writing an object: %v", err)
	}
	call(s.tenant("other").keys(), "", "CreateUser", "UserName", "bob")
	operator := &member{server: s}
	operator.makeBucket("operator-1")
	operator.makeBucket("operator-2")

	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, s.url()+"/-/metrics", nil)
	_, metrics := answer(t, s.client, r)
	for _, want := range []string{
		"ostraka_control_plane_used_bytes ", "ostraka_control_plane_capacity_bytes ",
		`ostraka_account_limit_used_ratio{account="",limit="buckets"} 1` + "\n",
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics do not contain %q", want)
		}
	}
	if strings.Contains(metrics, research.ID) {
		t.Error("the public metrics contain a tenant's account ID")
	}

	file := filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(file, []byte(operate(s, "backup")), 0o600); err != nil {
		t.Fatal(err)
	}
	operate(s, "account", "close", "research")
	s = start(t, 1)
	operate(s, "account", "limits", "set", "--default", "--bytes", "1")
	wantText(t, s.adminExit(3, "restore", file), `account limit "default"`) // The new default is kept.
	call(keys, "", "GetPolicy", "PolicyArn", "arn:aws:iam::"+research.ID+":policy/a")
	if body := call(keys, "LimitExceeded", "CreateUser", "UserName", "bob"); !strings.Contains(body, "1024 bytes") {
		t.Errorf("got %s, want the restored limit", body)
	}
}
