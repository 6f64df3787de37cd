package transport

import (
	"crypto/md5"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// keyState is the state of a key at either site. If data is empty, the key is deleted.
type keyState struct {
	data, etag, meta, tag string
	hold                  bool
}

func (s keyState) info() *object.Info {
	if s.etag == "" {
		s.etag = fmt.Sprintf("%x", md5.Sum([]byte(s.data)))
	}
	return &object.Info{DeleteMarker: s.data == "", ETag: s.etag, Size: int64(len(s.data)), Lock: object.Lock{LegalHold: s.hold, HoldOff: !s.hold},
		Meta: []metadata.Field{{Name: "m", Value: "v" + s.meta}}, Tags: []metadata.Field{{Name: "t", Value: s.tag}}}
}

func (s keyState) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch v := s.info(); {
	case r.URL.Path != "/copy/key":
		fmt.Fprint(w, "<VersioningConfiguration></VersioningConfiguration>")
	case v.DeleteMarker:
		writeError(w, http.StatusNotFound, "NoSuchKey", "")
	case r.URL.Query().Has("tagging"):
		fmt.Fprintf(w, "%s", taggingDocument(v.Tags))
	default:
		w.Header().Set("Etag", `"`+v.ETag+`"`)
		w.Header().Set("Content-Type", "binary/octet-stream")
		w.Header().Set("X-Amz-Meta-M", v.Meta[0].Value)
		w.Header().Set("X-Amz-Object-Lock-Legal-Hold", holdStatus(s.hold))
		http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader(s.data))
	}
}

// siteOf returns the bucket "copy" of a store.
func siteOf(t *testing.T, store http.Handler) *site {
	server := httptest.NewServer(store)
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
	return &site{Bucket: b}
}

// inspectionOf returns the inspection of a destination in the state current.
func inspectionOf(t *testing.T, source, delayed, current keyState) inspection {
	d := &destination{Destinations: new(Destinations), site: siteOf(t, current), protocol: S3}
	return inspection{&transfer{destination: d, Transfer: &replicate.Transfer{Key: "key",
		Rule: &bucket.ReplicationRule{}, Version: &object.MarkedVersion{Info: *source.info()}, Delayed: []object.Content{object.ContentOf(delayed.info())}}}}
}

func TestOnlyTheResultOfADelayedRequestIsRepaired(t *testing.T) {
	type s = keyState
	latest, old, deleted := s{data: "latest"}, s{data: "old"}, s{}
	oldTags, oldMeta, held := s{data: "latest", tag: "old"}, s{data: "latest", meta: "old"}, s{data: "latest", hold: true}
	for name, c := range map[string]struct {
		source, delayed, current keyState
		want                     replicate.Difference
	}{
		"unchanged":                         {latest, old, latest, replicate.Same},
		"delayed upload":                    {latest, old, old, replicate.OtherData},
		"delayed encrypted upload":          {latest, old, s{data: "old", etag: "random"}, replicate.OtherData},
		"delayed encrypted upload, deleted": {deleted, old, s{data: "old", etag: "random"}, replicate.OtherData},
		"delayed multipart upload":          {latest, s{data: "old", etag: "a-2"}, s{data: "old", etag: "a-2"}, replicate.OtherData},
		"delayed upload in other parts":     {latest, s{data: "old", etag: "a-2"}, s{data: "old", etag: "b-3"}, replicate.Ambiguous},
		"delayed deletion":                  {latest, deleted, deleted, replicate.OtherData},
		"delayed metadata":                  {latest, oldMeta, oldMeta, replicate.OtherData},
		"delayed tags":                      {latest, oldTags, oldTags, replicate.OtherAttributes},
		"delayed hold":                      {latest, held, held, replicate.OtherAttributes},
		"client's upload":                   {latest, old, s{data: "mine"}, replicate.ClientChange},
		"client's upload of the same size":  {latest, old, s{data: "own", etag: "b-2"}, replicate.Ambiguous},
		"client's upload after a deletion":  {deleted, deleted, old, replicate.ClientChange},
		"client's deletion":                 {latest, old, deleted, replicate.ClientChange},
		"client's metadata":                 {latest, latest, oldMeta, replicate.ClientChange},
		"client's tags":                     {latest, latest, oldTags, replicate.ClientChange},
		"client's hold":                     {latest, latest, held, replicate.ClientChange},
		"client's hold and delayed tags":    {latest, oldTags, s{data: "latest", tag: "old", hold: true}, replicate.Ambiguous},
	} {
		if got, err := inspectionOf(t, c.source, c.delayed, c.current).verify(t.Context()); got != c.want || err != nil {
			t.Errorf("%s: got %v, %v, want %v", name, got, err, c.want)
		}
	}

	x := inspectionOf(t, latest, latest, latest)
	sameSize := &remote.Version{Key: "key", ETag: "b-2", Size: x.Version.Size}
	if got, err := x.dataDifference(t.Context(), sameSize); got != replicate.ClientChange || err != nil {
		t.Errorf("other data after a delayed upload of the delivered version: got %v, %v, want a client's change", got, err)
	}
	x.Delayed = slices.Repeat(x.Delayed, object.MaxUnresolved)
	if got, err := x.dataDifference(t.Context(), sameSize); got != replicate.Ambiguous || err != nil {
		t.Errorf("with a full list of delayed requests: got %v, %v, want an ambiguous change", got, err)
	}
}
