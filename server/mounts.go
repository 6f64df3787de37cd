package server

import (
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/server/frontend"
)

// withMounts returns a handler that serves the paths of the modules' Mounts, and passes all other
// requests to next. A node also serves the Mounts to gateways.
func (s *stack) withMounts(cfg *config.Server, front feature.Front, next http.Handler) http.Handler {
	if s.gateway {
		front.Forward = s.member.Proxy.ForMounts(cfg.Proxies)
	}
	var guard settingsGuard
	if !s.gateway { // The node that receives a forwarded request checks it.
		guard.source = s.engine.Freshness
	}
	handlers := map[string]http.Handler{}
	for _, m := range s.modules {
		for _, mount := range m.Mounts {
			handlers[mount.Path] = s.countInFlight(guard.mount(mount.Handler(front)))
		}
	}
	find := func(uri string) http.Handler {
		for path, h := range handlers {
			if rest, ok := strings.CutPrefix(uri, path); ok && (rest == "" || rest[0] == '/' || rest[0] == '?') {
				return h
			}
		}
		return nil
	}
	if s.member != nil && !s.gateway {
		s.member.Proxy.ServeMounts(find)
	}
	bucketOf := frontend.HostBucket(cfg)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h := find(r.URL.Path); h != nil && bucketOf(r.Host) == "" && cfg.Role != config.NodeRole {
			h.ServeHTTP(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}
