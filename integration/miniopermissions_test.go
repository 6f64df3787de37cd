package integration

import (
	"archive/zip"
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7"
)

// minioStatement returns a policy statement. actions and resources are separated by spaces and lack
// their prefixes. more contains additional JSON members.
func minioStatement(effect, actions, resources string, more ...string) string {
	list := func(prefix, words string) string {
		return `["` + prefix + strings.Join(strings.Fields(words), `","`+prefix) + `"]`
	}
	return fmt.Sprintf(`{%s"Effect":%q,"Action":%s,"Resource":%s}`, strings.Join(append(more, ""), ","), effect,
		list("s3:", actions), list("arn:aws:s3:::", resources))
}

func minioPolicy(statements ...string) json.RawMessage {
	return json.RawMessage(`{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + "]}")
}

// comparedPolicies returns the policies of the differential test. None has NotAction, because
// MinIO cannot export such a policy.
func comparedPolicies() map[string]json.RawMessage {
	allow := func(actions, resources string, more ...string) string {
		return minioStatement("Allow", actions, resources, more...)
	}
	allBut := func(actions, resources string, more ...string) json.RawMessage {
		return minioPolicy(allow("*", "*"), minioStatement("Deny", actions, resources, more...))
	}
	var many []string
	for i := range 90 {
		many = append(many, allow("GetObject", fmt.Sprintf("other-%d/*", i), fmt.Sprintf(`"Sid":"rule %d: any text"`, i)))
	}
	return map[string]json.RawMessage{
		"p-app":          minioPolicy(allow("ListBucket", "data"), allow("GetObject PutObject DeleteObject", "data/*")),
		"p-objects":      minioPolicy(allow("*", "data/*")),
		"p-bucket":       minioPolicy(allow("*", "data")),
		"p-whole":        minioPolicy(allow("*", "data data/*")),
		"p-prefix":       minioPolicy(allow("*", "data/pub/*")),
		"p-pattern":      minioPolicy(allow("*", "da*/*")),
		"p-suffix":       minioPolicy(allow("*", "*ta */k")),
		"p-list":         minioPolicy(allow("ListBucket", "data/*")),
		"p-folder":       minioPolicy(allow("ListBucket", "data", `"Condition":{"StringLike":{"s3:prefix":["pub/*"]}}`)),
		"p-versions":     minioPolicy(allow("GetObjectVersion DeleteObjectVersion", "data/*"), allow("ListBucketVersions", "data")),
		"p-tags":         minioPolicy(allow("GetObjectTagging PutObjectTagging DeleteObjectTagging", "data/*")),
		"p-attributes":   minioPolicy(allow("GetObject GetObjectAttributes", "data/*")),
		"p-old-attrs":    minioPolicy(allow("GetObject GetObjectVersionAttributes", "data/*")),
		"p-only-attrs":   minioPolicy(allow("GetObjectVersion GetObjectVersionAttributes", "data/*")),
		"p-get":          minioPolicy(allow("Get*", "*")),
		"p-put":          minioPolicy(allow("PutObject*", "data/*")),
		"p-settings":     minioPolicy(allow("GetBucketPolicy GetBucketVersioning GetBucketTagging", "data")),
		"p-home":         minioPolicy(allow("GetObject PutObject", "data/${aws:username}/*")),
		"p-long":         minioPolicy(append(many, allow("GetObject", "data/pub/*"))...),
		"p-remove":       minioPolicy(allow("Delete*", "data/*")),
		"p-address":      minioPolicy(allow("*", "*", `"Condition":{"IpAddress":{"aws:SourceIp":["192.0.2.0/24"]}}`)),
		"p-no-read":      allBut("GetObject", "data/pub/*"),
		"p-no-old":       allBut("GetObjectVersion DeleteObjectVersion", "data/*"),
		"p-no-delete":    allBut("DeleteObject", "data/*"),
		"p-no-listing":   allBut("ListBucket", "data/*"),
		"p-no-data":      allBut("*", "data/*"),
		"p-no-own":       allBut("PutObject", "data/${aws:username}/*"),
		"p-no-tags":      allBut("PutObjectTagging GetObjectTagging", "data/*"),
		"p-no-policy":    allBut("GetBucketPolicy PutBucketPolicy", "data"),
		"p-no-cleartext": allBut("PutObject", "*", `"Condition":{"Bool":{"aws:SecureTransport":["false"]}}`),
	}
}

// comparedIdentities returns an archive for `mc admin cluster iam import`, and its 50 access keys. For
// each key, it lists the names under which a note can report a loss.
func comparedIdentities(t *testing.T) (archive []byte, keys map[string][]string) {
	policies, keys := comparedPolicies(), map[string][]string{}
	users, mappings, accounts := map[string]any{}, map[string]any{}, map[string]any{}
	user := func(name, status string, attached ...string) {
		users[name], keys[name] = map[string]string{"secretKey": name + "-secret", "status": status}, attached
		if len(attached) > 0 {
			mappings[name] = map[string]string{"policy": strings.Join(attached, ",")}
		}
	}
	account := func(id, parent, status string, policy json.RawMessage, expires time.Time) {
		accounts[id] = map[string]any{"parent": parent, "accessKey": id, "secretKey": id + "-secret", "status": status,
			"claims": map[string]string{"accessKey": id, "parent": parent}, "sessionPolicy": policy, "expiration": expires}
		keys[id] = append([]string{"access key " + id}, keys[parent]...)
	}
	for name := range policies {
		user("u"+name[1:], "enabled", name)
	}
	for _, name := range []string{"readwrite", "readonly", "writeonly", "consoleAdmin", "diagnostics"} {
		user("u-"+name, "enabled", name)
	}
	user("u-disabled", "disabled", "readwrite")
	user("u-both", "enabled", "p-app", "p-no-delete")
	user("u-member", "enabled")
	user("u-idle", "enabled")
	keys["u-member"] = []string{"p-app"}
	never := time.Unix(0, 0).UTC()
	for _, id := range []string{"k-home-1", "k-home-2", "k-home-3"} {
		account(id, "u-home", "on", nil, never)
	}
	account("k-limited", "u-readwrite", "on", policies["p-app"], never)
	account("k-wider", "u-readonly", "on", policies["p-whole"], never)
	account("k-own", "u-no-own", "on", policies["p-no-delete"], time.Now().Add(24*time.Hour))
	account("k-off", "u-readwrite", "off", nil, never)
	account("k-orphaned", "u-disabled", "on", nil, never)
	account("k-member", "u-member", "on", nil, never)
	account("k-root", minioRootUser, "on", nil, never)
	account("k-root-limited", minioRootUser, "on", policies["p-objects"], never)

	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, content := range map[string]any{"policies": policies, "users": users, "user_mappings": mappings, "svcaccts": accounts,
		"groups": json.RawMessage(`{"staff":{"version":1,"status":"enabled","members":["u-member"]},` +
			`"idle":{"version":1,"status":"enabled","members":["u-idle"]}}`),
		"group_mappings": json.RawMessage(`{"staff":{"policy":"p-app"},"idle":{"policy":"readwrite"}}`)} {
		w, err := z.Create("iam-assets/" + name + ".json")
		if err == nil {
			err = json.NewEncoder(w).Encode(content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes(), keys
}

// comparedRequest is a request whose effect does not change the result of any other.
type comparedRequest struct {
	method, target, body string
	header               string // "name: value"
	// reported is the text by which a note reports the loss of this request. If it is empty, the
	// request must not be lost.
	reported string
}

func comparedRequests(version, deletable string) []comparedRequest {
	const (
		tags     = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
		settings = "applies only to the objects"
		etag     = "X-Amz-Object-Attributes: ETag"
	)
	return []comparedRequest{
		{method: "GET", target: "/data/pub/k"},
		{method: "HEAD", target: "/data/pub/k"},
		{method: "GET", target: "/data/pub/k?versionId=" + version},
		{method: "GET", target: "/data/u-home/k"},
		{method: "GET", target: "/data/pub/k?attributes", header: etag, reported: "Attributes"},
		{method: "GET", target: "/data/pub/k?attributes&versionId=" + version, header: etag, reported: "Attributes"},
		{method: "GET", target: "/data/pub/k?tagging"},
		{method: "GET", target: "/data/pub/k?tagging&versionId=" + version},
		{method: "PUT", target: "/data/pub/k?tagging", body: tags},
		{method: "PUT", target: "/data/pub/k?tagging&versionId=" + version, body: tags},
		{method: "DELETE", target: "/data/pub/k?tagging&versionId=" + version},
		{method: "GET", target: "/data/pub/k?acl", reported: "ACL"},
		{method: "PUT", target: "/data/pub/k?acl", header: "X-Amz-Acl: private", reported: "ACL"},
		{method: "PUT", target: "/data/new"},
		{method: "PUT", target: "/data/u-home/new"},
		{method: "PUT", target: "/data/u-no-own/new"},
		{method: "PUT", target: "/data/new", header: "X-Amz-Tagging: a=b"},
		{method: "PUT", target: "/data/new", header: "X-Amz-Acl: private"},
		{method: "PUT", target: "/data/new", header: "X-Amz-Copy-Source: /data/u-home/k"},
		{method: "POST", target: "/data/new?uploads"},
		{method: "DELETE", target: "/data/new"},
		{method: "DELETE", target: "/data/old?versionId=" + deletable},
		{method: "GET", target: "/"},
		{method: "HEAD", target: "/data"},
		{method: "GET", target: "/data?list-type=2&max-keys=1"},
		{method: "GET", target: "/data?list-type=2&max-keys=1&prefix=pub%2F"},
		{method: "GET", target: "/data?versions&max-keys=1&prefix=pub%2F", reported: "s3:ListBucketVersions"},
		{method: "GET", target: "/data?uploads&max-uploads=1"},
		{method: "GET", target: "/data?location"},
		{method: "GET", target: "/data?versioning", reported: settings},
		{method: "GET", target: "/data?tagging", reported: settings},
		{method: "GET", target: "/data?lifecycle", reported: settings},
		{method: "GET", target: "/data?policy", reported: settings},
		{method: "DELETE", target: "/data?policy", reported: settings},
		{method: "GET", target: "/data?acl", reported: "ACL"},
		{method: "PUT", target: "/data?versioning", reported: settings,
			body: "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"},
		{method: "DELETE", target: "/data", reported: settings}, // The bucket is not empty.
		{method: "GET", target: "/site/k"},
		{method: "GET", target: "/site/k?versionId=null"},
		{method: "GET", target: "/site/secret/k", reported: "Deny for *"},
		{method: "GET", target: "/site/secret/k?versionId=null", reported: "Deny for *"},
		{method: "PUT", target: "/site/new"},
		{method: "GET", target: "/site?list-type=2&max-keys=1"},
	}
}

// isAllowed sends a request with an access key, or anonymously, and reports whether it passed
// authorization.
func isAllowed(t *testing.T, endpoint, key string, q comparedRequest) bool {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), q.method, endpoint+q.target, strings.NewReader(q.body))
	if err != nil {
		t.Fatal(err)
	}
	if name, value, ok := strings.Cut(q.header, ": "); ok {
		r.Header.Set(name, value)
	}
	if q.body != "" {
		sum := md5.Sum([]byte(q.body))
		r.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	if key != "" {
		sum := fmt.Sprintf("%x", sha256.Sum256([]byte(q.body)))
		r.Header.Set("X-Amz-Content-Sha256", sum)
		who := aws.Credentials{AccessKeyID: key, SecretAccessKey: key + "-secret"}
		if err := v4.NewSigner().SignHTTP(t.Context(), who, r, sum, "s3", region, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	// MinIO closes some connections without notice after it has denied a request.
	resp, body := answer(t, &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, r)
	if s := resp.StatusCode; s == http.StatusBadRequest || s >= http.StatusInternalServerError {
		t.Fatalf("%s at %s: %+v says nothing about authorization: %s %s", key, endpoint, q, resp.Status, body)
	}
	return resp.StatusCode != http.StatusForbidden
}

// TestImportedKeysHaveMinIOsPermissions sends the same requests with the same keys to MinIO and,
// after the import, to Ostraka. No key may gain a permission, and the import must report every loss.
func TestImportedKeysHaveMinIOsPermissions(t *testing.T) {
	t.Parallel()
	m := startMinIO(t)
	archive, keys := comparedIdentities(t)
	if len(keys) != 50 {
		t.Fatalf("there are %d keys, want 50", len(keys))
	}
	dir := t.TempDir()
	zipFile, credentials := filepath.Join(dir, "iam.zip"), filepath.Join(dir, "credentials")
	c, ctx := m.client(), t.Context()
	if err := errors.Join(
		os.WriteFile(zipFile, archive, 0o600),
		os.WriteFile(credentials, []byte("[default]\naws_access_key_id="+minioRootUser+"\naws_secret_access_key="+minioRootPassword+"\n"), 0o600),
		c.MakeBucket(ctx, "data", minio.MakeBucketOptions{}), c.EnableVersioning(ctx, "data"), c.MakeBucket(ctx, "site", minio.MakeBucketOptions{}),
		c.SetBucketPolicy(ctx, "site", string(minioPolicy(
			minioStatement("Allow", "GetObject", "site/*", `"Principal":"*"`),
			minioStatement("Deny", "GetObject", "site/secret/*", `"Principal":"*"`),
			minioStatement("Allow", "*", "site site/*", `"Principal":{"AWS":["u-app"]}`)))),
	); err != nil {
		t.Fatal(err)
	}
	versions := map[string]string{}
	for _, name := range []string{"data/pub/k", "data/u-home/k", "data/old", "site/k", "site/secret/k"} {
		bucket, key, _ := strings.Cut(name, "/")
		info, err := c.PutObject(ctx, bucket, key, strings.NewReader("x"), 1, minio.PutObjectOptions{})
		if err != nil {
			t.Fatal(err)
		}
		versions[name] = info.VersionID
	}
	mc := m.mc()
	mc.run("admin", "cluster", "iam", "import", "s", zipFile)
	mc.says("admin group disable s idle")
	mc.says("admin user svcacct disable s k-off")

	s := start(t, 1, "--compat", "minio")
	var report string
	for _, args := range [][]string{
		{"remote", "set", "old", m.url(), "--credentials-file", credentials}, {"import", "start", "old", "--wait"}, {"import", "finish", "old"},
	} {
		stdout, stderr, err := s.ostraka(append([]string{"admin"}, args...)...)
		if report += stdout + stderr; err != nil {
			t.Fatalf("%q: %v\n%s", args, err, report)
		}
	}
	isReported := func(key string, q comparedRequest) bool {
		names := append([]string{"bucket " + strings.Split(q.target, "/")[1]}, keys[key]...)
		for note := range strings.Lines(report) {
			if q.reported != "" && strings.Contains(note, q.reported) &&
				slices.ContainsFunc(names, func(name string) bool { return strings.Contains(note, name+" ") }) {
				return true
			}
		}
		return false
	}

	var both, neither, lost int
	for _, q := range comparedRequests(versions["data/pub/k"], versions["data/old"]) {
		public := isAllowed(t, m.url(), "", q)
		for _, key := range append(slices.Sorted(maps.Keys(keys)), "") {
			switch before, after := isAllowed(t, m.url(), key, q), isAllowed(t, s.url(), key, q); {
			case before && after:
				both++
			case !before && !after:
				neither++
			case after && public: // On MinIO, the key's owner gets this access by omitting the signature.
			case after:
				t.Errorf("key %q gained %+v", key, q)
			case isReported(key, q):
				lost++
			default:
				t.Errorf("key %q lost %+v, and no note says so", key, q)
			}
		}
	}
	t.Logf("%d requests are allowed by both, %d by neither, and %d are reported as lost", both, neither, lost)
	if t.Failed() || both < 500 || neither < 500 {
		t.Errorf("the import reported:\n%s", report)
	}
}
