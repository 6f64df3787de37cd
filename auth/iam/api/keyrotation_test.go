package api

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

const farFuture = "2099-01-31T00:00:00Z"

// giveKey adds a key to the user ann.
func (w *world) giveKey(id string, service *iam.ServiceAccount) {
	w.t.Helper()
	key := iam.AccessKey{ID: id, Service: service}
	if err := w.store.PutKey(w.t.Context(), iamtest.Operator, w.user("ann").UniqueID, key, "secret-of-"+id); err != nil {
		w.t.Fatal(err)
	}
}

func TestRotationKeepsTheLimitsAndEndsTheOldKey(t *testing.T) {
	start := time.Now().UTC().Truncate(time.Second)
	for name, c := range map[string]struct {
		service  *iam.ServiceAccount
		keep     string
		oldWorks time.Duration
	}{
		"an ordinary key":         {nil, "0", 0},
		"an ordinary key, kept":   {nil, "3600", time.Hour},
		"a restricted key":        {&iam.ServiceAccount{Name: "logs", Policy: allowAllOfS3}, "0", 0},
		"a restricted key, kept":  {&iam.ServiceAccount{Policy: allowAllOfS3, Expires: start.Add(48 * time.Hour)}, "3600", time.Hour},
		"a key that expires soon": {&iam.ServiceAccount{Expires: start.Add(time.Minute)}, "3600", time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			now := start
			clock := func() time.Time { return now }
			w := newWorld(t)
			w.store = iamtest.New(w.docs, iam.Config{Now: clock})
			w.api = New(Config{Store: w.store, Verifier: trusting{}, Decider: w.store, Refresh: w.docs.Refresh, Now: clock})
			works := func(id string) bool {
				_, _, ok := w.store.Secret(t.Context(), auth.KeyClaim{AccessKeyID: id})
				return ok
			}
			w.make("User", "ann")
			w.giveKey("old", c.service)
			w.giveKey("second", nil) // The limit of two keys does not prevent a rotation.

			id := w.must("RotateAccessKey", "UserName", "ann", "AccessKeyId", "old", "KeepSeconds", c.keep).one("AccessKey.AccessKeyId")
			user, err := w.store.Users.Get(iamtest.Operator, "ann")
			if err != nil {
				t.Fatal(err)
			}
			got := user.Key(id).Service
			if (got == nil) != (c.service == nil) || got != nil && *got != *c.service || !works(id) {
				t.Errorf("the new key works: %t, with the limits %+v; want it to work with %+v", works(id), got, c.service)
			}
			if c.service != nil && user.Key("old").Service.Policy != c.service.Policy {
				t.Error("the old key has lost its policy")
			}

			now = start.Add(c.oldWorks - time.Second)
			if works("old") != (c.oldWorks > 0) {
				t.Errorf("a second before its end, the old key works: %t", works("old"))
			}
			now = start.Add(c.oldWorks)
			if exists, expired := w.store.FindKey("old"); works("old") || !exists || !expired {
				t.Errorf("at its end, the old key works: %t, exists: %t, has expired: %t", works("old"), exists, expired)
			}
			w.as(root, "RotateAccessKey", "UserName", "ann", "AccessKeyId", "old").refused("InvalidInput", "rotating a key twice")
		})
	}
}

func TestANewKeyCannotReplaceALimitedOne(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	create := func() *reply { return w.as(root, "CreateAccessKey", "UserName", "ann") }
	createExpiring := func() *reply {
		return w.as(root, "CreateExpiringAccessKey", "UserName", "ann", "Expiration", farFuture)
	}

	w.api.StandsForMinIORoot = func(string, *iam.User) bool { return true }
	create().refused("InvalidInput", "a key for MinIO's root user")
	createExpiring().refused("InvalidInput", "an expiring key for MinIO's root user")
	w.api.StandsForMinIORoot = nil

	w.giveKey("restricted", &iam.ServiceAccount{Policy: allowAllOfS3})
	create().refused("InvalidInput", "a key in addition to a restricted one")
	createExpiring().refused("InvalidInput", "an expiring key in addition to a restricted one")

	w.giveKey("expiring", &iam.ServiceAccount{Expires: time.Now().Add(time.Hour)})
	create().refused("InvalidInput", "a key in addition to limited ones")
	if got := createExpiring().one("ServiceAccount.Expiration"); got != farFuture {
		t.Errorf("the key expires at %s, want %s", got, farFuture)
	}

	w.giveKey("ordinary", nil)
	w.must("CreateAccessKey", "UserName", "ann")
	for _, expiration := range []string{"", "tomorrow", "2001-01-01T00:00:00Z"} {
		w.as(root, "CreateExpiringAccessKey", "UserName", "ann", "Expiration", expiration).refused("InvalidInput", "the expiry "+expiration)
	}
}

func TestRotationIsAuthorized(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.giveKey("ordinary", nil)
	w.giveKey("expiring", &iam.ServiceAccount{Expires: time.Now().Add(time.Hour)})
	allow := func(action string) {
		document := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"` + action + `","Resource":"*"}}`
		w.must("PutUserPolicy", "UserName", "ann", "PolicyName", "keys", "PolicyDocument", document)
	}
	ann := w.user("ann")
	for _, action := range []string{"iam:CreateAccessKey", "iam:UpdateAccessKey"} {
		allow(action)
		w.as(ann, "RotateAccessKey", "AccessKeyId", "ordinary").refused("AccessDenied", "a rotation with only "+action)
	}
	w.as(ann, "CreateExpiringAccessKey", "Expiration", farFuture).refused("AccessDenied", "an expiring key without the permission")

	allow("iam:*AccessKey")
	ann.AccessKeyID = "expiring"
	ann.ServiceAccount = true
	w.as(ann, "CreateAccessKey").refused("AccessDenied", "escaping an expiry")
	w.as(ann, "CreateExpiringAccessKey", "Expiration", farFuture).refused("AccessDenied", "extending an expiry")
	w.as(ann, "RotateAccessKey", "AccessKeyId", "ordinary").refused("AccessDenied", "obtaining a wider key")
	delegate := &Delegate{Identity: &ann, h: *w.api, r: httptest.NewRequest("PUT", "/", nil), signed: &auth.Request{Identity: ann}}
	if _, err := delegate.User("CreateAccessKey", "ann", ""); !errors.Is(err, errLimitedCaller) {
		t.Errorf("through MinIO's admin API, escaping an expiry returns %v", err)
	}
	w.as(ann, "RotateAccessKey", "AccessKeyId", "expiring", "KeepSeconds", "-1").refused("InvalidInput", "a negative period")
	w.as(ann, "RotateAccessKey", "AccessKeyId", "expiring").one("ServiceAccount.Expiration")
}

func TestARepeatedRotationNamesTheNewKey(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.giveKey("old", nil)
	rotate := func(id string) *reply {
		return w.as(root, "RotateAccessKey", "UserName", "ann", "AccessKeyId", id, "KeepSeconds", "3600")
	}
	lost := rotate("old").one("AccessKey.AccessKeyId")

	repeated := rotate("old")
	repeated.refused("InvalidInput", "a replacement that expires with the old key")
	if !strings.Contains(repeated.text, "access-key rotate "+lost) {
		t.Errorf("the error %q does not name the key %s", repeated.text, lost)
	}
	current := rotate(lost).one("AccessKey.AccessKeyId")
	user, err := w.store.Users.Get(iamtest.Operator, "ann")
	if err != nil {
		t.Fatal(err)
	}
	if limits := user.Key(current).Service; limits != nil {
		t.Errorf("the current key has the limits %+v, want none", limits)
	}
}

func TestARotatedRootKeyCannotBeActivated(t *testing.T) {
	w := newWorld(t)
	tenant := w.account("tenant")
	old := w.as(tenant, "CreateAccessKey").one("AccessKey.AccessKeyId")
	next := w.as(tenant, "RotateAccessKey", "AccessKeyId", old).one("AccessKey.AccessKeyId")

	w.as(tenant, "UpdateAccessKey", "AccessKeyId", old, "Status", "Active").refused("InvalidInput", "activating the rotated key")
	w.as(tenant, "UpdateAccessKey", "AccessKeyId", next, "Status", "Inactive").refused("", "deactivating the new key")
	w.as(tenant, "UpdateAccessKey", "AccessKeyId", next, "Status", "Active").refused("", "activating the new key")
}
