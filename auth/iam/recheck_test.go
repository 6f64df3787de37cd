package iam_test

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/crypt"
)

func TestRecheckFailsOnlyForRevokedCredentials(t *testing.T) {
	ctx, now, ring := t.Context(), time.Now(), crypt.NewKeyring(crypt.NewKey())
	s := iamtest.New(new(clustertest.Documents), iam.Config{Now: func() time.Time { return now }, Keyring: func() (*crypt.Keyring, error) { return ring, nil }})
	v := auth.NewVerifier(auth.Config{SessionKeys: s})
	u := must(s.Users.Create(ctx, iamtest.Operator, newUser("ann")))
	key := iam.AccessKey{ID: "service", Service: &iam.ServiceAccount{Expires: now.Add(time.Hour)}}
	if err := s.PutKey(ctx, iamtest.Operator, u.ID, key, "first secret"); err != nil {
		t.Fatal(err)
	}
	_, id, _ := s.Secret(ctx, auth.KeyClaim{AccessKeyID: key.ID})
	start := now
	after := func(change string, err error, valid bool) {
		t.Helper()
		if got := v.Recheck(ctx, &id, start); err != nil || (got == nil) != valid {
			t.Errorf("after %s (%v): Recheck returned %v", change, err, got)
		}
	}
	_, err := s.Users.Create(ctx, iamtest.Operator, newUser("bob"))
	after("an unrelated change", err, true)
	after("deactivating the key", s.SwitchKey(ctx, iamtest.Operator, u.ID, key.ID, true), false)
	after("activating it", s.SwitchKey(ctx, iamtest.Operator, u.ID, key.ID, false), true)

	now = start.Add(2 * time.Hour)
	after("its expiry during the request", nil, true)
	if _, _, ok := s.Secret(ctx, auth.KeyClaim{AccessKeyID: key.ID}); ok {
		t.Error("the expired key is valid for a new request")
	}

	now = start.Add(time.Minute)
	after("a new secret", s.PutKey(ctx, iamtest.Operator, u.ID, key, "second secret"), false)
}
