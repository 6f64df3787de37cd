package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
)

// maxBody is the default size limit of a request body, in bytes.
const maxBody = 64 << 10

// handlerFunc serves a request that has been authenticated and authorized. Its result is sent as
// JSON.
type handlerFunc func(r *http.Request, signed *auth.Request) (any, error)

// Route is one operation of the admin API. Create it with Get, Post or PostUpTo. The Handler
// verifies the signature and authorizes Action before it calls the route's function, and writes an
// audit entry for every POST.
type Route struct {
	Method string      // POST if the operation changes anything, otherwise GET
	Path   string      // relative to BasePath
	Action auth.Action // the permission that the caller needs
	Query  []string    // the names of the accepted query parameters

	// BucketAction, if set, is an S3 action that can replace Action. See OrOnBucket.
	BucketAction auth.Action

	Request  reflect.Type // the type of the JSON request body; nil for GET
	Response reflect.Type // the type of the JSON response body
	Streams  bool         // the response is a sequence of lines, each of type Response

	// A gateway forwards a request to a node, which authorizes it, unless the route is Secret or
	// Local. A new route therefore works through a gateway without giving the gateway any authority.
	Secret  bool // see WithSecrets
	Local   bool // see ServedLocally
	PerNode bool // a request concerns one node, and is relayed to it; see Handler.perNode

	handle   handlerFunc
	disabled bool
	onLeader bool
}

// Get returns a read-only route. A request with a query parameter that is not listed in query, or
// with a repeated one, is rejected.
func Get[A any](path string, action auth.Action, do func(*http.Request) (A, error), query ...string) Route {
	return signedGet(path, action, func(r *http.Request, _ *auth.Request) (A, error) { return do(r) }, query)
}

// signedGet is like Get, but also passes the verified request to do.
func signedGet[A any](path string, action auth.Action, do func(*http.Request, *auth.Request) (A, error), query []string) Route {
	return Route{
		Method: http.MethodGet, Path: path, Action: action, Query: query, Response: reflect.TypeFor[A](),
		handle: func(r *http.Request, signed *auth.Request) (any, error) {
			if _, err := parameters("admin.Serve", r, query...); err != nil {
				return nil, err
			}
			return do(r, signed)
		},
	}
}

// Post returns a route that takes a JSON body of type Q, of at most 64 KiB. The whole body is read
// and its signature verified before do is called. An empty body is the zero Q.
func Post[Q, A any](path string, action auth.Action, do func(*http.Request, *Q) (A, error)) Route {
	return PostUpTo(path, action, maxBody, do)
}

// PostUpTo is like Post, but accepts a body of up to limit bytes.
func PostUpTo[Q, A any](path string, action auth.Action, limit int, do func(*http.Request, *Q) (A, error)) Route {
	return Route{
		Method: http.MethodPost, Path: path, Action: action, Request: reflect.TypeFor[Q](), Response: reflect.TypeFor[A](),
		handle: func(r *http.Request, signed *auth.Request) (any, error) {
			q, err := decodeBody[Q](r, signed, limit)
			if err != nil {
				return nil, err
			}
			return do(r, q)
		},
	}
}

// The If method returns a copy of the route that is served only if enabled is true. Otherwise
// requests to its path get a 404 response.
func (x Route) If(enabled bool) Route {
	x.disabled = x.disabled || !enabled
	return x
}

// WithSecrets marks a route whose request or response contains a secret. Requests must be signed for
// SecretsRegion, and gateways reject them. A gateway must declare the route too, even if it is disabled.
func (x Route) WithSecrets() Route {
	x.Secret = true
	return x
}

// ServedLocally marks a GET route that a gateway serves itself, because it describes the process or
// its view of the cluster, or because it streams its response, which forwarding does not support.
func (x Route) ServedLocally() Route {
	x.Local = true
	return x
}

// Guard returns a copy of the route that calls check after authorization. If check returns an
// error, the request fails with that error.
func (x Route) Guard(check func() error) Route {
	next := x.handle
	x.handle = func(r *http.Request, signed *auth.Request) (any, error) {
		if err := check(); err != nil {
			return nil, err
		}
		return next(r, signed)
	}
	return x
}

// Routes returns the core routes and those of Config.Features, including disabled ones.
func (h *Handler) Routes() []Route { return append(h.coreRoutes(), h.Features...) }

// register adds a route to the router, behind authentication, authorization and auditing.
func (h *Handler) register(x Route) {
	if x.disabled {
		return
	}
	if x.Secret {
		x.handle = signedForSecrets(x.handle)
	}
	if x.onLeader {
		x.handle = h.relayToLeader(x.handle)
	}
	do := h.authorized(x)
	if x.Method != http.MethodGet {
		do = h.audited(x.Path, do)
	}
	h.mux.HandleFunc(x.Method+" "+adminapi.BasePath+x.Path, do)
}

// decodeBody reads and parses a signed JSON body of at most limit bytes. It fails if the request
// needs proof of access to a server, and has none.
func decodeBody[Q any](r *http.Request, signed *auth.Request, limit int) (*Q, error) {
	const op = "admin.Serve"
	if signed.Presigned || signed.PayloadSHA256 == "" {
		return nil, errs.E(op, errs.Invalid, "the signature must cover the body: sign the request in the Authorization header, and send the body's SHA-256 as x-amz-content-sha256")
	}
	if r.URL.RawQuery != "" {
		return nil, errs.E(op, errs.Invalid, "this route takes no query parameters; send the arguments as a JSON body")
	}
	raw, err := io.ReadAll(io.LimitReader(signed.Body, int64(limit)+1))
	if err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	if len(raw) > limit {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the request body exceeds %d bytes", limit))
	}
	if err := jsonscan.Check(raw, jsonscan.MaxElements(limit)); err != nil {
		return nil, err
	}
	auditRequest(r, raw, limit)
	q := new(Q)
	if len(raw) > 0 {
		d := json.NewDecoder(bytes.NewReader(raw))
		d.DisallowUnknownFields()
		if err := d.Decode(q); err != nil {
			why := strings.TrimPrefix(err.Error(), "json: ")
			if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
				why = fmt.Sprintf("field %q cannot be a JSON %s", wrong.Field, wrong.Value)
				if wrong.Field == "" {
					why = fmt.Sprintf("expected a JSON object, not %s", wrong.Value)
				}
			}
			return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: "invalid request body: " + why, Err: err}
		}
		if _, err := d.Token(); !errors.Is(err, io.EOF) {
			return nil, errs.E(op, errs.Invalid, "the request body has extra data after the JSON value")
		}
	}
	return q, checkProof(r.Context(), q)
}
