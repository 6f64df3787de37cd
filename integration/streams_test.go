package integration

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
	"github.com/minio/minio-go/v7/pkg/notification"
	"github.com/minio/minio-go/v7/pkg/tags"

	"github.com/ostraka/ostraka/integration/harness"
)

// background is a command that runs until the test ends.
type background struct {
	t   *testing.T
	out *harness.Log // standard output and standard error
}

func runInBackground(t *testing.T, env []string, program string, args ...string) *background {
	t.Helper()
	cmd, out := exec.CommandContext(t.Context(), program, args...), new(harness.Log)
	cmd.Env = env
	t.Cleanup(supervise(t, cmd, out).Kill)
	return &background{t, out}
}

func (s *server) adminInBackground(t *testing.T, args ...string) *background {
	t.Helper()
	env := append(os.Environ(), "OSTRAKA_ACCESS_KEY="+accessKey, "OSTRAKA_SECRET_KEY="+secretKey, "OSTRAKA_ENDPOINT="+s.url())
	return runInBackground(t, env, *exe, append([]string{"admin"}, args...)...)
}

// await waits for a line of output that contains all of the parts.
func (b *background) await(parts ...string) {
	b.t.Helper()
	poll(b.t, time.Minute, 20*time.Millisecond, fmt.Sprintf("a line with %q", parts), func() error {
		out := b.out.String()
		for line := range strings.Lines(out) {
			if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) }) {
				return nil
			}
		}
		return errors.New(out)
	})
}

// changeStream is the response to a listen request.
type changeStream struct {
	t     *testing.T
	lines *bufio.Scanner
}

// listen sends a listen request for all changes. It returns nil if the status is not 200.
func (s *server) listen(t *testing.T, who aws.Credentials, bucket string) (*changeStream, int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	q := url.Values{"events": {"s3:BucketCreated:*", "s3:BucketRemoved:*", "s3:ObjectCreated:*", "s3:ObjectRemoved:*"}}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url()+"/"+bucket+"?"+q.Encode(), http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	if err := v4.NewSigner().SignHTTP(ctx, who, r, "UNSIGNED-PAYLOAD", "s3", region, time.Now()); err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	if resp.StatusCode != http.StatusOK {
		return nil, resp.StatusCode
	}
	return &changeStream{t, bufio.NewScanner(resp.Body)}, resp.StatusCode
}

// expect checks the next change, as "NAME BUCKET/KEY", or the code that ends the stream.
func (c *changeStream) expect(want string) (e notification.Event) {
	c.t.Helper()
	for c.lines.Scan() {
		var line struct {
			Records []notification.Event
			Code    string
		}
		if err := json.Unmarshal(c.lines.Bytes(), &line); err != nil {
			c.t.Fatalf("%v: %s", err, c.lines.Text())
		}
		got := line.Code
		if len(line.Records) > 0 {
			e = line.Records[0]
			got = e.EventName + " " + e.S3.Bucket.Name + "/" + e.S3.Object.Key
		}
		if got == want {
			return e
		}
		if got != "" {
			c.t.Fatalf("got %s, want %s", c.lines.Text(), want)
		}
	}
	c.t.Fatalf("the stream ended with %v, want %s", c.lines.Err(), want)
	return e
}

func TestListenersSeeOnlyWhatTheyMay(t *testing.T) {
	t.Parallel()
	m := &member{server: newServer(t, 1, "--unsafe-test-day", "1s")}
	m.withTestLimits()
	m.start()
	ctx, c, root := t.Context(), m.minio(), aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	everything, _ := m.listen(t, root, "")
	m.makeBucket("photos")
	everything.expect("s3:BucketCreated:* photos/")

	m.queryAs(root, 200, "iam:CreateUser", "UserName", "ann")
	ann := credentialsIn(m.queryAs(root, 200, "iam:CreateAccessKey", "UserName", "ann"))
	allow := func(name, statement string) {
		m.queryAs(root, 200, "iam:PutUserPolicy", "UserName", "ann", "PolicyName", name,
			"PolicyDocument", `{"Version":"2012-10-17","Statement":{"Effect":"Allow",`+statement+`}}`)
	}
	allow("list", `"Action":"s3:ListBucket","Resource":"arn:aws:s3:::photos","Condition":{"StringLike":{"s3:prefix":"ann/*"}}`)
	allow("read", `"Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/ann/readable*"`)
	if _, status := m.listen(t, ann, "photos"); status != 403 {
		t.Fatalf("listening without permission: status %d, want 403", status)
	}
	allow("listen", `"Action":"s3:ListenBucketNotification","Resource":"arn:aws:s3:::photos"`)
	limited, _ := m.listen(t, ann, "photos")
	keys := []string{"bob/hidden", "ann/listed", "ann/readable a+b%.txt"}
	for _, key := range keys {
		options := minio.PutObjectOptions{ContentType: "text/plain", UserMetadata: map[string]string{"color": "red"}}
		_, err := c.PutObject(ctx, "photos", key, strings.NewReader("abc"), 3, options)
		must(err)
		everything.expect("s3:ObjectCreated:Put photos/" + key)
	}
	if o := limited.expect("s3:ObjectCreated:Put photos/" + keys[1]).S3.Object; o.Size != 3 || o.ContentType != "" || o.UserMetadata != nil {
		t.Errorf("an object that the listener may only list appears as %+v", o)
	}
	e := limited.expect("s3:ObjectCreated:Put photos/" + keys[2])
	if o := e.S3.Object; o.ContentType != "text/plain" || o.UserMetadata["X-Amz-Meta-Color"] != "red" || !strings.Contains(e.Source.UserAgent, "minio-go") {
		t.Errorf("an object that the listener may read appears as %+v", e)
	}
	m.queryAs(root, 200, "iam:UpdateAccessKey", "UserName", "ann", "AccessKeyId", ann.AccessKeyID, "Status", "Inactive")
	limited.expect("AccessDenied")

	for _, key := range keys[1:] {
		must(c.RemoveObject(ctx, "photos", key, minio.RemoveObjectOptions{}))
		everything.expect("s3:ObjectRemoved:Delete photos/" + key)
	}
	whole, _ := m.listen(t, root, "photos")
	must(c.SetBucketLifecycle(ctx, "photos", &lifecycle.Configuration{Rules: []lifecycle.Rule{
		{ID: "expire", Status: "Enabled", Expiration: lifecycle.Expiration{Days: 1}},
	}}))
	for _, s := range []*changeStream{whole, everything} {
		s.expect("s3:ObjectRemoved:Delete photos/" + keys[0])
	}
	must(c.RemoveBucket(ctx, "photos"))
	for _, s := range []*changeStream{whole, everything} {
		s.expect("s3:BucketRemoved:* photos/")
	}
	whole.expect("NoSuchBucket")

	poll(t, time.Minute, 50*time.Millisecond, "the listener not to count as a running request", func() error {
		if n, err := m.metric("ostraka_requests_in_flight"); err != nil || n != 0 {
			return fmt.Errorf("%v requests are in flight: %w", n, err)
		}
		return nil
	})
	m.stop(time.Minute) // This fails if the server has to abort a request.
	everything.expect("SlowDown")
}

// s3:GetObject does not allow reading an older version, so a listener does not get its metadata.
func TestListenersDoNotSeeMetadataOfOlderVersions(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	ctx, c, bucket := t.Context(), minioGoClient(t, s.addr, accessKey, secretKey), s.bucket(t, "photos")
	err := c.EnableVersioning(ctx, bucket)
	set, err2 := tags.NewTags(map[string]string{"k": "v"}, true)
	if err = errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	var versions []string
	for range 2 {
		info, err := c.PutObject(ctx, bucket, "cat", strings.NewReader("x"), 1, minio.PutObjectOptions{UserMetadata: map[string]string{"color": "red"}})
		if err != nil {
			t.Fatal(err)
		}
		versions = append(versions, info.VersionID)
	}
	stream, _ := s.listen(t, aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}, bucket)
	for i, want := range []string{"", "red"} {
		if err := c.PutObjectTagging(ctx, bucket, "cat", set, minio.PutObjectTaggingOptions{VersionID: versions[i]}); err != nil {
			t.Fatal(err)
		}
		o := stream.expect("s3:ObjectCreated:PutTagging " + bucket + "/cat").S3.Object
		if o.VersionID != versions[i] || o.UserMetadata["X-Amz-Meta-Color"] != want {
			t.Errorf("version %d appears as %+v, want the color %q", i, o, want)
		}
	}
}

func TestStreamsCoverTheWholeCluster(t *testing.T) {
	t.Parallel()
	node := newMember(t, "server", 1, nil, "node")
	node.start()
	first, second := newMember(t, "gateway", 0, node, "first"), newMember(t, "gateway", 0, node, "second")
	first.start()
	node.makeBucket("live")
	node.makeBucket("other")
	trace := first.adminInBackground(t, "trace", "--bucket", "live")
	failures := node.adminInBackground(t, "trace", "--status", "4xx", "--json")
	watch := node.adminInBackground(t, "watch", "live")
	trace.await("Tracing requests")
	failures.await(`"connected"`, "first")
	watch.await("Watching for changes")
	second.start() // It joins while the streams are open.

	// A write is missed if it precedes a subscription, which these clients do not report.
	writeUntil := func(t *testing.T, m *member, key string, check func() bool) {
		t.Helper()
		poll(t, time.Minute, 200*time.Millisecond, "the change to "+key, func() error {
			if m.put("live", key, []byte(key)); !check() {
				return errors.New("it has not arrived")
			}
			return nil
		})
	}
	shows := func(b *background, key string) func() bool {
		return func() bool { return strings.Contains(b.out.String(), "live/"+key) }
	}
	writeUntil(t, second, "joined", shows(trace, "joined"))
	writeUntil(t, second, "joined", shows(watch, "joined"))
	failures.await(`"connected"`, "second")
	for name, m := range map[string]*member{"node": node, "first": first} { // A first attempt to subscribe can time out.
		writeUntil(t, m, "ready-"+name, shows(trace, "ready-"+name))
		writeUntil(t, m, "ready-"+name, shows(watch, "ready-"+name))
	}
	node.put("other", "elsewhere", nil)
	for name, m := range map[string]*member{"node": node, "first": first, "second": second} {
		m.put("live", "via-"+name, []byte("abc"))
		trace.await("200  PutObject  live/via-"+name, ":root", "  "+name+" (")
		watch.await("s3:ObjectCreated:Put  live/via-" + name + "  3 B")
	}

	signed, err := second.minio().PresignedGetObject(t.Context(), "live", "missing\nline", time.Minute, nil)
	if err != nil {
		t.Fatal(err)
	}
	answer(t, second.client, &http.Request{Method: http.MethodGet, URL: signed})
	trace.await(`404 NoSuchKey  GetObject  live/missing\nline`)
	failures.await(`"code":"NoSuchKey"`, `"process":"second`)
	if out := trace.out.String() + failures.out.String(); strings.Contains(out, signed.Query().Get("X-Amz-Signature")) ||
		strings.Contains(out, "elsewhere") || strings.Contains(failures.out.String(), "PutObject") {
		t.Errorf("a trace shows a signature, or a request that does not match its filter:\n%s", out)
	}

	t.Run("top", func(t *testing.T) {
		top := first.adminInBackground(t, "top", "--seconds", "1", "--watch")
		writeUntil(t, second, "busy", func() bool { return strings.Contains(top.out.String(), "\nlive ") })
		top.await("Processes: 3")
		top.await("node (", node.dirs[0], "ms")
		if n, err := node.metric("ostraka_drive_latency_seconds_count", `kind="metadata"`); err != nil || n == 0 {
			t.Errorf("the latency histogram counts %v operations: %v", n, err)
		}
	})

	t.Run("minio-go", func(t *testing.T) {
		events := first.minio().ListenBucketNotification(t.Context(), "live", "sdk", "", []string{"s3:ObjectRemoved:*", "s3:ObjectCreated:*"})
		writeUntil(t, second, "sdk", func() bool {
			select {
			case info := <-events:
				if info.Err != nil || info.Records[0].S3.Object.Key != "sdk" {
					t.Errorf("got %+v", info)
				}
				return true
			default:
				return false
			}
		})
	})

	t.Run("mc", func(t *testing.T) {
		mc, dir := newMC(t, first.addr, accessKey, secretKey), t.TempDir()
		mc.run("ls", "s") // Create the configuration before two commands share it.
		watch := runInBackground(t, mc.env, "mc", "--config-dir", mc.dir, "watch", "s/live")
		mirror := runInBackground(t, mc.env, "mc", "--config-dir", mc.dir, "--quiet", "mirror", "--watch", "--remove", "--overwrite", "s/live", dir)
		mirrored := func(key string) func() bool {
			return func() bool {
				got, _ := os.ReadFile(filepath.Join(dir, key))
				return bytes.Equal(got, []byte(key))
			}
		}
		writeUntil(t, second, "mc", shows(watch, "mc"))
		writeUntil(t, node, "first copy", mirrored("first copy"))
		writeUntil(t, second, "second copy", mirrored("second copy"))
		writeUntil(t, node, "third copy", mirrored("third copy"))
		writeUntil(t, node, "mc-node", shows(watch, "mc-node"))
		// Write this key only once. The copy of a second write could finish after the removal.
		second.put("live", "dir/a b+c", []byte("dir/a b+c"))
		poll(t, time.Minute, 50*time.Millisecond, "the mirror to copy the file", func() error {
			if !mirrored("dir/a b+c")() {
				return errors.New(mirror.out.String())
			}
			return nil
		})
		if err := node.minio().RemoveObject(t.Context(), "live", "dir/a b+c", minio.RemoveObjectOptions{}); err != nil {
			t.Fatal(err)
		}
		watch.await("s3:ObjectRemoved:Delete", "live/dir/a b+c")
		poll(t, time.Minute, 50*time.Millisecond, "the mirror to remove the file", func() error {
			if mirrored("dir/a b+c")() {
				return errors.New(mirror.out.String())
			}
			return nil
		})
	})

	second.kill()
	trace.await("second (", "is unreachable")
	second.start()
	writeUntil(t, second, "restarted", shows(trace, "restarted"))
	writeUntil(t, second, "restarted", shows(watch, "restarted"))
	first.stop(time.Minute)
	trace.await("the server is shutting down")
	node.stop(time.Minute)
	watch.await("the server is shutting down")
}
