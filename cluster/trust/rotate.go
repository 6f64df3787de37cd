package trust

import (
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// Due reports whether a rotation of the CA or of the gossip key should start. Each is due once it
// reaches its maximum age. The gossip key is also due if a node that knows it has been revoked. A
// rotation in progress continues regardless of age; see AdvanceAuthority and AdvanceGossip.
func (s *State) Due(now time.Time) (authority, gossip bool) {
	old := func(r rotation, age time.Duration) bool {
		return r.phase == Settled && now.Unix()-r.since >= int64(age/time.Second)
	}
	known := s.gossipStep.phase == Settled && s.revokedSince(s.gossipStep.since)
	return old(s.authorityStep, AuthorityAge), known || old(s.gossipStep, GossipAge)
}

// Redate returns a state in which the rotation steps that a fast clock has dated in the future
// start now, or nil if there are none. Such a step would delay the next one until its date. The
// caller must not know its own clock to be wrong.
func (s *State) Redate(now time.Time) (*State, error) {
	inFuture := func(r rotation) bool { return r.age(now) < -ClockSkew }
	if !inFuture(s.authorityStep) && !inFuture(s.gossipStep) {
		return nil, nil
	}
	c, err := s.change("trust.Redate", now)
	if err != nil {
		return nil, err
	}
	if inFuture(c.authorityStep) {
		c.authorityStep.since = now.Unix()
	}
	if !inFuture(c.gossipStep) {
		return c, nil
	}
	// Each revocation of a node stays on its side of the step; see revokedSince. That of a gateway
	// keeps its date, which tells when the gateway's certificate has expired.
	for i := range c.revoked {
		switch r := &c.revoked[i]; {
		case r.passes:
		case r.at >= c.gossipStep.since:
			r.at = now.Unix()
		default:
			r.at = min(r.at, now.Unix()-1)
		}
	}
	c.gossipStep.since = now.Unix()
	return c, nil
}

// revokedSince reports whether a node was revoked at or after the given Unix time. It ignores
// removed gateways, which come and go routinely.
func (s *State) revokedSince(at int64) bool {
	return slices.ContainsFunc(s.revoked, func(r revocation) bool { return r.at >= at && !r.passes })
}

// AdvanceAuthority performs the next step of a CA rotation: add the new CA, switch to it, or drop
// the old CA.
//
// The boolean argument must be true only if all processes of the cluster have this exact state.
// Every step but the first requires that. The last step also requires that the certificates of the
// previous CA have expired. If a requirement is not met, the error is of kind Precondition.
//
// A process that was offline for the whole rotation rejoins with the secret.
func (s *State) AdvanceAuthority(now time.Time, appliedByAll bool) (*State, error) {
	const op = "trust.AdvanceAuthority"
	if err := ready(op, s.authorityStep, appliedByAll); err != nil {
		return nil, err
	}
	if age := s.authorityStep.age(now); s.authorityStep.phase == Switched && age < NodeLife {
		return nil, errs.E(op, errs.Precondition, fmt.Sprintf("nodes might still use certificates from the previous certificate authority; wait another %s", (NodeLife-age).Round(time.Minute)))
	}
	return s.advanceAuthority(op, now)
}

// ForceAuthority is like AdvanceAuthority, but skips its checks. It is meant for use after a key
// was compromised. Processes that have not adopted the change are locked out until they rejoin with
// the secret.
func (s *State) ForceAuthority(now time.Time) (*State, error) {
	return s.advanceAuthority("trust.ForceAuthority", now)
}

// SharesAuthority reports whether the two states have a CA in common.
func (s *State) SharesAuthority(o *State) bool {
	return slices.ContainsFunc(s.authorities, func(a authority) bool {
		return slices.ContainsFunc(o.authorities, func(b authority) bool { return a.cert.Equal(b.cert) })
	})
}

func (s *State) advanceAuthority(op string, now time.Time) (*State, error) {
	c, err := s.change(op, now)
	if err != nil {
		return nil, err
	}
	switch c.authorityStep.phase {
	case Settled:
		a, err := newAuthority(s.cluster, now)
		if err != nil {
			return nil, errs.As(op, errs.Internal, err)
		}
		c.authorities = append(c.authorities, a)
	case Switched:
		c.authorities = c.authorities[1:]
	}
	c.authorityStep = c.authorityStep.next(now)
	return c, nil
}

// AdvanceGossip performs the next step of a gossip key rotation: add the new key, use it, or remove
// the old key. The boolean argument must be true only if all processes have this exact state. Every
// step but the first requires that, and otherwise fails with kind Precondition.
func (s *State) AdvanceGossip(now time.Time, appliedByAll bool) (*State, error) {
	const op = "trust.AdvanceGossip"
	if err := ready(op, s.gossipStep, appliedByAll); err != nil {
		return nil, err
	}
	c, err := s.change(op, now)
	if err != nil {
		return nil, err
	}
	switch c.gossipStep.phase {
	case Settled:
		c.gossip = append(c.gossip, newGossipKey())
	case Switched:
		c.gossip = c.gossip[1:]
	}
	step := c.gossipStep
	c.gossipStep = step.next(now)
	// Give the step a start time that is later than all existing revocations, regardless of clock
	// skew. Revocations that follow the step can then be recognized by their time.
	var last int64
	for _, r := range c.revoked {
		last = max(last, r.at)
	}
	c.gossipStep.since = max(c.gossipStep.since, last+1)
	if step.phase == Switched && last >= step.since {
		// A node revoked mid-rotation knows the new key, so another rotation is due.
		c.gossipStep.since = last
	}
	return c, nil
}

// ready checks that all processes have seen the previous step. The first step needs no check.
func ready(op string, r rotation, appliedByAll bool) error {
	if r.phase == Settled || appliedByAll {
		return nil
	}
	return errs.E(op, errs.Precondition, "the rotation cannot continue until all nodes and gateways have applied its previous step")
}

func (r rotation) age(now time.Time) time.Duration { return now.Sub(time.Unix(r.since, 0)) }

func (r rotation) next(now time.Time) rotation {
	return rotation{phase: (r.phase + 1) % (Switched + 1), since: now.Unix()}
}
