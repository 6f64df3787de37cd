package keys

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/keys/kms"
	"github.com/ostraka/ostraka/keys/namedkeys"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object/sse"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func memoryStore() docstore.Store {
	documents := &clustertest.Documents{}
	return docstore.Store{Writer: documents, Snapshot: func() docstore.Reader { return documents.Now() }}
}

// transit is a minimal fake of Vault's Transit engine. If status is nonzero, it fails every request
// with that HTTP status and a proxy's empty page. A different material is a different key.
type transit struct{ calls, status, material atomic.Int64 }

func (v *transit) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v.calls.Add(1)
	var b struct{ Plaintext, Ciphertext string }
	json.NewDecoder(r.Body).Decode(&b)
	prefix := fmt.Sprintf("vault:v1:%d:", v.material.Load())
	plaintext, decrypts := strings.CutPrefix(b.Ciphertext, prefix)
	switch {
	case v.status.Load() != 0:
		w.WriteHeader(int(v.status.Load()))
	case v.material.Load() == deletedKey:
		http.Error(w, `{"errors":["encryption key not found"]}`, http.StatusBadRequest)
	case b.Plaintext != "":
		fmt.Fprintf(w, `{"data":{"ciphertext":%q}}`, prefix+b.Plaintext)
	case decrypts:
		fmt.Fprintf(w, `{"data":{"plaintext":%q}}`, plaintext)
	default:
		http.Error(w, `{"errors":["cipher: message authentication failed"]}`, http.StatusBadRequest)
	}
}

// deletedKey is the material of a key that Vault does not have.
const deletedKey = -1

// newResolver returns a Resolver whose KMS has the keys "ledger" and "alias/books".
func newResolver(t *testing.T) (*Resolver, *transit) {
	t.Helper()
	vault, dir := &transit{}, t.TempDir()
	server := httptest.NewServer(vault)
	t.Cleanup(server.Close)
	token, file := filepath.Join(dir, "token"), filepath.Join(dir, "kms.yaml")
	must(t, os.WriteFile(token, []byte("token"), 0o600))
	must(t, os.WriteFile(file, fmt.Appendf(nil, "vault: {url: %q, token-file: %q}\nkeys: [ledger, alias/books]", server.URL, token), 0o600))
	service, err := kms.Read(file)
	must(t, err)
	master := crypt.NewKeyring(crypt.NewKey())
	r := &Resolver{Master: func() (*crypt.Keyring, error) { return master, nil }, KMS: service}
	r.Named = namedkeys.New(namedkeys.Config{
		Store: memoryStore(), Master: r.Master, External: r.IsExternal, Now: time.Now,
	})
	return r, vault
}

var testPlace = sse.Location{Bucket: 1, BucketAs: "books", Key: "a"}

// encrypted returns an object version that is encrypted with the given key ID.
func encrypted(t *testing.T, r *Resolver, id string) *metadata.Version {
	t.Helper()
	settings := &sse.Settings{Method: sse.KMS, KeyID: id}
	body, err := sse.New(sse.Config{Master: r.ForWrapping}).Encrypt(t.Context(), testPlace, settings, crypt.Key{})
	must(t, err)
	_, err = io.ReadAll(body.Reader(strings.NewReader("text"), 4))
	must(t, err)
	return &metadata.Version{Encryption: settings.Encode(), Data: &metadata.Data{Transforms: []metadata.Transform{body.Record()}}}
}

func TestANamedKeyCannotTakeTheNameOfAKMSKey(t *testing.T) {
	r, _ := newResolver(t)
	for _, name := range []string{"ledger", "books"} {
		if err := r.Named.Create(t.Context(), name); !errs.Is(err, errs.Exists) {
			t.Errorf("creating %s: %v, want an error of kind Exists", name, err)
		}
	}
}

func TestObjectsOfBothKeysStayReadableAfterANameCollision(t *testing.T) {
	r, vault := newResolver(t)
	versions := []*metadata.Version{encrypted(t, r, "ledger")}
	service := r.KMS
	// Hide the KMS to create a named key with the same name as a KMS key, as earlier versions
	// allowed.
	r.KMS = nil
	must(t, r.Named.Create(t.Context(), "ledger"))
	versions = append(versions, encrypted(t, r, "ledger"))

	r.KMS = service
	before := vault.calls.Load()
	versions = append(versions, encrypted(t, r, "ledger"))
	if vault.calls.Load() == before {
		t.Error("a new object was encrypted with the named key, want the KMS key")
	}

	keeper := sse.New(sse.Config{Master: r.ForWrapping, Unwrapper: r.ForUnwrapping})
	for i, v := range versions {
		settings, err := sse.Parse(v.Encryption)
		must(t, err)
		if _, err := keeper.Decrypt(t.Context(), testPlace, settings, crypt.Key{}, v.Data.Transforms[0], 4); err != nil {
			t.Errorf("object %d: %v", i, err)
		}
	}
}

func TestTheARNOfAResponseSelectsTheSameKey(t *testing.T) {
	r, _ := newResolver(t)
	must(t, r.Named.Create(t.Context(), "payroll"))
	for id, name := range map[string]string{"": "aws/s3", "payroll": "payroll", "ledger": "ledger", "alias/books": "books"} {
		want, err := r.ForWrapping(id)
		must(t, err)
		if got, err := r.ForWrapping("arn:aws:kms:us-east-1:123456789012:key/" + name); got != want || err != nil {
			t.Errorf("the ARN of %q selects another key: %v", id, err)
		}
	}
}

func TestCheckerDistinguishesMissingFromUnavailableKeys(t *testing.T) {
	r, vault := newResolver(t)
	other, _ := newResolver(t)
	for _, x := range []*Resolver{r, other} {
		must(t, x.Named.Create(t.Context(), "payroll"))
	}
	must(t, other.Named.Create(t.Context(), "gone"))
	newChecker := func() *Checker {
		return NewChecker(r, func(id uint64) (bucket.Bucket, bool) { return bucket.Bucket{ID: id, Name: "books"}, true })
	}
	object := &metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("a")}
	part := &metadata.Address{Kind: metadata.KindPart, Bucket: 1, Key: []byte("a")}
	for _, c := range []struct {
		by      *Resolver
		id      string
		missing bool
	}{{r, "", false}, {r, "payroll", false}, {r, "ledger", false}, {other, "", true}, {other, "payroll", true}, {other, "gone", true}} {
		v := encrypted(t, c.by, c.id)
		for at, v := range map[*metadata.Address]*metadata.Version{object: v, part: {Data: v.Data}} {
			err := newChecker().Check(t.Context(), at, v)
			if (err != nil) != c.missing || c.missing && (!errs.Is(err, errs.NotFound) || !strings.Contains(err.Error(), `bucket books, key "a"`)) {
				t.Errorf("key %q, record kind %v: %v; want missing: %v", c.id, at.Kind, err, c.missing)
			}
		}
	}

	first, second, checker := encrypted(t, r, "ledger"), encrypted(t, r, "ledger"), newChecker()
	before := vault.calls.Load()
	must(t, checker.Check(t.Context(), object, first))
	must(t, checker.Check(t.Context(), object, second))
	if calls := vault.calls.Load() - before; calls != 1 {
		t.Errorf("two objects of one key version took %d KMS calls, want 1", calls)
	}
	for _, material := range []int64{1, deletedKey} {
		vault.material.Store(material)
		if err := newChecker().Check(t.Context(), object, first); !errs.Is(err, errs.NotFound) {
			t.Errorf("with the key material %d: %v, want kind NotFound", material, err)
		}
	}
	for _, status := range []int64{http.StatusForbidden, http.StatusNotFound, http.StatusBadRequest} {
		vault.status.Store(status)
		if err := newChecker().Check(t.Context(), object, first); !errs.Is(err, errs.Unavailable) {
			t.Errorf("a proxy responds with %d: %v, want kind Unavailable", status, err)
		}
	}
}

func TestCheckerFindsTheObjectsOfAReplacedVaultKey(t *testing.T) {
	r, vault := newResolver(t)
	writtenAt := func(modTime int64) *metadata.Version {
		v := encrypted(t, r, "ledger")
		v.ModTime = modTime
		return v
	}
	old := writtenAt(10)
	vault.material.Store(1)
	recent := writtenAt(20)
	imported := writtenAt(5) // It has the modification time of its source.

	checker := NewChecker(r, func(id uint64) (bucket.Bucket, bool) { return bucket.Bucket{ID: id, Name: "books"}, true })
	object := &metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("a")}
	for i, v := range []*metadata.Version{recent, old, recent, imported, old} {
		err := checker.Check(t.Context(), object, v)
		if v == old && !errs.Is(err, errs.NotFound) || v != old && err != nil {
			t.Errorf("object %d, written at %d: got %v, want an error only for the old key", i, v.ModTime, err)
		}
	}
}
