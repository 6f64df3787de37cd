package notify

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/errs"
)

// storePlainURL stores a target as cluster versions before 4 did: only its token is encrypted.
func storePlainURL(ctx context.Context, x *Targets, s Settings) error {
	if err := x.Put(ctx, own, "hook", Settings{URL: "https://hooks.example", Token: s.Token}); err != nil {
		return err
	}

	store := docstore.Store{Writer: x.c.Control, Snapshot: x.c.State}
	return Collection.Update(ctx, store, own+"/hook", func(stored *storedTarget) (*storedTarget, error) {
		stored.URL = s.URL
		return stored, nil
	})
}

func TestWebhookQueryIsHiddenAndEncrypted(t *testing.T) {
	const url, shown = "https://hooks.example/in?code=s3cret&x=1", "https://hooks.example/in?REDACTED"
	for _, want := range []Settings{{URL: url, Format: formatAWS}, {URL: url, Format: formatAWS, Token: "token"}} {
		p := &plane{documents: map[string]cluster.Document{}}
		x := newTestTargets(p)
		check := func(when string, err error, encrypted bool) {
			t.Helper()
			got, getErr := x.Get(own, "hook")
			if err != nil || getErr != nil || got != want {
				t.Fatalf("%s: got %+v, %v, %v", when, got, err, getErr)
			}
			if list := x.List(); list[0].URL != shown || list[0].HasToken != (want.Token != "") || strings.Contains(fmt.Sprint(list), "s3cret") {
				t.Errorf("%s: the list is %+v", when, list)
			}
			if stored := string(p.documents[own+"/hook"].Value); strings.Contains(stored, "s3cret") == encrypted {
				t.Errorf("%s: stored %s", when, stored)
			}
		}
		check("in the old form", storePlainURL(t.Context(), x, want), false)
		check("in the background", x.encryptURLs(t.Context()), true)
		check("after setting it again", x.Put(t.Context(), own, "hook", want), true)
		edited := want
		edited.URL = shown
		check("after saving the URL as it is shown", x.Put(t.Context(), own, "hook", edited), true)
		for _, edited.URL = range []string{"https://elsewhere.example/in?REDACTED", shown + "&y=2"} {
			if err := x.Put(t.Context(), own, "hook", edited); !errs.Is(err, errs.Invalid) {
				t.Errorf("%s: got %v, want a rejection", edited.URL, err)
			}
		}
	}
}

func TestWebhookPathIsEncrypted(t *testing.T) {
	for _, c := range []struct{ url, listed, printed string }{
		{"https://hooks.example/services/s3cret", "https://hooks.example/services/s3cret", "https://hooks.example/REDACTED"},
		{"HTTP://[::1]:80/bot1:s3cret/send?chat=a/b", "HTTP://[::1]:80/bot1:s3cret/send?REDACTED", "HTTP://[::1]:80/REDACTED?REDACTED"},
	} {
		p := &plane{documents: map[string]cluster.Document{}}
		x := newTestTargets(p)
		put := func(url string) error { return x.Put(t.Context(), own, "hook", Settings{URL: url}) }
		check := func(when string, err error, encrypted bool) {
			t.Helper()
			got, getErr := x.Get(own, "hook")
			if err != nil || getErr != nil || got.URL != c.url || got.Token != "" {
				t.Fatalf("%s: got %+v, %v, %v", when, got, err, getErr)
			}
			if target := x.List()[0]; target.URL != c.listed || target.HasToken || audit.RedactPaths(target.URL) != c.printed {
				t.Errorf("%s: the list has %+v", when, target)
			}
			if stored := string(p.documents[own+"/hook"].Value); strings.Contains(stored, "s3cret") == encrypted {
				t.Errorf("%s: stored %s", when, stored)
			}
		}
		check("in the old form", storePlainURL(t.Context(), x, Settings{URL: c.url}), false)
		check("in the background", x.encryptURLs(t.Context()), true)
		for _, url := range []string{c.url, c.listed, c.printed} {
			check("after setting "+url, put(url), true)
		}
		if err := put("https://elsewhere.example/REDACTED"); !errs.Is(err, errs.Invalid) {
			t.Errorf("a placeholder at another host: got %v, want a rejection", err)
		}
	}
}
