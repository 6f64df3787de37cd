package api

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
)

// works returns the unique ID of an access key's owner, or "" if the key does not work.
func (w *world) works(key string) string {
	secret, id, ok := w.store.Secret(w.t.Context(), auth.KeyClaim{AccessKeyID: key})
	if ok && secret == "" {
		w.t.Error("a key without a secret is accepted")
	}
	if !ok {
		return ""
	}
	return id.Account + "/" + id.UniqueID
}

func TestAccessKeys(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.make("User", "bob")
	ann := w.user("ann")
	made := w.must("CreateAccessKey", "UserName", "ann")
	first := made.one("AccessKey.AccessKeyId")
	if len(first) != 20 || len(made.one("AccessKey.SecretAccessKey")) != 40 || made.one("AccessKey.Status") != "Active" || made.one("AccessKey.UserName") != "ann" || !made.has("AccessKey.CreateDate") {
		t.Errorf("CreateAccessKey returned unexpected fields: %+v", made.fields)
	}
	second := w.must("CreateAccessKey", "UserName", "ann").one("AccessKey.AccessKeyId")
	w.as(root, "CreateAccessKey", "UserName", "ann").refused("LimitExceeded", "a third key")
	for _, key := range []string{first, second} {
		if got := w.works(key); got != iamtest.Operator+"/"+ann.UniqueID {
			t.Errorf("the key %s belongs to %q, want ann", key, got)
		}
	}
	for key, used := range map[string]bool{first: true, w.must("CreateAccessKey", "UserName", "bob").one("AccessKey.AccessKeyId"): false} {
		if got := w.must(
			"GetAccessKeyLastUsed",
			"AccessKeyId",
			key,
		); got.has("AccessKeyLastUsed.LastUsedDate") != used || (got.one("AccessKeyLastUsed.ServiceName") == "N/A") == used ||
			!got.has("UserName") {
			t.Errorf("with used = %v, GetAccessKeyLastUsed returned unexpected fields: %+v", used, got.fields)
		}
	}
	there, absent := w.as(ann, "GetAccessKeyLastUsed", "AccessKeyId", first), w.as(w.account("other"), "GetAccessKeyLastUsed", "AccessKeyId", first)
	there.refused("AccessDenied", "an unauthorized caller")
	absent.refused("AccessDenied", "another account")
	w.must("UpdateAccessKey", "UserName", "ann", "AccessKeyId", first, "Status", "Inactive")
	if w.works(first) != "" {
		t.Error("an inactive key works")
	}
	list := w.must("ListAccessKeys", "UserName", "ann")
	if i := slices.Index(list.all("AccessKeyMetadata.member.AccessKeyId"), first); i < 0 || list.all("AccessKeyMetadata.member.Status")[i] != "Inactive" {
		t.Errorf("ListAccessKeys returned %+v, want the first key to be inactive", list.fields)
	}
	w.must("UpdateAccessKey", "UserName", "ann", "AccessKeyId", first, "Status", "Active")
	if w.works(first) == "" {
		t.Error("a reactivated key is rejected")
	}
	w.must("DeleteAccessKey", "UserName", "ann", "AccessKeyId", first)
	if w.works(first) != "" {
		t.Error("a deleted key works")
	}
	w.as(root, "DeleteAccessKey", "UserName", "ann", "AccessKeyId", first).refused("NoSuchEntity", "deleted twice")
	w.as(root, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", first, "Status", "Active").refused("NoSuchEntity", "a deleted key is activated")
	w.as(root, "CreateAccessKey", "UserName", "nobody").refused("NoSuchEntity", "an unknown key")
	if n := w.secrets(); n != 2 {
		t.Errorf("%d secrets are stored, want 2", n)
	}
}

// secrets returns the number of stored access key secrets.
func (w *world) secrets() (n int) {
	for range w.docs.Now().Documents("secret-iam-key") {
		n++
	}
	return n
}

func TestAUserManagesItsOwnKeys(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.make("User", "bob")
	w.must("PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument",
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:*AccessKey*","Resource":"arn:aws:iam::*:user/${aws:username}"}}`)
	ann := w.user("ann")
	key := w.as(ann, "CreateAccessKey").one("AccessKey.AccessKeyId")
	w.as(ann, "CreateAccessKey", "UserName", "bob").refused("AccessDenied", "another user's key")
	w.as(ann, "CreateAccessKey", "UserName", "nobody").refused("AccessDenied", "an unknown key, without revealing that")

	// The new key has exactly ann's permissions.
	secret, with, ok := w.store.Secret(t.Context(), auth.KeyClaim{AccessKeyID: key})
	if !ok || secret == "" {
		t.Fatal("the key does not work")
	}
	w.as(with, "ListAccessKeys").refused("", "a right of ann")
	w.as(with, "ListUsers").refused("AccessDenied", "no right of ann")
	w.as(with, "PutUserPolicy", "UserName", "ann", "PolicyName", "q", "PolicyDocument", readAll).refused("AccessDenied", "no right of ann")

	// A gateway may have cached ann's old name, which now belongs to another user.
	w.must("UpdateUser", "UserName", "ann", "NewUserName", "eve")
	w.make("User", "ann")
	if got := w.as(ann, "ListAccessKeys"); got.one("AccessKeyMetadata.member.UserName") != "eve" {
		t.Errorf("ListAccessKeys returned %+v, want the keys of the renamed user eve", got.fields)
	}
	w.as(w.user("bob"), "CreateAccessKey").refused("AccessDenied", "a user without any right")
}

func TestKeysOfRootUsers(t *testing.T) {
	w := newWorld(t)
	for _, ask := range [][]string{{"CreateAccessKey"}, {"ListAccessKeys"}, {"DeleteAccessKey", "AccessKeyId", "AKIAIOSFODNN7EXAMPLE"}} {
		w.as(root, ask[0], ask[1:]...).refused("OperationNotSupported", "a root key of the first account")
	}
	other := w.account("other")
	key := w.as(other, "CreateAccessKey").one("AccessKey.AccessKeyId")
	if got := w.works(key); got != other.Account+"/" {
		t.Errorf("the key %s belongs to %q, want the other account's root user", key, got)
	}
	w.as(other, "UpdateAccessKey", "AccessKeyId", key, "Status", "Inactive").refused("", "inactive")
	if w.works(key) != "" {
		t.Error("an inactive key works")
	}
	if got := w.as(other, "ListAccessKeys"); got.one("AccessKeyMetadata.member.Status") != "Inactive" {
		t.Errorf("the list: %+v", got.fields)
	}
	w.as(other, "DeleteAccessKey", "AccessKeyId", key).refused("", "deleted")
	w.as(other, "DeleteAccessKey", "AccessKeyId", key).refused("NoSuchEntity", "deleted twice")
	if w.secrets() != 0 {
		t.Error("the key's secret is still stored")
	}
}

// The user is deleted, and optionally recreated under the same name, while an access key is being
// created. Neither the old nor the new user may get the key.
func TestDeleteUserRacesWithCreateAccessKey(t *testing.T) {
	for _, again := range []bool{false, true} {
		w := newWorld(t)
		w.make("User", "ann")
		w.docs.Before = func(d cluster.Document) error {
			if d.Collection == "secret-iam-key" && d.Value != nil {
				w.docs.Before = nil
				w.must("DeleteUser", "UserName", "ann")
				if again {
					w.make("User", "ann")
				}
			}
			return nil
		}
		w.as(root, "CreateAccessKey", "UserName", "ann").refused("NoSuchEntity", "a key of a deleted user")
		if w.secrets() != 0 {
			t.Error("the secret of a key without an owner is still stored")
		}
		if again {
			if list := w.must("ListAccessKeys", "UserName", "ann"); list.has("AccessKeyMetadata.member") {
				t.Errorf("the recreated user has the keys %+v, want none", list.fields)
			}
		}
	}
}

func TestKeyOfADeletedUserIsRejected(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	key := w.must("CreateAccessKey", "UserName", "ann").one("AccessKey.AccessKeyId")
	ann := w.user("ann")
	// Simulate a crash before the secret is deleted.
	d, _ := w.docs.Now().Document("secret-iam-key", key)
	w.must("DeleteAccessKey", "UserName", "ann", "AccessKeyId", key)
	w.must("DeleteUser", "UserName", "ann")
	d.Revision = 0
	if _, err := w.docs.PutDocument(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	w.make("User", "ann")
	if w.works(key) != "" {
		t.Error("the key of a deleted user works")
	}
	w.as(ann, "GetUser").refused("ValidationError", "a deleted user that a gateway still caches")
	w.as(ann, "GetUser", "UserName", "ann").refused("AccessDenied", "a deleted user that a gateway still caches")
}
