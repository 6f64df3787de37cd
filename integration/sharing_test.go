package integration

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// anybody sends an unsigned GET and returns the status.
func (s *server) anybody(path string) int {
	s.t.Helper()
	r, err := http.Get(s.url() + path)
	if err != nil {
		s.t.Fatal(err)
	}
	r.Body.Close()
	return r.StatusCode
}

// The owner uses the aws CLI to make one folder public and share another with one account.
func TestFoldersAreSharedByPolicy(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4)
	cli := newAWS(t, s)
	s.start()
	partner := s.tenant("partner")
	s.bucket(t, "downloads")
	for _, key := range []string{"public/file", "partner/file", "file"} {
		put(t, s.s3(), "downloads", key, []byte("content"))
	}
	if got := s.anybody("/downloads/public/file"); got != http.StatusForbidden {
		t.Errorf("before sharing, an anonymous GET returned %d, want 403", got)
	}
	cli.run("s3api", "delete-public-access-block", "--bucket", "downloads")
	cli.run("s3api", "put-bucket-policy", "--bucket", "downloads", "--policy", fmt.Sprintf(`{"Version": "2012-10-17", "Statement": [
		{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::downloads/public/*"},
		{"Effect": "Allow", "Principal": {"AWS": "%s"}, "Action": "s3:GetObject", "Resource": "arn:aws:s3:::downloads/partner/*"}]}`, partner.ID))
	check := func(when string) {
		t.Helper()
		for path, want := range map[string]int{"/downloads/public/file": 200, "/downloads/public/none": 403, "/downloads/partner/file": 403, "/downloads/file": 403, "/downloads": 403} {
			if got := s.anybody(path); got != want {
				t.Errorf("%s, %s: %d, want %d", when, path, got, want)
			}
		}
		if got := cli.as(partner.keys()).run("s3", "cp", "s3://downloads/partner/file", "-"); got != "content" {
			t.Errorf("%s, the partner reads %q", when, got)
		}
	}
	check("once it is shared")
	s.stop(time.Minute)
	s.start()
	check("after a restart")

	// The account can block all public access that its buckets allow.
	account := strings.TrimSpace(cli.run("sts", "get-caller-identity", "--query", "Account", "--output", "text"))
	block := func(method, body string) {
		t.Helper()
		r, err := http.NewRequest(method, s.url()+"/v20180820/configuration/publicAccessBlock", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("X-Amz-Account-Id", account)
		r.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(body))))
		answer, err := s.client.Do(signer.SignV4(*r, accessKey, secretKey, "", region))
		if err != nil || answer.StatusCode >= 300 {
			t.Fatalf("%s of the account's block: %v, %v", method, answer, err)
		}
		answer.Body.Close()
	}
	block("PUT", "<PublicAccessBlockConfiguration><RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>")
	if got := s.anybody("/downloads/public/file"); got != http.StatusForbidden {
		t.Errorf("with the account's block, an anonymous GET returned %d, want 403", got)
	}
	block("DELETE", "")
	if got := s.anybody("/downloads/public/file"); got != http.StatusOK {
		t.Errorf("after removing the account's block, an anonymous GET returned %d, want 200", got)
	}
	if got := cli.run("s3api", "get-bucket-policy-status", "--bucket", "downloads", "--output", "text"); !strings.Contains(got, "True") {
		t.Errorf("the policy status is %s, want public", got)
	}
}

// Open buckets accept the public-read ACL, for applications that migrate from other stores.
func TestOpenBucketsTakeACLs(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4, "--open-buckets")
	cli := newAWS(t, s)
	s.start()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("content"), 0o644); err != nil {
		t.Fatal(err)
	}
	cli.run("s3", "mb", "s3://site")
	cli.run("s3", "cp", "--acl", "public-read", file, "s3://site/index.html")
	cli.run("s3", "cp", file, "s3://site/draft.html")
	for path, want := range map[string]int{"/site/index.html": 200, "/site/draft.html": 403, "/site": 403} {
		if got := s.anybody(path); got != want {
			t.Errorf("%s: %d, want %d", path, got, want)
		}
	}
}
