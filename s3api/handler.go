package s3api

import (
	"cmp"
	"context"
	"encoding/base64"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"slices"
	"strconv"
	"time"

	"github.com/gorilla/mux"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// Handler is the S3 endpoint. It is safe for concurrent use and starts no goroutine that outlives
// its request.
type Handler struct {
	Config
	table         *table
	nonS3Router   *mux.Router
	limiter       *limiter // for requests without a body
	uploadLimiter *limiter // for requests with a body; the same as limiter if there is no Budget
	// hostBucket returns the bucket of a virtual-hosted-style request, or "" for a path-style one.
	hostBucket func(host string) string
	// hostWebsite returns the bucket that is served as a website under host, or "".
	hostWebsite func(host string) string
	hostID      string
}

// New returns the endpoint's handler. It must be the server's root handler, or be behind a handler
// that does not clean paths, which rules out http.ServeMux.
func New(c Config) *Handler {
	c.Region = cmp.Or(c.Region, DefaultRegion)
	c.MaxHeaderBytes = cmp.Or(c.MaxHeaderBytes, DefaultMaxHeaderBytes)
	c.Patience = cmp.Or(c.Patience, DefaultKeepaliveInterval)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Next == nil {
		c.Next = http.NotFoundHandler()
	}
	if c.Decider == nil {
		c.Decider = auth.DeciderOf(c.Authorizer, conditionKeys...)
	}
	if c.OwnerName == nil {
		c.OwnerName = func(id string) string { return id }
	}

	h := &Handler{
		Config:      c,
		table:       newTable(slices.Concat(operations, replicaOperations)),
		hostID:      c.HostID,
		hostBucket:  HostBucketExcept(c.Domains, c.OwnHosts),
		hostWebsite: HostWebsite(c.WebsiteDomains),
	}
	if h.hostID == "" {
		h.hostID = strconv.FormatUint(rand.Uint64(), 16)
	}
	h.hostID = base64.StdEncoding.EncodeToString([]byte(h.hostID))

	h.limiter = newLimiter(&c)
	h.uploadLimiter = h.limiter
	if c.Budget != nil {
		h.uploadLimiter = newLimiter(&c)
	}
	h.nonS3Router = h.nonS3Routes()
	return h
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	to := h.route(r)
	if to.other != nil {
		to.other.ServeHTTP(w, r)
		return
	}
	// Work on a copy, because net/http inspects the type of the original request's Body to handle
	// 100-continue.
	own := *r
	h.serve(w, &own, to)
}

// call is the state of one request.
type call struct {
	h   *Handler
	w   http.ResponseWriter
	r   *http.Request
	ctx context.Context
	rec Record // the description of the request for the Observer

	// The operation and its resource.
	op        *row
	level     level
	bucket    string
	key       string
	query     query
	info      bucket.Bucket // the bucket that was authorized; unset in CreateBucket
	bucketErr error         // the error from looking up info
	view      *view         // set if the URL names a view of info
	// viewSource is the authorized source of a copy, if it is in a view.
	viewSource *source
	// trimmedSlashes holds the slashes that trimUploadsPrefix has removed from the prefix.
	trimmedSlashes string

	// Authentication and authorization.
	auth       *auth.Request
	form       *form        // set for POST uploads
	customer   *customerKey // the SSE-C key from the request, or nil
	undecided  []string     // actions that depend on the object's record or the body; see allowRead
	listDenied error        // the denial of s3:ListAllMyBuckets, if ListBuckets shows only usable buckets
	checked    *checkedCall // detects outdated settings (see access_recheck.go); nil unless Config.Freshness is set

	// Values from the request body for condition keys. They are valid once bodyRead is set.
	bodyRead        bool
	lock            object.Lock
	tags            []metadata.Field // new object tags
	bucketTags      []metadata.Field // new bucket tags
	inventoryFields []string         // the optional fields of a new inventory configuration
	constraint      string           // the region of a new bucket
	document        string           // the result of readDocument, for the audit log

	// Limits. If the handler completes the authorization, the request counts against its rate
	// limits only afterward, and only if it was allowed; see settleRateLimits.
	usage     usage    // the request's concurrency slot and buffered bodies
	throttle  Throttle // the request's rate limits, or nil
	uncharged bool     // whether the request has yet to be counted against its rate limits
	granted   bool     // whether an action has been authorized since uncharged was set

	// The response.
	headerSent   bool       // whether the response header has been sent
	keepalive    *keepalive // the keepalive of a long operation whose response has started, or nil
	errorPageErr *failure   // the error from reading the website's error document
}

// serve handles one request and reports it to the Observer.
func (h *Handler) serve(w http.ResponseWriter, r *http.Request, to route) {
	c := newCall(h, w, r, to.level)
	client := h.Proxies.Client(r)
	c.rec = Record{
		RequestID:    requestID(),
		Method:       r.Method,
		Start:        h.Now(),
		RemoteAddr:   r.RemoteAddr,
		Host:         r.Host,
		UserAgent:    r.UserAgent(),
		TLS:          r.TLS != nil,
		ClientAddr:   client.Addr,
		ClientHidden: client.Hidden,
		HTTPS:        client.HTTPS,
		ObjectSize:   -1,
	}

	complete := c.runRecovering(to)
	c.rec.Duration = h.Now().Sub(c.rec.Start)
	if h.Observer != nil {
		c.observe()
	}
	if !complete {
		// Abort the connection, so that the client cannot mistake a partial response for a complete
		// one.
		panic(http.ErrAbortHandler)
	}
}

// runRecovering is like run, but converts a panic into an InternalError response.
func (c *call) runRecovering(to route) (complete bool) {
	defer func() {
		v := recover()
		if v == nil {
			return
		}
		c.h.Logger.Error("handler panicked",
			"request", c.rec.RequestID, "operation", c.rec.Operation, "panic", v, "stack", string(debug.Stack()))
		c.rec.Err = errs.E("s3api."+c.rec.Operation, errs.Internal, "panic")
		if !c.headerSent {
			c.writeError(fail("InternalError", ""))
			complete = true
		}
	}()
	return c.run(to)
}

// run handles the request and writes the response. It returns false if the connection must be
// aborted.
func (c *call) run(to route) bool {
	defer c.usage.releaseBodies()
	resp, err := c.process(to)
	if err == nil {
		err = c.usage.reserveResponse(resp)
	}
	c.settleRateLimits(err)

	if err != nil {
		f := c.h.explain(c, err)
		c.audit(nil, f)
		c.writeError(f)
		return true
	}
	c.audit(resp, nil)
	return c.write(resp)
}

// process runs the steps of a request: limits, matching, authentication, bucket lookup,
// authorization, validation and the handler. The body is not read until the caller is authorized.
func (c *call) process(to route) (*response, error) {
	h := c.h
	if err := c.checkQuerySize(); err != nil {
		return nil, err
	}
	if err := c.parseAddress(to); err != nil {
		return nil, err
	}
	// Replication requests may have larger headers. Look up their extra bytes only if the normal
	// limit is exceeded.
	if n := headerBytes(c.r.Header); n > h.MaxHeaderBytes && n > h.MaxHeaderBytes+c.replicaHeaderBytes() {
		return nil, fail("RequestHeaderSectionTooLarge", "").with("MaxSizeAllowed", strconv.Itoa(h.MaxHeaderBytes))
	}
	if err := c.matchOperation(); err != nil {
		return nil, err
	}

	c.dropForeignAuthorization()
	release, err := c.admit()
	if err != nil {
		return nil, err
	}
	c.ctx = c.usage.begin(c, release)
	defer c.usage.releaseSlot()

	if c.checked != nil {
		return c.checked.dispatchChecked()
	}
	return c.dispatch()
}

// dispatch runs the steps of process that follow authentication, and calls the operation's handler.
func (c *call) dispatch() (*response, error) {
	h := c.h
	if c.level != levelService && c.op.name != "CreateBucket" {
		c.info, c.view, c.bucketErr = c.findBucketOrView(c.bucket)
		if c.bucketErr == nil { // The request may have prefixed the name with an account.
			c.bucket = c.info.Name
			c.rec.Bucket = c.info.Name
		}
	}
	if c.view != nil {
		if err := c.checkViewRequest(); err != nil {
			return nil, err
		}
	}

	if c.op.method == http.MethodOptions || c.level == levelWebsite {
		// A CORS preflight changes nothing, and the website handler does its own authorization.
		if c.level == levelWebsite {
			if err := c.applyRateLimits(false); err != nil {
				return nil, err
			}
		}
		return c.op.handler(h, c)
	}
	if c.bucketErr != nil {
		return nil, c.explainHost(c.bucketErr)
	}

	if err := c.trimLeadingSlashes(); err != nil {
		return nil, err
	}
	if err := c.allowViewSource(); err != nil {
		return nil, err
	}
	if err := c.authorizeOperation(); err != nil {
		return nil, err
	}
	if c.op.action == "" && c.untrusted() {
		// An operation without an action, such as DeleteObjects, is authorized by its handler. For
		// an untrusted caller, every key in the body would be denied, so do not read the body.
		return nil, fail("AccessDenied", "")
	}
	fullyAuthorized := c.op.action != "" && len(c.undecided) == 0 && c.listDenied == nil
	if err := c.applyRateLimits(fullyAuthorized); err != nil {
		return nil, err
	}

	if err := c.checkCommonHeaders(); err != nil {
		return nil, err
	}
	if c.op.handler == nil {
		return nil, fail("NotImplemented", "This operation is not implemented.").with("Operation", c.op.name)
	}
	if err := c.acceptForceDelete(); err != nil {
		return nil, err
	}
	if err := c.op.check(c.query, c.r.Header); err != nil {
		return nil, err
	}

	defer c.stopKeepalive()
	c.attachEventContext()
	return c.op.handler(h, c)
}

// admit authenticates the request and acquires a concurrency slot. An anonymous request gets an
// untrusted slot, unless its bucket is known to allow anonymous access.
func (c *call) admit() (release func(), err error) {
	slots := c.h.limiter
	if c.r.ContentLength != 0 {
		slots = c.h.uploadLimiter
	}
	if c.op.identify != nil {
		return c.admitUnsigned(slots)
	}

	c.r.Body = &countingBody{ReadCloser: c.r.Body, n: &c.rec.BytesIn}
	if err := c.authenticate(); err != nil {
		return nil, err
	}
	if err := c.checkAnonymous(); err != nil {
		return nil, err
	}
	if err := c.checkAddress(); err != nil {
		return nil, err
	}
	if c.auth.ObjectOnly && !objectOnly[c.op.name] {
		return nil, fail("InvalidRequest",
			"Signature Version 2 presigned URLs are accepted only for reading and writing objects. Please use AWS4-HMAC-SHA256.")
	}

	untrusted := c.untrusted()
	if untrusted {
		c.ctx = httpfront.WithUntrustedClient(c.ctx)
	}
	return slots.acquire(c.ctx, c.auth.Identity.AccountID, untrusted)
}

// admitUnsigned is like admit for an operation that has no signature in its headers or query, such
// as a form upload. Identifying the caller may require reading part of the body, so the request
// holds an untrusted slot until then.
func (c *call) admitUnsigned(slots *limiter) (release func(), err error) {
	release, err = slots.acquire(c.ctx, "", true)
	if err != nil {
		return nil, err
	}
	trustedCtx := c.ctx
	c.ctx = httpfront.WithUntrustedClient(c.ctx)
	c.r.Body = newPreAuthBody(c.w, &countingBody{ReadCloser: c.r.Body, n: &c.rec.BytesIn})

	err = c.op.identify(c)
	if err == nil {
		err = c.checkAnonymous()
	}
	if err != nil {
		release()
		return nil, err
	}
	if c.untrusted() {
		return release, nil
	}

	// The caller is trusted, so exchange the slot for one of its account.
	release()
	c.ctx = trustedCtx
	return slots.acquire(c.ctx, c.auth.Identity.AccountID, false)
}

// checkCommonHeaders handles the headers that apply to every operation.
func (c *call) checkCommonHeaders() error {
	const ownerHeader = "X-Amz-Expected-Bucket-Owner"
	if want := c.r.Header.Get(ownerHeader); want != "" && !isAccountID(want) && !c.h.minioMode() {
		return fail("InvalidBucketOwnerAWSAccountID",
			"The value of the expected bucket owner parameter must be an AWS Account ID... ["+want+"]")
	}
	if c.level != levelService && c.op.name != "CreateBucket" {
		if err := c.checkExpectedOwner(ownerHeader, &c.info); err != nil {
			return err
		}
	}

	// Requester Pays is not supported, so a valid header has no effect. AWS does the same for
	// buckets whose owner pays.
	if v := c.r.Header.Get("X-Amz-Request-Payer"); v != "" && v != "requester" {
		return invalid("x-amz-request-payer", v, "Invalid request payer value")
	}
	return nil
}

// headerBytes returns the size of a request's headers on the wire, excluding the Host line.
func headerBytes(h http.Header) int {
	n := 0
	for name, values := range h {
		for _, v := range values {
			n += len(name) + len(v) + 4
		}
	}
	return n
}
