package api

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/origin"
	"github.com/ostraka/ostraka/internal/share"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/policy"
)

// maxRequests is the maximum number of concurrent requests of the tenants, and of the operator, each
// with a form of up to 1 MiB.
const maxRequests = 64

// Verifier verifies a request's signature for a service. *auth.Verifier implements it.
type Verifier interface {
	VerifyService(r *http.Request, service string) (*auth.Request, error)
}

// Config configures a Handler.
type Config struct {
	Store    *iam.Store
	Verifier Verifier
	Decider  auth.Decider
	// Refresh updates the store with every change that was acknowledged before the call.
	Refresh func(ctx context.Context) error
	Proxies origin.Proxies
	Tokens  Tokens
	SignIns SignIns // nil if no LDAP directory is configured
	// OpenAccounts accepts Ceph-style role, provider and principal ARNs without an account ID. See
	// openaccounts.go.
	OpenAccounts bool
	// MinIO, if set, reports whether the cluster is in MinIO compatibility mode, which includes
	// OpenAccounts. See roleless.go.
	MinIO func() bool
	// TranslateSessionPolicy returns the session policies that have the meaning of one on MinIO. It
	// is required if MinIO is set.
	TranslateSessionPolicy func(text string) ([]string, error)
	// StandsForMinIORoot, if set, reports whether a user of an account exists only to own the service
	// accounts of MinIO's root user.
	StandsForMinIORoot func(account string, u *iam.User) bool
	// Features reports what the cluster supports. If nil, it supports everything.
	Features upgrade.Gate
	// Region is the value of aws:RequestedRegion in STS and S3 Control requests.
	Region string
	// Bucket, if set, looks up a bucket, so that the policy simulator knows which buckets are closed.
	Bucket func(name string) (bucket.Bucket, bool)
	// Founded, if set, returns the creation time of the deployment and its operator account.
	Founded func() time.Time
	// Secrets provides the secrets of access keys. If nil, console sessions are unavailable.
	Secrets auth.SessionKeySource
	// Audit, if set, receives an entry for each change, issued session and failed sign-in.
	Audit  *audit.Log
	Now    func() time.Time // defaults to time.Now
	Logger *slog.Logger     // if nil, logs are discarded
}

// Handler serves IAM and STS requests. It is safe for concurrent use.
type Handler struct {
	Config
	slots       *share.Slots
	signInSlots *share.Slots // limits sign-ins, which can wait for an identity provider or directory
	signed      *forms
	unsigned    *forms

	longPolicies bool // accept managed policies of the kind policy.Long
}

// New returns a handler.
func New(c Config) *Handler {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Handler{Config: c, slots: share.New(requestLimits), signInSlots: share.New(signInLimits),
		signed: &forms{most: maxRequests}, unsigned: &forms{most: maxRequests / 4}}
}

// service is the IAM or the STS service.
type service struct {
	*awsquery.Service
	operations map[string]operation
}

// operation handles a decoded request.
type operation func(c *call, request any) (result any, err error)

// withResult adapts a typed function to an operation.
func withResult[Q, R any](f func(*call, *Q) (*R, error)) operation {
	return func(c *call, request any) (any, error) {
		r, err := f(c, request.(*Q))
		if err != nil {
			return nil, err
		}
		return r, nil
	}
}

// withoutResult is like withResult, for operations without a result.
func withoutResult[Q any](f func(*call, *Q) error) operation {
	return func(c *call, request any) (any, error) { return nil, f(c, request.(*Q)) }
}

var (
	iamService = &service{iamWithKeyRotation, iamOperations}
	stsService = &service{stsWithPasswords, stsOperations}
)

// serviceOf identifies the service from the credential scope of a signed request, or the API
// version of an unsigned one.
func serviceOf(r *http.Request, form string) *service {
	if r.Header.Get("Authorization") == "" && !strings.Contains(r.URL.RawQuery, "X-Amz-Credential") {
		if strings.Contains(form, "Version="+iamapi.Service.Version) {
			return iamService
		}
		return stsService
	}
	if strings.Contains(r.Header.Get("Authorization")+r.URL.RawQuery, "/iam/") || strings.Contains(r.URL.RawQuery, "%2Fiam%2F") {
		return iamService
	}
	return stsService
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	id := requestID()
	t := h.newTrail(r, id)
	if r.URL.Path == PublicAccessPath {
		status, body, err := h.publicAccess(w, r, t)
		h.audit(r.Context(), t, status, nil, err)
		h.write(w, id, func() (int, []byte) {
			if err == nil {
				return status, body
			}
			return controlService.Fault(toAWSError(err), id)
		})
		return
	}
	s, name, result, err := h.answer(w, r, t)
	t.service = s.Name
	if name != passwordSignIn && !t.mentionsPassword {
		markCrossOrigin(w, r, s)
	}
	h.audit(r.Context(), t, http.StatusOK, result, err)
	h.write(w, id, func() (int, []byte) {
		if err == nil {
			var body []byte
			if body, err = s.Result(name, result, id); err == nil {
				return http.StatusOK, body
			}
		}
		err = toAWSError(err)
		var told *awsquery.Error
		if !errors.As(err, &told) || told.Status >= http.StatusInternalServerError {
			h.Logger.Error("IAM request failed", "request", id, "operation", name, "err", err)
		}
		return s.Fault(err, id)
	})
}

// passwordSignIn is the console's sign-in. Like IAM, it is not for pages from other origins.
const passwordSignIn = "GetSessionTokenByPassword"

// markCrossOrigin sets Vary: Origin on a response of STS, which pages from other origins may read. The S3
// endpoint then adds the CORS headers if it allows the origin.
func markCrossOrigin(w http.ResponseWriter, r *http.Request, s *service) {
	if r.Header.Get("Origin") != "" && s == stsService {
		w.Header().Set("Vary", "Origin")
	}
}

func (h *Handler) write(w http.ResponseWriter, id string, answer func() (int, []byte)) {
	status, body := answer()
	w.Header().Set("Content-Type", awsquery.ContentType)
	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	w.Header().Set("X-Amzn-Requestid", id)
	w.WriteHeader(status)
	_, _ = w.Write(body) // The client may have disconnected.
}

// read reads a request's body. It is called before the request acquires a slot.
func (h *Handler) read(w http.ResponseWriter, signed *auth.Request, limit int64) ([]byte, error) {
	if signed.Identity.Anonymous {
		return h.unsigned.read(w, signed.Body, limit)
	}
	return h.signed.read(w, signed.Body, limit)
}

// answer verifies, decodes and executes a request.
func (h *Handler) answer(w http.ResponseWriter, r *http.Request, t *trail) (s *service, name string, result any, err error) {
	s = serviceOf(r, "")
	signed, err := h.Verifier.VerifyService(r, s.Name)
	if err != nil {
		return s, "", nil, err
	}
	t.signedBy(&signed.Identity)
	form := r.URL.RawQuery
	if r.Method == http.MethodPost {
		raw, err := h.read(w, signed, awsquery.MaxForm+1)
		if err != nil {
			return s, "", nil, err
		}
		if len(raw) > 0 { // Otherwise the form is in the URL, as in MinIO's examples.
			form = string(raw)
		}
	}
	t.mentionsPassword = strings.Contains(form, passwordSignIn)
	leave, err := h.takeSlot(&signed.Identity)
	if err != nil {
		return s, "", nil, err
	}
	defer leave()
	if signed.Identity.Anonymous {
		s = serviceOf(r, form)
	}
	name, request, err := h.decode(s, form, signed.Identity.Account)
	if err != nil {
		return s, name, nil, err
	}
	do := s.operations[name]
	if do == nil {
		return s, name, nil, awsquery.InvalidAction.Errorf("Could not find operation %s for version %s", name, s.Version)
	}
	t.name, t.request = name, request
	if unsignedOperations[name] {
		t.AccessKey, t.Principal = "", "" // A sign-in ignores any signature.
		if name != "AssumeRoleWithWebIdentity" {
			t.request = nil // See call.identified.
		}
		leave() // All sign-ins share the slots of anonymous callers, so they must not wait in them.
		release, err := h.takeSignInSlot(request)
		if err != nil {
			return s, name, nil, err
		}
		defer release()
	}
	if err := h.Refresh(r.Context()); err != nil {
		return s, name, nil, err
	}
	c := &call{ctx: r.Context(), h: h, r: r, service: s.Name, name: name, signed: signed, id: &signed.Identity, request: t.RequestID, trail: t}
	if signed.Identity.Anonymous && !unsignedOperations[name] {
		return s, name, nil, missingToken.Errorf("Request is missing Authentication Token")
	}
	if err := c.admit(); err != nil {
		return s, name, nil, err
	}
	c.ctx = c.charged(request)
	result, err = do(c, request)
	if err == nil && !c.asked {
		err = errs.E("api."+name, errs.Internal, "internal error: the operation skipped its authorization check")
	}
	return s, name, result, err
}

// unsignedOperations lists the operations that need no signature because their parameters
// authenticate the caller.
var unsignedOperations = map[string]bool{"AssumeRoleWithWebIdentity": true, "AssumeRoleWithLDAPIdentity": true, "AssumeRoleWithSAML": true, "GetSessionTokenByPassword": true}

// Error kinds that are not in the service models.
// https://docs.aws.amazon.com/IAM/latest/APIReference/CommonErrors.html
var (
	missingToken  = awsquery.Kind{Code: "MissingAuthenticationToken", Status: http.StatusForbidden}
	invalidToken  = awsquery.Kind{Code: "InvalidClientTokenId", Status: http.StatusForbidden}
	expiredToken  = awsquery.Kind{Code: "ExpiredToken", Status: http.StatusForbidden}
	badSignature  = awsquery.Kind{Code: "SignatureDoesNotMatch", Status: http.StatusForbidden}
	incomplete    = awsquery.Kind{Code: "IncompleteSignature", Status: http.StatusBadRequest}
	unavailable   = awsquery.Kind{Code: "ServiceUnavailable", Status: http.StatusServiceUnavailable}
	unsupported   = awsquery.Kind{Code: "OperationNotSupported", Status: http.StatusBadRequest}
	errThrottling = awsquery.Kind{Code: "Throttling", Status: http.StatusBadRequest}
	throttled     = errThrottling.Errorf("Rate exceeded")
)

// toAWSError converts an error to the corresponding AWS error.
func toAWSError(err error) error {
	if _, ok := errors.AsType[*awsquery.Error](err); ok {
		return err
	}
	text := errs.Public(err)
	if refused := new(policy.Error); errors.As(err, &refused) {
		kind := awsquery.Kind{Code: refused.Code, Status: http.StatusBadRequest}
		if refused.Code == iamapi.LimitExceeded.Code {
			kind = iamapi.LimitExceeded
		}
		return kind.Errorf("%s", text)
	}
	if rejected, ok := errors.AsType[*auth.Error](err); ok && rejected.KeyExpired {
		return invalidToken.Errorf("%s", text)
	}
	switch reason := auth.ReasonOf(err); reason {
	case auth.ReasonNone:
	case auth.ReasonInvalidAccessKeyID, auth.ReasonInvalidToken:
		return invalidToken.Errorf("The security token included in the request is invalid.")
	case auth.ReasonExpiredToken:
		return expiredToken.Errorf("The security token included in the request is expired")
	case auth.ReasonSignatureDoesNotMatch, auth.ReasonRequestTimeTooSkewed, auth.ReasonExpired, auth.ReasonNotYetValid, auth.ReasonHeadersNotSigned,
		auth.ReasonXAmzContentSHA256Mismatch:
		return badSignature.Errorf("%s", text)
	case auth.ReasonAccessDenied:
		return awsquery.AccessDenied.Errorf("%s", text)
	case auth.ReasonUnavailable:
		return unavailable.Errorf("%s", text)
	case auth.ReasonEntityTooLarge:
		return awsquery.RequestEntityTooLarge.Errorf("%s", text)
	default:
		return incomplete.Errorf("%s", text)
	}
	switch errs.KindOf(err) {
	case errs.NotFound:
		return iamapi.NoSuchEntity.Errorf("%s", text)
	case errs.Exists:
		return iamapi.EntityAlreadyExists.Errorf("%s", text)
	case errs.Stale:
		return iamapi.ConcurrentModification.Errorf("%s", text)
	case errs.Full:
		return iamapi.LimitExceeded.Errorf("%s", text)
	case errs.Precondition:
		return unsupported.Errorf("%s", text)
	case errs.Invalid:
		return awsquery.ValidationError.Errorf("%s", text)
	case errs.Denied:
		return awsquery.AccessDenied.Errorf("%s", text)
	case errs.Unavailable, errs.Timeout, errs.Unknown, errs.Busy:
		return unavailable.Errorf("%s", text)
	}
	return err
}

// requestID returns a random request ID in AWS's format.
func requestID() string {
	var b [16]byte
	rand.Read(b[:])
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
