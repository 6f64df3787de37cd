// Package origin determines the client address and protocol of a request that may have passed
// through trusted reverse proxies.
//
// It accepts X-Forwarded-For and X-Forwarded-Proto only from those proxies, because any client can
// send these headers.
package origin

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// Proxies are the addresses of the reverse proxies that are trusted.
type Proxies []netip.Prefix

// Parse reads addresses and networks, such as 10.0.0.7, 10.0.0.0/8 and fd00::/8.
func Parse(list []string) (Proxies, error) {
	var out Proxies
	for _, s := range list {
		s = strings.TrimSpace(s)
		p, err := netip.ParsePrefix(s)
		if err != nil {
			a, err := netip.ParseAddr(strings.Trim(s, "[]"))
			if err != nil {
				return nil, errs.E("origin.Parse", errs.Invalid, fmt.Sprintf("%q is not an IP address or CIDR range, such as 10.0.0.7 or 10.0.0.0/8", s))
			}
			a = a.Unmap().WithZone("")
			p = netip.PrefixFrom(a, a.BitLen())
		}
		out = append(out, p.Masked())
	}
	return out, nil
}

func (p Proxies) trusts(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	return slices.ContainsFunc(p, func(n netip.Prefix) bool { return n.Contains(a) })
}

// Sent reports whether r was received directly from one of the proxies.
func (p Proxies) Sent(r *http.Request) bool {
	peer, ok := address(r.RemoteAddr)
	return ok && p.trusts(peer)
}

// Client describes the origin of a request.
type Client struct {
	Addr  string // the address, without a port
	HTTPS bool   // the client connected with TLS
}

// Client returns the origin of a request. If the peer is a trusted proxy, this is the rightmost
// address in X-Forwarded-For that is not a trusted proxy. Otherwise it is the peer itself.
func (p Proxies) Client(r *http.Request) Client {
	c := Client{Addr: r.RemoteAddr, HTTPS: r.TLS != nil}
	peer, ok := address(r.RemoteAddr)
	if !ok {
		return c
	}
	c.Addr = peer.String()
	if len(p) == 0 || !p.trusts(peer) {
		return c
	}
	chain, protocols := entries(r.Header["X-Forwarded-For"]), entries(r.Header["X-Forwarded-Proto"])
	hops := 0 // trusted proxies in the chain, counted from the right
	for i := len(chain) - 1; i >= 0; i-- {
		a, ok := address(chain[i])
		if !ok {
			break // Entries further left cannot be trusted.
		}
		c.Addr = a.String()
		if !p.trusts(a) {
			break
		}
		hops++
	}
	if n := len(protocols); n > 0 {
		// Either each proxy appends a value to X-Forwarded-Proto, or only the first proxy sets the
		// header.
		c.HTTPS = strings.EqualFold(protocols[max(n-1-hops, 0)], "https")
	}
	return c
}

// entries returns the elements of a comma-separated header, across all of its lines.
func entries(lines []string) (list []string) {
	for _, line := range lines {
		for e := range strings.SplitSeq(line, ",") {
			list = append(list, strings.TrimSpace(e))
		}
	}
	return list
}

// address reads an address with or without a port.
func address(s string) (netip.Addr, bool) {
	if ap, err := netip.ParseAddrPort(s); err == nil {
		return ap.Addr().Unmap(), true
	}
	a, err := netip.ParseAddr(strings.Trim(s, "[]"))
	return a.Unmap(), err == nil
}
