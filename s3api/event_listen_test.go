package s3api

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/live"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// testFeed is a ChangeFeed whose source starts when the test closes resume.
type testFeed struct {
	topic  live.Topic[object.Change]
	resume chan struct{}
}

func (*testFeed) HasListeners(*bucket.Bucket) bool { return false }

func (f *testFeed) Listen(ctx context.Context, account string, filter *ListenFilter, g *auth.Grant) (*live.Stream, func(), error) {
	hub := live.NewHub(live.Config{}, map[string]live.Source{"": {
		Guard: func(*live.Request) func(context.Context) error { return func(context.Context) error { return nil } },
		Run: func(ctx context.Context, _ json.RawMessage, out *live.Writer) error {
			queue := f.topic.Subscribe("", filter.Match)
			if err := out.Ready(); err != nil {
				return err
			}
			select {
			case <-f.resume:
			case <-ctx.Done():
			}
			return live.Forward(ctx, queue, out)
		},
	}})
	s, err := hub.Open(ctx, account, "", filter, g)
	return s, func() {}, err
}

func TestListenerTakesNoSlotAndIsDisconnectedWhenBehind(t *testing.T) {
	feed := &testFeed{resume: make(chan struct{})}
	w := newWorld(t, func(c *Config) { c.Changes, c.MaxRequests = feed, 1 })
	w.want(200, "PUT", "/bucket", "")
	b, err := w.store.HeadBucket(t.Context(), "bucket")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, w.server.URL+"/bucket?events=s3%3AObjectCreated%3A%2A&ping=1", http.NoBody)
	if err == nil {
		err = auth.SignRequest(req, auth.Credentials{AccessKeyID: testKey, Secret: testSecret}, DefaultRegion, "s3", "", time.Now())
	}
	if err != nil {
		t.Fatal(err)
	}
	resp, err := w.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	w.want(200, "PUT", "/bucket/key", "data")
	lines := bufio.NewScanner(resp.Body)
	if lines.Scan(); lines.Text() != `{"Records":null}` || resp.Header.Get("Content-Type") != "text/event-stream" {
		t.Fatalf("got %q with the header %v, want MinIO's keepalive", lines.Text(), resp.Header)
	}
	for range live.QueueSize + 1 {
		feed.topic.Publish("", &object.Change{Name: "ObjectCreated:Put", Bucket: b.Name, BucketID: b.ID, Key: "key"})
	}
	close(feed.resume)
	last := ""
	for lines.Scan() {
		last = lines.Text()
	}
	if !strings.Contains(last, `"Code":"SlowDown"`) || lines.Err() != nil {
		t.Errorf("the stream ended with %q, %v; want SlowDown", last, lines.Err())
	}
}

func TestListenerPrefixIsNotAConditionKeyOfTheObjects(t *testing.T) {
	const (
		statement = `"Effect":"Allow","Principal":{"AWS":"222222222222"},"Action":"s3:*",` +
			`"Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"],"Condition":`
		query = "/bucket?events=s3%3AObjectCreated%3A%2A&prefix=home%2F"
	)
	for operator, readable := range map[string]bool{"StringLike": false, "StringLikeIfExists": true} {
		t.Run(operator, func(t *testing.T) {
			feed := &testFeed{resume: make(chan struct{})}
			close(feed.resume)
			w := newWorld(t, withPeople(people{}), func(c *Config) { c.Changes = feed })
			w.want(200, "PUT", "/bucket", "")
			w.want(200, "PUT", "/bucket/home/a", "x")
			w.want(204, "PUT", "/bucket?policy", policyDoc(statement+`{"`+operator+`":{"s3:prefix":"home/*"}}`))
			if a := w.doAs(otherKey, "HEAD", "/bucket/home/a", ""); (a.StatusCode == 200) != readable {
				t.Fatalf("HeadObject returns %d", a.StatusCode)
			}
			b, err := w.store.HeadBucket(t.Context(), "bucket")
			if err != nil {
				t.Fatal(err)
			}

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			req := w.request("GET", query, "").WithContext(ctx)
			credentials := auth.Credentials{AccessKeyID: otherKey, Secret: testSecret}
			if err := auth.SignRequest(req, credentials, DefaultRegion, "s3", "", time.Now()); err != nil {
				t.Fatal(err)
			}
			resp, err := w.client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			feed.topic.Publish("", &object.Change{Name: "ObjectCreated:Put", Bucket: b.Name, BucketID: b.ID, Key: "home/a",
				ETag: "etag", Meta: []metadata.Field{{Name: "pin", Value: "4711"}}})

			var line ListenLine
			for lines := json.NewDecoder(resp.Body); len(line.Records) == 0; { // Skip keepalives.
				if err := lines.Decode(&line); err != nil {
					t.Fatalf("status %d, and no event: %v", resp.StatusCode, err)
				}
			}
			got := line.Records[0].S3.Object
			if got.Key != "home/a" || (got.Metadata["X-Amz-Meta-Pin"] == "4711") != readable {
				t.Errorf("got %+v, want the key home/a, and its metadata only if HeadObject succeeds", got)
			}
		})
	}
}

func TestListenParametersAreValidated(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Changes = new(testFeed) })
	w.want(200, "PUT", "/bucket", "")
	const events = "events=s3:ObjectCreated:Put"
	for _, q := range []string{"events", "events=put", events + "&ping=0", events + "&ping=x", events + "&prefix=a&prefix=b"} {
		w.wantCode(400, "InvalidArgument", "GET", "/bucket?"+q, "")
	}
	w.wantCode(404, "NoSuchBucket", "GET", "/missing?"+events, "")
	if a := w.doAs(otherKey, "GET", "/bucket?"+events, ""); a.StatusCode != 403 {
		t.Errorf("another account gets %d, want 403", a.StatusCode)
	}
}

func TestListenFilterMatch(t *testing.T) {
	for _, c := range []struct {
		event  string
		change object.Change
		want   bool
	}{
		{"s3:ObjectCreated:*", object.Change{Name: "ObjectCreated:Copy", Key: "a/1.jpg"}, true},
		{"s3:ObjectCreated:Put", object.Change{Name: "ObjectCreated:Copy", Key: "a/1.jpg"}, false},
		{"s3:ObjectCreated:*", object.Change{Name: "ObjectCreated:Put", Key: "b/1.jpg"}, false},
		{"s3:ObjectCreated:*", object.Change{Name: "ObjectCreated:Put", Key: "a/1.png"}, false},
		{"s3:ObjectCreated:*", object.Change{Name: "ObjectCreated:Put", Key: "a/1.jpg", BucketID: 2}, false},
		{"s3:ObjectCreated:*", object.Change{Name: "ObjectTagging:Put", Key: "a/1.jpg"}, true},
		{"s3:ObjectTagging:*", object.Change{Name: "ObjectTagging:Put", Key: "a/1.jpg"}, true},
		{"s3:ObjectRemoved:*", object.Change{Name: "LifecycleExpiration:Delete", Key: "a/1.jpg"}, true},
		{"s3:ObjectRemoved:*", object.Change{Name: "LifecycleExpiration:Delete", Key: "a/1.jpg", Noncurrent: true}, false},
		{"s3:BucketRemoved:*", object.Change{Name: object.BucketRemoved}, true},
	} {
		f := ListenFilter{Bucket: "bucket", Prefix: "a/", Suffix: ".jpg", Events: []string{c.event}}
		if got := f.Match(&c.change); got != c.want {
			t.Errorf("%s matches %+v: %v, want %v", c.event, c.change, got, c.want)
		}
	}
}

func FuzzParseListen(f *testing.F) {
	f.Add("events=s3%3AObjectCreated%3A%2A&events=s3%3AObjectAccessed%3A%2A&ping=10&prefix=&suffix=")
	f.Fuzz(func(t *testing.T, raw string) {
		q, _ := parseQuery(raw)
		if _, ping, err := parseListen(q); err == nil && (ping < time.Second || ping > maxPing) {
			t.Errorf("%q gives the ping interval %v", raw, ping)
		}
	})
}
