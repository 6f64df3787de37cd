package keys

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
)

// keyPair is a gateway, and a node that accepts one identity.
type keyPair struct {
	t       *testing.T
	id      auth.Identity
	revoked bool
	expired bool // The key has expired after the start of every running request.
	lookups int

	docs     *clustertest.Documents
	nodeDocs *clustertest.Documents // If nil, the node's identities have no revisions, as in 0.8.0.
	gateway  *remoteKeys
}

func newKeyPair(t *testing.T, id auth.Identity) *keyPair {
	p := &keyPair{t: t, id: id, docs: new(clustertest.Documents)}
	p.nodeDocs = p.docs
	p.gateway = newRemoteKeys(noKeys{}, snapshotOf(p.docs), func(ctx context.Context, _ rpc.Method, q []byte) ([]byte, error) {
		p.lookups++
		if p.nodeDocs == nil {
			return serveSigningKey(ctx, p, q, time.Now())
		}
		return serveSigningKey(ctx, revisionKeys{p, snapshotOf(p.nodeDocs)}, q, time.Now())
	})
	return p
}

func (p *keyPair) Secret(ctx context.Context, _ auth.KeyClaim) (string, auth.Identity, bool) {
	_, hasStart := auth.RequestStart(ctx)
	return "secret", p.id, !p.revoked && (!p.expired || hasStart)
}

func (p *keyPair) put(collection, key string, value []byte) {
	p.t.Helper()
	old, _ := p.docs.Now().Document(collection, key)
	_, err := p.docs.PutDocument(p.t.Context(), cluster.Document{Collection: collection, Key: key, Revision: old.Revision, Value: value})
	must(p.t, err)
}

// expect uses the key on the gateway, and checks the result and the total number of lookups.
func (p *keyPair) expect(when string, valid bool, lookups int) auth.Identity {
	p.t.Helper()
	scope := auth.Scope{Day: time.Now().UTC().Format("20060102"), Region: "r", Service: "s3"}
	_, id, err := p.gateway.SigningKey(p.t.Context(), auth.KeyClaim{AccessKeyID: "k"}, scope)
	if valid && err != nil || !valid && !errs.Is(err, errs.NotFound) || p.lookups != lookups {
		p.t.Errorf("%s: got %v after %d lookups, want valid=%t after %d", when, err, p.lookups, valid, lookups)
	}
	return id
}

func userIdentity() auth.Identity {
	return auth.Identity{AccessKeyID: "k", Account: "1", UniqueID: "AIDAU", Origin: &auth.Origin{Account: "1", User: "AIDAU", Key: "k"}}
}

func TestGatewayDropsAKeyWhenItsDocumentsChange(t *testing.T) {
	root := auth.Identity{AccessKeyID: "k", Account: "1", Root: true, Origin: &auth.Origin{Account: "1", Key: "k"}}
	role := auth.Identity{AccessKeyID: "k", Account: "2", UniqueID: "AROAR", Origin: userIdentity().Origin}
	for _, c := range []struct {
		id              auth.Identity
		collection, key string
	}{
		{userIdentity(), "iam-user-1", "AIDAU"},
		{userIdentity(), "secret-iam-key", "k"},
		{userIdentity(), iam.AccountCollection, "1"},
		{root, rootCollection.Name, rootDocument},
		{root, givenCollection.Name, changedPrefix + "k"},
		{role, "iam-role-2", "AROAR"},
		{role, iam.AccountCollection, "2"},
		{role, iam.AccountCollection, "1"},
		{role, "iam-user-1", "AIDAU"},
	} {
		for _, isOldNode := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				p := newKeyPair(t, c.id)
				if isOldNode {
					p.nodeDocs = nil
				}
				name := c.collection + " " + c.key
				verifier := auth.NewVerifier(auth.Config{SessionSigningKeys: p.gateway})
				running := p.expect(name+", at first", true, 1)
				p.put("iam-user-1", "AIDAOTHER", []byte("{}"))
				must(t, verifier.Recheck(t.Context(), &running, time.Now()))
				p.expect(name+", after an unrelated change", true, 1)

				p.revoked = true
				p.put(c.collection, c.key, []byte("{}"))
				p.expect(name+", after the revocation", false, 2)
				if verifier.Recheck(t.Context(), &running, time.Now()) == nil {
					t.Errorf("%s: a running request passes its recheck after the revocation", name)
				}

				p.revoked = false
				p.put(c.collection, c.key, []byte("{}"))
				p.expect(name+", after the reactivation", true, 5)
				must(t, verifier.Recheck(t.Context(), &running, time.Now()))
			})
		}
	}
}

func TestGatewayDoesNotKeepTheResponseOfANodeThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newKeyPair(t, userIdentity())
		p.nodeDocs = p.docs.Clone()
		p.put("iam-user-1", "AIDAU", []byte("{}"))
		p.expect("before the node has the revocation", true, 1)
		p.nodeDocs = p.docs
		p.revoked = true
		p.expect("once the node has it", false, 2)
	})
}

func TestGatewayDropsAServiceAccountWhenItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newKeyPair(t, userIdentity())
		p.id.Origin.Service = true
		user, err := json.Marshal(iam.User{Keys: []iam.AccessKey{{ID: "k", Service: &iam.ServiceAccount{Expires: time.Now().Add(time.Second)}}}})
		must(t, err)
		p.put("iam-user-1", "AIDAU", user)
		p.expect("at first", true, 1)
		p.expect("before the expiry", true, 1)
		time.Sleep(time.Second)
		p.revoked = true
		p.expect("at the expiry", false, 2)
	})
}

func TestRunningRequestOnAGatewayOutlivesTheExpiryOfItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newKeyPair(t, userIdentity())
		running := p.expect("at first", true, 1)
		p.expired = true
		p.put("iam-user-1", "AIDAU", []byte("{}"))
		must(t, auth.NewVerifier(auth.Config{SessionSigningKeys: p.gateway}).Recheck(t.Context(), &running, time.Now()))
		p.expect("a new request", false, 3)
	})
}
