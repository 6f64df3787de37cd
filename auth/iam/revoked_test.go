package iam_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/policy"
)

func TestRevokedSince(t *testing.T) {
	ctx, now := t.Context(), time.Now()
	since := now
	s := iamtest.New(new(clustertest.Documents), iam.Config{Now: func() time.Time { return now }})
	u := must(s.Users.Create(ctx, iamtest.Operator, newUser("ann")))
	key := auth.Identity{AccountID: iamtest.Canonical, UniqueID: u.ID, AccessKeyID: "annskey"}
	session := auth.Identity{AccountID: iamtest.Canonical, UniqueID: u.ID, AccessKeyID: "temporary", Session: &auth.Session{By: "annskey", Issued: since}}
	root := auth.Identity{AccountID: iamtest.Canonical, Root: true, AccessKeyID: "rootkey"}
	after := func(change string, err error, want [3]bool) {
		t.Helper()
		got := [3]bool{s.RevokedSince(&key, since), s.RevokedSince(&session, since), s.RevokedSince(&root, since)}
		if err != nil || got != want {
			t.Errorf("after %s: got %v, %v for the key, its session and the root key, want %v", change, got, err, want)
		}
		now = now.Add(time.Second)
	}
	after("creating the key", s.GiveKey(ctx, iamtest.Operator, u.ID, "annskey", "a long secret", false), [3]bool{})
	after("deactivating it", s.SwitchKey(ctx, iamtest.Operator, u.ID, "annskey", true), [3]bool{true, true, false})
	after("activating it", s.SwitchKey(ctx, iamtest.Operator, u.ID, "annskey", false), [3]bool{true, true, false})
	_, key, _ = s.Secret(ctx, auth.KeyClaim{AccessKeyID: "annskey"})
	session.Origin = key.Origin
	after("starting again with the active key", nil, [3]bool{})
	after("ending all sessions", s.EndSessions(ctx, iamtest.Operator), [3]bool{false, true, true})
	after("deleting the key", s.TakeKey(ctx, iamtest.Operator, u.ID, "annskey"), [3]bool{true, true, true})
}

func TestDeactivatingAKeyEndsItsSessionsPermanently(t *testing.T) {
	ctx, s := t.Context(), iamtest.New(new(clustertest.Documents), iam.Config{})
	u := must(s.Users.Create(ctx, iamtest.Operator, newUser("ann")))
	give := func(inactive bool) error {
		return s.GiveKey(ctx, iamtest.Operator, u.ID, "annskey", "a long secret", inactive)
	}
	flip := func(inactive bool) error { return s.SwitchKey(ctx, iamtest.Operator, u.ID, "annskey", inactive) }
	works := func(c iam.Credentials) bool {
		_, _, ok := s.Secret(ctx, auth.KeyClaim{AccessKeyID: c.AccessKeyID, SessionToken: c.SessionToken})
		return ok
	}
	for _, setStatus := range []func(bool) error{give, flip} {
		err := setStatus(false)
		_, id, _ := s.Secret(ctx, auth.KeyClaim{AccessKeyID: "annskey"})
		session := must(s.NewSession(iamtest.Operator, u.ID, auth.Session{Type: policy.User, By: "annskey", Origin: id.Origin}, time.Hour))
		if err := errors.Join(err, setStatus(false)); err != nil || !works(session) {
			t.Fatalf("a session of the active key does not work (%v)", err)
		}
		if err := errors.Join(setStatus(true), setStatus(false)); err != nil || works(session) {
			t.Errorf("after a reactivation (%v), the old session works: %v", err, works(session))
		}
	}
}

func TestJobsEndWithTheirSecret(t *testing.T) {
	ctx, now, ring := t.Context(), time.Now(), crypt.NewKeyring(crypt.NewKey())
	docs := new(clustertest.Documents)
	config := iam.Config{Now: func() time.Time { return now }, Keyring: func() (*crypt.Keyring, error) { return ring, nil }}
	s := iamtest.New(docs, config)
	u := must(s.Users.Create(ctx, iamtest.Operator, newUser("ann")))
	put := func(key, secret string, service *iam.ServiceAccount) auth.Identity {
		t.Helper()
		if err := s.PutKey(ctx, iamtest.Operator, u.ID, iam.AccessKey{ID: key, Service: service}, secret); err != nil {
			t.Fatal(err)
		}
		_, id, _ := s.Secret(ctx, auth.KeyClaim{AccessKeyID: key})
		return id
	}
	started := now
	expect := func(when string, id auth.Identity, want bool) {
		t.Helper()
		earlier := id
		earlier.Origin = nil // An earlier release stored the job.
		if got, old := s.RevokedSince(&id, started), s.RevokedSince(&earlier, started); got != want || old != want {
			t.Errorf("%s: revoked is %v, and %v without an Origin; want %v", when, got, old, want)
		}
	}
	limited := &iam.ServiceAccount{Expires: now.Add(time.Hour)}
	plain, converted, service := put("plain", "first secret", nil), put("converted", "first secret", nil), put("service", "first secret", limited)
	now = now.Add(time.Minute)
	expect("an active service account", service, false)

	next := crypt.NewKey()
	ring = must(must(ring.Add(next)).Use(next.ID()))
	s = iamtest.New(docs, config)
	expect("after a master key rotation and a restart", plain, false)
	put("plain", "second secret", nil)
	expect("after a new secret", plain, true)
	put("converted", "first secret", limited)
	expect("after the key became a service account", converted, true)
	now = now.Add(time.Hour)
	expect("an expired service account", service, true)
}
