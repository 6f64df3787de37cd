package server

import (
	"encoding/xml"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/object"
)

var minioRootKeys = auth.Credentials{AccessKeyID: "admin", Secret: "change-me-please"}

// wantAsRoot sends a request with the credentials of minioRoot, and returns the response's body.
// headers alternates names and values.
func wantAsRoot(t *testing.T, s *Server, want int, method, target, body string, headers ...string) string {
	t.Helper()
	return wantSigned(t, s, minioRootKeys, want, method, target, body, headers...)
}

// wantSigned is like wantAsRoot for any credentials. A POST request goes to STS.
func wantSigned(t *testing.T, s *Server, keys auth.Credentials, want int, method, target, body string, headers ...string) string {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+target, strings.NewReader(body))
	r.RequestURI = target
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	service := "s3"
	if method == http.MethodPost {
		service = "sts"
	}
	mustSucceed(t, auth.SignRequest(r, keys, "us-east-1", service, auth.HashPayload([]byte(body)), time.Now()))

	w := httptest.NewRecorder()
	s.stack.handler.ServeHTTP(w, r)
	if w.Code != want {
		t.Fatalf("%s %s: status %d, want %d: %s", method, target, w.Code, want, w.Body)
	}
	return w.Body.String()
}

func wantAnonymously(t *testing.T, s *Server, want int, method, target string, headers ...string) {
	t.Helper()
	if got, _ := anonymously(t, s, method, target, headers...); got != want {
		t.Errorf("anonymous %s %s with %q: status %d, want %d", method, target, headers, got, want)
	}
}

// findingDetails returns the details of a finding, or nil if it is absent.
func findingDetails(t *testing.T, s *Server, code string) []string {
	list := s.Findings(t.Context())
	if i := slices.IndexFunc(list, func(f admin.Finding) bool { return f.Code == code }); i >= 0 {
		return list[i].Details
	}
	return nil
}

func downloadPolicy(name, more string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject",` +
		`"Resource":"arn:aws:s3:::` + name + `/*"` + more + `}]}`
}

func TestACLsGrantNothingInMinIOModeWithoutOpenBuckets(t *testing.T) {
	t.Parallel()
	const everyone = `uri="http://acs.amazonaws.com/groups/global/AllUsers"`
	for env, want := range map[string]int{"": http.StatusForbidden, "OSTRAKA_OPEN_BUCKETS=on": http.StatusOK} {
		withServer(t, t.TempDir(), minioRoot+"OSTRAKA_BUCKETS=startup "+env, func(s *Server) {
			wantAsRoot(t, s, 200, "PUT", "/created", "", "X-Amz-Acl", "public-read-write")
			wantAnonymously(t, s, want, "PUT", "/created/anonymous")

			for _, b := range []string{"/created", "/startup"} {
				wantAsRoot(t, s, 200, "PUT", b+"/canned", "x", "X-Amz-Acl", "public-read")
				wantAsRoot(t, s, 200, "PUT", b+"/granted", "x", "X-Amz-Grant-Read", everyone)
				wantAsRoot(t, s, 200, "PUT", b+"/copied", "", "X-Amz-Acl", "public-read", "X-Amz-Copy-Source", b+"/canned")
				wantAsRoot(t, s, 200, "PUT", b+"/changed", "x")
				wantAsRoot(t, s, 200, "PUT", b+"/changed?acl", "", "X-Amz-Acl", "public-read")
				wantAnonymously(t, s, want, "GET", b+"/changed")

				// The ignored headers were not stored, so they do not take effect later.
				wantAsRoot(t, s, 204, "DELETE", b+"?publicAccessBlock", "")
				for _, key := range []string{"/canned", "/granted", "/copied"} {
					wantAnonymously(t, s, want, "GET", b+key)
				}
			}
			wantAnonymously(t, s, want, "PUT", "/created/anonymous")
		})
	}
}

func TestBucketsOfEarlierReleasesIgnoreACLsAfterOneUpgrade(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	store := func(s *Server, name, document string, value []byte) {
		b, _ := s.stack.control.Bucket(name)
		mustSucceed(t, s.stack.engine.Objects.SetBucketConfig(t.Context(), b, document, value))
	}
	awaitReview := func(s *Server) {
		awaitCondition(t, "the review of all buckets", func() bool {
			return !slices.ContainsFunc(s.stack.control.State().Buckets(), func(b bucket.Bucket) bool {
				return b.Config.ACLUpgrade() == bucket.ACLUpgradeApplied
			})
		})
	}

	const ownBlock = "<PublicAccessBlockConfiguration><BlockPublicPolicy>true</BlockPublicPolicy></PublicAccessBlockConfiguration>"
	withServer(t, drive, minioRoot+"OSTRAKA_OPEN_BUCKETS=on", func(s *Server) {
		for _, name := range []string{"confirmed", "interrupted", "own-block", "undone"} {
			wantAsRoot(t, s, 200, "PUT", "/"+name, "")
			wantAsRoot(t, s, 200, "PUT", "/"+name+"/k", "x", "X-Amz-Acl", "public-read")
		}
		wantAsRoot(t, s, 200, "PUT", "/own-block?publicAccessBlock", ownBlock)
		wantAsRoot(t, s, 200, "PUT", "/writable", "", "X-Amz-Acl", "public-read-write")
		wantAsRoot(t, s, 200, "PUT", "/policy", "")
		wantAsRoot(t, s, 200, "PUT", "/policy/k", "x")
		wantAsRoot(t, s, 204, "PUT", "/policy?policy", downloadPolicy("policy", ""))

		for _, b := range s.stack.control.State().Buckets() {
			store(s, b.Name, bucket.ACLUpgradeDocument, nil) // as 0.8.0 has created them
		}
		store(s, "interrupted", bucket.ACLUpgradeDocument, []byte(bucket.ACLUpgradeStarted))
	})
	withServer(t, drive, minioRoot+"OSTRAKA_OPEN_BUCKETS=on", func(s *Server) {
		wantAnonymously(t, s, 200, "GET", "/confirmed/k")
	})

	withServer(t, drive, minioRoot, func(s *Server) {
		wantAnonymously(t, s, 403, "GET", "/confirmed/k")
		wantAnonymously(t, s, 403, "GET", "/interrupted/k")
		wantAnonymously(t, s, 403, "PUT", "/writable/k")
		wantAnonymously(t, s, 200, "GET", "/own-block/k")
		wantAnonymously(t, s, 200, "GET", "/policy/k")

		awaitReview(s)
		want := []string{"bucket confirmed", "bucket interrupted", "bucket undone", "bucket writable"}
		if got := findingDetails(t, s, doctor.PublicACLsIgnored); !slices.Equal(got, want) {
			t.Errorf("the finding names %q, want %q", got, want)
		}

		wantAsRoot(t, s, 204, "DELETE", "/undone?publicAccessBlock", "")
		wantAsRoot(t, s, 200, "PUT", "/confirmed?publicAccessBlock", strings.ReplaceAll(ownBlock, "BlockPublicPolicy", "IgnorePublicAcls"))
		store(s, "writable", bucket.PublicAccessBlockDocument, bucket.Unblocked()) // as 0.8.0 deletes it after a rollback
	})

	withServer(t, drive, minioRoot, func(s *Server) {
		wantAnonymously(t, s, 403, "GET", "/confirmed/k")
		wantAnonymously(t, s, 200, "GET", "/undone/k")
		wantAnonymously(t, s, 200, "PUT", "/writable/k")
		if got := findingDetails(t, s, doctor.PublicACLsIgnored); !slices.Equal(got, []string{"bucket interrupted"}) {
			t.Errorf("the finding names %q, want only the bucket without a decision", got)
		}

		store(s, "undone", bucket.ACLUpgradeDocument, nil) // as the restore of an old backup does
		awaitCondition(t, "the upgrade of the restored bucket", func() bool {
			status, _ := anonymously(t, s, "GET", "/undone/k")
			return status == 403
		})
	})
}

func TestAGatewayUpgradesTheACLsThatStorageNodesLeaveAlone(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t.TempDir())
	setRootKeys(cfg)
	cfg.Role = config.NodeRole
	cfg.SecretFile = filepath.Join(t.TempDir(), "secret")
	cfg.Compat = config.CompatMinIO
	node := openMember(t, cfg)

	public, _ := bucket.CannedACL("public-read", node.account(), node.account())
	_, err := node.engine.Objects.CreateBucket(t.Context(), "old", object.CreateBucketOptions{
		Owner: node.account(),
		Documents: map[string][]byte{
			bucket.PublicAccessBlockDocument: bucket.Unblocked(),
			bucket.OwnershipDocument:         bucket.NoOwnership.Encode(),
			bucket.ACLDocument:               public.Encode(),
		},
	})
	mustSucceed(t, err)

	// The node cannot tell whether the gateways have --open-buckets.
	if b, _ := node.control.Bucket("old"); b.Config.ACLUpgrade() != bucket.ACLUpgradeNotStarted {
		t.Errorf("without a gateway, the upgrade is %q, want it not to start", b.Config.ACLUpgrade())
	}

	awaitFinding(t, doctor.PublicACLsIgnored, true, node, gatewayOf(t, cfg))
}

func TestAProxyMustBeTrustedForAPolicyWithAddresses(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	withServer(t, drive, minioRoot+"OSTRAKA_BUCKETS=intranet", func(s *Server) {
		wantAsRoot(t, s, 200, "PUT", "/intranet/k", "x")
		wantAsRoot(t, s, 204, "PUT", "/intranet?policy", downloadPolicy("intranet", `,"Condition":{"IpAddress":{"aws:SourceIp":"127.0.0.0/8"}}`))

		wantAnonymously(t, s, 200, "GET", "/intranet/k")
		wantAnonymously(t, s, 403, "PUT", "/intranet/k", "X-Forwarded-For", "192.0.2.1")
		if got := findingDetails(t, s, doctor.ClientAddressUnknown); got != nil {
			t.Errorf("a denial with another cause is reported: %q", got)
		}

		wantAnonymously(t, s, 403, "GET", "/intranet/k", "X-Forwarded-For", "192.0.2.1")
		if got := findingDetails(t, s, doctor.ClientAddressUnknown); len(got) != 1 || !strings.Contains(got[0], "127.0.0.1") {
			t.Errorf("the finding has the details %q, want the proxy's address", got)
		}
	})

	withServer(t, drive, minioRoot+"OSTRAKA_TRUSTED_PROXY=127.0.0.1", func(s *Server) {
		wantAnonymously(t, s, 200, "GET", "/intranet/k", "X-Forwarded-For", "127.0.0.2")
		wantAnonymously(t, s, 403, "GET", "/intranet/k", "X-Forwarded-For", "192.0.2.1")
		wantAnonymously(t, s, 403, "GET", "/intranet/k", "X-Real-IP", "127.0.0.2")
	})
}

func TestOnlyMinIOClientsSeeAPolicyWithoutItsLimitToAnonymousRequests(t *testing.T) {
	t.Parallel()
	withServer(t, t.TempDir(), minioRoot+"OSTRAKA_BUCKETS=site", func(s *Server) {
		const mc = "MinIO (linux; amd64) minio-go/v7.0.83 mc/RELEASE"
		limited := downloadPolicy("site", `,"Condition":{"StringEquals":{"aws:PrincipalType":"Anonymous"}}`)
		wantAsRoot(t, s, 204, "PUT", "/site?policy", limited)

		shown := wantAsRoot(t, s, 200, "GET", "/site?policy", "", "User-Agent", mc)
		if want := downloadPolicy("site", ""); shown != want {
			t.Errorf("mc gets %s, want %s", shown, want)
		}

		wantAsRoot(t, s, 204, "PUT", "/site?policy", shown, "User-Agent", mc)
		if got := wantAsRoot(t, s, 200, "GET", "/site?policy", ""); got != limited {
			t.Errorf("another client gets %s, want %s", got, limited)
		}
	})
}

func TestASessionPolicyHasMinIOsMeaningWithoutARole(t *testing.T) {
	t.Parallel()
	withServer(t, t.TempDir(), minioRoot+"OSTRAKA_BUCKETS=files", func(s *Server) {
		assume := func(want int, policy string) string {
			form := url.Values{"Action": {"AssumeRole"}, "Version": {"2011-06-15"}, "Policy": {policy}}
			return wantAsRoot(t, s, want, "POST", "/", form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
		}
		assume(400, "{}")
		response := assume(200, `{"Version":"2012-10-17","Statement":[`+
			`{"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::files/in/*","arn:aws:s3:::other/*"]},`+
			`{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::files/*"}]}`)

		var issued struct {
			ID     string `xml:"AssumeRoleResult>Credentials>AccessKeyId"`
			Secret string `xml:"AssumeRoleResult>Credentials>SecretAccessKey"`
			Token  string `xml:"AssumeRoleResult>Credentials>SessionToken"`
		}
		mustSucceed(t, xml.Unmarshal([]byte(response), &issued))
		keys := auth.Credentials{AccessKeyID: issued.ID, Secret: issued.Secret, SessionToken: issued.Token}

		wantSigned(t, s, keys, 200, "PUT", "/files/in/k", "x")
		wantSigned(t, s, keys, 403, "PUT", "/files/k", "x")
		wantSigned(t, s, keys, 403, "DELETE", "/files/in/k?versionId=null", "")
		wantSigned(t, s, keys, 403, "GET", "/files/in/k?acl", "")
	})
}
