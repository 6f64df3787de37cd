package keys

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/httpfront"
)

// refreshTimeout is the timeout for refreshing the state after an unknown access key.
const refreshTimeout = 3 * time.Second

// proveTimeout is how long a key lookup waits for the proof that the state is current. It is below the
// time that a gateway waits for one node.
const proveTimeout = 2 * time.Second

// freshKeys looks up access keys on a cluster node. An unknown key may just have been created on
// another node, so the state is refreshed from the other nodes, and then from the leader, before the
// key is rejected. The client is unauthenticated at that point, so requests to the leader are
// rate-limited; see controlplane.Control.Refresh.
type freshKeys struct {
	auth.SessionKeySource
	prove   func(context.Context) error // see freshness.Source
	refresh func(context.Context) error
}

// Secret implements auth.SessionKeySource.
func (f freshKeys) Secret(ctx context.Context, c auth.KeyClaim) (string, auth.Identity, bool) {
	if secret, id, ok := f.SessionKeySource.Secret(ctx, c); ok {
		return secret, id, true
	}
	asking, cancel := context.WithTimeout(httpfront.WithUntrustedClient(ctx), refreshTimeout)
	defer cancel()
	for _, update := range []func(context.Context) error{f.prove, f.refresh} {
		if update(asking) != nil {
			continue
		}
		if secret, id, ok := f.SessionKeySource.Secret(ctx, c); ok {
			return secret, id, true
		}
	}
	return "", auth.Identity{}, false
}

// update implements auth.Config.UpdateKeys. The key's secret may just have been changed on another node.
func (f freshKeys) update(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, proveTimeout)
	defer cancel()
	_ = f.prove(ctx) // Without a quorum, the local state decides.
}

// proveForGateway brings the state up to date before a node answers a gateway's keyRequest. Otherwise a
// node that is cut off would renew a revoked key forever. The root keys work even without a quorum,
// because the operator needs them to see the status.
func proveForGateway(ctx context.Context, prove func(context.Context) error, root auth.KeySource, request []byte) error {
	proving, cancel := context.WithTimeout(ctx, proveTimeout)
	defer cancel()
	err := prove(proving)
	var q keyRequest
	if err != nil && json.Unmarshal(request, &q) == nil {
		if _, _, isRoot := root.Secret(ctx, q.AccessKey); isRoot {
			return nil
		}
	}
	return err
}
