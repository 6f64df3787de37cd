package integration

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
)

const (
	lakeSecret = "lake+secret/of-the-tests"
	lakeSchema = `{"type":"struct","fields":[{"id":1,"name":"id","type":"long","required":false}]}`
	// lakeState declares the warehouse lake. The user engineer may do everything in it, as may the key
	// SERVICEALL. The key SERVICEREAD may only read, and the user analyst may use only one location.
	lakeState = `
buckets:
  lake: {iceberg: true, versioning: enabled, encryption: {Rules: [{ApplyServerSideEncryptionByDefault: {SSEAlgorithm: AES256}}]}}
users:
  engineer:
    inline: {lake: {Version: "2012-10-17", Statement: [{Effect: Allow, Action: "s3:*", Resource: ["arn:aws:s3:::lake", "arn:aws:s3:::lake/*"]}]}}
    keys:
      ENGINEER: {secret: "file:SECRET"}
      SERVICEALL: {secret: "file:SECRET", service-account: {}}
      SERVICEREAD:
        secret: "file:SECRET"
        service-account: {policy: {Version: "2012-10-17", Statement: [{Effect: Allow, Action: "s3:GetObject", Resource: "*"}]}}
  analyst:
    inline: {lake: {Version: "2012-10-17", Statement: [{Effect: Allow, Action: "s3:*", Resource: "arn:aws:s3:::lake/db/mine/*"}]}}
    keys: {ANALYST: {secret: "file:SECRET"}}
`
)

// declareLake applies a variant of lakeState.
func (s *server) declareLake(t *testing.T, state, secret string) {
	t.Helper()
	s.adminExit(0, "apply", saveFile(t, strings.ReplaceAll(state, "file:SECRET", "file:"+saveFile(t, secret))))
}

func startLake(t *testing.T) *server {
	t.Helper()
	s := start(t, 1)
	s.declareLake(t, lakeState, lakeSecret)
	return s
}

// lakeClient calls the catalog of the warehouse lake.
type lakeClient struct {
	t         *testing.T
	s         *server
	token     string
	authorize func(r *http.Request, body string) // replaces the token
}

func (s *server) requestToken(t *testing.T, form url.Values, header ...string) (status int, token string) {
	t.Helper()
	r, _ := http.NewRequest(http.MethodPost, s.url()+"/_iceberg/v1/oauth/tokens", strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, body := answer(t, s.client, r)
	var result struct {
		Token string `json:"access_token"`
	}
	_ = json.Unmarshal([]byte(body), &result)
	return response.StatusCode, cmp.Or(result.Token, body)
}

func clientCredentials(key, secret string) url.Values {
	return url.Values{"grant_type": {"client_credentials"}, "client_id": {key}, "client_secret": {secret}}
}

func (s *server) lakeClient(t *testing.T, key string) lakeClient {
	t.Helper()
	status, token := s.requestToken(t, clientCredentials(key, lakeSecret))
	if status != http.StatusOK {
		t.Fatalf("token of %s: %d %s", key, status, token)
	}
	return lakeClient{t: t, s: s, token: token}
}

// do sends a request such as "GET namespaces/a" or "POST namespaces {…}". Without a response, the status
// is 0. Only requests for a table named vend* ask for credentials.
func (c lakeClient) do(request string) (status int, response string) {
	method, request, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(request, " ")
	r, _ := http.NewRequest(method, c.s.url()+"/_iceberg/v1/lake/"+path, strings.NewReader(body))
	if strings.Contains(path, "/vend") || strings.Contains(body, `"vend`) {
		r.Header.Set("X-Iceberg-Access-Delegation", "vended-credentials")
	}
	if c.authorize != nil {
		c.authorize(r, body)
	} else {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.s.client.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(raw)
}

// lakeTable has the parts of a response that the tests need.
type lakeTable struct {
	File     string `json:"metadata-location"`
	Config   map[string]string
	Vended   []struct{ Config map[string]string } `json:"storage-credentials"`
	Metadata struct {
		Current   int64 `json:"current-snapshot-id"`
		Sequence  int64 `json:"last-sequence-number"`
		Snapshots []struct {
			ID int64 `json:"snapshot-id"`
		}
	}
}

func (c lakeClient) want(status int, requests ...string) (last lakeTable) {
	c.t.Helper()
	for _, request := range requests {
		got, response := c.do(request)
		if got != status || status >= 400 && !strings.Contains(response, `"code":`+strconv.Itoa(status)) {
			c.t.Fatalf("%.300s: status %d, want %d: %s", request, got, status, response)
		}
		_ = json.Unmarshal([]byte(response), &last)
	}
	return last
}

const (
	createDB    = `POST namespaces {"namespace":["db"]}`
	setProperty = `{"requirements":[],"updates":[{"action":"set-properties","updates":{"a":"b"}}]}`
)

func createLakeTable(name, location string) string {
	return fmt.Sprintf(`POST namespaces/db/tables {"name":%q,"location":"s3://lake/%s","schema":%s}`, name, location, lakeSchema)
}

// appendTo returns the commit that adds a snapshot to the table db.name, whose state is base.
func appendTo(name string, base lakeTable, id int64) string {
	parent := "null"
	if base.Metadata.Current > 0 {
		parent = strconv.FormatInt(base.Metadata.Current, 10)
	}
	return fmt.Sprintf(`POST namespaces/db/tables/%s {"requirements":[{"type":"assert-ref-snapshot-id","ref":"main","snapshot-id":%s}],"updates":[
		{"action":"add-snapshot","snapshot":{"snapshot-id":%d,"parent-snapshot-id":%[2]s,"sequence-number":%[4]d,"timestamp-ms":%d,
			"manifest-list":"s3://lake/db/%[1]s/metadata/snap-%[3]d.avro","summary":{"operation":"append"}}},
		{"action":"set-snapshot-ref","ref-name":"main","type":"branch","snapshot-id":%[3]d}]}`,
		name, parent, id, base.Metadata.Sequence+1, time.Now().UnixMilli())
}

func (x lakeTable) credentials() aws.Credentials {
	c := x.Config
	return aws.Credentials{AccessKeyID: c["s3.access-key-id"], SecretAccessKey: c["s3.secret-access-key"], SessionToken: c["s3.session-token"]}
}

// rights returns the operations that a table's vended credentials allow on a key.
func (x lakeTable) rights(t *testing.T, s *server, key string) (allowed string) {
	t.Helper()
	put(t, s.s3(), "lake", key, []byte("data"))
	c := s.s3(func(o *s3.Options) {
		o.Credentials, o.BaseEndpoint = credentials.StaticCredentialsProvider{Value: x.credentials()}, aws.String(x.Config["s3.endpoint"])
	})
	if _, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: aws.String("lake"), Key: &key}); err == nil {
		allowed += "get "
	}
	if _, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String("lake"), Key: &key, Body: strings.NewReader("x")}); err == nil {
		allowed += "put "
	}
	if _, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: aws.String("lake"), Prefix: &key}); err == nil {
		allowed += "list "
	}
	if _, err := c.GetBucketVersioning(t.Context(), &s3.GetBucketVersioningInput{Bucket: aws.String("lake")}); err == nil {
		allowed += "bucket"
	}
	return strings.TrimSpace(allowed)
}

// signLake returns a function that signs requests. hashHeader is the form of x-amz-content-sha256.
func signLake(t *testing.T, keys aws.Credentials, service, hashHeader string) func(*http.Request, string) {
	return func(r *http.Request, body string) {
		hash := sha256.Sum256([]byte(body))
		if value := map[string]string{"hex": fmt.Sprintf("%x", hash), "base64": base64.StdEncoding.EncodeToString(hash[:])}[hashHeader]; value != "" {
			r.Header.Set("X-Amz-Content-Sha256", value)
		}
		if err := v4.NewSigner().SignHTTP(t.Context(), keys, r, fmt.Sprintf("%x", hash), service, region, time.Now()); err != nil {
			t.Error(err)
		}
	}
}

func rootLakeClient(t *testing.T, s *server) lakeClient {
	return lakeClient{t: t, s: s, authorize: signLake(t, aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}, "s3", "hex")}
}

func TestIcebergAuthorization(t *testing.T) {
	t.Parallel()
	s := startLake(t)
	engineer, analyst := s.lakeClient(t, "ENGINEER"), s.lakeClient(t, "ANALYST")
	other := engineer.want(200, createDB, createLakeTable("mine", "db/mine"), createLakeTable("vended", "db/é*?${aws:username}"),
		createLakeTable("other", "db/other"))

	analyst.want(200, "GET namespaces/db/tables/mine", "POST namespaces/db/tables/mine "+setProperty)
	analyst.want(403, "GET namespaces/db/tables/other", "GET namespaces/db/tables/missing", "GET namespaces/db/tables/other/credentials",
		"POST namespaces/db/tables/other "+setProperty, "DELETE namespaces/db/tables/other", "DELETE namespaces/db/tables/other?purgeRequested=true",
		`POST namespaces/db/register {"name":"copy","metadata-location":"`+other.File+`"}`, createLakeTable("new", "db/new"),
		`POST namespaces/db/tables/mine {"updates":[{"action":"set-location","location":"s3://lake/db/elsewhere"}]}`,
		`POST tables/rename {"source":{"namespace":["db"],"name":"other"},"destination":{"namespace":["db"],"name":"x"}}`,
		`POST tables/rename {"source":{"namespace":["db"],"name":"mine"},"destination":{"namespace":["db"],"name":"x"}}`,
		`POST namespaces {"namespace":["new"]}`, "DELETE namespaces/db", `POST namespaces/db/properties {"updates":{"a":"b"}}`)
	if _, list := analyst.do("GET namespaces/db/tables"); !strings.Contains(list, "mine") || strings.Contains(list, "other") {
		t.Errorf("the analyst must see only their own table: %s", list)
	}
	lakeClient{t: t, s: s, authorize: func(*http.Request, string) {}}.want(401, "GET namespaces")

	const inside = "db/é*?${aws:username}/data/1"
	root := rootLakeClient(t, s)
	reader := s.lakeClient(t, "SERVICEREAD")
	session := lakeClient{t: t, s: s, authorize: signLake(t, reader.want(200, "GET namespaces/db/tables/vended").credentials(), "s3", "hex")}
	for i, c := range []lakeClient{engineer, root, s.lakeClient(t, "SERVICEALL"), reader, session} {
		want := []string{"get put list", "get"}[i/3]
		vended := c.want(200, "GET namespaces/db/tables/vended")
		for key, want := range map[string]string{inside: want, "db/éxy${aws:username}/1": "", "db/é*?engineer/1": "", "db/other/1": ""} {
			if got := vended.rights(t, s, key); got != want {
				t.Errorf("caller %d: the vended credentials allow %q on %s, want %q", i, got, key, want)
			}
		}
	}
	session.want(403, "GET namespaces/db/tables/other")

	// A purge needs permission for every object.
	put(t, s.s3(), "lake", "db/mine/keep", []byte("data"))
	deny := `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::lake/db/mine/keep"}]}`
	if _, err := s.s3().PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: aws.String("lake"), Policy: &deny}); err != nil {
		t.Fatal(err)
	}
	analyst.want(403, "DELETE namespaces/db/tables/mine?purgeRequested=true")
	analyst.want(204, "DELETE namespaces/db/tables/mine?purgeRequested=False")
}

func TestIcebergCredentialsCoverTheDataPath(t *testing.T) {
	t.Parallel()
	s := startLake(t)
	engineer, root := s.lakeClient(t, "ENGINEER"), rootLakeClient(t, s)
	create := func(name, dataPath, more string) string {
		return strings.Replace(createLakeTable(name, "db/mine/"+name), "{", `{"properties":{"write.data.path":"`+dataPath+`"},`+more, 1)
	}
	wantRights := func(x lakeTable, inside ...string) {
		t.Helper()
		for _, key := range []string{"db/mine/vended/1", "db/mine/vended2/1", "files é/1", "files é2/1"} {
			if got := x.rights(t, s, key); (got == "get put list") != slices.Contains(inside, key) || got != "get put list" && got != "" {
				t.Errorf("the credentials allow %q on %s, want access only to %q", got, key, inside)
			}
		}
	}
	refresh := func(c lakeClient, x lakeTable, want int) lakeTable {
		t.Helper()
		x = c.want(want, "GET "+strings.TrimPrefix(x.Config["client.refresh-credentials-endpoint"], "v1/lake/"))
		if len(x.Vended) == 1 { // Java clients accept only one.
			x.Config = x.Vended[0].Config
		}
		return x
	}
	staged := engineer.want(200, createDB, create("vended", "s3://lake/files é/", `"stage-create":true,`))
	wantRights(refresh(engineer, staged, 200), "db/mine/vended/1", "files é/1")
	refresh(s.lakeClient(t, "SERVICEREAD"), staged, 403)
	created := engineer.want(200, create("vended", "s3://lake/files é", ""))
	for _, x := range []lakeTable{staged, created, refresh(engineer, staged, 200), engineer.want(200, "GET namespaces/db/tables/vended")} {
		wantRights(x, "db/mine/vended/1", "files é/1")
	}
	if got := s.lakeClient(t, "ANALYST").want(200, "GET namespaces/db/tables/vended"); len(got.Vended) != 1 || got.rights(t, s, "files é/1") != "" {
		t.Errorf("the analyst has credentials for %d prefixes, or for the data path", len(got.Vended))
	}

	if _, err := s.s3().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("files")}); err != nil {
		t.Fatal(err)
	}
	apart := root.want(200, create("vended2", "s3://files", ""))
	wantRights(apart, "db/mine/vended2/1")
	put(t, s.s3(func(o *s3.Options) { o.Credentials = credentials.StaticCredentialsProvider{Value: apart.credentials()} }), "files", "1", []byte("x"))
}

func TestIcebergAuthentication(t *testing.T) {
	t.Parallel()
	s := startLake(t)
	engineer := s.lakeClient(t, "ENGINEER")
	vended := engineer.want(200, createDB, createLakeTable("vended é", "db/t"), "GET namespaces/db/tables/vended%20%C3%A9")
	keys := aws.Credentials{AccessKeyID: "ENGINEER", SecretAccessKey: lakeSecret}
	for service, hashHeader := range map[string]string{"s3": "hex", "s3tables": "base64", "execute-api": "none"} {
		lakeClient{t: t, s: s, authorize: signLake(t, keys, service, hashHeader)}.want(200, "POST namespaces/db/tables/vended%20%C3%A9 "+setProperty)
	}
	lakeClient{t: t, s: s, authorize: signLake(t, keys, "iam", "hex")}.want(401, "GET namespaces")
	lakeClient{t: t, s: s, authorize: func(r *http.Request, _ string) { signLake(t, keys, "s3", "hex")(r, "another body") }}.want(401, createDB)
	engineer.want(413, createDB+strings.Repeat(" ", 4<<20))

	wantToken := func(what string, want int, form url.Values, header ...string) string {
		t.Helper()
		status, token := s.requestToken(t, form, header...)
		if status != want {
			t.Fatalf("%s: status %d, want %d: %s", what, status, want, token)
		}
		return token
	}
	for _, secret := range []string{lakeSecret, url.QueryEscape(lakeSecret)} {
		basic := "Basic " + base64.StdEncoding.EncodeToString([]byte("ENGINEER:"+secret))
		wantToken("Basic authentication", 200, url.Values{"grant_type": {"client_credentials"}}, "Authorization", basic)
	}
	wantToken("the root key", 401, clientCredentials(accessKey, secretKey))
	wantToken("plain HTTP through a proxy", 400, clientCredentials("ENGINEER", lakeSecret), "X-Forwarded-For", "192.0.2.1")
	poll(t, time.Minute, time.Millisecond, "wrong secrets to be throttled", func() error {
		if status, _ := s.requestToken(t, clientCredentials("ANALYST", "wrong")); status != http.StatusTooManyRequests {
			return fmt.Errorf("status %d", status)
		}
		return nil
	})
	exchange := url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:token-exchange"}, "subject_token": {engineer.token}}
	exchanged := lakeClient{t: t, s: s, token: wantToken("exchange", 200, exchange)}
	exchanged.want(200, "GET namespaces")
	r, _ := http.NewRequest(http.MethodGet, s.url()+"/lake", nil)
	r.Header.Set("Authorization", "Bearer "+engineer.token)
	if response, _ := answer(t, s.client, r); response.StatusCode == http.StatusOK {
		t.Error("a token works for S3")
	}

	service := s.lakeClient(t, "SERVICEALL")
	s.declareLake(t, strings.Replace(lakeState, "service-account: {}}", "service-account: {}, inactive: true}", 1), lakeSecret)
	service.want(401, "GET namespaces")
	engineer.want(200, "GET namespaces")
	s.declareLake(t, lakeState, "another-secret-of-the-tests")
	engineer.want(401, "GET namespaces")
	exchanged.want(401, "GET namespaces")
	wantToken("exchange after a new secret", 400, exchange)
	if got := vended.rights(t, s, "db/t/1"); got != "" {
		t.Errorf("after a new secret, the vended credentials allow %q", got)
	}
	if n, err := s.metric("ostraka_requests_total", `operation="IcebergCommitTable"`); n != 3 || strings.Contains(s.log.String(), "lake+secret") {
		t.Errorf("the metrics count %v commits, want 3 (%v), or the log contains the secret", n, err)
	}
}

func TestIcebergWithOtherFeatures(t *testing.T) {
	t.Parallel()
	s := startLake(t)
	c, lake := s.s3(), aws.String("lake")
	engineer := s.lakeClient(t, "ENGINEER")
	file := engineer.want(200, createDB, createLakeTable("full", "db/full"), createLakeTable("t", "db/t")).File
	head, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: lake, Key: aws.String(strings.TrimPrefix(file, "s3://lake/"))})
	if err != nil || head.ServerSideEncryption != types.ServerSideEncryptionAes256 {
		t.Errorf("the metadata file is not encrypted: %v", err)
	}
	wantOutput := func(exit int, text string, args ...string) {
		t.Helper()
		if out := s.adminExit(exit, args...); !strings.Contains(out, text) {
			t.Errorf("admin %q must mention %q:\n%s", args, text, out)
		}
	}
	pointer := aws.String(".iceberg/tables/@db/t.json")
	_, putErr := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: lake, Key: pointer, Body: bytes.NewReader(nil)})
	_, deleteErr := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: lake, Key: pointer})
	_, copyErr := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: lake, Key: pointer, CopySource: aws.String(file[5:])})
	_, uploadErr := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: lake, Key: pointer})
	for i, err := range []error{putErr, deleteErr, copyErr, uploadErr} {
		if code(err) != "AccessDenied" {
			t.Errorf("write %d to the reserved prefix: %v", i, err)
		}
	}
	expire := func() error {
		_, err := c.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{Bucket: lake,
			LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
				Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{}, Expiration: &types.LifecycleExpiration{Days: aws.Int32(1)},
			}}}})
		return err
	}
	if err := expire(); code(err) != "InvalidBucketState" {
		t.Errorf("an expiration rule in a warehouse: %v", err)
	}
	wantOutput(3, "warehouse", "rewind", "lake", "--to", time.Now().Add(-time.Minute).UTC().Format(time.RFC3339), "--yes")
	wantOutput(0, "iceberg: true", "export")
	warehouse, expiring := filepath.Join(t.TempDir(), "warehouse"), filepath.Join(t.TempDir(), "expiring")
	s.adminExit(0, "backup", "--file", warehouse)

	s.adminExit(0, "iceberg", "disable", "lake")
	engineer.want(404, "GET namespaces")
	wantOutput(3, "--adopt", "iceberg", "enable", "lake")
	if out, stderr, _ := s.ostraka("admin", "restore", "--overwrite", warehouse); !strings.Contains(out+stderr, "--adopt") {
		t.Errorf("a restore must not enable a catalog without verifying it:\n%s%s", out, stderr)
	}
	if err := expire(); err != nil {
		t.Fatal(err)
	}
	wantOutput(3, "expire", "iceberg", "enable", "--adopt", "lake")
	s.adminExit(0, "backup", "--file", expiring)
	if _, err := c.DeleteBucketLifecycle(t.Context(), &s3.DeleteBucketLifecycleInput{Bucket: lake}); err != nil {
		t.Fatal(err)
	}
	wantOutput(0, "tables: 2", "iceberg", "enable", "--adopt", "lake")
	if out, stderr, _ := s.ostraka("admin", "restore", "--overwrite", expiring); !strings.Contains(out+stderr, "expire current objects") {
		t.Errorf("a restore must not add an expiration rule to a warehouse:\n%s%s", out, stderr)
	}
	restored := start(t, 1)
	restored.adminExit(0, "restore", warehouse)
	restored.lakeClient(t, "ENGINEER").want(200, createDB)

	// A full bucket rejects commits, but its snapshots can be expired and its tables dropped.
	engineer = s.lakeClient(t, "ENGINEER")
	engineer.want(200, appendTo("full", lakeTable{}, 1))
	s.declareLake(t, strings.Replace(lakeState, "iceberg: true", "iceberg: true, quota: 1KiB", 1), lakeSecret)
	poll(t, time.Minute, 10*time.Millisecond, "the quota to apply", func() error {
		if status, _ := engineer.do("POST namespaces/db/tables/t " + strings.Replace(setProperty, "b", time.Now().String(), 1)); status != 403 {
			return fmt.Errorf("status %d", status)
		}
		return nil
	})
	const expiry = `POST namespaces/db/tables/full {"updates":[{"action":"remove-snapshots","snapshot-ids":[1]}`
	engineer.want(403, expiry+`,{"action":"set-properties","updates":{"a":"b"}}]}`)
	engineer.want(200, expiry+"]}")
	engineer.want(204, "DELETE namespaces/db/tables/full?purgeRequested=true")
	s.declareLake(t, strings.Replace(lakeState, "iceberg: true", "iceberg: true, rate-limit: {requests: 1}", 1), lakeSecret)
	poll(t, time.Minute, time.Millisecond, "the rate limit to apply", func() error {
		if status, _ := engineer.do("GET namespaces/db/tables/t"); status != 429 {
			return fmt.Errorf("status %d", status)
		}
		return nil
	})
}

func TestIcebergFailoverToAReplica(t *testing.T) {
	t.Parallel()
	source, replica := startLake(t), start(t, 1)
	replica.declareLake(t, strings.Replace(lakeState, "iceberg: true, ", "", 1), lakeSecret)
	from := ostrakaSite(t, source)
	from.connect(ostrakaSite(t, replica), replica.url())
	from.addRule("lake")
	engineer := source.lakeClient(t, "ENGINEER")
	engineer.want(200, createDB, createLakeTable("dropped", "db/dropped"))
	engineer.want(204, "DELETE namespaces/db/tables/dropped")
	engineer.want(200, appendTo("t", engineer.want(200, createLakeTable("t", "db/t")), 7))
	from.awaitReplication("lake")

	// The replica has the pointer, but not the file that its snapshot refers to.
	if out := replica.adminExit(3, "iceberg", "enable", "--adopt", "lake"); !strings.Contains(out, "snap-7.avro") {
		t.Errorf("the error must name the missing file:\n%s", out)
	}
	put(t, source.s3(), "lake", "db/t/metadata/snap-7.avro", []byte("manifests"))
	from.awaitReplication("lake")
	if out := replica.adminExit(0, "iceberg", "enable", "--adopt", "lake"); !strings.Contains(out, "tables: 1,") {
		t.Errorf("want one table:\n%s", out)
	}
	promoted := replica.lakeClient(t, "ENGINEER")
	promoted.want(200, appendTo("t", promoted.want(200, "GET namespaces/db/tables/t"), 8))

	engineer.want(200, "POST namespaces/db/tables/t "+setProperty)
	from.awaitStatus("lake", "the warehouse to reject replicas", func(d destinationStatus) bool { return strings.Contains(fmt.Sprint(d), "warehouse") })
	if got := promoted.want(200, "GET namespaces/db/tables/t").Metadata.Current; got != 8 {
		t.Errorf("the current snapshot is %d, want 8", got)
	}
}

func TestIcebergAndIncomingReplicationExcludeEachOther(t *testing.T) {
	t.Parallel()
	from, to := ostrakaSite(t, start(t, 1)), ostrakaSite(t, start(t, 1))
	from.connect(to, to.url)
	for name, versioned := range map[string]bool{"versioned": true, "mirror": false} {
		from.bucket(name, versioned, false)
		to.bucket(name, versioned, false)
		to.put(name, "local", "data")
		to.server.adminExit(0, "iceberg", "enable", name)
		wantText(t, from.server.adminExit(3, "replication", "add", name, "far/"+name), "warehouse")
	}

	// The only replica is a noncurrent version on the second page of the listing.
	from.bucket("lake", true, false)
	to.bucket("lake", true, false)
	from.addRule("lake")
	from.put("lake", "last", "replica")
	from.awaitReplication("lake")
	to.remove("lake", "last", "")
	inParallel(t, 1000, func(i int) error {
		return to.RemoveObject(t.Context(), "lake", importKey(i), minio.RemoveObjectOptions{})
	})
	wantText(t, to.server.adminExit(3, "iceberg", "enable", "lake"), "contains replicas", "--adopt")
	to.server.adminExit(0, "iceberg", "enable", "--adopt", "lake")
}
