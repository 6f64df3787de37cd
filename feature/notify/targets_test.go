package notify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/notify"
)

// plane is a fake control plane with one collection.
type plane struct {
	documents map[string]cluster.Document
	revision  uint64
}

func (p *plane) Document(_, key string) (cluster.Document, bool) {
	d, ok := p.documents[key]
	return d, ok
}

func (p *plane) Documents(string) iter.Seq[cluster.Document] {
	return func(yield func(cluster.Document) bool) {
		for _, d := range p.documents {
			if !yield(d) {
				return
			}
		}
	}
}

func (p *plane) Refresh(context.Context) error { return nil }

func (p *plane) PutDocument(_ context.Context, d cluster.Document) (cluster.Document, error) {
	if p.documents[d.Key].Revision != d.Revision {
		return d, errs.E("test", errs.Stale, "changed meanwhile")
	}
	p.revision++
	d.Revision = p.revision
	p.documents[d.Key] = d
	return d, nil
}

func (p *plane) DeleteDocument(_ context.Context, _, key string, _ uint64) error {
	delete(p.documents, key)
	return nil
}

const (
	own   = "123456789012"
	topic = "arn:aws:sns:us-east-1:" + own + ":hook"
	open  = "open-sesame"
)

func TestTargetBelongsToItsAccount(t *testing.T) {
	p := &plane{documents: map[string]cluster.Document{}}
	master := crypt.NewKeyring(crypt.NewKey())
	x := New(Config{State: func() State { return p }, Control: p, Master: func() (*crypt.Keyring, error) { return master, nil }, Now: time.Now,
		Account: func(canonical string) string { return map[string]string{"me": own, "other": "210987654321"}[canonical] }})
	status, said := 200, ""
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/in" {
			t.Errorf("the client followed a redirect to %s", r.URL)
		}
		body, _ := io.ReadAll(r.Body)
		said = r.Header.Get("Authorization") + " " + string(body)
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(status)
	}))
	defer s.Close()
	ctx := t.Context()
	for _, c := range [][4]string{{own, "a b", s.URL, ""}, {"root", "hook", s.URL, ""},
		{own, "hook", "ftp://example.test/", ""}, {own, "hook", "http://me:secret@example.test/", ""},
		{own, "hook", s.URL, "two words"}} {
		if err := x.Put(ctx, c[0], c[1], Settings{URL: c[2], Token: config.Secret(c[3])}); !errs.Is(err, errs.Invalid) {
			t.Errorf("%q: %v", c, err)
		}
	}
	if err := x.Put(ctx, own, "hook", Settings{URL: s.URL + "/in", Token: open}); err != nil {
		t.Fatal(err)
	}
	if text := string(p.documents[own+"/hook"].Value); strings.Contains(text, open) {
		t.Errorf("the token is stored unencrypted: %s", text)
	}
	for owner, want := range map[string]bool{"me": true, "other": false, "": false} {
		_, _, err := x.Target(topic, owner)
		if has := x.Has(topic, owner); has != want || (err == nil) != want {
			t.Errorf("for a bucket of %q: unexpected access to the target: %v, %v", owner, has, err)
		}
	}
	next := crypt.NewKey()
	master, _ = master.Add(next)
	master, _ = master.Use(next.ID())
	if done, err := (docstore.Catalog{Collection}).Reencrypt(ctx, p, p.Documents(Collection.Name), master); done != 1 || err != nil {
		t.Errorf("%d tokens were re-encrypted, %v", done, err)
	}
	master = crypt.NewKeyring(next) // Drop the previous master key.
	name, to, err := x.Target(strings.Replace(topic, ":sns:", ":sqs:", 1), "me")
	if err != nil || name != own+"/hook" {
		t.Fatalf("%s, %v", name, err)
	}
	if err := to.Send(ctx, []byte("hello")); err != nil || said != "Bearer "+open+" hello" {
		t.Errorf("Send returned %v, and the target received %q; want the token and the message", err, said)
	}
	if text := fmt.Sprintf("%v %+v %#v", to, to, to); strings.Contains(text, open) {
		t.Errorf("the error contains the token: %s", text)
	}
	for _, status = range []int{302, 307, 404, 500, 429, 503} {
		if err := to.Send(ctx, nil); !errs.Is(err, errs.Unavailable) || errors.Is(err, notify.ErrRefused) != (status != 429 && status != 503) {
			t.Errorf("the status %d gave %v, want Unavailable, and ErrRefused unless the status is 429 or 503", status, err)
		}
	}
	if err := x.Remove(ctx, own, "hook"); err != nil || x.Has(topic, "me") {
		t.Errorf("Remove returned %v, and the target exists: %v; want nil and false", err, x.Has(topic, "me"))
	}
	if err := x.Try(ctx, own, "hook"); !errs.Is(err, errs.NotFound) {
		t.Errorf("testing a removed target returned %v, want NotFound", err)
	}
}
