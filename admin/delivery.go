package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
)

const maxFailingTargets = 100 // of each kind in a response

// infoRoute returns GET info. Its Delivery field depends on the caller's permissions.
func (h *Handler) infoRoute() Route {
	// Returns an overview of the deployment.
	route := Get("info", "admin:GetInfo", h.info)
	next := route.handle
	route.handle = func(r *http.Request, signed *auth.Request) (any, error) {
		result, err := next(r, signed)
		if info, ok := result.(*adminapi.Info); ok && err == nil {
			info.Delivery = h.delivery(r.Context(), h.permissionsOf(r, signed))
		}
		return result, err
	}
	return route
}

// delivery combines the failures that the nodes report. Several nodes can report the same target.
func (h *Handler) delivery(ctx context.Context, may func(auth.Action) bool) *adminapi.Delivery {
	if h.FailingTargets == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, othersWait)
	defer cancel()
	list, unknown := h.FailingTargets(ctx)
	compare := func(a, b adminapi.FailingTarget) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Bucket, b.Bucket), cmp.Compare(a.Name, b.Name))
	}
	slices.SortFunc(list, func(a, b adminapi.FailingTarget) int { return cmp.Or(compare(a, b), cmp.Compare(a.Error, b.Error)) })
	list = slices.CompactFunc(list, func(a, b adminapi.FailingTarget) bool { return compare(a, b) == 0 })
	d := &adminapi.Delivery{Unknown: unknown, OfTenants: map[string]int{}}
	for _, x := range list {
		if x.Tenant {
			d.OfTenants[x.Kind]++
		} else if remote, _, _ := strings.Cut(x.Name, "/"); x.Kind == adminapi.TargetReplication && !slices.Contains(d.Remotes, remote) {
			d.Remotes = append(d.Remotes, remote)
		}
	}
	add := func(kind string, action auth.Action) int {
		failing := slices.DeleteFunc(slices.Clone(list), func(x adminapi.FailingTarget) bool { return x.Kind != kind })
		if len(failing) > 0 && may(action) {
			d.Failing = append(d.Failing, failing[:min(len(failing), maxFailingTargets)]...)
		}
		return len(failing)
	}
	d.FailingDestinations = add(adminapi.TargetReplication, "admin:GetReplication")
	d.FailingTargets = add(adminapi.TargetNotification, "admin:ListNotificationTargets")
	return d
}
