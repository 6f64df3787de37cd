package iam

import (
	"time"

	"github.com/ostraka/ostraka/internal/origin"
	"github.com/ostraka/ostraka/policy"
)

// proxyDenialLifetime is how long DeniedProxy reports a denial.
const proxyDenialLifetime = time.Hour

// proxyDenial is a request that was denied only because a proxy hid the client's address.
type proxyDenial struct {
	proxy string
	at    time.Time
}

// recordProxyDenial records d if an internal proxy has caused it. A proxy with a public address is
// more likely the client's than the operator's.
func (s *Store) recordProxyDenial(d policy.Decision) {
	if d.HiddenBy != "" && origin.IsInternal(d.HiddenBy) {
		s.proxyDenial.Store(&proxyDenial{proxy: d.HiddenBy, at: s.now()})
	}
}

// DeniedProxy returns the address of the internal proxy whose request was last denied because the
// client's address was unknown. It returns "" if this has not happened within the last hour.
func (s *Store) DeniedProxy() string {
	last := s.proxyDenial.Load()
	if last == nil || s.now().Sub(last.at) > proxyDenialLifetime {
		return ""
	}
	return last.proxy
}
