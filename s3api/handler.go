package s3api

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/url"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gorilla/mux"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/internal/origin"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/compress"
	"github.com/ostraka/ostraka/object/sse"
)

// Defaults of Config.
const (
	DefaultRegion         = "us-east-1"
	DefaultMaxHeaderBytes = 8 << 10 // as on AWS; user metadata has its own limit
	serverName            = "Ostraka"
)

// Config configures a Handler.
type Config struct {
	Store    Store
	Verifier Verifier
	// Decider authorizes requests. If it is nil, Authorizer is used.
	Decider auth.Decider
	// Authorizer authorizes requests from precomputed conditions.
	Authorizer Authorizer
	// Domains lists the domains for virtual-hosted-style requests (bucket.domain). Requests to
	// other hosts are path-style.
	Domains []string
	// WebsiteDomains lists the domains under which buckets are served as websites (bucket.domain).
	// A request to the domain itself is served from the bucket with that name.
	WebsiteDomains []string
	// OwnHosts lists names of the endpoint itself, with or without a port. Requests to them are
	// path-style even if the name looks like bucket.domain.
	OwnHosts []string
	// Region is the endpoint's region. It defaults to DefaultRegion.
	Region string
	// AnyRegion allows creating buckets with any region name and stores that name, because clients
	// of single-site servers often use arbitrary regions. Otherwise, a LocationConstraint must
	// equal Region.
	AnyRegion bool
	// Proxies lists the proxies that are trusted to report the client's address and protocol.
	Proxies origin.Proxies
	// Schemes maps each lowercase host name under which a proxy publishes the server to "http" or
	// "https". The scheme is used to build URLs in responses.
	Schemes map[string]string
	// Next handles paths under /-/, which is never a bucket. If it is nil, they return 404.
	Next http.Handler
	// Query, if set, handles the IAM and STS APIs at the root path, and account-level S3 Control
	// requests.
	Query http.Handler
	// Policies, if set, converts bucket policies between the clients' form and the stored one.
	Policies PolicyDialect
	// OwnerName returns an account's display name. If it is nil, the canonical ID is used.
	OwnerName func(id string) string
	// Accounts resolves the principals in policies and ACLs. If it is nil, only the bucket owner
	// and the caller are known.
	Accounts Accounts
	// OpenBuckets creates buckets with ACLs enabled and Block Public Access off, as AWS did until
	// 2023. It also enables behaviors of other object stores; see openbuckets.go.
	OpenBuckets bool
	// MinIO, if set, reports whether the cluster is in MinIO compatibility mode, which includes
	// OpenBuckets; see minio.go.
	MinIO func() bool
	// IgnoreLeadingSlash, if set, reports whether slashes at the start of a key are removed; see
	// leadingslash.go.
	IgnoreLeadingSlash func() bool
	// DefaultOrigins, if set, returns the patterns of the origins that buckets without CORS rules
	// allow; see corsdefault.go.
	DefaultOrigins func() []string
	// Space, if set, returns the storage space of a bucket as the account with the given canonical
	// ID may see it, or zero if there is nothing to show. It enables Veeam's SOSAPI; see sosapi.go.
	Space func(ctx context.Context, b bucket.Bucket, account string) (object.Space, error)
	// Encryption encrypts and decrypts objects. If it is nil, requests that need it are rejected.
	Encryption *sse.KeyManager
	// Compression, if set, compresses unencrypted objects in buckets that have compression enabled.
	Compression *compress.Compressor
	// QuickETags skips computing MD5 for single-part uploads. Their ETag is <32 hex>-1, from a
	// faster hash of the content.
	QuickETags bool
	// EncryptBuckets enables SSE-S3 by default for new buckets, as AWS has done since 2023.
	EncryptBuckets bool
	// Targets provides the event notification targets. If it is nil, notifications cannot be
	// configured.
	Targets Targets
	// Replication checks the destinations of replication rules. If it is nil, rules cannot be set.
	Replication ReplicationChecker
	// Changes provides the changes for listeners. If it is nil, listening is not implemented.
	Changes ChangeFeed
	// Features reports the features that the cluster supports. If nil, it supports all of them.
	Features upgrade.Gate
	// Freshness, if set, is used to make sure that no request acts on outdated settings. A cluster
	// needs it; see recheck.go.
	Freshness freshness.Source
	// Observer, if set, is called for every request.
	Observer Observer
	// ObserveTouched makes each Record list the additional objects that the request affected (see
	// Record.Touched). For DeleteObjects there can be up to 1000.
	ObserveTouched bool
	// Audit, if set, receives an entry for each request to create, delete or configure a bucket.
	Audit *audit.Log
	// Logger, if set, logs server errors.
	Logger *slog.Logger
	// MaxRequests limits the number of concurrent requests; excess requests wait and then fail with
	// SlowDown. Zero means no limit. Anonymous requests to non-public buckets have a separate limit
	// of one sixteenth of it.
	MaxRequests int
	// Budget, if set, limits buffered bodies, and should be the budget of Store. Requests with a
	// body then have MaxRequests slots of their own, and a large transfer gives up its slot.
	Budget *budget.Budget
	// RateLimits, if set, limits the requests and bytes per second of accounts, users and buckets.
	RateLimits RateLimits
	// Relieve, if set, is called when MaxRequests is reached. It may abort a request that is only
	// waiting for its client.
	Relieve func() bool
	// Public reports whether a bucket's policy may allow anonymous requests. If it is nil, no
	// bucket is treated as public.
	Public func(bucket string) bool
	// MaxHeaderBytes limits the size of a request's headers. It defaults to DefaultMaxHeaderBytes.
	MaxHeaderBytes int
	// Patience is how long a copy or multipart completion runs before its response starts, and the
	// keepalive interval after that. It defaults to DefaultKeepaliveInterval.
	Patience time.Duration
	// Now returns the current time. It defaults to time.Now.
	Now func() time.Time
	// HostID identifies this process in x-amz-id-2. It defaults to a random value.
	HostID string
	// StoreID identifies the cluster, so that it can detect replication of a bucket to itself.
	StoreID string
}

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

	// Authentication and authorization.
	auth       *auth.Request
	form       *form        // set for POST uploads
	customer   *customerKey // the SSE-C key from the request, or nil
	undecided  []string     // actions that depend on the object's record or the body; see allowRead
	listDenied error        // the denial of s3:ListAllMyBuckets, if ListBuckets shows only usable buckets
	checked    *checkedCall // nil unless Config.Freshness is set

	// Values from the request body for condition keys. They are valid once bodyRead is set.
	bodyRead        bool
	lock            object.Lock
	tags            []metadata.Field // new object tags
	bucketTags      []metadata.Field // new bucket tags
	inventoryFields []string         // the optional fields of a new inventory configuration
	constraint      string           // the region of a new bucket
	document        string           // the result of readDocument, for the audit log

	// Limits.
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
		RequestID:  requestID(),
		Method:     r.Method,
		Start:      h.Now(),
		RemoteAddr: r.RemoteAddr,
		Host:       r.Host,
		UserAgent:  r.UserAgent(),
		TLS:        r.TLS != nil,
		ClientAddr: client.Addr,
		HTTPS:      client.HTTPS,
		ObjectSize: -1,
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
		c.info, c.bucketErr = c.findBucket(c.bucket)
		if c.bucketErr == nil { // The request may have prefixed the name with an account.
			c.bucket = c.info.Name
			c.rec.Bucket = c.info.Name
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
	if err := c.authorizeOperation(); err != nil {
		return nil, err
	}
	if c.op.action == "" && c.untrusted() {
		// The operation is DeleteObjects, which authorizes each key. Every key listed in the body
		// would be denied, so do not read it.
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

// admit authenticates the request and acquires a concurrency slot.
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

// parseAddress decodes the bucket name, object key and query parameters from the request's URL.
func (c *call) parseAddress(to route) (err error) {
	c.level = to.level
	if c.level == levelTags {
		return c.addressResource(to.key)
	}

	c.bucket, err = url.PathUnescape(to.bucket)
	if err != nil || !utf8.ValidString(c.bucket) {
		return fail("InvalidURI", "")
	}
	c.key, err = url.PathUnescape(to.key)
	if err != nil || !utf8.ValidString(c.key) {
		return fail("InvalidURI", "")
	}
	c.rec.Bucket = c.bucket
	c.rec.Key = c.key

	c.query, err = parseQuery(c.r.URL.RawQuery)
	if err != nil {
		return err
	}
	c.rec.VersionID = c.query.get("versionId")

	if len(c.key) > object.MaxKeyLen {
		return fail("KeyTooLongError", "").
			with("Size", strconv.Itoa(len(c.key))).
			with("MaxSizeAllowed", strconv.Itoa(object.MaxKeyLen))
	}
	if c.level != levelService && c.bucket == "" {
		return fail("InvalidBucketName", "").with("BucketName", "")
	}
	return nil
}

// matchOperation finds the request's operation.
func (c *call) matchOperation() error {
	c.op = c.h.table.find(c.r.Method, c.level, c.query, c.r.Header)
	if c.op == nil {
		resourceTypes := [...]string{"SERVICE", "BUCKET", "OBJECT", "TAGGING", "OBJECT"} // by level
		return fail("MethodNotAllowed", "").
			with("Method", c.r.Method).
			with("ResourceType", resourceTypes[c.level]).
			header("Allow", c.h.table.allowed(c.level))
	}
	c.rec.Operation = c.op.name
	return nil
}

// checkAddress rejects a request whose x-id parameter names an object operation while its URL names
// a bucket, or the reverse. This happens when a client sends a virtual-hosted-style request under a
// domain that is not configured. Without the check, the object key would be mistaken for a bucket
// name.
func (c *call) checkAddress() error {
	operation := c.query.get("x-id")
	expected, known := c.h.table.levels[operation]
	if !known || expected == c.level {
		return nil
	}
	resource := [...]string{"service", "bucket", "object", "resource", "page"}[expected]
	return fail("InvalidRequest", "The request URL does not specify the "+resource+" for the operation "+operation+". "+hostText)
}

const hostText = "Virtual-hosted-style requests work only under domains configured with --domain; otherwise, put the bucket name in the path."

// explainHost adds a hint to NoSuchBucket if the host name starts with an existing bucket but is
// not under a configured domain.
func (c *call) explainHost(err error) error {
	if !errors.Is(err, object.ErrNoSuchBucket) || c.h.hostBucket(c.auth.Host) != "" {
		return err
	}
	name, rest, _ := strings.Cut(c.auth.Host, ".")
	if rest == "" || !object.WellFormedBucketName(name) || name[0] >= '0' && name[0] <= '9' {
		return err // A name that starts with a digit is probably part of an IP address.
	}
	if _, e := c.h.Store.HeadBucket(c.ctx, name); e != nil {
		return err
	}
	return fail("NoSuchBucket", codes["NoSuchBucket"].message+". "+hostText).with("BucketName", c.bucket).because(err)
}

// checkCommonHeaders handles the headers that apply to every operation.
func (c *call) checkCommonHeaders() error {
	want := c.r.Header.Get("X-Amz-Expected-Bucket-Owner")
	if want != "" && !isAccountID(want) {
		return fail("InvalidBucketOwnerAWSAccountID",
			"The value of the expected bucket owner parameter must be an AWS Account ID... ["+want+"]")
	}
	if want != "" && c.level != levelService && c.op.name != "CreateBucket" && !c.isOwner(want, &c.info) {
		return fail("AccessDenied", "")
	}

	// Requester Pays is not supported, so a valid header has no effect. AWS does the same for
	// buckets whose owner pays.
	if v := c.r.Header.Get("X-Amz-Request-Payer"); v != "" && v != "requester" {
		return invalid("x-amz-request-payer", v, "Invalid request payer value")
	}
	return nil
}

// minStreamedSize is the minimum body size at which a response asks proxies to stream the body
// instead of buffering it.
const minStreamedSize = 1 << 20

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

// countingBody counts the bytes read from a request's body. It is not safe for concurrent use.
type countingBody struct {
	io.ReadCloser
	n *int64
}

func (b *countingBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	*b.n += int64(n)
	return n, err
}

// readDocument reads the whole request body, up to limit bytes, and verifies its checksums.
func (c *call) readDocument(limit int64) (string, error) {
	want, err := c.digests()
	if err != nil {
		return "", err
	}
	body, err := c.readBody(limit)
	if err != nil {
		return "", err
	}
	c.document = body
	return body, want.verifyBytes(c, []byte(body))
}

// readBody is like readDocument, but ignores the checksum headers. CompleteMultipartUpload needs
// this, because its checksum headers describe the object and not the request body.
func (c *call) readBody(limit int64) (string, error) {
	size := c.auth.DecodedLength
	if size > limit {
		return "", fail("MaxMessageLengthExceeded", "").with("MaxMessageLengthBytes", strconv.FormatInt(limit, 10))
	}
	body, err := c.usage.readAll(c.auth.Body, size, limit)
	if err != nil {
		return "", err
	}
	if int64(len(body)) > limit {
		return "", fail("MaxMessageLengthExceeded", "").with("MaxMessageLengthBytes", strconv.FormatInt(limit, 10))
	}
	if size >= 0 && int64(len(body)) != size {
		return "", fail("IncompleteBody", "")
	}
	return string(body), nil
}
