package api

import (
	"errors"
	"net/url"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// In MinIO compatibility mode, AssumeRole without a role issues temporary credentials with the
// caller's own permissions, limited by the session policies. This grants nothing that
// GetSessionToken does not.
// https://min.io/docs/minio/linux/developers/security-token-service.html

const (
	// noRole replaces a missing RoleArn, or a placeholder, so that the request fits AWS's model.
	noRole = "arn:minio:iam:::no-role"
	// maxRolelessSeconds is the longest duration in AWS's model. MinIO allows up to a year.
	maxRolelessSeconds = 43200
	// maxRolelessPolicy bounds the work of a translation. It is the size of AWS's longest session
	// policy in bytes: 2,048 characters of up to two bytes.
	maxRolelessPolicy = 4096
)

func (h *Handler) minioMode() bool { return h.MinIO != nil && h.MinIO() }

// openAccounts reports whether the behaviors of Config.OpenAccounts apply.
func (h *Handler) openAccounts() bool { return h.OpenAccounts || h.minioMode() }

// decode is like Service.Decode, but also handles AssumeRole without a role. home is the ID of the
// caller's account.
func (h *Handler) decode(s *service, form, home string) (name string, request any, err error) {
	name, request, err = s.Decode(form)
	if err == nil || s != stsService || len(form) > maxRolelessForm {
		return name, request, err
	}
	values, parseErr := url.ParseQuery(form)
	if parseErr != nil || values.Get("Action") != "AssumeRole" || !h.namesNoRole(home, values.Get("RoleArn")) {
		return name, request, err
	}
	if !h.minioMode() {
		return name, request, explainRoleless(err, values.Get("RoleArn"))
	}
	values.Set("RoleArn", noRole)
	values.Set("RoleSessionName", "unused")
	if n, err := strconv.Atoi(values.Get("DurationSeconds")); err == nil && n > maxRolelessSeconds {
		values.Set("DurationSeconds", strconv.Itoa(maxRolelessSeconds))
	}
	return s.Decode(values.Encode())
}

// maxRolelessForm bounds the forms that decode parses a second time, in bytes.
const maxRolelessForm = 64 << 10

// namesNoRole reports whether a RoleArn is missing or a placeholder. The ARN of a role in an
// existing account is never a placeholder, even if the role does not exist. Otherwise, a caller
// would get all of its own permissions after a typing error, or when a role is deleted. Neither is
// an ARN that ends with the name of a role in the account home, whose ID a restore may have changed.
func (h *Handler) namesNoRole(home, arn string) bool {
	if name := arn[strings.LastIndexByte(arn, '/')+1:]; home != "" && name != "" {
		if _, err := h.Store.Roles.Get(home, name); !errs.Is(err, errs.NotFound) {
			return false
		}
	}
	account, kind, _, _, ok := iam.ParseARN(arn)
	if !ok || kind != "role" {
		return true
	}
	_, err := h.Store.Account(account)
	return account != "" && errs.Is(err, errs.NotFound)
}

// explainRoleless names the flag of the mode in the error of an AssumeRole request, unless arn has
// the form of an IAM ARN.
func explainRoleless(err error, arn string) error {
	var e *awsquery.Error
	if strings.HasPrefix(arn, "arn:aws:iam::") || !errors.As(err, &e) {
		return err
	}
	return e.Errorf("%s. AssumeRole works without a role only on a server started with --compat minio.", strings.TrimSuffix(e.Message, "."))
}

// assumeRoleOrOwnPermissions serves AssumeRole.
func assumeRoleOrOwnPermissions(c *call, q *stsapi.AssumeRoleRequest) (*stsapi.AssumeRoleResponse, error) {
	if c.h.minioMode() && c.h.namesNoRole(c.account(), q.RoleArn) {
		return assumeOwnPermissions(c, q)
	}
	r, err := assumeRole(c, q)
	return r, explainRoleless(err, q.RoleArn)
}

func assumeOwnPermissions(c *call, q *stsapi.AssumeRoleRequest) (*stsapi.AssumeRoleResponse, error) {
	c.skipAuthorization()
	// The new session must not escape the session policy or the expiry of the caller's credentials.
	if c.id.Session != nil || c.id.ServiceAccount {
		return nil, awsquery.AccessDenied.Errorf("AssumeRole without a role requires a long-term access key. Service account keys are not accepted.")
	}
	if err := rejectMFA(q.SerialNumber, q.TokenCode); err != nil {
		return nil, err
	}
	if len(q.Tags)+len(q.TransitiveTagKeys)+len(q.ProvidedContexts) > 0 || q.SourceIdentity != nil {
		return nil, unsupported.Errorf("Tags, SourceIdentity and ProvidedContexts require a role.")
	}
	x := auth.Session{Type: policy.User, By: c.id.AccessKeyID}
	if c.id.Root {
		x.Type = policy.Root
	}
	if err := c.limits(c.account(), nil, q.PolicyArns, &x); err != nil {
		return nil, err
	}
	if q.Policy != nil {
		if err := c.limitAsOnMinIO(*q.Policy, &x); err != nil {
			return nil, err
		}
	}
	made, _, err := c.credentials(c.account(), c.id.UniqueID, x, c.life(q.DurationSeconds, hour))
	if err != nil {
		return nil, err
	}
	user := &stsapi.AssumedRoleUser{Arn: c.sender(), AssumedRoleId: made.AccessKeyId}
	return &stsapi.AssumeRoleResponse{Credentials: made, AssumedRoleUser: user}, nil
}

// limitAsOnMinIO adds the translation of an inline policy to the session to. With AWS's meaning, a
// Deny of s3:DeleteObject would still allow erasing versions, for example.
func (c *call) limitAsOnMinIO(text string, to *auth.Session) error {
	if size := len(text); size > maxRolelessPolicy {
		return stsapi.PackedPolicyTooLarge.Errorf("The session policy has %d bytes, but the limit is %d.", size, maxRolelessPolicy)
	}
	policies, err := c.h.TranslateSessionPolicy(text)
	if err != nil {
		return stsapi.MalformedPolicyDocument.Errorf("%s", errs.Public(err))
	}

	for _, translated := range policies {
		if _, err := c.parsePolicy(policy.Session, translated); err != nil {
			return err
		}
	}
	to.Policies = policies
	return nil
}
