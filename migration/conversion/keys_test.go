package conversion

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/declare"
)

func TestOnlyAnUnchangedKeyIsRestricted(t *testing.T) {
	const (
		secret = "secret-from-minio"
		edited = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}]}`
	)
	identities := iamtest.New(new(clustertest.Documents), iam.Config{})
	user, err := identities.Users.Create(t.Context(), iamtest.Operator, &iam.User{Entity: iam.Entity{Name: "app"}})
	must(t, err)
	for id, test := range map[string]struct{ secret, policy, want string }{
		"unchanged": {secret, "", declare.NothingAllowed},
		"edited":    {secret, edited, edited},
		"recreated": {"another-secret", "", ""},
	} {
		key := iam.AccessKey{ID: id, Service: &iam.ServiceAccount{Policy: test.policy}}
		must(t, identities.PutKey(t.Context(), iamtest.Operator, user.ID, key, test.secret))
		restricted, err := restrictKey(t.Context(), identities, id, secret)
		must(t, err)
		owner, err := identities.KeyUser(iamtest.Operator, id)
		must(t, err)
		if got := owner.Key(id).Service.Policy; got != test.want || restricted != (test.want != test.policy) {
			t.Errorf("the key %s is restricted: %t, and has the policy %q; want %q", id, restricted, got, test.want)
		}
	}
	if restricted, err := restrictKey(t.Context(), identities, "deleted", secret); restricted || err != nil {
		t.Errorf("a deleted key is restricted: %t, with the error %v", restricted, err)
	}
}

func TestKeysOfAnEarlierConversionAreCheckedOnce(t *testing.T) {
	t.Parallel()
	c := served(t)
	c.RestrictKeys(t.Context(), nil) // All keys of the volume inherit or have statements, so none is looked up.

	t.Log("a rollback to 0.8.0 stores the record again, and a second check would log the broken volume")
	write(t, pathOf(c.dirs[0], recordFile), `{"state":2,"step":99}`)
	write(t, c.dirs[0]+"/.minio.sys/format.json", "broken")
	c.readRecord()
	var log strings.Builder
	c.log = slog.New(slog.NewTextHandler(&log, nil))
	c.RestrictKeys(t.Context(), nil)
	if log.Len() > 0 {
		t.Errorf("the keys were checked again: %s", &log)
	}
}
