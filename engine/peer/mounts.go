package peer

import (
	"net/http"

	"github.com/ostraka/ostraka/internal/origin"
)

// ServeMounts makes this node serve the requests that gateways forward to the APIs of features. find
// returns the handler of a request URI, or nil.
func (p *Proxy) ServeMounts(find func(uri string) http.Handler) { p.mounts.Store(&find) }

// ForMounts returns the function with which a gateway forwards such a request. The gateway determines
// the client's address and protocol, because nodes need not trust the same proxies.
func (p *Proxy) ForMounts(proxies origin.Proxies) func(*http.Request, []byte) (func(http.ResponseWriter), error) {
	return func(r *http.Request, body []byte) (func(http.ResponseWriter), error) {
		from := proxies.Client(r)
		q := requestMessage(r, body)
		q.Remote = from.Addr
		q.TLS = from.HTTPS
		q.Header = from.RelayHeader(r.Header)

		response, err := exchange(r.Context(), q, p.mesh.CallOneNode)
		if err != nil {
			return nil, err
		}
		return response.writeTo, nil
	}
}
