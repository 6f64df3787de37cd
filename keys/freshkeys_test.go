package keys

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// known is a fake source of access keys in which each key's secret equals its ID.
type known map[string]bool

func (k known) Secret(_ context.Context, c auth.KeyClaim) (string, auth.Identity, bool) {
	return c.AccessKeyID, auth.Identity{AccessKeyID: c.AccessKeyID}, k[c.AccessKeyID]
}

func TestNewlyCreatedAccessKeyIsAccepted(t *testing.T) {
	keys, asked := known{"old": true}, 0
	f := freshKeys{keys, func(context.Context) error { return nil }, func(ctx context.Context) error {
		if asked++; !httpfront.IsUntrustedClient(ctx) {
			t.Error("the leader query is not marked as coming from an untrusted client")
		}
		keys["new"] = true
		return nil
	}}
	for access, want := range map[string]bool{"old": true, "new": true, "none": false} {
		if _, _, ok := f.Secret(t.Context(), auth.KeyClaim{AccessKeyID: access}); ok != want {
			t.Errorf("the lookup of %s wrongly returned %v", access, ok)
		}
	}
	if asked != 2 && asked != 1 { // The refresh for "none" may also have fetched "new".
		t.Errorf("the leader was queried %d times, want 1 or 2", asked)
	}
	f.refresh = func(context.Context) error { return errs.E("test", errs.Unavailable, "no leader") }
	if _, _, ok := f.Secret(t.Context(), auth.KeyClaim{AccessKeyID: "none"}); ok {
		t.Error("without a leader, an unknown key is accepted")
	}
}

func TestNewAccessKeyIsAcceptedWithoutTheLeader(t *testing.T) {
	keys := known{}
	f := freshKeys{keys, func(context.Context) error {
		keys["new"] = true
		return nil
	}, func(context.Context) error { return errs.E("test", errs.Unavailable, "no leader") }}
	if _, _, ok := f.Secret(t.Context(), auth.KeyClaim{AccessKeyID: "new"}); !ok {
		t.Error("the key was rejected")
	}
}

func TestNodeWithoutAQuorumRenewsOnlyTheRootKeysOfGateways(t *testing.T) {
	root := &rootSource{given: rootkeys.Keys{Access: "root", Secret: "secret"}}
	noQuorum := func(context.Context) error { return errs.E("test", errs.Unavailable, "no quorum") }
	for key, want := range map[string]bool{"root": true, "user": false} {
		if err := proveForGateway(t.Context(), noQuorum, root, []byte(`{"access_key":"`+key+`"}`)); (err == nil) != want {
			t.Errorf("key %s: error %v, want it to be served: %v", key, err, want)
		}
	}
}
