package transport

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

func writeError(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

func TestSubresourceIsWrittenOnlyIfTheStoreRecognizesIt(t *testing.T) {
	const document = "<Tagging><TagSet></TagSet></Tagging>"
	serveObject := func(data string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Etag", `"a"`)
			fmt.Fprint(w, data)
		}
	}
	for name, c := range map[string]struct {
		get    http.HandlerFunc
		writes int32
	}{
		"ignored":                      {serveObject("data"), 0},
		"ignored, data looks like XML": {serveObject(document), 0},
		"not implemented":              {func(w http.ResponseWriter, _ *http.Request) { writeError(w, 501, "NotImplemented", "") }, 0},
		"everything is denied":         {func(w http.ResponseWriter, _ *http.Request) { writeError(w, 403, "AccessDenied", "") }, 0},
		"only tags are supported":      {func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, document) }, 1},
		"only subresources are denied": {func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery != "" {
				writeError(w, 403, "AccessDenied", "")
			}
		}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			var writes atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Path != "/copy/key":
					fmt.Fprint(w, "<VersioningConfiguration></VersioningConfiguration>")
				case r.Method == http.MethodGet:
					c.get(w, r)
				default:
					writes.Add(1)
				}
			}))
			t.Cleanup(server.Close)
			client, err := remote.NewClient(remote.Config{URL: server.URL, Region: "us-east-1", Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(client.Close)
			b, err := client.OpenBucket(t.Context(), "copy")
			if err != nil {
				t.Fatal(err)
			}
			v := &object.MarkedVersion{State: object.ReplicationState{Stamps: object.Stamps{Tags: 1, Retention: 1}}}
			v.Tags, v.LegalHold = []metadata.Field{{Name: "a", Value: "b"}}, true
			x := &transfer{destination: &destination{site: &site{Bucket: b}, protocol: S3},
				Transfer: &replicate.Transfer{Key: "key", Version: v, Rule: &bucket.ReplicationRule{}}}
			err = x.updateAttributes(t.Context(), "")
			if writes.Load() != c.writes || (err == nil) != (c.writes == 3) {
				t.Errorf("got %d writes and the error %v, want %d writes, and an error unless the lock was written", writes.Load(), err, c.writes)
			}
		})
	}
}

func TestUnrecognizedResponseForOneKeyDropsNoTagsOfAnother(t *testing.T) {
	var writes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet:
			writes.Add(1)
		case r.URL.Path == "/copy/tagged":
			fmt.Fprint(w, "<Tagging><TagSet></TagSet></Tagging>")
		case r.URL.Path != "/copy/odd":
			fmt.Fprint(w, "<VersioningConfiguration></VersioningConfiguration>")
		}
	}))
	t.Cleanup(server.Close)
	client, err := remote.NewClient(remote.Config{URL: server.URL, Region: "us-east-1", Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	b, err := client.OpenBucket(t.Context(), "copy")
	if err != nil {
		t.Fatal(err)
	}
	d, v := &destination{site: &site{Bucket: b}, protocol: S3}, new(object.MarkedVersion)
	v.Tags = []metadata.Field{{Name: "a", Value: "b"}}
	for want, key := range []string{"odd", "tagged"} {
		x := &transfer{destination: d, Transfer: &replicate.Transfer{Key: key, Version: v}}
		if err := x.updateTags(t.Context(), ""); err != nil || int(writes.Load()) != want || x.TagsDropped != (want == 0) {
			t.Errorf("%s: got %v, %d writes and TagsDropped = %v, want %d writes", key, err, writes.Load(), x.TagsDropped, want)
		}
	}
}
