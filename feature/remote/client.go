package remote

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/xml"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/s3api"
)

const (
	op = "remote"

	// MaxConcurrency is the largest number of concurrent requests for which a Client keeps connections.
	MaxConcurrency = 256

	stallTimeout = 2 * time.Minute // longest wait for the next byte of a response
	maxDocument  = 4 << 20         // bytes of an XML or JSON response

	defaultRegion = "us-east-1"
	emptySHA256   = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
)

// Config describes how to reach a remote.
type Config struct {
	URL         string // scheme and host
	Region      string // if empty, the region of each bucket is looked up
	Credentials auth.Credentials
	CA          string // PEM certificates; if empty, the system's CAs are trusted
	Proxy       string // in the syntax of HTTPS_PROXY; if empty, connections are direct
	Addressing  string // "", "path" or "virtual"

	dial outbound.DialFunc // replaced in tests
}

// Client sends requests to a remote. It is safe for concurrent use. Errors have the kind errs.Unavailable
// if a retry may succeed; the Client has then already retried several times.
//
// It uses only the signer and URL rules of minio-go, whose client rejects valid keys and headers (such as
// "Expires: 0"), misreads some listings, and does not return bucket configurations verbatim.
type Client struct {
	Config
	// HTTP sends requests to the remote. It neither follows redirects nor decompresses responses.
	HTTP *http.Client
	// OutageTimeout is how long a request waits for a remote that is offline or rejects the credentials.
	// If it is not zero, the client also slows down while the remote is throttling. Set it before first use.
	OutageTimeout time.Duration
	// OnOutage, if set, is called with the cause while a request waits for the remote, and with nil
	// when the remote is back. Set it before first use.
	OnOutage func(cause error)
	// AssumeUnversioned makes a bucket count as unversioned if the credentials may not read its versioning
	// state. Set it before first use, and never for an import.
	AssumeUnversioned bool

	endpoint      *url.URL
	learnedRegion atomic.Value // a string; the region that the remote has asked for
	pacer         retry.Pacer
	lastAccepted  atomic.Pointer[time.Time] // the time of the last response that was not throttled
	renewed       func() auth.Credentials   // if nil, the credentials never change
}

// NewClient returns a client. It sends no request.
func NewClient(c Config) (*Client, error) {
	u, err := c.parseEndpoint()
	if err != nil {
		return nil, err
	}
	options := outbound.Options{Dial: c.dial, IdleConnections: MaxConcurrency, HTTP1: true, StallTimeout: stallTimeout}
	if c.CA != "" {
		options.TLS = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
		if !options.TLS.RootCAs.AppendCertsFromPEM([]byte(c.CA)) {
			return nil, errs.E(op, errs.Invalid, "the CA file of the remote contains no certificate")
		}
	}
	if c.Proxy != "" {
		proxy, err := parseProxy(c.Proxy)
		if err != nil {
			return nil, err
		}
		options.Proxy = http.ProxyURL(proxy)
	}
	transport := outbound.NewTransport(options)
	transport.DisableCompression = true
	transport.ReadBufferSize = 32 << 10
	client := &http.Client{Transport: &watchedTransport{Transport: transport}, CheckRedirect: outbound.NoRedirects}
	return &Client{Config: c, HTTP: client, endpoint: u, pacer: retry.Pacer{MinRate: minRate}}, nil
}

// CurrentCredentials returns the credentials for the next request. They differ from Config.Credentials
// if an operator has renewed them since Remotes.Connect.
func (c *Client) CurrentCredentials() auth.Credentials {
	if c.renewed != nil {
		return c.renewed()
	}
	return c.Credentials
}

// Close closes the idle connections.
func (c *Client) Close() { c.HTTP.CloseIdleConnections() }

// ResponseError is an error response of the remote.
type ResponseError struct {
	Status  int         `xml:"-"`
	Header  http.Header `xml:"-"`
	Code    string      // empty if the response has no S3 error document, as after HEAD
	Message string
	Region  string // the bucket's region, if the request was signed for another one

	head bool // the request was HEAD
	page bool // the body is not an S3 document, so it may come from a proxy
}

// Error returns the status, code and message on one line.
func (e *ResponseError) Error() string {
	text := "the remote responded with " + cmp.Or(e.Code, http.StatusText(e.Status), "an invalid status")
	switch {
	case e.Region != "":
		text += ": it requires the region " + e.Region + "; define a remote for that region with `ostraka admin remote set --remote-region " + e.Region + "`"
	case e.Status == http.StatusProxyAuthRequired:
		text = "the proxy of the remote requires a valid user name and password"
	case e.Message != "":
		text += ": " + e.Message
	case e.page:
		text += ", in a page that may come from a proxy"
	}
	const maxText = 400
	text = strings.Join(strings.Fields(text), " ")
	return strings.ToValidUTF8(text[:min(len(text), maxText)], "")
}

// Is reports whether target is admin.ErrRemoteDenied and the remote has denied access.
func (e *ResponseError) Is(target error) bool {
	return target == admin.ErrRemoteDenied && e.deniesAccess()
}

func (e *ResponseError) deniesAccess() bool {
	return e.Status == http.StatusForbidden || e.Status == http.StatusUnauthorized
}

// withKind returns e as an error of the kind that its status implies.
func (e *ResponseError) withKind() error {
	kind := errs.Invalid
	switch {
	case e.Status == http.StatusNotFound:
		kind = errs.NotFound
	case e.deniesAccess():
		kind = errs.Denied
	case e.Status == http.StatusNotImplemented, e.Status == http.StatusMethodNotAllowed:
		kind = errs.Unsupported
	case e.Status >= http.StatusInternalServerError, e.asksToSlowDown(), e.Status == http.StatusRequestTimeout, e.Status == http.StatusProxyAuthRequired:
		kind = errs.Unavailable
	}
	return &errs.Error{Op: op, Kind: kind, Msg: e.Error(), Err: e}
}

// asOutage returns e as an error of the kind Unavailable.
func (e *ResponseError) asOutage() error {
	return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: e.Error(), Err: e}
}

// responseOf returns the error response in err's chain, or an empty one.
func responseOf(err error) *ResponseError {
	if e, ok := errors.AsType[*ResponseError](err); ok {
		return e
	}
	return &ResponseError{}
}

// classify converts an error of net/http.
func classify(err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errs.E(op, errs.Unavailable, notTrusted+" ("+e.Err.Error()+"): specify its CA with --remote-ca")
	}
	return errs.E(op, errs.Unavailable, requestFailed+": "+outbound.Cause(err).Error())
}

// request is a GET or HEAD request.
type request struct {
	method string // if empty, GET
	url    string // without the query
	region string
	query  url.Values
	header http.Header
	object bool // the response may contain the data of an object
}

// sendOnce signs and sends a request. It returns an error unless the status is 2xx.
func (c *Client) sendOnce(ctx context.Context, r request) (*http.Response, error) {
	if r.object && (len(r.query) == 0 || len(r.query) == 1 && r.query.Has("versionId")) {
		return c.sendForStoredBytes(ctx, r)
	}
	if len(r.query) > 0 {
		r.url += "?" + s3utils.QueryEncode(r.query)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, r.url, http.NoBody)
	if err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	maps.Copy(req.Header, r.header)
	req.Header.Set("X-Amz-Content-Sha256", emptySHA256)
	var permit retry.Permit
	if c.OutageTimeout > 0 {
		if permit, err = c.pacer.Wait(ctx); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}

	keys := c.CurrentCredentials()
	resp, err := c.roundTrip(signer.SignV4(*req, keys.AccessKeyID, keys.Secret, keys.SessionToken, r.region))
	if e := responseOf(err); err == nil || e.Status != 0 {
		throttled := e.asksToSlowDown()
		c.pacer.Observe(permit, throttled)
		if !throttled {
			c.lastAccepted.Store(new(time.Now()))
		}
	}
	return resp, err
}

// roundTrip sends a signed request. It returns an error unless the status is 2xx.
func (c *Client) roundTrip(req *http.Request) (*http.Response, error) {
	req.Header.Set("User-Agent", s3api.RemoteUserAgent) // Signatures do not cover this header.
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return nil, classify(err)
	}
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}
	defer resp.Body.Close()
	failure := &ResponseError{Status: resp.StatusCode, Header: resp.Header, head: req.Method == http.MethodHead}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10)) // The status suffices.
	_ = xml.Unmarshal(body, failure)
	failure.page = isPage(body)
	failure.Region = otherRegion(req, failure)
	return nil, failure.withKind()
}

// fetch sends a request, with retries, and returns the whole response.
func (c *Client) fetch(ctx context.Context, r request) (header http.Header, body []byte, err error) {
	err = c.Retry(ctx, func() error {
		resp, err := c.sendOnce(ctx, r)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		header = resp.Header
		if body, err = io.ReadAll(io.LimitReader(resp.Body, maxDocument)); err != nil {
			return classify(err)
		}
		hasPage := isPage(body) || r.method == http.MethodHead && strings.Contains(header.Get("Content-Type"), "html")
		if r.object && hasPage && !describesObject(header) {
			return errPage
		}
		return nil
	})
	return header, body, err
}

// listBuckets requests a page of the bucket list once, and again if the remote names another region.
func (c *Client) listBuckets(ctx context.Context, query url.Values) (*http.Response, error) {
	r := request{url: c.endpoint.String() + "/", region: c.serviceRegion(), query: query}
	resp, err := c.sendOnce(ctx, r)
	if r.region = responseOf(err).Region; r.region == "" || c.fixedRegion() != "" {
		return resp, err
	}
	c.learnedRegion.Store(r.region)
	return c.sendOnce(ctx, r)
}

// ping requests the bucket list, and returns the response's header. A proxy's page counts as an outage.
func (c *Client) ping(ctx context.Context) (http.Header, error) {
	resp, err := c.listBuckets(ctx, url.Values{"max-buckets": {"1"}})
	if e := responseOf(err); e.page && e.Status != http.StatusNotImplemented {
		return nil, e.asOutage()
	} else if err != nil {
		return e.Header, err
	}
	defer resp.Body.Close()
	start, err := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
	if err == nil && isPage(start) {
		return nil, errPage
	}
	return resp.Header, classify(err)
}

// checkCredentials returns an error unless the remote is an S3 endpoint that accepts the credentials.
// They need no permission.
func (c *Client) checkCredentials(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*outbound.ConnectTimeout)
	defer cancel()
	_, err := c.Buckets(ctx)
	e := responseOf(err)
	if err == nil || e.Code == "AccessDenied" {
		return nil
	}
	text := "cannot use the remote: " + strings.TrimSuffix(errs.Public(err), ".")
	switch {
	case e.Region != "" || e.asksToSlowDown():
	case e.Code == "AuthorizationHeaderMalformed":
		text += "; specify its region with --remote-region"
	case c.Proxy != "":
		text += "; check the proxy, the URL of the remote's S3 API and the credentials"
	default:
		text += "; check the URL of its S3 API and the credentials"
	}
	return errs.E(op, errs.Precondition, text)
}

// Buckets returns the names of the remote's buckets.
func (c *Client) Buckets(ctx context.Context) (names []string, err error) {
	var list struct {
		XMLName xml.Name `xml:"ListAllMyBucketsResult"`
		Names   []string `xml:"Buckets>Bucket>Name"`
	}
	err = c.Retry(ctx, func() error {
		resp, err := c.listBuckets(ctx, nil)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		document, err := io.ReadAll(io.LimitReader(resp.Body, maxListPage))
		if err == nil && xml.Unmarshal(document, &list) != nil {
			return errs.E(op, errs.Unavailable, "the remote's response is not a list of buckets")
		}
		return classify(err)
	})
	return list.Names, err
}

// IsMinIO reports whether the remote is a MinIO server.
func (c *Client) IsMinIO(ctx context.Context) (is bool, err error) {
	err = c.Retry(ctx, func() error {
		header, err := c.ping(ctx)
		if errs.Is(err, errs.Unavailable) {
			return err
		}
		if is = strings.HasPrefix(header.Get("Server"), "MinIO"); is || s3utils.IsAmazonEndpoint(*c.endpoint) {
			return nil
		}
		// A reverse proxy may have replaced the Server header. Only MinIO reports a write quorum.
		resp, err := c.sendOnce(ctx, request{url: c.URL + "/minio/health/cluster", region: defaultRegion})
		if responseOf(err).asksToSlowDown() {
			return err
		}
		if header = responseOf(err).Header; err == nil {
			header = resp.Header
			resp.Body.Close()
		}
		is = header.Get("X-Minio-Write-Quorum") != ""
		return nil
	})
	return is, err
}

// The starts of the messages whose remainders can contain the remote's host name or address.
const (
	requestFailed = "the request to the remote failed"
	notTrusted    = "the certificate of the remote is not trusted"
)

// WithoutAddress shortens an error message for users who may not know the addresses of remotes.
func WithoutAddress(message string) string {
	for _, start := range []string{requestFailed, notTrusted} {
		if before, _, found := strings.Cut(message, start); found {
			message = before + start
		}
	}
	return message
}
