package integration

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// hook is a webhook notification target.
type hook struct {
	*httptest.Server
	down atomic.Bool
	got  chan string // received messages
}

func newHook(t *testing.T, token string) *hook {
	h := &hook{got: make(chan string, 1000)}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, err := io.ReadAll(r.Body)
		switch {
		case h.down.Load() || err != nil:
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.Header.Get("Authorization") != token || r.Method != http.MethodPost:
			t.Errorf("%s with %q", r.Method, r.Header.Get("Authorization"))
		default:
			h.got <- string(text)
		}
	}))
	t.Cleanup(h.Close)
	return h
}

// wait returns the next message that contains text.
func (h *hook) wait(t *testing.T, text string) string {
	t.Helper()
	late := time.After(time.Minute)
	for {
		select {
		case m := <-h.got:
			if strings.Contains(m, text) {
				return m
			}
		case <-late:
			t.Fatalf("the webhook received no message that contains %q within a minute", text)
		}
	}
}

// target registers the hook as a notification target and returns its topic ARN.
func (h *hook) target(t *testing.T, s *server, args ...string) string {
	t.Helper()
	out, stderr, err := s.ostraka(append([]string{"admin", "notify", "set", "hook", h.URL + "/events", "--json"}, args...)...)
	var is struct{ Targets []struct{ ARNs []string } }
	if err != nil || json.Unmarshal([]byte(out), &is) != nil || len(is.Targets) != 1 || len(is.Targets[0].ARNs) != 3 {
		t.Fatalf("creating a target: %v\n%s%s", err, out, stderr)
	}
	return is.Targets[0].ARNs[0]
}

// Every acknowledged write is notified, even if the target was down and the server was killed.
func TestNotificationsOutliveTheServer(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	h := newHook(t, "Bearer open")
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("\uFEFFopen\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	arn := h.target(t, s, "--token-file", token)
	bucket := s.bucket(t, "told")
	_, err := s.s3().PutBucketNotificationConfiguration(t.Context(), &s3.PutBucketNotificationConfigurationInput{Bucket: &bucket, NotificationConfiguration: &types.NotificationConfiguration{
		TopicConfigurations: []types.TopicConfiguration{{TopicArn: &arn, Events: []types.Event{"s3:ObjectCreated:*"}}}}})
	if err != nil {
		t.Fatal(err)
	}
	h.wait(t, "s3:TestEvent")
	h.down.Store(true)
	if _, err := s.s3().PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("a b"), Body: strings.NewReader("hello")}); err != nil {
		t.Fatal(err)
	}
	s.kill()
	h.down.Store(false)
	s.start()
	var m struct {
		Records []struct {
			EventName string
			S3        struct {
				Bucket struct{ Name string }
				Object struct {
					Key  string
					Size int
				}
			}
		}
	}
	if err := json.Unmarshal([]byte(h.wait(t, "ObjectCreated")), &m); err != nil || len(m.Records) != 1 {
		t.Fatalf("%+v, %v", m, err)
	}
	if r := m.Records[0]; r.EventName != "ObjectCreated:Put" || r.S3.Bucket.Name != bucket || r.S3.Object.Key != "a+b" || r.S3.Object.Size != 5 {
		t.Errorf("the event is %+v, want ObjectCreated:Put for the uploaded object", r)
	}
}

// A restore into another deployment may be a rehearsal, whose events must not reach the real target.
func TestRestoredBucketSendsEventsOnlyAfterItIsResumed(t *testing.T) {
	t.Parallel()
	s, h := start(t, 1), newHook(t, "")
	arn, bucket := h.target(t, s), s.bucket(t, "told")
	topic := types.TopicConfiguration{TopicArn: &arn, Events: []types.Event{"s3:ObjectCreated:*"}}
	rules := &types.NotificationConfiguration{TopicConfigurations: []types.TopicConfiguration{topic}}
	_, err := s.s3().PutBucketNotificationConfiguration(t.Context(),
		&s3.PutBucketNotificationConfigurationInput{Bucket: &bucket, NotificationConfiguration: rules})
	if err != nil {
		t.Fatal(err)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	s.adminExit(0, "backup", "--file", backup)

	other := start(t, 1)
	wantText(t, other.adminExit(0, "restore", backup), "PAUSED")
	wantText(t, other.adminExit(0, "paused", "list"), bucket, "notification rules")
	client := newImportClient(t, other.addr, accessKey, secretKey)
	client.put(bucket, "paused", "data")
	other.adminExit(0, "paused", "resume", "--all")
	client.put(bucket, "resumed", "data")
	wantText(t, h.wait(t, "ObjectCreated"), `"resumed"`)
	if out := other.adminExit(0, "restore", backup, "--overwrite"); strings.Contains(out, "PAUSED") {
		t.Errorf("the second restore has paused the bucket again:\n%s", out)
	}
}
