package iam_test

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestKeyLastUsedTime(t *testing.T) {
	ring, now := crypt.NewKeyring(crypt.NewKey()), time.Unix(1e9, 0).UTC()
	docs := new(clustertest.Documents)
	c := iam.Config{Keyring: func() (*crypt.Keyring, error) { return ring, nil }, Now: func() time.Time { return now }}
	here, there := iamtest.New(docs, c), iamtest.New(docs, c)
	if _, err := here.ChangeAccount(t.Context(), account, func(a *iam.Account) error {
		a.Keys = []iam.AccessKey{{ID: "AKIAONE"}, {ID: "AKIAOFF", Inactive: true}}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"AKIAONE", "AKIAOFF"} {
		if err := here.KeepSecret(t.Context(), account, "", id, "secret"); err != nil {
			t.Fatal(err)
		}
	}
	written := 0
	docs.Before = func(cluster.Document) error { written++; return nil }
	use := func() {
		for _, id := range []string{"AKIAONE", "AKIAOFF"} {
			here.Secret(t.Context(), auth.KeyClaim{AccessKeyID: id})
		}
	}
	check := func(when string, s *iam.Store, id string, want time.Time) {
		t.Helper()
		if _, at, err := s.LastUsed(account, id); err != nil || !at.Equal(want) {
			t.Errorf("%s, %s was used at %v, %v; want %v", when, id, at, err, want)
		}
	}
	note := func(want int) {
		t.Helper()
		if err := here.NoteUse(t.Context()); err != nil || written != want {
			t.Errorf("%d documents were written, %v; want %d", written, err, want)
		}
	}
	check("before its first use", here, "AKIAONE", time.Time{})
	note(0)
	use()
	check("at once", here, "AKIAONE", now)
	note(1)
	check("after the use is recorded", there, "AKIAONE", now)
	check("after a rejected request", there, "AKIAOFF", time.Time{})

	first := now
	now = now.Add(59 * time.Minute)
	use()
	note(1)
	check("within the hour", there, "AKIAONE", first)
	now = now.Add(time.Minute)
	use()
	note(2)
	check("after an hour", there, "AKIAONE", now)

	if _, _, err := here.LastUsed("999999999999", "AKIAONE"); !errs.Is(err, errs.NotFound) {
		t.Errorf("a query by another account returned %v, want NotFound", err)
	}
}
