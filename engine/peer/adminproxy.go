package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
)

// An operator can send admin requests to any process of a cluster. A gateway has no authority to
// make cluster-wide changes, so it forwards such a request unchanged, with the operator's
// signature, and a node authorizes it.

// Proxy forwards admin, IAM and STS requests from a gateway to a node, and serves them on the node.
type Proxy struct {
	mesh *Mesh
	// Both handlers are nil on a gateway, and while a node starts.
	admin atomic.Pointer[AdminHandler]
	query atomic.Pointer[http.Handler]

	mounts atomic.Pointer[func(uri string) http.Handler] // see ServeMounts
}

// AdminHandler serves the admin API of a node. *admin.Handler implements it.
type AdminHandler interface {
	http.Handler
	RouteOf(r *http.Request) admin.Route
}

// ServeAdmin sets the handler of the admin requests that gateways forward to this node.
func (p *Proxy) ServeAdmin(h AdminHandler) { p.admin.Store(&h) }

// ServeQuery sets the handler of the IAM and STS requests that gateways forward to this node.
func (p *Proxy) ServeQuery(h http.Handler) { p.query.Store(&h) }

// proxyMessage is a forwarded request or its response.
type proxyMessage struct {
	Method  string      `json:"method,omitempty"`
	Host    string      `json:"host,omitempty"`
	URI     string      `json:"uri,omitempty"`
	Status  int         `json:"status,omitempty"`
	Header  http.Header `json:"header"`
	Body    []byte      `json:"body"`
	Remote  string      `json:",omitempty"` // address of the gateway's client
	TLS     bool        `json:",omitempty"` // true if the client's connection uses TLS
	Relayed bool        `json:",omitempty"` // true if the request concerns the receiving node; see admin.Relayed

	TLSVersion uint16 `json:",omitempty"` // of the client's connection, for policy conditions
	// Proven is true if the sender has verified the client's proof of access to a server. Only a storage
	// node is trusted with it.
	Proven bool `json:",omitempty"`
}

const maxForwardedBody = 1 << 20 // bytes; the forwarded admin routes accept less

// maxForwardedResponse limits the response to a forwarded request, which is held in memory.
const maxForwardedResponse = 32 << 20

// isAdminRequest reports whether r belongs to the admin API, unlike a health check, for example.
func isAdminRequest(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, adminapi.BasePath) && (r.Method == http.MethodGet || r.Method == http.MethodPost)
}

// Admin returns the admin handler of a gateway. It forwards requests to a node, except those that
// carry secrets, which it rejects, and the local ones, which it passes to own. It rejects an invalid
// signature before reading the body.
func (p *Proxy) Admin(own *admin.Handler, signatures admin.Verifier) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route := own.RouteOf(r)
		if !isAdminRequest(r) || route.Local {
			own.ServeHTTP(w, r)
			return
		}
		if route.Secret {
			own.Refuse(w, r, errs.E("server.handOn", errs.Precondition,
				"gateways do not handle operations that send or return secrets: send the request to a storage node"+p.exampleNode()))
			return
		}
		if r.Method == http.MethodGet {
			p.forwardRead(w, r, own, signatures)
			return
		}
		if signed, err := signatures.Verify(r); err != nil || signed.Identity.Anonymous {
			own.Refuse(w, r, err)
			return
		}
		body, err := io.ReadAll(io.LimitReader(r.Body, maxForwardedBody+1))
		if err != nil || len(body) > maxForwardedBody {
			admin.Refuse(w, &errs.Error{Op: "server.handOn", Kind: errs.Invalid, Msg: "the request body is too large or incomplete", Err: err})
			return
		}
		answer, err := p.forward(r, body)
		if err == nil {
			err = confirmFinalized(r, answer, own.Finalizer)
		}
		if err != nil {
			admin.Refuse(w, err)
			return
		}
		answer.writeTo(w)
	})
}

// forwardRead forwards a GET request. If no node is reachable, the gateway responds from its own
// state.
func (p *Proxy) forwardRead(w http.ResponseWriter, r *http.Request, own *admin.Handler, signatures admin.Verifier) {
	if signed, err := signatures.Verify(r); err != nil || signed.Identity.Anonymous {
		own.ServeHTTP(w, r) // It rejects the request.
		return
	}
	answer, err := p.forward(r, nil)
	switch {
	case err == nil:
		answer.writeTo(w)
	case own.Serves(r):
		own.ServeHTTP(w, r)
	default:
		admin.Refuse(w, err)
	}
}

// Relay implements admin.RelayFunc.
func (p *Proxy) Relay(r *http.Request, body []byte, to adminapi.NodeStatus) (status int, response []byte, err error) {
	var id [16]byte
	if _, err := hex.Decode(id[:], []byte(to.ID)); err != nil {
		return 0, nil, errs.As("server.Relay", errs.Internal, err)
	}
	q := requestMessage(r, body)
	q.Relayed = true
	q.Proven = admin.HasProof(r.Context())
	answer, err := exchange(r.Context(), q, p.mesh.Client(id).Call)
	if err != nil {
		return 0, nil, err
	}
	return answer.Status, answer.Body, nil
}

// exampleNode returns the end of a sentence that names the address of a storage node. It is empty if
// no node is online.
func (p *Proxy) exampleNode() string {
	for _, id := range p.mesh.storageNodes() {
		if is, _ := p.mesh.View().Member(id); is.Tags.S3 != "" {
			return ", such as " + is.Tags.S3
		}
	}
	for _, id := range p.mesh.storageNodes() { // Older storage-only nodes do not announce their port.
		is, _ := p.mesh.View().Member(id)
		if host, _, err := net.SplitHostPort(is.Tags.Address); err == nil {
			return ", such as the one on " + host
		}
	}
	return ""
}

// confirmFinalized returns an error if a node reported success for a finalize request, but the
// cluster version is still lower than this gateway's. A node that runs the previous release reports
// success in this situation, because the cluster already has the highest version that the node
// knows.
func confirmFinalized(r *http.Request, answer *proxyMessage, own admin.Finalizer) error {
	if own == nil || r.URL.Path != adminapi.BasePath+"cluster/finalize" || answer.Status != http.StatusOK {
		return nil
	}
	// Finalize changes nothing if the cluster is already finalized or has members that run an older
	// version.
	return own.Finalize(r.Context())
}

// Query returns the IAM and STS handler of a gateway. It forwards every request to a node, which
// has the keys and can change identities. The node also verifies the signature, part of which may
// be in the body.
func (p *Proxy) Query() http.Handler {
	return api.NewForwarder(func(r *http.Request, body []byte) (func(http.ResponseWriter), error) {
		answer, err := p.forward(r, body)
		if err != nil {
			p.mesh.log.Warn("failed to forward an IAM or STS request to a node", "err", err)
			return nil, err
		}
		return answer.writeTo, nil
	})
}

// writeTo sends the response to the client.
func (a *proxyMessage) writeTo(w http.ResponseWriter) {
	maps.Copy(w.Header(), a.Header)
	w.WriteHeader(a.Status)
	_, _ = w.Write(a.Body) // The client may have disconnected.
}

// forward sends a request to one reachable node, preferably the leader.
func (p *Proxy) forward(r *http.Request, body []byte) (*proxyMessage, error) {
	return exchange(r.Context(), requestMessage(r, body), p.mesh.CallOneNode)
}

func requestMessage(r *http.Request, body []byte) proxyMessage {
	q := proxyMessage{Method: r.Method, Remote: r.RemoteAddr, Host: r.Host, URI: r.URL.RequestURI(), Header: r.Header, Body: body}
	if r.TLS != nil {
		q.TLS, q.TLSVersion = true, r.TLS.Version
	}
	return q
}

// exchange sends a request through call, and returns the response.
func exchange(ctx context.Context, q proxyMessage, call func(context.Context, rpc.Method, []byte) ([]byte, error)) (*proxyMessage, error) {
	const op = "server.handOn"
	payload, err := json.Marshal(q)
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	raw, err := call(ctx, methodAdmin, payload)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	a := new(proxyMessage)
	if err := json.Unmarshal(raw, a); err != nil || a.Status < 100 {
		return nil, errs.E(op, errs.Unavailable, "a node returned a malformed response")
	}
	return a, nil
}

// serveForwarded serves a request that a gateway has forwarded. The request is authenticated and
// authorized as if it had arrived directly.
func (p *Proxy) serveForwarded(ctx context.Context, payload []byte) ([]byte, error) {
	const op = "server.handedOn"
	var q proxyMessage
	if err := json.Unmarshal(payload, &q); err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	var served *http.Handler
	own := p.admin.Load()
	if own != nil {
		served = new(http.Handler(*own))
	}
	query := q.URI == "/" || strings.HasPrefix(q.URI, "/?") || q.URI == api.PublicAccessPath
	if query = query || strings.HasPrefix(q.URI, "/minio/admin/"); query { // Package mcadmin maps these calls onto IAM.
		served = p.query.Load()
	}
	if find := p.mounts.Load(); find != nil {
		if h := (*find)(q.URI); h != nil {
			served, query = &h, true
		}
	}
	if served == nil {
		return nil, errs.E(op, errs.Unavailable, "the node is starting, or is a gateway")
	}
	if q.Proven && trust.RoleOf(ctx) == trust.Node {
		ctx = admin.WithProof(ctx)
	}
	hop := admin.ViaGateway
	if q.Relayed {
		hop = admin.Relayed
	}
	r, err := http.NewRequestWithContext(admin.WithHop(ctx, hop), q.Method, "http://node"+q.URI, bytes.NewReader(q.Body))
	if err != nil || !query && (!isAdminRequest(r) || !(*own).RouteOf(r).AcceptsForwarded()) {
		return nil, &errs.Error{Op: op, Kind: errs.Denied, Msg: "a gateway is not allowed to forward this request", Err: err}
	}
	r.Host, r.Header, r.RequestURI, r.RemoteAddr = q.Host, q.Header, q.URI, q.Remote
	if r.Header == nil {
		r.Header = http.Header{}
	}
	if q.TLS {
		r.TLS = &tls.ConnectionState{Version: q.TLSVersion}
	}
	w := &responseRecorder{proxyMessage: proxyMessage{Header: http.Header{}}}
	(*served).ServeHTTP(w, r)
	if w.overflowed {
		return nil, errs.E(op, errs.Unsupported, "the response is too large to forward: send the request to a storage node")
	}
	if w.Status == 0 {
		w.Status = http.StatusOK
	}
	b, err := json.Marshal(w.proxyMessage)
	return b, errs.As(op, errs.Internal, err)
}

// responseRecorder is an http.ResponseWriter that records the response.
type responseRecorder struct {
	proxyMessage
	overflowed bool // The response exceeded maxForwardedResponse.
}

func (w *responseRecorder) Header() http.Header { return w.proxyMessage.Header }

func (w *responseRecorder) WriteHeader(status int) {
	if w.Status == 0 {
		w.Status = status
	}
}

func (w *responseRecorder) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.overflowed = w.overflowed || len(w.Body)+len(b) > maxForwardedResponse; w.overflowed {
		return 0, io.ErrShortWrite
	}
	w.Body = append(w.Body, b...)
	return len(b), nil
}
