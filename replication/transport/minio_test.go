package transport

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// versionState is the state of a version at either site.
type versionState struct {
	missing, marker, hold, denied bool
	tag                           string
	retainYear                    int // 0 if there is no retention
}

func (s versionState) version() *object.MarkedVersion {
	v := &object.MarkedVersion{Seq: 7, Info: object.Info{VersionID: "id", DeleteMarker: s.marker,
		Tags: []metadata.Field{{Name: "t", Value: s.tag}}, Lock: object.Lock{LegalHold: s.hold, HoldOff: !s.hold}}}
	if v.State.Stamps.Retention = 1; s.retainYear != 0 {
		v.RetainMode, v.RetainUntil = bucket.Governance, time.Date(s.retainYear, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	return v
}

func (s versionState) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch v := s.version(); {
	case r.URL.Path != "/copy/key":
		fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	case r.Method == http.MethodPut, r.Method == http.MethodDelete:
		writeError(w, http.StatusBadGateway, "Written", "")
	case s.denied:
		writeError(w, http.StatusForbidden, "AccessDenied", "")
	case s.missing, !r.URL.Query().Has("versionId"):
		writeError(w, http.StatusNotFound, "NoSuchVersion", "")
	case s.marker:
		writeError(w, http.StatusMethodNotAllowed, "MethodNotAllowed", "")
	case r.URL.Query().Has("tagging"):
		fmt.Fprintf(w, "%s", taggingDocument(v.Tags))
	default:
		(&transfer{destination: &destination{site: new(site)}, Transfer: &replicate.Transfer{Version: v}}).setLock(w.Header())
	}
}

func minioTransferOf(t *testing.T, source, current versionState) *transfer {
	return &transfer{destination: &destination{site: siteOf(t, current), protocol: MinIO},
		Transfer: &replicate.Transfer{Key: "key", Rule: &bucket.ReplicationRule{}, Version: source.version()}}
}

func TestOnlyTheResultOfADelayedRequestIsRepairedAtMinIO(t *testing.T) {
	type s = versionState
	latest, marker, missing := s{tag: "new", retainYear: 2109}, s{marker: true}, s{missing: true}
	old, held := s{tag: "old", hold: true, retainYear: 2105}, s{tag: "new", hold: true, retainYear: 2109}
	oldTags, unretained := s{tag: "old", retainYear: 2109}, s{tag: "new"}
	for name, c := range map[string]struct {
		source, delayed, current versionState
		want                     replicate.Difference
	}{
		"unchanged":                      {latest, old, latest, replicate.Same},
		"marker":                         {marker, marker, marker, replicate.Same},
		"removed marker":                 {marker, marker, missing, replicate.OtherData},
		"unreadable marker":              {marker, marker, s{denied: true}, replicate.Same},
		"unreadable version":             {latest, old, s{denied: true}, replicate.Same},
		"unreadable retention":           {latest, old, unretained, replicate.Same},
		"client's deletion":              {latest, old, missing, replicate.Same},
		"all delayed requests":           {latest, old, old, replicate.OtherAttributes},
		"delayed tags":                   {latest, old, oldTags, replicate.OtherAttributes},
		"delayed hold":                   {latest, old, held, replicate.OtherAttributes},
		"delayed retention":              {latest, old, s{tag: "new", retainYear: 2105}, replicate.OtherAttributes},
		"delayed removal of a retention": {latest, unretained, unretained, replicate.OtherAttributes},
		"delayed removed retention":      {unretained, latest, latest, replicate.OtherAttributes},
		"client's tags":                  {latest, latest, oldTags, replicate.ClientChange},
		"client's hold":                  {latest, latest, held, replicate.ClientChange},
		"client's retention":             {latest, old, s{tag: "new", retainYear: 2120}, replicate.ClientChange},
		"client's hold and delayed tags": {latest, oldTags, s{tag: "old", hold: true, retainYear: 2109}, replicate.Ambiguous},
	} {
		x := minioTransferOf(t, c.source, c.current)
		other := object.RequestFor(c.current.version()) // It must not explain a change of this version.
		other.Seq++
		x.Requests = []object.VersionRequest{object.RequestFor(c.delayed.version()), other}
		if got, err := x.destination.Verify(t.Context(), x.Transfer); got != c.want || err != nil {
			t.Errorf("%s: got %v, %v, want %v", name, got, err, c.want)
		}
	}

	x := minioTransferOf(t, latest, oldTags)
	x.Requests = slices.Repeat([]object.VersionRequest{object.RequestFor(x.Version)}, object.MaxUnresolved)
	if got, err := x.destination.Verify(t.Context(), x.Transfer); got != replicate.Ambiguous || err != nil {
		t.Errorf("with a full list of requests: got %v, %v, want an ambiguous change", got, err)
	}
}

func TestMinIOReceivesNoUnannouncedChange(t *testing.T) {
	type s = versionState
	announced := errors.New("announced")
	for name, c := range map[string]struct {
		source, current versionState
		want            error
	}{
		"new marker":         {s{marker: true}, s{missing: true}, announced},
		"existing marker":    {s{marker: true}, s{marker: true}, nil},
		"tags":               {s{tag: "new"}, s{tag: "old"}, announced},
		"tags of a deletion": {s{tag: "new"}, s{missing: true}, nil},
	} {
		x := minioTransferOf(t, c.source, c.current)
		x.site.MinIO, x.AttributesOnly = true, !c.source.marker
		x.Announce = func(context.Context) error { return announced }
		if err := x.send(t.Context()); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestBare404DoesNotDropAChangeAtMinIO(t *testing.T) {
	for _, methods := range [][]string{{http.MethodHead}, {http.MethodHead, http.MethodGet}} {
		x := minioTransferOf(t, versionState{tag: "new"}, versionState{})
		x.site, x.AttributesOnly = siteOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/copy/key" && slices.Contains(methods, r.Method) {
				http.NotFound(w, r)
				return
			}
			versionState{}.ServeHTTP(w, r)
		})), true
		if _, err := x.destination.Send(t.Context(), x.Transfer); err == nil || replicate.IsPermanent(err) {
			t.Errorf("404 for %v: Send returned %v, want a temporary error", methods, err)
		}
		if _, err := x.destination.Verify(t.Context(), x.Transfer); err == nil {
			t.Errorf("404 for %v: Verify returned no error", methods)
		}
	}
}
