package transport

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

func TestTaggingASkippedVersionDoesNotSendIt(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/copy/key" {
			t.Errorf("the destination received %s %s, want no request for the key", r.Method, r.URL)
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprint(w, "<VersioningConfiguration></VersioningConfiguration>")
	}))
	t.Cleanup(server.Close)
	client, err := remote.NewClient(remote.Config{URL: server.URL, Region: "us-east-1",
		Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	b, err := client.OpenBucket(t.Context(), "copy")
	if err != nil {
		t.Fatal(err)
	}
	d := &destination{site: &site{Bucket: b}, protocol: S3}
	noncurrent := &replicate.Transfer{
		Source: object.Bucket{Versioning: object.Enabled}, Key: "key", Version: &object.MarkedVersion{Info: object.Info{ETag: "a"}},
		Superseded: true,
	}
	// The destination has no versioning, so the version is skipped.
	stored, err := d.Send(t.Context(), noncurrent)
	if err != nil {
		t.Fatal(err)
	}
	// The destination enables versioning, and a change of the tags makes the mark pending again.
	b.Versioning, noncurrent.Superseded = object.Enabled, false
	noncurrent.Mark = object.Mark{Delivered: true, Note: stored}
	if got, err := d.Send(t.Context(), noncurrent); got != stored || err != nil {
		t.Errorf("got the note %q, %v; want %q", got, err, stored)
	}
}

func TestSupersededVersionIsSkippedEvenIfItCannotBeDecrypted(t *testing.T) {
	version := &object.MarkedVersion{Info: object.Info{Encryption: []byte("unreadable")}}
	for _, superseded := range []bool{false, true} {
		x := &transfer{Transfer: &replicate.Transfer{Version: version, Superseded: superseded}}
		if err := x.send(t.Context()); (err == nil) != superseded {
			t.Errorf("superseded = %v: got the error %v, want one only if the version must be sent", superseded, err)
		}
	}
}
