package policy

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// limiting lists the condition keys that make an Allow for the principal "*" non-public if they are
// compared with fixed values. AWS's list also includes the KMS key ID, because anonymous callers
// cannot use KMS. It is omitted here because on this server any caller can name a key.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-control-block-public-access.html#access-control-block-public-access-policy-status
var limiting = strings.Fields(`
aws:PrincipalArn aws:PrincipalAccount aws:PrincipalOrgID aws:PrincipalOrgPaths aws:SourceIp aws:SourceArn aws:SourceVpc aws:SourceVpce
aws:SourceOwner aws:SourceAccount aws:userid s3:DataAccessPointArn s3:DataAccessPointAccount`)

// Public reports whether a bucket policy is public by AWS's definition: an Allow for "*" is public
// unless a condition limits it to fixed values.
func (p *Policy) Public() bool {
	for i := range p.statements {
		if p.statements[i].public() {
			return true
		}
	}
	return p.openAddresses() > maxOpenAddresses
}

// maxOpenAddresses is the most public IPv4 addresses (sixteen /8 networks) that a policy can allow
// in total without counting as public, even if each of its networks is small enough. AWS documents
// only a limit for a single network, so this total is set far above any realistic allowlist. IPv6
// needs no such limit, because a policy is too short to list more than a tiny share of the /32
// networks.
const maxOpenAddresses = 16 << 24

// openAddresses counts the distinct public IPv4 addresses in the statements for "*" that are
// limited only by address conditions.
func (p *Policy) openAddresses() (n uint64) {
	var nets []netip.Prefix
	for i := range p.statements {
		s := &p.statements[i]
		if !s.allowsAnyPrincipal() ||
			slices.ContainsFunc(s.conditions, func(c condition) bool { return c.compare != compareAddress && c.limits() }) {
			continue
		}
		for _, c := range s.conditions {
			for _, o := range c.operands {
				if a := o.net.Addr(); a.Is4() && !a.IsPrivate() && !c.negated && o.net.Bits() >= minIPv4Bits {
					nets = append(nets, o.net)
				}
			}
		}
	}
	// Networks are either nested or disjoint, so sorting by address and then prefix length puts
	// each network after those that contain it.
	slices.SortFunc(nets, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	var last netip.Prefix
	for _, net := range nets {
		if !last.Contains(net.Addr()) {
			last, n = net, n+1<<(32-net.Bits())
		}
	}
	return n
}

// A network with a shorter prefix than these makes a statement public, as on AWS.
const (
	minIPv4Bits = 8
	minIPv6Bits = 32
)

// Anybody reports whether the policy may allow anonymous requests, even if only from certain
// addresses.
func (p *Policy) Anybody() bool {
	for i := range p.statements {
		if p.statements[i].allowsAnyPrincipal() {
			return true
		}
	}
	return false
}

func (s *statement) allowsAnyPrincipal() bool {
	return !s.deny && s.principals != nil && slices.ContainsFunc(s.principals.specs, func(x spec) bool { return x.kind == everybody })
}

func (s *statement) public() bool {
	if !s.allowsAnyPrincipal() {
		return false
	}
	for i := range s.conditions {
		if s.conditions[i].limits() {
			return false
		}
	}
	return true
}

// limits reports whether the condition restricts access to a fixed set of callers.
func (c *condition) limits() bool {
	if c.negated || c.ifExists || c.set == forAllValues || !slices.Contains(limiting, c.key.name) {
		return false
	}
	if c.holds(&evaluation{Request: &Request{Principal: &Principal{Type: Anonymous}}}, false) != no {
		return false // For example, aws:userid is "anonymous" in an unsigned request.
	}
	switch c.compare {
	case compareText, compareFold, compareLike, compareARN:
		return !slices.ContainsFunc(c.operands, func(o operand) bool { return !o.text.fixed(c.key.name == "s3:DataAccessPointArn") })
	case compareAddress:
		return !slices.ContainsFunc(c.operands, func(o operand) bool {
			least := minIPv4Bits
			if o.net.Addr().Is6() {
				least = minIPv6Bits
			}
			return o.net.Bits() < least
		})
	}
	return false
}

// fixed reports whether the pattern matches exactly one string or, if account is true, only ARNs of
// one account.
func (p *pattern) fixed(account bool) bool {
	colons := 0
	for _, x := range p.parts {
		if x.kind != literal {
			return account && x.kind != inserted && colons >= arnColons
		}
		colons += strings.Count(x.text, ":")
	}
	return true
}
