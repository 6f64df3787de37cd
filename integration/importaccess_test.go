package integration

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/sse"
)

// importPair is a server that imports from another Ostraka server through a proxy.
type importPair struct {
	*server
	old            *server
	source, copied importClient
	proxy          *faultySource
}

func newImportPair(t *testing.T) *importPair {
	t.Helper()
	p := &importPair{server: start(t, 1), old: start(t, 1)}
	p.source, p.copied = newImportClient(t, p.old.addr, accessKey, secretKey), newImportClient(t, p.addr, accessKey, secretKey)
	p.proxy = newFaultySource(t, p.old.url())
	p.adminExit(0, "remote", "set", "old", p.proxy.url, "--credentials-file", credentialsFile(t, accessKey, secretKey))
	return p
}

func (s *server) wantAnonymousStatus(path string, want int) {
	s.t.Helper()
	resp, err := s.client.Get(s.url() + path)
	if err != nil {
		s.t.Fatal(err)
	}
	if resp.Body.Close(); resp.StatusCode != want {
		s.t.Errorf("anonymous GET %s: got %s, want %d", path, resp.Status, want)
	}
}

func (c importClient) wantDenied(bucket, key string) {
	c.t.Helper()
	if _, err := c.StatObject(c.t.Context(), bucket, key, minio.StatObjectOptions{}); minio.ToErrorResponse(err).StatusCode != http.StatusForbidden {
		c.t.Errorf("HEAD %s/%s: got %v, want the status 403", bucket, key, err)
	}
}

func readStatement(effect, resource string) string {
	return fmt.Sprintf(`{"Effect":%q,"Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::%s"}`, effect, resource)
}

func policyWith(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

func TestImportMakesABucketPublicOnlyWithProof(t *testing.T) {
	t.Parallel()
	ctx, p := t.Context(), newImportPair(t)
	for _, name := range []string{"open", "account-block", "no-bucket-block", "sign-in-page", "acl-only", "prepared", "restricted"} {
		p.source.bucket(name, false, false)
		for _, key := range []string{"a-private", "pub/key"} {
			p.source.put(name, key, "x")
		}
		block := &s3.PutPublicAccessBlockInput{Bucket: &name, PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{BlockPublicAcls: new(true)}}
		_, err := p.old.s3().PutPublicAccessBlock(ctx, block)
		p.source.ok(err)
		p.source.ok(p.source.SetBucketPolicy(ctx, name, policyWith(readStatement("Allow", name+"/pub/*"), readStatement("Deny", name+"/pub/denied"))))
		if name == "restricted" {
			block.PublicAccessBlockConfiguration = &types.PublicAccessBlockConfiguration{BlockPublicPolicy: new(true), RestrictPublicBuckets: new(true)}
			_, err = p.old.s3().PutPublicAccessBlock(ctx, block)
			p.source.ok(err)
		}
	}
	p.copied.bucket("prepared", false, false)
	p.proxy.set(func(resp *http.Response) {
		name, key, _ := strings.Cut(resp.Request.URL.Path[1:], "/")
		switch signed := resp.Request.Header.Get("Authorization") != ""; {
		case signed && name == "no-bucket-block" && resp.Request.URL.Query().Has("publicAccessBlock"):
			respondWith(resp, http.StatusNotFound, "NoSuchPublicAccessBlockConfiguration", "")
		case signed, name == "open", name == "prepared":
		case name == "sign-in-page":
			replaceBody(resp, http.StatusOK, func([]byte) []byte { return []byte("<html>Sign in</html>") })
			resp.Header.Del("Etag")
		case name == "acl-only" && key == "a-private":
			t.Error("the import tried an unsigned read that the policy does not allow")
		default:
			respondWith(resp, http.StatusForbidden, "AccessDenied", "Access Denied")
		}
	})
	wantText(t, p.adminExit(0, "import", "start", "old", "account-block", "--dry-run"), "account-block: warning: the bucket is not public")
	wantText(t, p.adminExit(0, "import", "start", "old", "--wait"),
		"account-block, acl-only, no-bucket-block, sign-in-page: warning: the bucket is not public", "--allow-public",
		"prepared: warning: the bucket is public at the remote")
	p.wantAnonymousStatus("/open/pub/key", http.StatusOK)
	for _, name := range []string{"account-block", "no-bucket-block", "sign-in-page", "acl-only", "prepared", "restricted"} {
		p.wantAnonymousStatus("/"+name+"/pub/key", http.StatusForbidden)
		text, err := p.copied.GetBucketPolicy(ctx, name)
		p.copied.ok(err)
		wantText(t, text, name+"/pub/denied") // The Deny applies although the policy is blocked.
	}

	p.adminExit(0, "import", "start", "old", "account-block", "prepared", "restricted", "--allow-public")
	p.adminExit(0, "import", "finish", "old")
	for name, want := range map[string]int{"open": 200, "account-block": 200, "prepared": 200, "no-bucket-block": 403, "restricted": 403} {
		p.wantAnonymousStatus("/"+name+"/pub/key", want)
	}
}

func TestImportClosesABucketWithoutItsProtection(t *testing.T) {
	t.Parallel()
	ctx, p := t.Context(), newImportPair(t)
	reader := p.newReader(t)
	denied := map[string]string{"no-policy": "policy", "no-block": "publicAccessBlock", "no-lock": "object-lock", "no-encryption": "encryption"}
	all := []string{"no-policy", "no-block", "no-lock", "no-encryption", "foreign"}
	for _, name := range all {
		p.source.bucket(name, false, false)
		p.source.put(name, "key", "secret")
	}
	faults := func(user string) {
		p.proxy.set(func(resp *http.Response) {
			switch name, query := strings.Trim(resp.Request.URL.Path, "/"), resp.Request.URL.Query(); {
			case denied[name] != "" && query.Has(denied[name]) && (name != "no-lock" || user == "first"):
				respondWith(resp, http.StatusForbidden, "AccessDenied", "Access Denied")
			case name == "foreign" && query.Has("policy"):
				replaceBody(resp, http.StatusOK, func([]byte) []byte {
					return []byte(policyWith(`{"Effect":"Deny","Principal":{"AWS":"arn:aws:iam::111122223333:user/` + user +
						`"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::foreign/*"}`))
				})
			}
		})
	}
	faults("first")
	wantText(t, p.adminExit(3, "import", "start", "old", "--wait"), "5 problems", "root only", "ostraka admin import open foreign")
	for _, name := range all {
		reader.wantDenied(name, "key")
		p.copied.wantData(name, "key", "", "secret")
	}

	t.Log("the operator's acceptance lasts until the source's setting changes")
	p.adminExit(0, "import", "open", "foreign")
	p.adminExit(0, "import", "open", "no-policy")
	wantText(t, p.adminExit(3, "import", "start", "old", "--wait"), "3 problems")
	reader.wantData("foreign", "key", "", "secret")
	faults("second")
	p.adminExit(3, "import", "start", "old", "--wait")
	reader.wantDenied("foreign", "key")
	reader.wantData("no-lock", "key", "", "secret") // The cause has been removed.
	p.adminExit(0, "import", "finish", "old", "no-policy", "no-lock")

	t.Log("neither --force nor --release opens a bucket")
	p.adminExit(0, "import", "finish", "old", "foreign", "--force")
	p.adminExit(0, "import", "cancel", "old", "--release")
	for _, name := range []string{"foreign", "no-block"} {
		_, _, _, err := minio.Core{Client: reader.Client}.GetObject(ctx, name, "key", minio.GetObjectOptions{})
		wantText(t, fmt.Sprint(err), "import open")
		p.adminExit(0, "import", "open", name)
		reader.wantData(name, "key", "", "secret")
	}
}

func TestImportDoesNotWeakenAPreparedBucket(t *testing.T) {
	t.Parallel()
	ctx, p := t.Context(), newImportPair(t)
	retain := func(c importClient, name string, mode minio.RetentionMode, days uint) {
		c.bucket(name, true, true)
		c.ok(c.SetObjectLockConfig(ctx, name, &mode, &days, new(minio.Days)))
	}
	wantRetention := func(name, want string) {
		t.Helper()
		_, mode, days, _, err := p.copied.GetObjectLockConfig(ctx, name)
		if p.copied.ok(err); fmt.Sprint(*mode, " ", *days) != want {
			t.Errorf("the default retention of %s is %s %d, want %s", name, *mode, *days, want)
		}
	}
	retain(p.source, "weaker", minio.Governance, 1)
	retain(p.copied, "weaker", minio.Compliance, 30)
	p.source.ok(p.source.SetBucketEncryption(ctx, "weaker", sse.NewConfigurationSSES3()))
	p.copied.ok(p.copied.SetBucketEncryption(ctx, "weaker", sse.NewConfigurationSSEKMS("")))
	retain(p.source, "stronger", minio.Governance, 60)
	retain(p.copied, "stronger", minio.Governance, 30)
	retain(p.source, "mixed", minio.Governance, 60)
	retain(p.copied, "mixed", minio.Compliance, 30)
	for c, prefix := range map[importClient]string{p.source: "theirs", p.copied: "ours"} {
		c.bucket("policy", false, false)
		c.ok(c.SetBucketPolicy(ctx, "policy", policyWith(readStatement("Deny", "policy/"+prefix))))
		c.bucket("suspended", true, false)
	}
	p.source.put("policy", "ours", "x")
	p.source.put("suspended", "key", "versioned")
	p.source.ok(p.source.SuspendVersioning(ctx, "suspended"))
	p.source.put("suspended", "key", "null")

	wantText(t, p.adminExit(3, "import", "start", "old", "--wait"), "2 problems", "--overwrite-settings",
		"weaker: warning: the local Object Lock configuration was kept", "weaker: warning: the local default encryption was kept", "versioning stays enabled")
	wantRetention("weaker", "COMPLIANCE 30")
	wantRetention("stronger", "GOVERNANCE 60")
	wantRetention("mixed", "COMPLIANCE 30")
	p.copied.wantDenied("policy", "ours")

	p.source.ok(p.source.SetObjectLockConfig(ctx, "stronger", new(minio.Governance), new(uint(1)), new(minio.Days)))
	p.source.ok(p.source.RemoveBucketEncryption(ctx, "weaker"))
	p.source.put("suspended", "key", "another null")
	p.adminExit(0, "import", "start", "old", "mixed", "policy", "--overwrite-settings")
	p.adminExit(0, "import", "finish", "old")
	wantRetention("weaker", "COMPLIANCE 30")
	wantRetention("stronger", "GOVERNANCE 60")
	wantRetention("mixed", "GOVERNANCE 60")
	p.copied.wantData("policy", "ours", "", "x")
	wantSameVersions(t, p.source.versions("suspended"), p.copied.versions("suspended"))
	if got, err := p.copied.GetBucketEncryption(ctx, "weaker"); err != nil || got.Rules[0].Apply.SSEAlgorithm != "aws:kms" {
		t.Errorf("the default encryption is %+v, %v; want aws:kms", got, err)
	}
	if got, err := p.copied.GetBucketVersioning(ctx, "suspended"); err != nil || !got.Enabled() {
		t.Errorf("versioning is %+v, %v; want it enabled", got, err)
	}
}

func TestImportVerifiesDataWithAnOpaqueETag(t *testing.T) {
	t.Parallel()
	p := newImportPair(t)
	p.source.bucket("data", false, false)
	kms, err := encrypt.NewSSEKMS("", nil)
	p.source.ok(err)
	want := map[string]string{"sse-s3": "original", "sse-kms": "original", "intact": "original"}
	p.source.put("data", "sse-s3", "original", minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()})
	p.source.put("data", "intact", "original", minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()})
	p.source.put("data", "sse-kms", "original", minio.PutObjectOptions{ServerSideEncryption: kms})
	want["parts"] = uploadWithGaps(t, p.old.s3(), s3.CreateMultipartUploadInput{Bucket: new("data"), Key: new("parts"), ServerSideEncryption: "AES256"})
	var mu sync.Mutex // guards reads
	reads := map[string]int{}
	p.proxy.set(func(resp *http.Response) {
		resp.Header.Del("X-Amz-Checksum-Crc64nvme")
		mu.Lock()
		defer mu.Unlock()
		for key := range want {
			if isDataOf(resp, key) && resp.StatusCode == http.StatusOK {
				if reads[key]++; reads[key] == 1 && key != "intact" {
					replaceBody(resp, http.StatusOK, func(body []byte) []byte { return bytes.Join([][]byte{{^body[0]}, body[1:]}, nil) })
				}
			}
		}
	})
	wantText(t, p.adminExit(0, "import", "start", "old", "--wait"), "reading them twice")
	for key, data := range want {
		p.copied.wantData("data", key, "", data)
	}
	mu.Lock()
	defer mu.Unlock()
	if reads["intact"] != 1 {
		t.Errorf("an object whose ETag matches was read %d times, want once", reads["intact"])
	}
}

// newReader returns a client of a user who may read all buckets.
func (s *server) newReader(t *testing.T) importClient {
	t.Helper()
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"secret": "reader-secret-0123456789", "state.yaml": `users:
  reader:
    policies: [AmazonS3ReadOnlyAccess]
    keys:
      READERKEY0123456789: file:secret
`})
	s.adminExit(0, "apply", dir+"/state.yaml")
	return newImportClient(t, s.addr, "READERKEY0123456789", "reader-secret-0123456789")
}
