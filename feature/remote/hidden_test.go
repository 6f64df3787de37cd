package remote

import (
	"net/http"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

func TestHiddenAttributesAreNotTakenAsRemoved(t *testing.T) {
	b := openFake(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.RawQuery == "":
			w.Header().Set("ETag", `"etag"`)
		case r.URL.Path == "/bkt/hidden":
			w.WriteHeader(http.StatusForbidden)
		default:
			_, _ = w.Write([]byte("<Tagging></Tagging>"))
		}
	})
	for name, listed := range map[string]*Attributes{
		"tags":       {Tags: []metadata.Field{{Name: "a", Value: "b"}}},
		"retention":  {Lock: object.Lock{RetainMode: bucket.Governance}},
		"legal hold": {Lock: object.Lock{LegalHold: true}},
	} {
		v := &Version{Key: "hidden", ID: object.NullVersion, ETag: "etag", Listed: listed}
		if _, err := b.Stat(t.Context(), v); !errs.Is(err, errs.Denied) {
			t.Errorf("hidden %s: got %v, want a denial", name, err)
		}
		v.Key = "removed"
		if a, err := b.Stat(t.Context(), v); err != nil || len(a.Tags) > 0 || a.Lock.IsSet() {
			t.Errorf("removed %s: got %+v, %v; want no attributes", name, a, err)
		}
	}
}

func TestPolicyIsNotMistakenForAbsent(t *testing.T) {
	const policy = `{"Statement":[]}`
	status := http.StatusMethodNotAllowed
	b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
		if status != http.StatusOK {
			reject(w, r, status, "")
			return
		}
		_, _ = w.Write([]byte("\uFEFF" + policy))
	})
	if _, err := b.Document(t.Context(), "policy", ""); !errs.Is(err, errs.Denied) {
		t.Errorf("the policy of another account's bucket: got %v, want a denial", err)
	}
	if got, err := b.Document(t.Context(), "website", "WebsiteConfiguration"); got != nil || err != nil {
		t.Errorf("an unsupported setting: got %q, %v; want none", got, err)
	}
	status = http.StatusNotImplemented
	if got, err := b.Document(t.Context(), "policy", ""); got != nil || err != nil {
		t.Errorf("a store without policies: got %q, %v; want none", got, err)
	}
	status = http.StatusOK
	if got, err := b.Document(t.Context(), "policy", ""); string(got) != policy || err != nil {
		t.Errorf("a policy with a byte order mark: got %q, %v; want %q", got, err, policy)
	}
}
