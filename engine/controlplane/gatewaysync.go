package controlplane

import (
	"context"
)

// GatewaySync makes the other gateways apply all committed changes, and waits for them up to a
// timeout. While maySkipSilent returns true, it does not wait for a gateway that is silent (see
// rpc.Client.IsSilent). It always waits for one that responds but is slow.
type GatewaySync func(ctx context.Context, maySkipSilent func() bool)

// syncBucketChange is like SyncGateways. If the revision check covers the change, it skips silent
// gateways, unless too few drives have stored the change for that check to reveal it.
func (c *Control) syncBucketChange(ctx context.Context, covered bool) {
	if c.syncGateways != nil {
		c.syncGateways(ctx, func() bool { return covered && !c.State().HasUnconfirmedSettings() })
	}
}
