package iam_test

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/policy"
)

func TestARemovedAccountLeavesNothing(t *testing.T) {
	docs, written := new(clustertest.Documents), map[string]bool{}
	docs.Before = func(d cluster.Document) error { written[d.Collection] = true; return nil }
	s := iamtest.New(docs, iam.Config{})
	a, err := s.CreateAccount(t.Context(), "gone")
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.NewRootKey(t.Context(), a.ID); err != nil {
		t.Fatal(err)
	}
	if err := s.SetAlias(t.Context(), a.ID, "gone"); err != nil {
		t.Fatal(err)
	}
	u, err := s.Users.Create(t.Context(), a.ID, newUser("ann"))
	if err != nil {
		t.Fatal(err)
	}
	id, err := s.KeepPassword(t.Context(), a.ID, u.ID, "open sesame")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Users.Change(t.Context(), a.ID, "ann", func(u *iam.User) error {
		u.Login = new(iam.Login)
		u.Login.Use(id, nil, time.Unix(1e9, 0))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if id := s.AccountNamed("gone"); id != a.ID {
		t.Errorf("the account is found by its name as %q, want %q", id, a.ID)
	}
	if _, err := s.CloseAccount(t.Context(), a.ID); err != nil {
		t.Fatal(err)
	}
	if id := s.AccountNamed("gone"); id != "" {
		t.Errorf("a closed account is found by its name as %q, want no match", id)
	}
	if err := s.RemoveAccount(t.Context(), a.ID); err != nil {
		t.Fatal(err)
	}
	if len(written) < 5 {
		t.Fatalf("documents were written only to %v, want at least 5 collections", written)
	}
	delete(written, iam.RevokedCollection) // These records keep a state file from reviving the keys.
	for collection := range written {
		for d := range docs.Now().Documents(collection) {
			t.Errorf("the document %s %s was not deleted", d.Collection, d.Key)
		}
	}
}

func TestUnreadableAccountDeniesAccess(t *testing.T) {
	docs := new(clustertest.Documents)
	s := iamtest.New(docs, iam.Config{})
	session, err := s.NewSession(iamtest.Operator, "", auth.Session{Type: policy.Root}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	claim := auth.KeyClaim{AccessKeyID: session.AccessKeyID, SessionToken: session.SessionToken}
	if _, _, ok := s.Secret(t.Context(), claim); !ok || s.PublicAccessBlock(iamtest.Canonical).RestrictPublicBuckets {
		t.Fatal("test setup: the session is invalid, or public access is already blocked")
	}
	if _, err := docs.PutDocument(t.Context(), cluster.Document{Collection: iam.AccountCollection, Key: iamtest.Operator, Value: []byte(`{"id":7}`)}); err != nil {
		t.Fatal(err)
	}
	if _, _, ok := s.Secret(t.Context(), claim); ok {
		t.Error("a session that may have been revoked is still valid")
	}
	if got := s.PublicAccessBlock(iamtest.Canonical); got != bucket.AllBlocked {
		t.Errorf("the public access block is %+v, want everything blocked", got)
	}
	if s.AccountID(iamtest.Canonical) != iamtest.Operator {
		t.Error("the cluster's root user is locked out")
	}
}
