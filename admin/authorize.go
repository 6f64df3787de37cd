package admin

import (
	"net/http"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// storeARN is the resource of all admin: actions. It belongs to Config.Owner.
const storeARN = "arn:ostraka:admin:::store"

// authorize returns an error unless the identity that signed the request may perform the action.
func (h *Handler) authorize(r *http.Request, id *auth.Identity, action auth.Action) error {
	if action == ActionPerBucket && !id.Anonymous {
		return nil
	}
	from := h.Proxies.Client(r)
	err := auth.Decide(r.Context(), h.Decider, &auth.AccessRequest{Identity: id, Action: action, Resource: auth.Resource{ARN: storeARN, Owner: h.Owner},
		Keys: auth.HTTPKeys{Request: r, Client: from, At: h.Now()}})
	if errs.Is(err, errs.Denied) {
		return errNotSigned
	}
	return err
}
