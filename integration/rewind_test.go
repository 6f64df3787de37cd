package integration

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

var rootCredentials = aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}

func timeNow() string { return time.Now().UTC().Format(time.RFC3339Nano) }

// rewindStatus is a rewind in the admin API.
type rewindStatus struct {
	State  string
	Counts struct{ Restored int }
}

// rewindAs sends a request to a rewind route, and checks the status of the response.
func (s *server) rewindAs(who aws.Credentials, want int, route, body string) string {
	s.t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	status, response := s.sendAs(who, "s3", method, "/-/admin/v1/rewinds"+route, body)
	if status != want {
		s.t.Fatalf("rewinds%s %s: status %d, want %d: %s", route, body, status, want, response)
	}
	return response
}

// damagedBucket is the bucket "data" after every object was overwritten or deleted.
type damagedBucket struct {
	importClient
	objects, size int
	before        string // a time before the damage
}

func (b *damagedBucket) key(i int) string     { return fmt.Sprintf("dir %d/%06d", i%3, i) }
func (b *damagedBucket) content(i int) string { return string(randomBody(uint64(i), b.size)) }

func newDamagedBucket(t *testing.T, s *server, objects, size int) *damagedBucket {
	b := &damagedBucket{importClient: newImportClient(t, s.addr, accessKey, secretKey), objects: objects, size: size}
	b.bucket("data", true, false)
	inParallel(t, objects, func(i int) error {
		_, err := b.tryPut("data", b.key(i), b.content(i), minio.PutObjectOptions{UserMetadata: map[string]string{"Number": fmt.Sprint(i)}})
		return err
	})
	b.before = timeNow()
	inParallel(t, objects, func(i int) (err error) {
		if i%2 == 0 {
			return b.RemoveObject(t.Context(), "data", b.key(i), minio.RemoveObjectOptions{})
		}
		_, err = b.tryPut("data", b.key(i), "ransom note", minio.PutObjectOptions{})
		return err
	})
	return b
}

// startRewind starts a rewind through s, and waits until it has restored the first key.
func (b *damagedBucket) startRewind(s *server) {
	s.rewindAs(rootCredentials, http.StatusOK, "/start", `{"bucket": "data", "to": "`+b.before+`"}`)
	poll(b.t, 2*time.Minute, 5*time.Millisecond, "the first restored key", func() error {
		_, err := b.StatObject(b.t.Context(), "data", b.key(0), minio.StatObjectOptions{})
		return err
	})
}

// awaitRewind waits for the end of the rewind, and returns its status.
func (b *damagedBucket) awaitRewind(s *server) rewindStatus {
	var got struct{ Rewind rewindStatus }
	poll(b.t, 3*time.Minute+time.Duration(b.objects)*30*time.Millisecond, 100*time.Millisecond, "the end of the rewind", func() error {
		_, text := s.sendAs(rootCredentials, "s3", http.MethodGet, "/-/admin/v1/rewinds?bucket=data", "")
		if json.Unmarshal([]byte(text), &got) != nil || got.Rewind.State == "" || strings.HasSuffix(got.Rewind.State, "ing") {
			return errors.New(text)
		}
		return nil
	})
	return got.Rewind
}

// wantRestored checks that the rewind succeeds, and gives each key its content and one more version.
func (b *damagedBucket) wantRestored(s *server, versionsBefore int) {
	b.t.Helper()
	if got := b.awaitRewind(s); got.State != "done" || got.Counts.Restored != b.objects {
		b.t.Fatalf("got %+v, want %d restored keys", got, b.objects)
	}
	b.t.Log(s.adminExit(0, "rewind", "data", "--status"))
	if got := len(b.versions("data")); got != versionsBefore+b.objects {
		b.t.Errorf("got %d versions, want %d", got, versionsBefore+b.objects)
	}
	inParallel(b.t, b.objects, func(i int) error {
		body, info, _, err := minio.Core{Client: b.Client}.GetObject(b.t.Context(), "data", b.key(i), minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer body.Close()
		if got, err := io.ReadAll(body); err != nil || string(got) != b.content(i) || info.UserMetadata["Number"] != fmt.Sprint(i) {
			return fmt.Errorf("%s: got %d bytes with the metadata %v, %v; want the original", b.key(i), len(got), info.UserMetadata, err)
		}
		return nil
	})
}

func TestRewindSurvivesAKillAndWritesNoShardFile(t *testing.T) {
	t.Parallel()
	objects := 600 // more than one page of the job
	if *long {
		objects = 20_000
	}
	s := start(t, 3)
	b := newDamagedBucket(t, s, objects, 65<<10)
	versions, chunks := len(b.versions("data")), s.shardFiles()
	if len(chunks) < objects {
		t.Fatalf("only %d of %d objects have shard files", len(chunks), objects)
	}
	b.startRewind(s)
	s.kill()
	s.start()
	b.wantRestored(s, versions)
	for chunk := range s.shardFiles() {
		if chunks[chunk] == nil {
			t.Fatalf("the rewind wrote the shard files of %s", chunk)
		}
	}
}

// The rewind is controlled through a gateway, while each node is killed in turn.
func TestRewindSurvivesLeaderChange(t *testing.T) {
	t.Parallel()
	needLong(t, "three nodes and a gateway go through leader elections")
	nodes := formCluster(t)
	gateway := newMember(t, "gateway", 0, nodes[0], "gateway")
	gateway.start()
	b := newDamagedBucket(t, gateway.server, 2000, 100)
	versions := len(b.versions("data"))
	b.startRewind(gateway.server)
	for _, m := range nodes {
		m.kill()
		t.Log(gateway.sendAs(rootCredentials, "s3", http.MethodGet, "/-/admin/v1/rewinds?bucket=data", ""))
		m.start()
	}
	nodes[0].complete(4)
	b.wantRestored(gateway.server, versions)
}

func TestRewindCommand(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	c := newImportClient(t, s.addr, accessKey, secretKey)
	ctx := t.Context()

	t.Run("restore and undo", func(t *testing.T) {
		c.bucket("photos", true, true)
		c.put("photos", "a/kept", "kept")
		original := c.put("photos", "a/changed\n", "original", minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()})
		c.put("photos", "a/deleted", "deleted")
		c.put("photos", "b/outside", "old")
		to := timeNow()
		for _, key := range []string{"a/changed\n", "a/new", "b/outside"} {
			c.put("photos", key, "damaged")
		}
		c.remove("photos", "a/deleted", "")
		mode, days, unit := minio.Governance, uint(1), minio.Days
		c.ok(c.SetObjectLockConfig(ctx, "photos", &mode, &days, &unit))
		c.ok(c.SetBucketLifecycle(ctx, "photos", &lifecycle.Configuration{Rules: []lifecycle.Rule{
			{ID: "tidy", Status: "Enabled", NoncurrentVersionExpiration: lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 7}},
		}}))
		args, before := []string{"rewind", "photos", "--to", to, "--prefix", "a/"}, c.versions("photos")

		wantText(t, s.adminExit(0, append(args, "--dry-run")...), " UTC (", `"a/changed\n": would restore version `+original,
			`"a/new": no version from the --to time`, `rule "tidy" removes versions 7 days after`, "in GOVERNANCE mode", "4 keys, 2 restored",
			"next older version")
		wantText(t, s.adminExit(2, args...), "--yes")
		wantText(t, s.adminExit(2, "rewind", "photos", "--to", "2999-01-01", "--yes"), "in the future")
		wantText(t, s.adminExit(2, "rewind", "photos", "--status"), "has not been rewound")
		wantSameVersions(t, before, c.versions("photos"))

		out := s.adminExit(0, append(args, "--delete-newer", "--yes")...)
		wantText(t, out, "2 restored (15 B, 0 B copied), 1 deleted, 1 unchanged")
		wantText(t, s.adminExit(0, "rewind", "photos", "--status"), "next older version")
		c.wantData("photos", "a/changed\n", "", "original")
		c.wantData("photos", "a/deleted", "", "deleted")
		c.wantData("photos", "b/outside", "", "damaged")
		if got, _, err := c.GetObjectRetention(ctx, "photos", "a/deleted", ""); err != nil || *got != mode {
			t.Errorf("got the retention %v, %v, want the bucket's default", got, err)
		}

		undo := regexp.MustCompile(`ostraka admin (rewind photos --to \S+) --prefix 'a/'`).FindStringSubmatch(out)
		if undo == nil {
			t.Fatalf("the output has no undo command:\n%s", out)
		}
		wantText(t, s.adminExit(0, append(strings.Fields(undo[1]), "--prefix", "a/", "--yes")...), "2 restored", "1 deleted")
		c.wantData("photos", "a/changed\n", "", "damaged")
		c.wantData("photos", "a/new", "", "damaged")
	})

	t.Run("versioning and quota", func(t *testing.T) {
		c.bucket("limited", false, false)
		c.put("limited", "key", strings.Repeat("x", 3000))
		args := []string{"rewind", "limited", "--to", timeNow(), "--yes"}
		wantText(t, s.adminExit(3, args...), "requires versioning")
		c.ok(c.EnableVersioning(ctx, "limited"))
		c.remove("limited", "key", "")
		s.adminExit(0, "quota", "set", "limited", "2KiB")
		wantText(t, s.adminExit(0, "rewind", "limited", "--activity"), "FIRST CHANGE", "  0         1  ")
		wantText(t, s.adminExit(0, args...), "1 restored")
	})

	t.Run("cancel", func(t *testing.T) {
		b := newDamagedBucket(t, s, 520, 10)
		versions := len(b.versions("data"))
		b.startRewind(s)
		s.rewindAs(rootCredentials, http.StatusOK, "/cancel", `{"bucket": "data"}`)
		got := b.awaitRewind(s)
		if added := len(b.versions("data")) - versions; added != got.Counts.Restored || (got.State == "done") != (added == b.objects) {
			t.Errorf("got %+v after %d versions were added", got, added)
		}
		wantText(t, s.adminExit(0, "rewind", "data", "--cancel"), got.State+" after", "To undo")
		wantText(t, s.adminExit(0, "rewind", "data", "--to", b.before, "--yes"), fmt.Sprintf(" %d unchanged", got.Counts.Restored))
	})
}

func TestRewindAuthorization(t *testing.T) {
	t.Parallel()
	auditLog := filepath.Join(t.TempDir(), "audit.log")
	s := start(t, 1, "--audit-log", auditLog)
	x := s.tenant("team")
	owner := aws.Credentials{AccessKeyID: x.Access, SecretAccessKey: x.Secret}
	user := func(name string, statements ...string) aws.Credentials {
		s.queryAs(owner, http.StatusOK, "iam:CreateUser", "UserName", name)
		s.queryAs(owner, http.StatusOK, "iam:PutUserPolicy", "UserName", name, "PolicyName", "p",
			"PolicyDocument", string(minioPolicy(statements...)))
		return credentialsIn(s.queryAs(owner, http.StatusOK, "iam:CreateAccessKey", "UserName", name))
	}
	reader := user("reader", minioStatement("Allow", "Get* List*", "shared shared/*"))
	editor := user("editor",
		minioStatement("Allow", "ListBucketVersions", "shared", `"Condition":{"StringLike":{"s3:prefix":"home/*"}}`),
		minioStatement("Allow", "GetObjectVersion* PutObject*", "shared/home/*"),
		minioStatement("Deny", "PutObject", "shared/home/frozen"),
		minioStatement("Deny", "GetObjectVersion", "shared/*", `"Condition":{"StringEquals":{"s3:ExistingObjectTag/level":"secret"}}`))
	c := newImportClient(t, s.addr, x.Access, x.Secret)
	c.bucket("shared", true, false)
	for key, level := range map[string]string{"home/open": "public", "home/frozen": "public", "home/secret": "secret"} {
		c.put("shared", key, "old", minio.PutObjectOptions{UserTags: map[string]string{"level": level}})
	}
	to := timeNow()
	for _, key := range []string{"home/open", "home/frozen", "home/secret", "home/new"} {
		c.put("shared", key, "new")
	}
	request := func(prefix string) string {
		return `{"bucket": "shared", "to": "` + to + `", "prefix": "` + prefix + `"}`
	}

	for _, other := range []aws.Credentials{{}, rootCredentials} {
		s.rewindAs(other, http.StatusForbidden, "/preview", request(""))
		s.rewindAs(other, http.StatusForbidden, "/start", request(""))
	}
	s.rewindAs(reader, http.StatusOK, "/preview", request(""))
	s.rewindAs(reader, http.StatusForbidden, "/start", request("home/"))
	s.rewindAs(editor, http.StatusForbidden, "/preview", request(""))
	s.rewindAs(editor, http.StatusForbidden, "/start", request(""))

	wantText(t, s.adminExit(3, "--access-key", editor.AccessKeyID, "--secret-key", editor.SecretAccessKey,
		"rewind", "shared", "--to", to, "--prefix", "home/", "--delete-newer", "--yes"),
		`"home/frozen": failed: the permission s3:PutObject is`, `"home/secret": failed: the permission s3:GetObjectVersion is`,
		`"home/new": failed: the permission s3:DeleteObject is`, "3 keys could not be restored")
	for key, want := range map[string]string{"home/open": "old", "home/frozen": "new", "home/secret": "new", "home/new": "new"} {
		c.wantData("shared", key, "", want)
	}
	s.rewindAs(rootCredentials, http.StatusForbidden, "?bucket=shared", "")
	s.rewindAs(reader, http.StatusForbidden, "/cancel", `{"bucket": "shared"}`)

	// The status of a rewind of the whole bucket can reveal keys outside the editor's folder.
	s.rewindAs(owner, http.StatusOK, "/start", request(""))
	s.rewindAs(reader, http.StatusOK, "?bucket=shared", "")
	s.rewindAs(editor, http.StatusForbidden, "?bucket=shared", "")
	s.rewindAs(editor, http.StatusForbidden, "/cancel", `{"bucket": "shared"}`)

	poll(t, time.Minute, 50*time.Millisecond, "the audit entry of the editor's rewind", func() error {
		log, err := os.ReadFile(auditLog)
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "rewinds/start") && strings.Contains(line, "user/editor") && strings.Contains(line, `"prefix":"home/"`) {
				return nil
			}
		}
		return fmt.Errorf("%v: %s", err, log)
	})
}

// Appended objects are copied, which requires their encryption keys. The others share their data.
func TestRewindRestoresEncryptedAndCompressedObjects(t *testing.T) {
	t.Parallel()
	s := newServerOver(t, overHTTPS, 1)
	s.start()
	ctx, c, bucket := t.Context(), s.s3(), s.bucket(t, "data")
	ok := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s.adminExit(0, "--ca", s.caFile, "compression", "on", bucket)
	secret := randomBody(1, 32)
	digest := md5.Sum(secret)
	key, keyMD5 := base64.StdEncoding.EncodeToString(secret), base64.StdEncoding.EncodeToString(digest[:])
	forms := map[string]s3.PutObjectInput{
		"compressed": {},
		"sse-s3":     {ServerSideEncryption: types.ServerSideEncryptionAes256},
		"sse-kms":    {ServerSideEncryption: types.ServerSideEncryptionAwsKms},
		"sse-c":      {SSECustomerAlgorithm: new("AES256"), SSECustomerKey: &key, SSECustomerKeyMD5: &keyMD5},
	}
	piece := strings.Repeat("text ", 20_000)
	for name, in := range forms {
		for _, write := range []struct {
			suffix string
			offset *int64
		}{{"", nil}, {"-appended", nil}, {"-appended", new(int64(len(piece)))}} {
			in.Bucket, in.Key, in.Body, in.WriteOffsetBytes = &bucket, new(name+write.suffix), strings.NewReader(piece), write.offset
			ok(c.PutObject(ctx, &in))
		}
	}
	ok(c.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{
		Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	}))
	to := timeNow()
	for name := range forms {
		ok(c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: &name}))
		ok(c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: new(name + "-appended")}))
	}
	for _, flag := range []string{"--dry-run", "--yes"} {
		wantText(t, s.adminExit(3, "--ca", s.caFile, "rewind", bucket, "--to", to, flag),
			"7 restored (977 KiB, 586 KiB copied)", `"sse-c-appended": `, "does not have its SSE-C key")
	}
	for name, in := range forms {
		for key, want := range map[string]string{name: piece, name + "-appended": piece + piece} {
			if key == "sse-c-appended" {
				continue
			}
			out, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: &key,
				SSECustomerAlgorithm: in.SSECustomerAlgorithm, SSECustomerKey: in.SSECustomerKey, SSECustomerKeyMD5: in.SSECustomerKeyMD5})
			ok(out, err)
			got, err := io.ReadAll(out.Body)
			out.Body.Close()
			if err != nil || string(got) != want || out.ServerSideEncryption != in.ServerSideEncryption {
				t.Errorf("%s: got %d bytes with the encryption %q, %v; want the original", key, len(got), out.ServerSideEncryption, err)
			}
		}
	}
}
