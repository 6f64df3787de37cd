package peer

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

const (
	// how long to wait for live processes to adopt one step of a forced rotation
	adoptTimeout = 15 * time.Second
	renewalGrace = 3 * time.Second // additional wait for gateways to renew their certificates
)

// TrustStore stores the cluster's trust state.
type TrustStore interface {
	Trust() (t *trust.State, revision uint64, err error)
	PutTrust(ctx context.Context, t *trust.State, revision uint64) error
	Refresh(ctx context.Context) error
}

// Trust implements TrustStore on top of the control plane. The stored trust state holds the
// cluster's certificate authorities, revocations and gossip keys, and is encrypted with
// Host.EncryptTrust.
type Trust struct{ member *Member }

// Expiry returns when this process's certificate and the cluster's authority expire, and the time that
// is used to validate them.
func (k Trust) Expiry() (own, authority, now time.Time) {
	mesh := k.member.mesh
	own, authority = mesh.manager.Load().Expiry()
	return own, authority, mesh.now()
}

// Trust implements TrustStore.
func (k Trust) Trust() (t *trust.State, revision uint64, err error) {
	raw, revision := k.member.control.State().Trust()
	t, err = k.decode(raw)
	return t, revision, err
}

// PutTrust implements TrustStore.
func (k Trust) PutTrust(ctx context.Context, t *trust.State, revision uint64) error {
	return k.member.control.PutTrust(ctx, k.member.host.EncryptTrust(t.AppendTo(nil)), revision)
}

// Refresh implements TrustStore.
func (k Trust) Refresh(ctx context.Context) error { return k.member.control.Refresh(ctx) }

// decode decrypts and parses a stored trust state.
func (k Trust) decode(stored []byte) (*trust.State, error) {
	raw, err := k.member.host.DecryptTrust(stored)
	if err != nil {
		return nil, err
	}
	return trust.Decode(raw)
}

// public returns the part of a stored trust state that gateways may have. It contains no keys other
// than the gossip keys.
func (k Trust) public(stored []byte) []byte {
	t, err := k.decode(stored)
	if err != nil {
		return []byte{}
	}
	return t.Public().AppendTo(nil)
}

// ChangeTrust updates the trust state, retrying after conflicts. f returns the next state, or nil
// to leave the state unchanged.
func ChangeTrust(ctx context.Context, keeper TrustStore, f func(*trust.State) (*trust.State, error)) error {
	return controlplane.Persist(ctx, func() error {
		for {
			t, revision, err := keeper.Trust()
			if err != nil {
				return err
			}
			next, err := f(t)
			if err != nil || next == nil {
				return err
			}
			if err = keeper.PutTrust(ctx, next, revision); !errs.Is(err, errs.Stale) {
				return err
			}
			if err := keeper.Refresh(ctx); err != nil { // The state was changed concurrently.
				return err
			}
		}
	})
}

// adopt makes this process use the trust state that is stored in the given control plane state, if
// that trust state is newer than the one in use.
func (k Trust) adopt(state *cluster.State) {
	m := k.member.mesh
	raw, _ := state.Trust()
	manager, g := m.manager.Load(), m.group.Load()
	if raw == nil || manager == nil {
		return
	}
	t, err := k.decode(raw)
	if err == nil && m.cfg.Role == config.GatewayRole {
		t = t.Public()
	}
	if err == nil && t.Number() <= manager.State().Number() {
		return
	}
	if err == nil {
		err = manager.Adopt(t)
	}
	if err == nil && g != nil {
		err = g.UpdateKeys(t.GossipKeys())
	}
	if err != nil {
		m.log.Error("failed to load the cluster's updated certificate authorities and gossip keys", "err", err)
	}
}

// rotate advances a due rotation of the certificate authority or the gossip key by one step. Only
// the leader calls it.
func (k Trust) rotate(ctx context.Context, state *cluster.State) {
	m := k.member.mesh
	t, revision, err := k.Trust()
	if err != nil || k.member.control.CheckClock().IsWrong() {
		return
	}
	if done, err := upgradeTrust(ctx, k, t, revision); done {
		if err != nil && !errs.Is(err, errs.Stale) {
			m.log.Warn("failed to convert the cluster's certificate and key data to the new format; will retry", "err", err)
		}
		return
	}
	// Determine whether all members have this exact trust state. An offline member counts as not
	// having it.
	everyone := true
	view := m.group.Load().View()
	for _, n := range state.Nodes() {
		is, ok := view.Member(n.ID)
		everyone = everyone && ok && is.State == gossip.Alive && is.Tags.Trust == t.Number()
	}
	now := time.Now()
	authority, keys := t.Due(now)
	pa, _ := t.Authorities()
	pk, _ := t.Gossip()
	next, err := t.Redate(now)
	switch {
	case next != nil || err != nil:
	case pk != trust.Settled || keys:
		next, err = t.AdvanceGossip(now, everyone)
	case pa != trust.Settled || authority:
		next, err = t.AdvanceAuthority(now, everyone)
	default:
		return
	}
	if err == nil {
		err = k.PutTrust(ctx, next, revision)
	}
	if err != nil && !errs.Is(err, errs.Precondition) && !errs.Is(err, errs.Stale) {
		m.log.Warn("failed to advance the rotation of the certificate authority or gossip key; will retry", "err", err)
	}
}

// Await waits until all live processes have adopted the trust state with the given number or a
// later one, and then gives them time to renew their certificates.
func (k Trust) Await(ctx context.Context, number uint64) {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	for !k.allAdopted(number) {
		if !retry.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
	retry.Sleep(ctx, renewalGrace)
}

func (k Trust) allAdopted(number uint64) bool {
	m := k.member.mesh
	for _, is := range m.group.Load().View().Members {
		if is.State == gossip.Alive && is.Tags.Trust < number {
			return false
		}
	}
	return true
}

// revokeGateway revokes the certificate of a gateway that is being removed. The gateway gets a new
// ID at its next start.
func (k Trust) revokeGateway(ctx context.Context, id disk.ID) error {
	if k.member.mesh.trustsGateways() {
		return nil // The trust state cannot record a revocation yet.
	}
	err := ChangeTrust(ctx, k, func(t *trust.State) (*trust.State, error) {
		if t.Revoked(id) {
			return nil, nil
		}
		return t.RevokeGateway(id, time.Now())
	})
	if errs.Is(err, errs.Full) {
		return nil // The certificate will expire eventually.
	}
	return err
}

// upgradeTrust converts a stored trust state of the first format to the newest one.
func upgradeTrust(ctx context.Context, keeper TrustStore, t *trust.State, revision uint64) (done bool, err error) {
	if t.Encoding() > 1 {
		return false, nil
	}
	next, err := t.Upgrade(time.Now())
	if err == nil {
		err = keeper.PutTrust(ctx, next, revision)
	}
	return true, err
}
