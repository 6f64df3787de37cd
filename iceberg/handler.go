package iceberg

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/iceberg/tablemeta"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
	"github.com/ostraka/ostraka/internal/textenc"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api"
)

const (
	levelSeparator = "\x1f"
	// endpointHeader passes a gateway's S3 endpoint to the node that serves the request.
	endpointHeader = "X-Ostraka-Endpoint"

	namespacesPath = "/v1/{prefix}/namespaces"
	namespacePath  = namespacesPath + "/{namespace}"
	tablePath      = namespacePath + "/tables/{table}"
	viewPath       = namespacePath + "/views/{view}"
)

// route is an operation of the REST specification. A nil result, or any result of a HEAD request, is
// sent as 204.
type route struct {
	method, path, name string
	kind               kind
	serve              func(*call) (any, error)
}

func (x *route) isCommit() bool {
	return x.method == http.MethodPost && (x.path == tablePath || x.path == viewPath)
}
func (x *route) isToken() bool { return x.path == "/v1/oauth/tokens" }

func routes() []route {
	return []route{
		{"GET", "/v1/config", "GetConfig", "", (*call).config},
		{"POST", "/v1/oauth/tokens", "GetToken", "", (*call).issueToken},

		{"GET", namespacesPath, "ListNamespaces", kindNamespace, (*call).listNamespaces},
		{"POST", namespacesPath, "CreateNamespace", kindNamespace, (*call).createNamespace},
		{"GET", namespacePath, "LoadNamespace", kindNamespace, (*call).loadNamespace},
		{"HEAD", namespacePath, "NamespaceExists", kindNamespace, (*call).loadNamespace},
		{"DELETE", namespacePath, "DropNamespace", kindNamespace, (*call).dropNamespace},
		{"POST", namespacePath + "/properties", "UpdateNamespace", kindNamespace, (*call).updateNamespace},

		{"GET", namespacePath + "/tables", "ListTables", kindTable, (*call).listTables},
		{"POST", namespacePath + "/tables", "CreateTable", kindTable, onTables(tableCall.create)},
		{"POST", namespacePath + "/register", "RegisterTable", kindTable, onTables(tableCall.register)},
		{"GET", tablePath, "LoadTable", kindTable, onTables(tableCall.load)},
		{"HEAD", tablePath, "TableExists", kindTable, onTables(tableCall.exists)},
		{"POST", tablePath, "CommitTable", kindTable, onTables(tableCall.commit)},
		{"DELETE", tablePath, "DropTable", kindTable, onTables(tableCall.drop)},
		{"GET", tablePath + "/credentials", "LoadCredentials", kindTable, onTables(tableCall.credentials)},
		{"POST", tablePath + "/metrics", "ReportMetrics", kindTable, onTables(tableCall.reportMetrics)},
		{"POST", "/v1/{prefix}/tables/rename", "RenameTable", kindTable, onTables(tableCall.rename)},

		{"GET", namespacePath + "/views", "ListViews", kindView, (*call).listTables},
		{"POST", namespacePath + "/views", "CreateView", kindView, onTables(tableCall.create)},
		{"POST", namespacePath + "/register-view", "RegisterView", kindView, onTables(tableCall.register)},
		{"GET", viewPath, "LoadView", kindView, onTables(tableCall.load)},
		{"HEAD", viewPath, "ViewExists", kindView, onTables(tableCall.exists)},
		{"POST", viewPath, "CommitView", kindView, onTables(tableCall.commit)},
		{"DELETE", viewPath, "DropView", kindView, onTables(tableCall.drop)},
		{"POST", "/v1/{prefix}/views/rename", "RenameView", kindView, onTables(tableCall.rename)},
	}
}

// call is the state of one request.
type call struct {
	*warehouse // set once the request is authenticated
	route
	s      *Service
	front  *feature.Front
	ctx    context.Context
	r      *http.Request
	query  url.Values
	body   []byte
	signed *auth.Request
	record s3api.Record

	etag                    string // of the response
	notModified, compressed bool

	endpoint  string // the URL under which the client reaches S3
	namespace []string
	name      string
}

// handler returns the handler of all paths under MountPath.
func (s *Service) handler(front feature.Front) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from := s.Settings.Proxies.Client(r)
		c := &call{s: s, front: &front, ctx: r.Context(), r: r, query: r.URL.Query(), record: s3api.Record{
			RequestID: rand.Text()[:16], Method: r.Method, Start: time.Now(), RemoteAddr: r.RemoteAddr, Host: r.Host, UserAgent: r.UserAgent(),
			TLS: r.TLS != nil, ClientAddr: from.Addr, ClientHidden: from.Hidden, HTTPS: from.HTTPS, ObjectSize: -1, Proto: r.Proto,
			URI: r.URL.EscapedPath(), // A mistaken client might put a secret into the query.
		}}
		c.endpoint = c.findEndpoint()
		if body, err := c.run(w); !errors.Is(err, errForwarded) {
			c.respond(w, body, err)
		}
	})
}

// errForwarded means that a node has served the request, and that its response has been sent.
var errForwarded = errors.New("forwarded")

func (c *call) findEndpoint() string {
	if admin.HopOf(c.r) == admin.ViaGateway {
		return c.r.Header.Get(endpointHeader)
	}
	scheme, host := "http", c.r.Host
	if c.record.HTTPS {
		scheme = "https"
	}
	public := c.s.Settings.Public
	for _, h := range public {
		if strings.EqualFold(h.Host, host) {
			return cmp.Or(h.Scheme, scheme) + "://" + host
		}
	}
	if len(public) > 0 && c.s.Settings.Proxies.Sent(c.r) { // The proxy has replaced the Host header.
		scheme, host = cmp.Or(public[0].Scheme, scheme), public[0].Host
	}
	return scheme + "://" + host
}

// run serves a request and returns the response body.
func (c *call) run(w http.ResponseWriter) (response []byte, err error) {
	defer func() {
		if v := recover(); v != nil {
			c.s.Logger.Error("handler panicked", "operation", c.record.Operation, "panic", v, "stack", string(debug.Stack()))
			err = errs.E(op, errs.Internal, "internal error")
		}
	}()
	if err := c.match(); err != nil {
		return nil, err
	}
	limit := int64(maxRequestSize)
	switch {
	case !c.isToken() && c.r.Header.Get("Authorization") == "":
		return nil, unauthorized("the catalog requires an OAuth2 token or a SigV4 signature")
	case c.isCommit():
		limit = maxCommitSize
	case c.isToken():
		if limit = smallBody; admin.HopOf(c.r) != admin.ViaGateway { // The gateway has checked.
			if err := c.checkTransport(); err != nil {
				return nil, err
			}
		}
	}
	var release func()
	c.body, release, err = c.s.readBody(w, c.r, limit)
	defer release()
	switch {
	case err != nil:
		return nil, err
	case c.front.Forward != nil:
		return nil, c.forward(w)
	case c.isToken():
		return c.encode(c.serve(c))
	}
	if err := c.authenticate(); err != nil {
		return nil, err
	}
	if c.body, err = textenc.Decode(c.body); err != nil { // The signature covers the original bytes.
		return nil, badRequest("%s", errs.Public(err))
	}
	return c.runAuthenticated()
}

// forward lets a node serve the request, because a gateway can neither verify nor issue tokens.
func (c *call) forward(w http.ResponseWriter) error {
	r := c.r.Clone(c.ctx)
	r.Header.Set(endpointHeader, c.endpoint)
	respond, err := c.front.Forward(r, c.body)
	switch {
	case err == nil:
		respond(w)
		return errForwarded
	case c.method == http.MethodGet || c.method == http.MethodHead || c.isToken():
		return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "no storage node has responded: try again", Err: err}
	}
	return unknownOutcome(err)
}

func (c *call) runAuthenticated() ([]byte, error) {
	id := &c.signed.Identity
	if err := c.openWarehouse(); err != nil {
		return nil, err
	}
	throttle := c.s.RateLimits.Throttle(id, &c.bucket)
	if throttle != nil {
		if err := throttle.Check(); err != nil {
			return nil, tooManyRequests(errs.Public(err))
		}
	}
	response, err := c.runInSlot()
	// A denied request must not use up the bucket's allowance. Every account may read the configuration.
	if throttle != nil && !errs.Is(err, errs.Denied) && (id.AccountID == c.bucket.Owner || err == nil && c.kind != "") {
		throttle.Charge()
		for left, chunk := len(c.body)+len(response), throttle.Chunk(); left > 0 && chunk > 0; left -= chunk {
			if throttle.Wait(c.ctx, min(left, chunk)) != nil {
				break // The client has disconnected.
			}
		}
	}
	return response, err
}

// runInSlot runs the operation within the limits on concurrent requests.
func (c *call) runInSlot() ([]byte, error) {
	id := &c.signed.Identity
	leaveAccount, _, err := c.s.accounts.acquire(c.ctx, id.AccountID)
	if err != nil {
		return nil, err
	}
	defer leaveAccount()
	lease, err := c.admitBody()
	if err != nil {
		return nil, err
	}
	defer lease.Release()
	leave, _, err := c.s.requests.acquire(c.ctx, "")
	if err != nil {
		return nil, err
	}
	defer leave()
	c.ctx = object.ByRequest(c.ctx, &object.Request{
		Principal: s3api.PrincipalID(id), AccessKey: id.AccessKeyID, Address: c.record.ClientAddr, Region: c.region(), UserAgent: c.r.UserAgent(),
	})
	return c.encode(c.serve(c))
}

// match finds the request's route, and decodes the parameters in its path.
func (c *call) match() error {
	segments := strings.Split(strings.TrimSuffix(strings.TrimPrefix(c.r.URL.EscapedPath(), MountPath), "/"), "/")
	unescape := url.PathUnescape
	if strings.HasPrefix(c.r.Header.Get("X-Client-Version"), "Apache Iceberg") { // The Java client sends a space as +.
		unescape = url.QueryUnescape
	}
candidates:
	for _, x := range c.s.routes {
		if x.method != c.r.Method || strings.Count(x.path, "/")+1 != len(segments) {
			continue
		}
		values := map[string]string{}
		for i, want := range strings.Split(x.path, "/") {
			if strings.HasPrefix(want, "{") {
				values[want], _ = unescape(segments[i]) // An invalid name becomes empty.
			} else if want != segments[i] {
				continue candidates
			}
		}
		c.route, c.record.Operation = x, "Iceberg"+x.name
		if c.record.Bucket = values["{prefix}"]; x.path == "/v1/config" {
			c.record.Bucket = warehouseName(c.query.Get("warehouse"))
		}
		namespace, ok := values["{namespace}"]
		if !ok {
			return nil
		}
		c.namespace, c.name = strings.Split(namespace, levelSeparator), values["{table}"]+values["{view}"]
		levels := c.namespace
		if len(values) == 3 {
			levels = c.id().levels()
		}
		c.record.Key = strings.Join(levels, ".")
		return checkNames(levels...)
	}
	return fail(http.StatusNotAcceptable, "UnsupportedOperationException",
		"the catalog has no such operation: see the endpoints in GET %s/v1/config", MountPath)
}

// warehouseName returns the bucket in a bucket name, an s3:// URI or an ARN.
func warehouseName(s string) string {
	if strings.HasPrefix(s, "arn:") {
		s = strings.TrimPrefix(s[strings.LastIndexByte(s, ':')+1:], "bucket/")
	}
	return strings.TrimSuffix(strings.TrimPrefix(s, "s3://"), "/")
}

func (c *call) openWarehouse() error {
	name := c.record.Bucket
	if name == "" {
		return badRequest("set the warehouse to the name of a bucket")
	}
	b, ok := c.s.Control.State().Bucket(name)
	if !ok || !b.Config.IsWarehouse() { // Another node may just have enabled the catalog.
		if err := c.s.Control.Refresh(c.ctx); err != nil {
			return errs.As(op, errs.Unavailable, err)
		}
		b, ok = c.s.Control.State().Bucket(name)
	}
	if !ok || !b.Config.IsWarehouse() {
		return fail(http.StatusNotFound, "NoSuchWarehouseException",
			"%.80q is not a warehouse: create the bucket, and run `ostraka admin iceberg enable`", name)
	}
	c.warehouse = c.s.open(b)
	c.record.BucketOwner, c.record.Found = b.Owner, &c.bucket
	return nil
}

func (c *call) config() (any, error) {
	var endpoints []string
	for _, x := range c.s.routes {
		if x.kind != "" { // The specification does not list the two routes that clients call first.
			endpoints = append(endpoints, x.method+" "+x.path)
		}
	}
	return map[string]any{"defaults": c.storageConfig(), "overrides": map[string]string{"prefix": c.bucket.Name}, "endpoints": endpoints}, nil
}

// decode parses the request body. Authorize the request first, as far as its path allows that.
func (c *call) decode(v any) error {
	if err := jsonscan.Check(c.body, tablemeta.MaxElements); err != nil {
		return err
	}
	return tablemeta.Decode("request", c.body, v)
}

func (c *call) encode(result any, err error) ([]byte, error) {
	if err != nil || result == nil || c.method == http.MethodHead {
		return nil, err
	}
	var body []byte
	if r, ok := result.(*loadResult); !ok {
		body, err = json.Marshal(result)
	} else if c.etag, c.notModified = r.etag, r.metadata == nil; !c.notModified {
		body = r.encode()
	}
	if c.compressed = len(body) >= minCompressedResponse && acceptsGzip(c.r.Header); c.compressed {
		body = compressGzip(body)
	}
	return body, err
}

// respond sends the response and reports the request. It never sends Retry-After, which would make
// Java clients repeat a commit.
func (c *call) respond(w http.ResponseWriter, body []byte, err error) {
	record := &c.record
	if record.Status = http.StatusOK; err != nil {
		f := explain(err, c.isCommit())
		var content any = map[string]*failure{"error": f}
		if c.isToken() {
			content = oauthBody(f)
		}
		body, _ = json.Marshal(content) // Strings always encode.
		if record.Status, record.Code, record.Err = f.Code, f.Type, err; f.Code == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", "Bearer")
		} else if f.Code == http.StatusInternalServerError && c.ctx.Err() == nil {
			c.s.Logger.Error("Iceberg catalog request failed", "operation", record.Operation, "bucket", record.Bucket, "request", record.RequestID, "err", err)
		}
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Amz-Request-Id", record.RequestID)
	if c.etag != "" {
		w.Header()["ETag"] = []string{c.etag} // Java clients do not find the canonical spelling.
	}
	if c.compressed {
		w.Header().Set("Content-Encoding", "gzip")
	}
	switch {
	case c.notModified:
		record.Status = http.StatusNotModified
	case body == nil:
		record.Status = http.StatusNoContent
	default:
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	}
	record.FirstByte = time.Since(record.Start)
	w.WriteHeader(record.Status)
	n, _ := w.Write(body) // The client may have disconnected.
	record.BytesIn, record.BytesOut, record.Duration = int64(len(c.body)), int64(n), time.Since(record.Start)
	c.front.Observer.Observe(c.ctx, record)
}
