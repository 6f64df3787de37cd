package importer

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// noProgress discards the progress of a copier.
type noProgress struct{}

func (noProgress) addRead(int64)   {}
func (noProgress) addCopied(int64) {}
func (noProgress) note(string)     {}

func TestCopyUsesADefaultEncryptionThatWasSetDuringThePass(t *testing.T) {
	const data, etag = "data", "8d777f385d3dfec8815d20f7496026dc"
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/bkt/k" {
			fmt.Fprint(w, "<VersioningConfiguration/>")
			return
		}
		w.Header().Set("ETag", etag)
		fmt.Fprint(w, data)
	}))
	defer source.Close()
	client, err := remote.NewClient(remote.Config{URL: source.URL, Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	w, ring := upkeeptest.New(t, object.Unversioned), crypt.NewKeyring(crypt.NewKey())
	keeper := sse.New(sse.Config{Master: func(string) (crypt.KMS, error) { return ring, nil }})
	pair := &compare.Buckets{Storage: compare.Storage{Objects: w.Store.Store, Encryption: keeper}, Local: w.Control.Only}
	if pair.Source, err = client.OpenBucket(t.Context(), "bkt"); err != nil {
		t.Fatal(err)
	}
	w.Control.Only.Config = pair.Local.Config.With(bucket.EncryptionDocument, (&bucket.Encryption{Algorithm: bucket.AES256}).Encode())

	v := &remote.Version{Key: "k", ID: object.NullVersion, ETag: etag, Size: int64(len(data))}
	c, origin := &copier{Buckets: pair, progress: noProgress{}}, &object.Origin{VersionID: v.ID, ModTime: time.Unix(1e9, 0), ETag: etag}
	if err := c.copyVersion(t.Context(), v, origin, new(int64)); err != nil {
		t.Fatal(err)
	}
	if o, err := pair.Objects.Head(t.Context(), pair.Local, "k", object.GetOptions{}); err != nil {
		t.Error(err)
	} else if len(o.Info.Encryption) == 0 {
		t.Error("the copy is not encrypted")
	}
}

// emptyKMS is a configured KMS that has lost its keys.
type emptyKMS struct{ crypt.KMS }

func (emptyKMS) Wrap(context.Context, crypt.Key, crypt.Context) ([]byte, error) {
	return nil, errs.E("kms", errs.NotFound, "encryption key not found")
}

func TestOnlyAKeyThatIsNotConfiguredIsReplacedByTheDefaultKey(t *testing.T) {
	keeper := sse.New(sse.Config{Master: func(id string) (crypt.KMS, error) {
		if id != "ledger" {
			return nil, errs.E("keys", errs.NotFound, "no such key")
		}
		return emptyKMS{}, nil
	}})
	for remoteKey, want := range map[string]string{"arn:aws:kms:ledger": "ledger", "arn:aws:kms:other": ""} {
		if id, note, err := localKey(keeper, remoteKey); id != want || (note == "") != (want != "") || err != nil {
			t.Errorf("%s: got the key %q, the note %q and %v, want the key %q", remoteKey, id, note, err, want)
		}
	}
}
