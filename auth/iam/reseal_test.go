package iam_test

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/policy"
)

func TestSecretsAreReencryptedAfterRotation(t *testing.T) {
	ring := crypt.NewKeyring(crypt.NewKey())
	documents, c := new(clustertest.Documents), iam.Config{Keyring: func() (*crypt.Keyring, error) { return ring, nil }}
	s := iamtest.New(documents, c)
	if _, err := s.ChangeAccount(t.Context(), account, func(a *iam.Account) error {
		a.Keys = []iam.AccessKey{{ID: "AKIAONE"}, {ID: "AKIATWO"}}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"AKIAONE", "AKIATWO"} {
		if err := s.KeepSecret(t.Context(), account, "", id, "secret of "+id); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.Users.Create(t.Context(), account, newUser("ann")); err != nil {
		t.Fatal(err)
	}
	setPassword(t, s, "ann", "open sesame", nil, time.Unix(1e9, 0))
	key := crypt.NewKey()
	both, err := ring.Add(key)
	if err == nil {
		ring, err = both.Use(key.ID())
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{3, 0} {
		if done, err := iam.Collections().Reencrypt(t.Context(), documents, documents.Now().AllDocuments(), ring); done != want || err != nil {
			t.Errorf("%d secrets were re-encrypted, %v; want %d", done, err, want)
		}
	}
	// Drop the previous key and the cached secrets.
	ring, s = crypt.NewKeyring(key), iamtest.New(documents, c)
	for _, id := range []string{"AKIAONE", "AKIATWO"} {
		if got, _, ok := s.Secret(t.Context(), auth.KeyClaim{AccessKeyID: id}); !ok || got != "secret of "+id {
			t.Errorf("%s has secret %q, %v", id, got, ok)
		}
	}
	if _, err := s.CheckPassword(account, "ann", "open sesame"); err != nil {
		t.Errorf("the password of a user: %v", err)
	}
}

// If a previous master key leaks, it can be used to forge session tokens. Tokens encrypted with
// that key are therefore rejected once all legitimate ones have expired.
func TestTokensOfAPreviousMasterKeyExpire(t *testing.T) {
	now, since := time.Unix(1e9, 0), time.Time{}
	ring := crypt.NewKeyring(crypt.NewKey())
	documents := new(clustertest.Documents)
	c := iam.Config{Keyring: func() (*crypt.Keyring, error) { return ring, nil }, KeySince: func() time.Time { return since }, Now: func() time.Time { return now }}
	s := iamtest.New(documents, c)
	made, err := s.NewSession(account, "", auth.Session{Type: policy.Root}, 1000*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	opens := func(s *iam.Store) bool {
		_, _, ok := s.Secret(t.Context(), auth.KeyClaim{AccessKeyID: made.AccessKeyID, SessionToken: made.SessionToken})
		return ok
	}
	if !opens(s) {
		t.Fatal("the token is rejected before the rotation")
	}
	key := crypt.NewKey()
	both, err := ring.Add(key)
	if err == nil {
		ring, err = both.Use(key.ID())
	}
	if err != nil {
		t.Fatal(err)
	}
	since = now
	for after, want := range map[time.Duration]bool{time.Hour: true, 36 * time.Hour: true, 37 * time.Hour: false} {
		now = since.Add(after)
		if has, fresh := opens(s), opens(iamtest.New(documents, c)); has != want || fresh != want {
			t.Errorf("%v after the rotation, the token is valid: %v, and without a cache: %v; want %v", after, has, fresh, want)
		}
	}

	now = since
	since = now.AddDate(1, 0, 0)
	if opens(s) {
		t.Error("a rotation that is dated in the future keeps the tokens of the previous key valid")
	}
}
