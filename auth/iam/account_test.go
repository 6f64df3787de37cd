package iam_test

import (
	"testing"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestConcurrentAccountNamesAreUnique(t *testing.T) {
	docs := new(clustertest.Documents)
	s := iamtest.New(docs, iam.Config{})
	var first *iam.Account
	came := false
	docs.Before = func(d cluster.Document) error {
		if d.Collection == iam.AccountCollection && !came {
			// Create a competing account between the name check and the write.
			came = true
			var err error
			if first, err = s.CreateAccount(t.Context(), "same"); err != nil {
				t.Error(err)
			}
		}
		return nil
	}
	if a, err := s.CreateAccount(t.Context(), "same"); !errs.Is(err, errs.Exists) {
		t.Errorf("creating the duplicate account returned %v, %v; want Exists", a, err)
	}
	var named []string
	for a, err := range s.Accounts() {
		if err != nil {
			t.Fatal(err)
		}
		if a.Name == "same" {
			named = append(named, a.ID)
		}
	}
	if len(named) != 1 || named[0] != first.ID {
		t.Errorf("the accounts with that name are %v, want only %s", named, first.ID)
	}
}

func TestHasAccountFindsOpenAndClosedAccounts(t *testing.T) {
	s := iamtest.New(new(clustertest.Documents), iam.Config{})
	closed, err := s.CreateAccount(t.Context(), "closed")
	if err == nil {
		_, err = s.CloseAccount(t.Context(), closed.ID)
	}
	if err != nil {
		t.Fatal(err)
	}

	for id, want := range map[string]bool{s.Operator().ID: true, closed.ID: true, closed.Canonical: true, "123456789012": false} {
		if got := s.HasAccount(id); got != want {
			t.Errorf("HasAccount(%q) = %t, want %t", id, got, want)
		}
	}
}
