package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/internal/audit"
)

// trail collects what the audit log needs to know about a request. Each field is set once the
// request has got far enough.
type trail struct {
	audit.Entry
	service, name string
	request       any
	// mentionsPassword is true if the form names passwordSignIn, even if it cannot be decoded.
	mentionsPassword bool
}

// newTrail starts the trail of a request from the network.
func (h *Handler) newTrail(r *http.Request, id string) *trail {
	return &trail{Entry: audit.Entry{Time: h.Now().UTC(), Remote: h.Proxies.Client(r).Addr, UserAgent: r.UserAgent(), RequestID: id}}
}

// signedBy records the authenticated caller.
func (t *trail) signedBy(id *auth.Identity) {
	if !id.Anonymous {
		t.AccessKey, t.Principal = id.AccessKeyID, cmp.Or(id.UserARN, id.AccountName)
	}
}

// isChange reports whether an operation changes an identity or issues credentials.
func isChange(name string) bool {
	if strings.HasPrefix(name, "Get") && strings.Contains(name, "Token") {
		return true
	}
	return name != "" && !slices.ContainsFunc([]string{"Get", "List", "Simulate", "Decode"}, func(verb string) bool {
		return strings.HasPrefix(name, verb)
	})
}

// audit records a request in the audit log if it is a change or if its credentials were rejected.
// status is the HTTP status for a successful request.
func (h *Handler) audit(ctx context.Context, t *trail, status int, result any, err error) {
	if h.Audit == nil {
		return
	}
	e := &t.Entry
	var rejected *auth.Error
	switch {
	case t.name == "" && e.Principal == "" && errors.As(err, &rejected) && rejected.Reason != auth.ReasonUnavailable:
		// The operation is unknown, because the body is read after the signature has been verified.
		t.name, e.SignIn = "Authenticate", true
		if rejected.Reason == auth.ReasonSignatureDoesNotMatch { // An unknown key may be a misplaced secret.
			e.AccessKey = rejected.AccessKeyID
		}
	case !isChange(t.name):
		return
	case unsignedOperations[t.name]:
		e.SignIn = true
	}
	e.Action, e.Took = t.service+":"+t.name, h.Now().Sub(e.Time).Seconds()
	if t.request != nil && (e.Principal != "" || e.SignIn) {
		e.Request = marshalFields(t.request, redactParameter)
	}
	if err != nil {
		failed := &awsquery.Error{Kind: awsquery.InternalFailure}
		errors.As(toAWSError(err), &failed)
		status, e.Code = failed.Status, failed.Code
		if e.Principal != "" && !e.SignIn { // Other messages can quote rejected credentials.
			e.Error = audit.RedactURLs(failed.Message)
		}
	} else if result != nil {
		e.Response = identifiers(result)
	}
	e.SetStatus(status)
	h.Audit.Record(ctx, e)
}

// redactParameter returns the value to log for a string parameter.
func redactParameter(name, value string) string {
	name = strings.ToLower(name)
	if slices.ContainsFunc([]string{"password", "secret", "token", "externalid", "assertion"}, func(word string) bool {
		return strings.Contains(name, word)
	}) {
		return audit.Redacted
	}
	if name == "url" {
		return audit.RedactURL(value)
	}
	return value
}

// marshalFields encodes a structure as JSON without its absent fields. It replaces each string with
// the result of text.
func marshalFields(v any, text func(name, value string) string) json.RawMessage {
	var visit func(name string, v any) any
	visit = func(name string, v any) any {
		switch v := v.(type) {
		case string:
			return text(name, v)
		case []any:
			for i := range v {
				v[i] = visit(name, v[i])
			}
		case map[string]any:
			for name, x := range v {
				if v[name] = visit(name, x); x == nil {
					delete(v, name)
				}
			}
		}
		return v
	}
	var tree any
	if raw, err := json.Marshal(v); err != nil || json.Unmarshal(raw, &tree) != nil {
		return nil
	}
	raw, _ := json.Marshal(visit("", tree)) // The tree was decoded from JSON.
	return raw
}

// identifiers returns the fields of a result that identify the created key, session or entity. It
// selects fields by name, because results contain secrets.
func identifiers(result any) json.RawMessage {
	found := map[string]string{}
	marshalFields(result, func(name, value string) string {
		switch name {
		case "AccessKeyId", "AccessKeyID", "Arn", "Expiration", "OpenIDConnectProviderArn", "SubjectFromWebIdentityToken", "VersionId":
			found[strings.Replace(name, "KeyID", "KeyId", 1)] = value
		}
		return ""
	})
	if len(found) == 0 {
		return nil
	}
	raw, _ := json.Marshal(found) // Strings always marshal.
	return raw
}

// identified records the name of an existing user who is attempting to sign in with a password.
// Unknown names are not logged, because users sometimes type their password as the user name.
func (c *call) identified(account, user string) {
	request := map[string]string{"UserName": user}
	if account != "" {
		request["Account"] = account
	}
	c.trail.request = request
}
