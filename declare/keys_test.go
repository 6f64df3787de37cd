package declare

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

// keyFile declares the key KEY1 of the user ann, with further fields.
func keyFile(fields string) string {
	return "users: {ann: {keys: {KEY1: {secret: 'env:BUILD_SECRET', " + fields + "}}}}"
}

func (w *world) annID() string {
	return w.People.UniqueID("arn:aws:iam::" + iamtest.Operator + ":user/ann")
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) wantKey(when string, works bool) {
	w.t.Helper()
	if _, _, ok := w.People.Secret(w.t.Context(), auth.KeyClaim{AccessKeyID: "KEY1"}); ok != works {
		w.t.Errorf("%s: the key works = %t, want %t", when, ok, works)
	}
}

func TestOnlyAnOperatorsFileReactivatesAKey(t *testing.T) {
	w := newWorld(t)
	w.apply(keyFile(""), Options{})
	if file := w.exportComplete(); !strings.Contains(file, "inactive: false") || strings.Contains(w.export(), "inactive") {
		t.Errorf("only the complete export must state the status of an active key:\n%s", file)
	}
	w.apply(keyFile("inactive: true"), Options{Source: FromServerFile})
	w.apply(keyFile(""), Options{})
	w.wantKey("without the field", false)
	w.apply(keyFile("inactive: false"), Options{Source: FromServerFile})
	w.wantKey("after a reload", false)
	w.apply(keyFile("inactive: false"), Options{})
	w.wantKey("after an operator has applied the file", true)

	w.apply(keyFile("inactive: true"), Options{Source: FromImport})
	w.apply(keyFile("inactive: false"), Options{Source: FromImport})
	w.wantKey("after an import has undone its own deactivation", true)
}

func TestDeletedKeyStaysInactiveUntilItIsEnabled(t *testing.T) {
	w := newWorld(t)
	file := keyFile("inactive: false")
	w.apply(file, Options{})
	w.must(w.People.TakeKey(t.Context(), iamtest.Operator, w.annID(), "KEY1"))
	for range 2 {
		if r := w.apply(file, Options{}); len(r.Notes) != 1 || !strings.Contains(r.Notes[0], "access-key enable KEY1") {
			t.Errorf("the notes are %q, want one about the deleted key", r.Notes)
		}
		w.wantKey("after the deletion", false)
	}
	w.must(w.People.SwitchKey(t.Context(), iamtest.Operator, w.annID(), "KEY1", false))
	w.applyAndPrune("users: {}")
	w.apply(file, Options{Source: FromServerFile})
	w.wantKey("after it was enabled, pruned and declared again", true)
	for d := range w.docs.Now().Documents(iam.RevokedCollection) {
		t.Errorf("the record %s remains: %s", d.Key, d.Value)
	}

	w.must(w.People.TakeKey(t.Context(), iamtest.Operator, w.annID(), "KEY1"))
	w.env["env:BUILD_SECRET"] = "a-secret-that-has-not-leaked"
	w.apply(file, Options{Source: FromServerFile})
	w.wantKey("with a new secret", true)
}

func TestDeletedKeyLeavesItsPlaceToOtherKeys(t *testing.T) {
	w := newWorld(t)
	w.apply(keyFile(""), Options{})
	w.must(w.People.TakeKey(t.Context(), iamtest.Operator, w.annID(), "KEY1"))
	r := w.apply("users: {ann: {keys: {KEY1: &s 'env:BUILD_SECRET', KEY2: *s, KEY3: *s}}}", Options{})
	if len(r.Changes) != 2 || len(r.Revoked) != 1 || w.People.KeyAccount("KEY1") != "" {
		t.Errorf("want two new keys and a note, got\n%s%q", lines(r), r.Notes)
	}
}

func TestReplacedSecretIsNeverSetAgain(t *testing.T) {
	w := newWorld(t)
	w.env["env:NEW"] = "the-second-secret"
	w.apply(keyFile(""), Options{})
	w.apply("users: {ann: {keys: {KEY1: 'env:NEW'}}}", Options{})
	if r := w.try(keyFile(""), Options{}); r.Failed != 1 || !w.People.HasSecret("KEY1", "the-second-secret") {
		t.Errorf("want a failure, and the newer secret; got\n%s", lines(r))
	}
	w.applyAndPrune("users: {}")
	if r := w.apply(keyFile(""), Options{Source: FromServerFile}); len(r.Revoked) != 1 {
		t.Errorf("the notes are %q, want one about the secret", r.Notes)
	}
	w.wantKey("with the replaced secret", false)
	for d := range w.docs.Now().AllDocuments() {
		if strings.Contains(d.Key+string(d.Value), "secret-of-the-build") {
			t.Errorf("%s contains the secret", d.Collection)
		}
	}
}

func TestKeysOfARemovedAccountReturnInactive(t *testing.T) {
	w := newWorld(t)
	file := "accounts: {lab: {" + keyFile("") + "}}"
	w.apply(file, Options{})
	account := w.People.KeyAccount("KEY1")
	_, err := w.People.CloseAccount(t.Context(), account)
	w.must(err)
	w.must(w.People.RemoveAccount(t.Context(), account))
	w.apply(file, Options{Source: FromServerFile})
	w.wantKey("in the new account", false)
}

func TestConcurrentDeactivationSurvivesASecretUpdate(t *testing.T) {
	w := newWorld(t)
	w.apply(keyFile(""), Options{})
	w.env["env:BUILD_SECRET"] = "the-second-secret"
	w.docs.Before = func(cluster.Document) error {
		w.docs.Before = nil
		return w.People.SwitchKey(t.Context(), iamtest.Operator, w.annID(), "KEY1", true)
	}
	w.apply(keyFile(""), Options{})
	w.wantKey("after the race", false)
}

func TestApplyDeactivatesAKeyThatAnEarlierReleaseHasRevived(t *testing.T) {
	w := newWorld(t)
	w.apply(keyFile(""), Options{})
	var active cluster.Document
	for d := range w.docs.Now().AllDocuments() {
		if d.Key == w.annID() {
			active = d
		}
	}
	w.must(w.People.SwitchKey(t.Context(), iamtest.Operator, w.annID(), "KEY1", true))
	inactive, _ := w.docs.Now().Document(active.Collection, w.annID())
	active.Revision = inactive.Revision
	_, err := w.docs.PutDocument(t.Context(), active)
	w.must(err)
	w.wantKey("after the rollback", true)

	if r := w.apply(keyFile(""), Options{Source: FromServerFile}); len(r.Revoked) != 1 {
		t.Errorf("the notes are %q, want one about the key", r.Notes)
	}
	w.wantKey("after the next upgrade", false)
	w.must(w.People.SwitchKey(t.Context(), iamtest.Operator, w.annID(), "KEY1", false))
	w.apply(keyFile(""), Options{Source: FromServerFile})
	w.wantKey("after it was enabled", true)
}

func TestNewSecretFromAnImportUndoesNoRestriction(t *testing.T) {
	w := newWorld(t)
	file := keyFile("inactive: false, service-account: {}")
	w.apply(file, Options{Source: FromImport})
	expires := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	_, err := w.People.Users.ChangeByID(t.Context(), iamtest.Operator, w.annID(), func(u *iam.User) error {
		u.Key("KEY1").Inactive = true
		u.Key("KEY1").Service = &iam.ServiceAccount{Expires: expires}
		return nil
	})
	w.must(err)

	w.env["env:BUILD_SECRET"] = "the-second-secret"
	for range 2 {
		w.apply(file, Options{Source: FromImport})
		w.wantKey("after the import", false)
	}
	w.must(w.People.SwitchKey(t.Context(), iamtest.Operator, w.annID(), "KEY1", false))
	w.apply(file, Options{Source: FromImport})
	w.wantKey("after a command has enabled it", true)

	u, err := w.People.Users.ByID(iamtest.Operator, w.annID())
	w.must(err)
	if got := u.Key("KEY1").Service.Expires; !got.Equal(expires) || !w.People.HasSecret("KEY1", "the-second-secret") {
		t.Errorf("the key expires at %v, want %v and the new secret", got, expires)
	}
}

func TestApplyDoesNotReactivateARotatedRootKey(t *testing.T) {
	w := newWorld(t)
	file := "accounts: {lab: {keys: {KEY1: {secret: 'env:BUILD_SECRET', inactive: false}}}}"
	w.apply(file, Options{})
	_, err := w.People.ChangeAccount(t.Context(), w.People.KeyAccount("KEY1"), func(a *iam.Account) error {
		a.Keys[0].Inactive = true
		a.Keys[0].Successor = "KEY2"
		return nil
	})
	w.must(err)

	if r := w.apply(file, Options{}); len(r.Revoked) != 1 {
		t.Errorf("the notes are %q, want one about the rotated key", r.Notes)
	}
	w.wantKey("after the rotation", false)
}

func TestInterruptedSecretUpdateOfAnInactiveKeyCanBeRepeated(t *testing.T) {
	const mostWrites = 6
	for step := 1; step <= mostWrites; step++ {
		w := newWorld(t)
		file := keyFile("inactive: false")
		w.apply(file, Options{Source: FromImport})
		w.must(w.People.SwitchKey(t.Context(), iamtest.Operator, w.annID(), "KEY1", true))

		w.env["env:BUILD_SECRET"] = "the-second-secret"
		writes := 0
		w.docs.Before = func(cluster.Document) error {
			writes++
			if writes == step {
				return errs.E("test", errs.Unavailable, "injected fault")
			}
			return nil
		}
		_, err := w.Apply(t.Context(), parsed(t, []byte(file)), Options{Source: FromImport, Secrets: SecretsIn(w.env)})
		if step == 1 && err == nil {
			t.Fatal("test setup: the update has succeeded")
		}
		w.docs.Before = nil

		w.apply(file, Options{Source: FromImport})
		w.wantKey(fmt.Sprint("after a fault at step ", step), false)
		if !w.People.HasSecret("KEY1", "the-second-secret") {
			t.Errorf("after a fault at step %d, the key does not get its new secret", step)
		}
	}
}
