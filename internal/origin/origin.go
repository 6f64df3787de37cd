// Package origin determines the client address and protocol of a request that may have passed
// through trusted reverse proxies.
//
// It accepts X-Forwarded-For and X-Forwarded-Proto only from those proxies, because any client can
// send these headers. If another proxy seems to have forwarded a request, the client's address is
// unknown.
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
	// Hidden is true if Addr may be that of a proxy, so that the client's own address is unknown.
	// Addr can then be logged, but must not decide access.
	Hidden bool
}

// Client returns the origin of a request. If the peer is a trusted proxy, this is the rightmost
// address in X-Forwarded-For that is not a trusted proxy. Otherwise it is the peer itself.
func (p Proxies) Client(r *http.Request) Client {
	c := Client{Addr: r.RemoteAddr, HTTPS: r.TLS != nil, Hidden: isForwarded(r.Header)}
	peer, ok := address(r.RemoteAddr)
	if !ok {
		return c
	}
	c.Addr = peer.String()
	if !p.trusts(peer) {
		return c
	}

	chain := entries(r.Header["X-Forwarded-For"])
	hops := 0 // trusted proxies in the chain, counted from the right
	for i := len(chain) - 1; i >= 0; i-- {
		a, ok := address(chain[i])
		c.Hidden = !ok
		if !ok {
			break // Entries further left cannot be trusted.
		}
		c.Addr = a.String()
		if !p.trusts(a) {
			// An internal host that reports a client of its own is probably a second proxy.
			c.Hidden = i > 0 && IsInternal(c.Addr)
			break
		}
		hops++
	}

	protocols := entries(r.Header["X-Forwarded-Proto"])
	if n := len(protocols); n > 0 {
		// Either each proxy appends a value to X-Forwarded-Proto, or only the first proxy sets the
		// header.
		c.HTTPS = strings.EqualFold(protocols[max(n-1-hops, 0)], "https")
	}
	return c
}

// addressHeaders lists the headers in which proxies report a client's address.
var addressHeaders = []string{"X-Forwarded-For", "X-Real-Ip", "Forwarded"}

func isForwarded(h http.Header) bool {
	return slices.ContainsFunc(addressHeaders, func(name string) bool { return len(h[name]) > 0 })
}

// proxyHeaders lists the other headers that only proxies add to a request.
var proxyHeaders = []string{"X-Forwarded-Host", "X-Forwarded-Proto", "Via"}

// IsProxied reports whether the headers of a request show that it has passed through a proxy. Any
// client can send these headers, so use the result only to deny access.
func IsProxied(h http.Header) bool {
	return isForwarded(h) || slices.ContainsFunc(proxyHeaders, func(name string) bool { return len(h[name]) > 0 })
}

// RelayHeader returns a copy of h for a request that is relayed with c.Addr as its peer. The
// receiver then derives the same Client, whichever proxies it trusts.
func (c Client) RelayHeader(h http.Header) http.Header {
	h = h.Clone()
	h.Del("X-Forwarded-Proto")
	for _, name := range addressHeaders {
		h.Del(name)
	}
	if c.Hidden {
		h.Set("Forwarded", "for=unknown")
	}
	return h
}

// IsInternal reports whether addr is a private, link-local or loopback address.
func IsInternal(addr string) bool {
	a, _ := address(addr) // An invalid address is none of these.
	return a.IsPrivate() || a.IsLinkLocalUnicast() || a.IsLoopback()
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
