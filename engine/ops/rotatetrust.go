package ops

import (
	"context"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// maximum rotation steps in forceAuthority; finishing a rotation in progress and running a new
	// one takes five
	maxForced = 8
)

// TrustRotator implements admin.TrustRotator.
type TrustRotator struct {
	Member *peer.Member // nil in a standalone server
	Logger *slog.Logger
}

// RotateTrust implements admin.TrustRotator.
func (r TrustRotator) RotateTrust(ctx context.Context, q adminapi.TrustRequest) (*adminapi.NewTrust, error) {
	const op = "server.RotateTrust"
	if r.Member == nil {
		return nil, errs.E(op, errs.Precondition, "this is a standalone server, not a cluster")
	}
	keeper, answer := r.Member.Trust(), &adminapi.NewTrust{What: q.What}
	var err error
	switch q.What {
	case "secret":
		secret := trust.NewSecretFor(r.Member.Cluster())
		answer.Secret = secret.Reveal()
		answer.Note = "write the new secret to the --cluster-secret-file on every machine. Running nodes and gateways are not affected. A node needs the new secret to join, and a gateway needs it at every start"
		err = peer.ChangeTrust(ctx, keeper, func(t *trust.State) (*trust.State, error) { return t.WithSecret(secret, time.Now()) })
	case "gossip-key":
		answer.Note = "the gossip key will be rotated within a few minutes, once all nodes are online"
		err = peer.ChangeTrust(ctx, keeper, func(t *trust.State) (*trust.State, error) {
			if phase, _ := t.Gossip(); phase != trust.Settled {
				return nil, errs.E(op, errs.Precondition, "a rotation of the gossip key is already in progress")
			}
			return t.AdvanceGossip(time.Now(), true)
		})
	case "authority":
		if q.Now {
			answer.Note = "the previous certificate authority is no longer trusted; nodes and gateways that were offline during the rotation must rejoin with the cluster secret"
			err = r.forceAuthority(ctx, keeper)
			break
		}
		answer.Note = "the new certificate authority takes effect once all nodes are online, and the previous one is removed a week later; if the previous authority's key was stolen, use --now"
		err = peer.ChangeTrust(ctx, keeper, func(t *trust.State) (*trust.State, error) {
			if phase, _ := t.Authorities(); phase != trust.Settled {
				return nil, errs.E(op, errs.Precondition, "a rotation of the certificate authority is already in progress; use --now to finish it immediately and rotate again")
			}
			return t.AdvanceAuthority(time.Now(), true)
		})
	default:
		return nil, errs.E(op, errs.Invalid, "the field \"what\" must be secret, authority or gossip-key")
	}
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	r.Logger.Warn("an operator rotated cluster credentials", "what", q.What, "now", q.Now)
	return answer, nil
}

// forceAuthority replaces all existing certificate authorities. It waits for the running processes
// to adopt each step.
func (r TrustRotator) forceAuthority(ctx context.Context, keeper peer.TrustStore) error {
	var first *trust.State
	for range maxForced {
		var number uint64
		err := peer.ChangeTrust(ctx, keeper, func(t *trust.State) (*trust.State, error) {
			if first == nil {
				first = t
			}
			if !t.SharesAuthority(first) {
				return nil, nil
			}
			next, err := t.ForceAuthority(time.Now())
			if err == nil {
				number = next.Number()
			}
			return next, err
		})
		if err != nil || number == 0 {
			return err
		}
		r.Member.Trust().Await(ctx, number)
	}
	return errs.E("server.RotateTrust", errs.Conflict, "another rotation of the certificate authority is running concurrently; try again")
}
