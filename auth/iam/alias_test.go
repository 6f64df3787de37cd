package iam_test

import (
	"sync"
	"testing"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestAnAliasBelongsToOneAccount(t *testing.T) {
	docs := new(clustertest.Documents)
	s := iamtest.New(docs, iam.Config{})
	other, err := s.CreateAccount(t.Context(), "other")
	if err != nil {
		t.Fatal(err)
	}
	set := func(account, alias string) error { return s.SetAlias(t.Context(), account, alias) }
	holds := func(alias, want string) {
		t.Helper()
		got := ""
		if a, err := s.AccountByAlias(alias); err == nil {
			got = a.ID
		}
		if got != want {
			t.Errorf("%s is the alias of %q, want %q", alias, got, want)
		}
	}
	if err := set(account, "ops"); err != nil {
		t.Fatal(err)
	}
	if err := set(other.ID, "ops"); !errs.Is(err, errs.Exists) {
		t.Errorf("taking another account's alias returned %v, want Exists", err)
	}
	holds("ops", account)
	if err := set(account, "new"); err != nil {
		t.Fatal(err)
	}
	holds("ops", "")
	if err := set(other.ID, "ops"); err != nil {
		t.Errorf("taking a released alias: %v", err)
	}
	holds("new", account)
	holds("ops", other.ID)
	if err := s.RemoveAlias(t.Context(), account, "ops"); !errs.Is(err, errs.NotFound) {
		t.Errorf("removing another account's alias returned %v, want NotFound", err)
	}
	if err := s.RemoveAlias(t.Context(), account, "new"); err != nil {
		t.Fatal(err)
	}
	holds("new", "")
	holds("", "")

	// Another account takes the alias after the first account has reserved it, but before the first
	// account's document is written.
	var once sync.Once
	docs.Before = func(d cluster.Document) error {
		if d.Collection == "iam-account" && d.Key == account {
			once.Do(func() {
				if err := set(other.ID, "race"); err != nil {
					t.Errorf("the concurrent account failed to set the alias: %v", err)
				}
			})
		}
		return nil
	}
	if err := set(account, "race"); !errs.Is(err, errs.Exists) {
		t.Errorf("the account that lost the race got %v, want Exists", err)
	}
	holds("race", other.ID)
	if a, _ := s.Account(account); a.Alias != "" {
		t.Errorf("the account that lost the race has the alias %q, want none", a.Alias)
	}
}
