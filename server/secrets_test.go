package server

import (
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
)

// These strings are part of the stored format.
const (
	rootCollection, rootDocument = "secret-keys", "root"
	givenCollection              = "secret-given"
	sealedMark                   = "sealed:"
)

// reencrypt re-encrypts all stored secrets. It retries on failure, because the background job may
// be rewriting a secret concurrently.
func reencrypt(t *testing.T, s *stack) {
	t.Helper()
	var err error
	for range 10 {
		if _, err = s.keys.Reencrypt(t.Context(), s.collections()); err == nil {
			return
		}
	}
	t.Fatal(err)
}

// keptSecrets returns the cluster's internal secrets as they are stored in the control plane, keyed
// by a description.
func keptSecrets(s *stack) map[string]string {
	st, kept := s.control.State(), map[string]string{}
	if k, ok := st.RootKey(); ok {
		kept["root key "+k.ID] = k.Secret
	}
	if d, ok := st.Document(rootCollection, rootDocument); ok {
		kept["root keys"] = string(d.Value)
	}
	for d := range st.Documents(givenCollection) {
		kept["given "+d.Key] = string(d.Value)
	}
	if raw, _ := st.Trust(); raw != nil {
		kept["trust"] = string(raw)
	}
	return kept
}

func allSealed(t *testing.T, s *stack, when string, want int) {
	t.Helper()
	kept := keptSecrets(s)
	for what, b := range kept {
		if !strings.HasPrefix(b, sealedMark) {
			t.Errorf("%s: %s is stored unencrypted", when, what)
		}
	}
	if len(kept) < want {
		t.Errorf("%s: %d secrets are stored, want %d", when, len(kept), want)
	}
}

func TestControlPlaneSecretsAreEncrypted(t *testing.T) {
	file := t.TempDir() + "/master-keys"
	dir := t.TempDir()
	start := func() *stack { return opened(t, func(c *config.Server) { c.MasterKeyFile = file }, dir) }
	s := start()
	allSealed(t, s, "a new store", 2)
	access, keys := s.keys.Root.AccessKey, s.keys.Root.Current()

	// Store the secret in plaintext, as an older version did.
	made, err := trust.New([16]byte{1}, trust.NewSecret(), time.Now())
	if err == nil {
		err = s.control.PutTrust(t.Context(), made.AppendTo(nil), 0)
	}
	if err == nil {
		err = s.control.PutAccessKey(t.Context(), cluster.AccessKey{ID: keys.Access, Secret: keys.Secret, Account: s.account(), Root: true})
	}
	if err == nil {
		_, err = s.control.PutDocument(t.Context(), cluster.Document{Collection: givenCollection, Key: "admin", Value: []byte("a digest")})
	}
	if err != nil {
		t.Fatal(err)
	}
	reencrypt(t, s)
	allSealed(t, s, "a store from an earlier release", 4)
	plain, err := s.keys.DecryptTrust([]byte(keptSecrets(s)["trust"]))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := trust.Decode(plain); err != nil || got.Number() != made.Number() {
		t.Errorf("the stored cluster credentials are invalid or differ: %v", err)
	}
	former, err := s.keys.MasterKeys()
	if err != nil {
		t.Fatal(err)
	}
	note := strings.TrimPrefix(keptSecrets(s)["given admin"], sealedMark)
	if got, err := former.Open([]byte(note), crypt.Context{"purpose": "given-keys", "id": "admin"}); string(got) != "a digest" {
		t.Errorf("the record of the configured keys is %q, %v; want its digest", got, err)
	}
	if _, err := s.keys.Master.Rotate(t.Context()); err != nil {
		t.Fatal(err)
	}
	reencrypt(t, s)
	for what, b := range keptSecrets(s) {
		if by, err := crypt.SealedBy([]byte(strings.TrimPrefix(b, sealedMark))); err != nil || by == former.InUse() {
			t.Errorf("after a rotation, %s is encrypted with %s: %v; want the new key", what, by, err)
		}
	}

	mustClose(t, s)
	s = start()
	if id, _, ok := s.keys.Root.Secret(t.Context(), access); s.keys.Root.AccessKey != access || !ok || id != keys.Secret {
		t.Error("the root keys differ after a restart")
	}
}
