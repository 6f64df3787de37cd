// Package mcadmin serves the calls of MinIO's admin API that setup scripts send with `mc admin`. It
// maps them onto IAM operations in the caller's account, which authorize and audit them. The wire
// format was taken from minio-py and from the requests of mc.
//
// A call that needs several operations is not atomic. It creates credentials last and revokes them
// first, and can be repeated after a failure.
package mcadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/notify"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
	"github.com/ostraka/ostraka/internal/upgrade"
)

const (
	pathPrefix = "/minio/admin/"
	version    = "v3/"
	maxBody    = 128 << 10 // bytes
)

// Config contains the parts of a server that a Handler uses.
type Config struct {
	feature.Env
	API       *api.Handler
	Admin     *admin.Handler
	Secrets   auth.SessionKeySource // of all credentials; not used on a gateway
	IsRootKey func(id string) bool  // reports whether id is a root key of the operator
	Features  upgrade.Gate
	Targets   *notify.Targets
}

// Handler serves MinIO's admin API on a node. It is safe for concurrent use.
type Handler struct {
	Config
	hasher *hasher
}

// New returns a Handler.
func New(c Config) *Handler { return &Handler{c, newHasher()} }

// route is one supported call.
type route struct {
	method string
	do     func(*call) (any, error)
	// sealed is true if the response is encrypted.
	sealed bool
	// missing is MinIO's error code for an entity that does not exist.
	missing string
}

var routes = map[string]route{
	"info":             {method: "GET", do: serverInfo},
	"get-bucket-quota": {method: "GET", do: getQuota, missing: "NoSuchBucket"},
	"set-bucket-quota": {method: "PUT", do: setQuota, missing: "NoSuchBucket"},

	"add-user":        {method: "PUT", do: addUser, missing: noSuchUser},
	"list-users":      {method: "GET", do: listUsers, sealed: true},
	"user-info":       {method: "GET", do: userInfo, missing: noSuchUser},
	"set-user-status": {method: "PUT", do: setUserStatus, missing: noSuchUser},
	"remove-user":     {method: "DELETE", do: removeUser, missing: noSuchUser},

	"update-group-members": {method: "PUT", do: updateGroup, missing: noSuchGroup},
	"groups":               {method: "GET", do: listGroups},
	"group":                {method: "GET", do: groupInfo, missing: noSuchGroup},
	"set-group-status":     {method: "PUT", do: setGroupStatus, missing: noSuchGroup},

	"add-canned-policy":           {method: "PUT", do: addPolicy, missing: noSuchPolicy},
	"list-canned-policies":        {method: "GET", do: listPolicies},
	"info-canned-policy":          {method: "GET", do: policyInfo, missing: noSuchPolicy},
	"remove-canned-policy":        {method: "DELETE", do: removePolicy, missing: noSuchPolicy},
	"idp/builtin/policy/attach":   {method: "POST", do: attachPolicies, sealed: true, missing: noSuchPolicy},
	"idp/builtin/policy/detach":   {method: "POST", do: detachPolicies, sealed: true, missing: noSuchPolicy},
	"idp/builtin/policy-entities": {method: "GET", do: policyEntities, sealed: true},
	"set-user-or-group-policy":    {method: "PUT", do: setPolicies, missing: noSuchPolicy},

	"add-service-account":    {method: "PUT", do: addServiceAccount, sealed: true, missing: noSuchUser},
	"list-service-accounts":  {method: "GET", do: listServiceAccounts, sealed: true, missing: noSuchUser},
	"list-access-keys-bulk":  {method: "GET", do: listAccessKeys, sealed: true, missing: noSuchUser},
	"info-service-account":   {method: "GET", do: serviceAccountInfo, sealed: true, missing: noSuchKey},
	"info-access-key":        {method: "GET", do: serviceAccountInfo, sealed: true, missing: noSuchKey},
	"update-service-account": {method: "POST", do: updateServiceAccount, missing: noSuchKey},
	"delete-service-account": {method: "DELETE", do: deleteServiceAccount, missing: noSuchKey},
}

// MinIO's error codes. Clients decide by some of them.
const (
	noSuchUser   = "XMinioAdminNoSuchUser"
	noSuchGroup  = "XMinioAdminNoSuchGroup"
	noSuchPolicy = "XMinioAdminNoSuchPolicy"
	noSuchKey    = "XMinioInvalidIAMCredentials"
)

var (
	invalid        = awsquery.Kind{Code: "XMinioAdminInvalidArgument", Status: http.StatusBadRequest}
	slowDown       = awsquery.Kind{Code: "SlowDown", Status: http.StatusServiceUnavailable}
	notImplemented = awsquery.Kind{Code: "NotImplemented", Status: http.StatusNotImplemented}
	// otherVersion makes newer clients repeat the call with version 3.
	otherVersion = awsquery.Kind{Code: "XMinioAdminVersionMismatch", Status: http.StatusUpgradeRequired}
)

// isMissing reports whether err says that an entity does not exist.
func isMissing(err error) bool { return err != nil && api.ClientError(err).Kind == iamapi.NoSuchEntity }

// missingAs gives an error that reports a missing entity one of MinIO's codes.
func missingAs(code string, err error) error {
	if !isMissing(err) || code == "" {
		return err
	}
	return awsquery.Kind{Code: code, Status: http.StatusNotFound}.Errorf("%s", api.ClientError(err).Message)
}

// Intercept returns a handler that passes the supported admin calls to supported, rejects all other
// admin calls, and passes the remaining requests to s3. hostBucket returns the bucket that a host
// name addresses, if any.
func (h *Handler) Intercept(s3, supported http.Handler, hostBucket func(host string) string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, pathPrefix) || hostBucket(r.Host) != "" {
			s3.ServeHTTP(w, r)
			return
		}
		if _, exists := h.Control.State().Bucket("minio"); exists && !fromAdminClient(r) {
			s3.ServeHTTP(w, r)
		} else if _, err := h.route(r); err != nil {
			h.writeError(w, r, err)
		} else {
			supported.ServeHTTP(w, r)
		}
	})
}

var (
	versionedPath = regexp.MustCompile(`^` + pathPrefix + `v\d+/`)
	emptyRegion   = regexp.MustCompile(`Credential=[^,]*/\d{8}//s3/`)
)

// fromAdminClient tells an admin call from a request for an object under admin/ in the bucket minio.
// Admin clients name their library, sign without a region, or send parameters that S3 does not have.
func fromAdminClient(r *http.Request) bool {
	q := r.URL.Query()
	return versionedPath.MatchString(r.URL.Path) && (strings.Contains(r.UserAgent(), "madmin-go") ||
		emptyRegion.MatchString(r.Header.Get("Authorization")) || q.Has("accessKey") || q.Has("name") || q.Has("group") || q.Has("bucket"))
}

// WithFallback returns a handler that serves the admin calls itself and passes other requests to
// iam. Gateways forward both kinds to a node in the same way.
func (h *Handler) WithFallback(iam http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, pathPrefix) {
			iam.ServeHTTP(w, r)
		} else if err := h.serve(w, r); err != nil {
			h.writeError(w, r, err)
		}
	})
}

// route returns the call that r requests, or the reason why it is not available.
func (h *Handler) route(r *http.Request) (route, error) {
	name, current := strings.CutPrefix(r.URL.Path, pathPrefix+version)
	x, known := routes[name]
	switch {
	case !known || x.method != r.Method:
		kind := notImplemented
		if !current && versionedPath.MatchString(r.URL.Path) {
			kind = otherVersion
		}
		return x, kind.Errorf("Ostraka does not support this call of MinIO's admin API. With --compat minio, it supports " +
			"mc admin user, group, policy, accesskey and info, and mc quota. For other tasks, use `ostraka admin` or `aws iam`.")
	case !h.MinIOMode():
		return x, notImplemented.Errorf("Ostraka supports this call of MinIO's admin API only with --compat minio. " +
			"Start the server with that flag, or use `ostraka admin` or `aws iam`.")
	}
	return x, nil
}

// call is one authenticated request.
type call struct {
	*Handler
	*api.Delegate
	r       *http.Request
	query   url.Values
	account string // ID of the caller's account
	keyOf   keyFunc
}

// noContent is the result of a call that responds with status 204. A nil result is an empty 200.
type noContent struct{}

func (h *Handler) serve(w http.ResponseWriter, r *http.Request) error {
	x, err := h.route(r)
	if err != nil {
		return err
	}
	d, err := h.API.Delegate(w, r, maxBody)
	if err != nil {
		return err
	}
	w.Header().Set("X-Amz-Request-Id", d.RequestID)
	result, body, err := h.run(x, d, r)
	if err != nil {
		return missingAs(x.missing, err)
	}
	if _, ok := result.(noContent); ok {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	write(w, http.StatusOK, body)
	return nil
}

// run executes a call and encodes its result.
func (h *Handler) run(x route, d *api.Delegate, r *http.Request) (result any, body []byte, err error) {
	id := d.Identity
	leave, err := h.hasher.admit(cmp.Or(id.UniqueID, id.AccountID))
	if err != nil {
		return nil, nil, err
	}
	defer leave()
	secret, _, ok := h.Secrets.Secret(r.Context(), auth.KeyClaim{AccessKeyID: id.AccessKeyID, SessionToken: id.SessionToken})
	if !ok {
		return nil, nil, awsquery.AccessDenied.Errorf("The access key has been revoked.")
	}
	c := &call{Handler: h, Delegate: d, r: r, query: r.URL.Query(), account: id.Account, keyOf: h.hasher.keysOf(r.Context(), secret)}
	if result, err = x.do(c); err != nil || result == nil {
		return nil, nil, err
	}
	if body, err = json.Marshal(result); err == nil && x.sealed {
		body, err = encrypt(body, c.keyOf)
	}
	return result, body, err
}

func write(w http.ResponseWriter, status int, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write(body) // The client may have disconnected.
}

func (h *Handler) writeError(w http.ResponseWriter, r *http.Request, err error) {
	told := api.ClientError(err)
	if told.Kind == awsquery.InternalFailure && !errors.Is(err, context.Canceled) {
		h.Logger.Error("mc admin request failed", "path", r.URL.Path, "err", err)
	}
	body, _ := json.Marshal(map[string]string{"Code": told.Code, "Message": told.Message,
		"Resource": r.URL.Path, "RequestId": w.Header().Get("X-Amz-Request-Id")}) // Strings always marshal.
	write(w, told.Status, body)
}

// decode parses the JSON body of the request, which is encrypted if sealed is true.
func (c *call) decode(v any, sealed bool) (err error) {
	body := c.Body
	if sealed {
		if body, err = decrypt(body, c.keyOf); err != nil {
			return err
		}
	}
	if err := checkJSON(body); err != nil {
		return err
	}
	if json.Unmarshal(body, v) != nil { // The error may quote a secret.
		return invalid.Errorf("The request body is not the JSON object that this call expects.")
	}
	return nil
}

// checkJSON rejects a body that would take too much memory to decode.
func checkJSON(body []byte) error {
	if err := jsonscan.Check(body, jsonscan.MaxElements(maxBody)); err != nil {
		return invalid.Errorf("The request body is invalid: %s.", errs.Public(err))
	}
	return nil
}

// arn returns the ARN of an entity at the path / in the caller's account.
func (c *call) arn(kind, name string) string {
	return iam.ARN(c.account, kind, &iam.Entity{Path: "/", Name: name})
}

// parseStatus reports whether a status means disabled.
func parseStatus(status string) (disabled bool, err error) {
	switch status {
	case "enabled", "on":
		return false, nil
	case "disabled", "off":
		return true, nil
	}
	return false, invalid.Errorf("The status must be enabled or disabled.")
}

func formatStatus(disabled bool) string {
	if disabled {
		return "disabled"
	}
	return "enabled"
}

// sameCase rejects a name that differs only in case from that of an existing entity. MinIO would
// create a second entity, whereas IAM would change the existing one.
func sameCase(kind, name, existing string) error {
	if name != existing {
		return invalid.Errorf("The %s %s already exists. Names are not case-sensitive, so they must differ in more than case.", kind, existing)
	}
	return nil
}
