package admin

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	maxActions = 64 // maximum number of actions per request
	s3Prefix   = "arn:aws:s3:::"
	maxTarget  = 2048 // maximum length of an ARN, in bytes
)

// serveMay reports which actions the caller may perform, evaluated as for a plain request without
// extra condition keys. Clients such as the web console use it to hide controls that would be
// denied. It reveals nothing that the caller could not learn by attempting the actions.
//
// An action whose decision depends on an object's record, such as its tags, is reported as allowed.
func (h *Handler) serveMay(w http.ResponseWriter, r *http.Request) {
	a, err := h.may(r)
	if err != nil {
		writeError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, a)
}

func (h *Handler) may(r *http.Request) (*adminapi.May, error) {
	const op = "admin.may"
	signed, err := h.Verifier.Verify(r)
	if err != nil {
		return nil, err
	}
	if signed.Identity.Anonymous {
		return nil, errs.E(op, errs.Denied, "the request must be signed, because the response describes the caller's permissions")
	}
	q, err := parameters(op, r, "actions", "resource")
	if err != nil {
		return nil, err
	}
	actions := strings.Split(q.Get("actions"), ",")
	if len(actions) > maxActions || len(q.Get("resource")) > maxTarget {
		return nil, errs.E(op, errs.Invalid, "the request is too large: specify at most 64 actions, and limit the resource to 2048 bytes")
	}
	from := h.Proxies.Client(r)
	ask := auth.AccessRequest{Identity: &signed.Identity, Keys: auth.HTTPKeys{Request: r, Client: from, At: h.Now()}}
	a := &adminapi.May{May: map[string]bool{}}
	if s := signed.Identity.Session; s != nil {
		a.Expires = s.Expires
	}
	for _, action := range actions {
		service, name, ok := strings.Cut(action, ":")
		if !ok || service == "" || name == "" {
			return nil, errs.E(op, errs.Invalid, "actions must be a comma-separated list of policy actions, such as s3:PutObject")
		}
		ask.Action = auth.Action(action)
		h.setResource(&ask, service, q.Get("resource"))
		err := auth.Decide(r.Context(), h.Decider, &ask)
		switch {
		case err == nil, errors.Is(err, auth.ErrUndecided):
			a.May[action] = true
		case errs.Is(err, errs.Denied):
			a.May[action] = false
		default:
			return nil, err
		}
	}
	return a, nil
}

// setResource sets the resource of an access request. A resource that does not exist yet is assumed
// to belong to the caller.
func (h *Handler) setResource(ask *auth.AccessRequest, service, arn string) {
	ask.Bucket, ask.Resource = nil, auth.Resource{ARN: cmp.Or(arn, "*"), Owner: ask.Identity.AccountID}
	if service == "admin" {
		ask.Resource = auth.Resource{ARN: storeARN, Owner: h.Owner}
		return
	}
	rest, ok := strings.CutPrefix(arn, s3Prefix)
	if !ok || h.Bucket == nil {
		return
	}
	name, _, _ := strings.Cut(rest, "/")
	if b, there := h.Bucket(name); there {
		ask.Bucket, ask.Resource.Owner = &b, b.Owner
	}
}
