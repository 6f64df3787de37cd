package keys

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
)

// changing is a fake source of access keys with one key, whose secret the test can change.
type changing struct{ secret atomic.Pointer[string] }

func (c *changing) Secret(_ context.Context, claim auth.KeyClaim) (string, auth.Identity, bool) {
	s := c.secret.Load()
	if s == nil || claim.AccessKeyID != "k" {
		return "", auth.Identity{}, false
	}
	return *s, auth.Identity{AccountID: "a", Root: true}, true
}

type noKeys struct{}

func (noKeys) Secret(context.Context, auth.KeyClaim) (string, auth.Identity, bool) {
	return "", auth.Identity{}, false
}

func snapshotOf(docs *clustertest.Documents) func() iam.Snapshot {
	return func() iam.Snapshot { return docs.Now() }
}

// A gateway must ask a node for a key only once a minute, regardless of the request rate. A key
// must stop working within that minute even if the gateway misses its revocation.
func TestGatewayCachesAKeyForAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := new(changing)
		secret := "one"
		node.secret.Store(&secret)
		var asked atomic.Int32
		down := atomic.Bool{}
		keys := newRemoteKeys(noKeys{}, snapshotOf(new(clustertest.Documents)), func(ctx context.Context, _ rpc.Method, q []byte) ([]byte, error) {
			asked.Add(1)
			time.Sleep(10 * time.Millisecond)
			if down.Load() {
				return nil, errs.E("test", errs.Unavailable, "away")
			}
			return serveSigningKey(ctx, node, q, time.Now())
		})
		scope := auth.Scope{Day: time.Now().UTC().Format("20060102"), Region: "r", Service: "s3"}
		done := make(chan error)
		for range 50 {
			go func() {
				_, _, err := keys.SigningKey(t.Context(), auth.KeyClaim{AccessKeyID: "k"}, scope)
				done <- err
			}()
		}
		for range 50 {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		if n := asked.Load(); n != 1 {
			t.Errorf("50 requests caused %d lookups, want 1", n)
		}
		node.secret.Store(nil)
		time.Sleep(keyLife)
		if _, _, err := keys.SigningKey(t.Context(), auth.KeyClaim{AccessKeyID: "k"}, scope); !errs.Is(err, errs.NotFound) {
			t.Errorf("a minute after its revocation, the key returned %v, want NotFound", err)
		}
		node.secret.Store(&secret)
		time.Sleep(unknownLife)
		if _, _, err := keys.SigningKey(t.Context(), auth.KeyClaim{AccessKeyID: "k"}, scope); err != nil {
			t.Errorf("after the key was restored: %v", err)
		}
		time.Sleep(keyLife)
		down.Store(true)
		if _, _, err := keys.SigningKey(t.Context(), auth.KeyClaim{AccessKeyID: "k"}, scope); !errs.Is(err, errs.Unavailable) {
			t.Errorf("without any node: got %v, want Unavailable", err)
		}
		down.Store(false)
		if _, _, err := keys.SigningKey(t.Context(), auth.KeyClaim{AccessKeyID: "k"}, scope); err != nil {
			t.Errorf("after a node returned: %v", err)
		}
	})
}

// Nodes must give gateways signing keys only for dates on which a signature can currently be valid.
func TestSigningKeysAreLimitedToRecentDates(t *testing.T) {
	node, secret := new(changing), "one"
	node.secret.Store(&secret)
	now := time.Date(2026, 5, 20, 12, 0, 0, 0, time.UTC)
	for day, ok := range map[string]bool{"20260520": true, "20260521": true, "20260513": true, "20260511": false, "20260523": false, "": false, "2026": false} {
		q := `{"access_key":"k","scope":{"Day":"` + day + `","Region":"r","Service":"s3"}}`
		if _, err := serveSigningKey(t.Context(), node, []byte(q), now); (err == nil) != ok {
			t.Errorf("day %q: %v", day, err)
		}
	}
}

// Gateways must get signing keys only for ordinary S3 requests. With a key for adminapi.SecretsRegion,
// a gateway could rotate the root keys and read the new ones. With a key for IAM, it could create
// an administrator that remains after the gateway is removed.
func TestNoGatewayGetsAKeyForSecrets(t *testing.T) {
	node, secret := new(changing), "one"
	node.secret.Store(&secret)
	now := time.Now().UTC()
	for scope, ok := range map[[2]string]bool{{"us-east-1", "s3"}: true, {"", "s3"}: true,
		{adminapi.SecretsRegion, "s3"}: false, {"us-east-1", "iam"}: false, {"us-east-1", "sts"}: false,
		{"us-east-1", ""}: false} {
		q := `{"access_key":"k","scope":{"Day":"` + now.Format("20060102") + `","Region":"` + scope[0] + `","Service":"` + scope[1] + `"}}`
		if _, err := serveSigningKey(t.Context(), node, []byte(q), now); (err == nil) != ok {
			t.Errorf("region and service %q: %v", scope, err)
		}
	}
}
