package integration

import (
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"
	"github.com/nats-io/nats.go"
)

// comparableEvent decodes a message in MinIO's format, and replaces the values that differ between
// requests and deployments by their presence.
func comparableEvent(t *testing.T, message []byte) map[string]any {
	t.Helper()
	var m map[string]any
	if err := json.Unmarshal(message, &m); err != nil {
		t.Fatalf("%v: %s", err, message)
	}
	var walk func(v any)
	walk = func(v any) {
		if list, ok := v.([]any); ok {
			for _, item := range list {
				walk(item)
			}
		}
		fields, _ := v.(map[string]any)
		for name, value := range fields {
			switch name {
			case "content-length", "x-minio-deployment-id": // documented as missing
				delete(fields, name)
			case "principalId":
				fields[name] = value == accessKey || value == "capture"
			case "eventTime", "sequencer", "versionId", "userAgent", "x-amz-id-2", "x-amz-request-id", "x-minio-origin-endpoint":
				text, _ := value.(string)
				fields[name] = text != ""
			default:
				walk(value)
			}
		}
	}
	walk(m)
	return m
}

// The server is set up as MinIO was when testdata/minio-events.json was captured from
// RELEASE.2025-01-20T14-49-07Z, and must send the same messages for the same requests.
//
// The test injects no fault, so it accepts no duplicate. It does not run in parallel with others,
// because a delivery that times out on an overloaded machine is repeated.
func TestMinIOEventsMatchCapturedMessages(t *testing.T) {
	raw, err := os.ReadFile("testdata/minio-events.json")
	var captured map[string]json.RawMessage
	if err == nil {
		err = json.Unmarshal(raw, &captured)
	}
	if err != nil {
		t.Fatal(err)
	}
	h, second := newHook(t, "Bearer abc"), newHook(t, "")
	s := newServer(t, 1, "--compat", "minio")
	s.env = append(s.env, "MINIO_NOTIFY_WEBHOOK_ENABLE_primary=on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_primary="+h.URL,
		"MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_primary=abc")
	mc := newMC(t, s.addr, accessKey, secretKey)
	s.start()
	mc.run("mb", "s/photos")
	mc.run("mb", "--with-lock", "s/vault")
	mc.run("event", "add", "s/photos", "arn:minio:sqs::primary:webhook")
	mc.run("event", "add", "s/vault", "arn:minio:sqs::primary:webhook")

	ctx, c := t.Context(), minioGoClient(t, s.addr, accessKey, secretKey)
	// check compares the next message, so it also fails on a duplicate, a test event or a read event.
	check := func(step string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", step, err)
		}
		if got := h.wait(t, ""); !reflect.DeepEqual(comparableEvent(t, []byte(got)), comparableEvent(t, captured[step])) {
			t.Errorf("%s:\ngot  %s\nwant %s", step, got, captured[step])
		}
		delete(captured, step)
	}
	core := minio.Core{Client: c}
	put := func(bucket, key, body string, o minio.PutObjectOptions) (minio.UploadInfo, error) {
		return core.PutObject(ctx, bucket, key, strings.NewReader(body), int64(len(body)), "", "", o)
	}
	const key = "a b/ü+@.jpg"
	_, err = put("photos", key, "hello", minio.PutObjectOptions{ContentType: "image/jpeg", CacheControl: "no-cache",
		UserMetadata: map[string]string{"camera-model": "X100"}, UserTags: map[string]string{"a": "b"}})
	check("put", err)
	mc.run("cat", "s/photos/"+key)
	_, err = put("photos", "empty", "", minio.PutObjectOptions{ContentType: "binary/octet-stream"})
	check("empty", err)
	_, err = c.CopyObject(ctx, minio.CopyDestOptions{Bucket: "photos", Object: "copy"}, minio.CopySrcOptions{Bucket: "photos", Object: key})
	check("copy", err)
	upload, err := core.NewMultipartUpload(ctx, "photos", "parts", minio.PutObjectOptions{ContentType: "text/plain", UserMetadata: map[string]string{"a": "b"}})
	if err != nil {
		t.Fatal(err)
	}
	part, err := core.PutObjectPart(ctx, "photos", "parts", upload, 1, strings.NewReader("hello"), 5, minio.PutObjectPartOptions{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = core.CompleteMultipartUpload(ctx, "photos", "parts", upload, []minio.CompletePart{{PartNumber: 1, ETag: part.ETag}}, minio.PutObjectOptions{})
	check("multipart", err)
	set, err := tags.NewTags(map[string]string{"k": "v"}, true)
	if err != nil {
		t.Fatal(err)
	}
	check("tag", c.PutObjectTagging(ctx, "photos", "parts", set, minio.PutObjectTaggingOptions{}))
	check("untag", c.RemoveObjectTagging(ctx, "photos", "parts", minio.RemoveObjectTaggingOptions{}))
	check("delete", c.RemoveObject(ctx, "photos", key, minio.RemoveObjectOptions{}))
	check("delete-missing", c.RemoveObject(ctx, "photos", "nothing", minio.RemoveObjectOptions{}))
	version, err := put("vault", "v", "hello", minio.PutObjectOptions{ContentType: "text/plain"})
	check("put-version", err)
	check("retention", c.PutObjectRetention(ctx, "vault", "v", minio.PutObjectRetentionOptions{
		Mode: new(minio.Governance), RetainUntilDate: new(time.Date(2099, 1, 1, 0, 0, 0, 0, time.UTC))}))
	check("delete-marker", c.RemoveObject(ctx, "vault", "v", minio.RemoveObjectOptions{}))
	check("delete-version", c.RemoveObject(ctx, "vault", "v", minio.RemoveObjectOptions{VersionID: version.VersionID, GovernanceBypass: true}))
	for step := range captured {
		t.Errorf("the captured message %q was not compared", step)
	}

	// A new target has MinIO's format by default, and its rule may overlap with others.
	s.setTarget(t, "second", second.URL)
	if out, err := mc.try("event", "add", "s/vault", "arn:minio:sqs::second:kafka"); err == nil {
		t.Errorf("an ARN of the wrong type was accepted: %s", out)
	}
	mc.run("event", "add", "s/vault", "arn:minio:sqs::second:webhook", "--event", "put,delete,get,replica,ilm,scanner")
	if _, err := put("vault", "both", "", minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	mc.run("legalhold", "set", "s/vault/both")
	for _, receiver := range []*hook{h, second} {
		got := receiver.wait(t, "") + receiver.wait(t, "")
		for _, name := range []string{"Put", "PutLegalHold"} {
			if want := `{"EventName":"s3:ObjectCreated:` + name + `","Key":"vault/both",`; !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
	mc.run("event", "rm", "s/vault", "arn:minio:sqs::primary:webhook")
	if out := mc.run("event", "ls", "s/vault"); strings.Contains(out, "primary") || !strings.Contains(out, "arn:minio:sqs::second:webhook") {
		t.Errorf("mc event ls printed %q, want only the second rule", out)
	}
}

// MinIO's variables and its imported rules are enough to keep a NATS subscriber working.
func TestImportKeepsMinIONotificationRules(t *testing.T) {
	t.Parallel()
	b := newNATS(t, "")
	b.start()
	env := []string{"MINIO_NOTIFY_NATS_ENABLE_PRIMARY=on", "MINIO_NOTIFY_NATS_ADDRESS_PRIMARY=" + b.addr, "MINIO_NOTIFY_NATS_SUBJECT_PRIMARY=s3"}
	m := startMinIO(t, env...)
	m.mc().run("mb", "s/photos")
	poll(t, time.Minute, time.Second, "MinIO to accept the rule", func() error { // MinIO connects to its targets in the background.
		_, err := m.mc().try("event", "add", "s/photos", "arn:minio:sqs::PRIMARY:nats", "--suffix", ".jpg")
		return err
	})
	s := newServer(t, 1, "--compat", "minio")
	s.env = append(s.env, env...)
	s.start()
	login := saveFile(t, "[default]\naws_access_key_id = "+minioRootUser+"\naws_secret_access_key = "+minioRootPassword)
	for _, args := range [][]string{
		{"remote", "set", "old", m.url(), "--credentials-file", login}, {"import", "start", "old", "--wait"}, {"import", "finish", "old"},
	} {
		if out, stderr, err := s.ostraka(append([]string{"admin"}, args...)...); err != nil {
			t.Fatalf("%q: %v\n%s%s", args, err, out, stderr)
		}
	}
	conn, err := nats.Connect("nats://"+b.addr, nats.Timeout(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	subscription, err := conn.SubscribeSync("s3")
	if err = errors.Join(err, conn.FlushTimeout(time.Minute)); err != nil {
		t.Fatal(err)
	}
	client := minioGoClient(t, s.addr, accessKey, secretKey)
	for _, key := range []string{"cat.txt", "cat.jpg"} {
		if _, err := client.PutObject(t.Context(), "photos", key, strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	got, err := subscription.NextMsg(2 * time.Minute)
	if want := `{"EventName":"s3:ObjectCreated:Put","Key":"photos/cat.jpg",`; err != nil || !strings.HasPrefix(string(got.Data), want) {
		t.Fatalf("got %v and %+v, want a message that starts with %s", err, got, want)
	}
}
