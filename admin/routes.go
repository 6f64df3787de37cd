package admin

import (
	"net/http"
	"reflect"

	"github.com/ostraka/ostraka/auth"
)

// coreRoutes returns the routes that belong to no feature module: status, drives, nodes, layout,
// healing and recovery.
func (h *Handler) coreRoutes() []Route {
	return []Route{
		h.infoRoute().ServedLocally(),
		Get("status", "admin:GetStatus", h.status).ServedLocally(),
		Get("history", "admin:GetInfo", h.history, "hours", "all").If(h.History != nil).ServedLocally(),
		Get("profile", "admin:GetProfile", h.profile, "kind", "seconds").ServedLocally(),
		Get("usage", "admin:GetUsage", h.usage, "fresh"),

		h.perNode(Get("drives", "admin:ListDrives", h.drives)).ServedLocally(),
		h.perNode(Post("drives/add", "admin:AddDrive", h.addDrive)),
		h.perNode(Post("drives/replace", "admin:ReplaceDrive", h.replace)),
		h.perNode(Post("drives/quarantine", "admin:QuarantineDrive", h.quarantine)),
		h.perNode(Post("drives/release", "admin:ReleaseDrive", h.release)),
		h.perNode(Post("drives/reopen", "admin:ReopenDrive", h.reopen)),
		h.perNode(Post("drives/attach", "admin:ReplaceDrive", h.attach).If(h.AttachDrive != nil)),
		h.clusterOnly(Post("drives/give-up", "admin:GiveUpDrives", h.giveUp)),

		Get("nodes", "admin:ListNodes", h.nodes).ServedLocally(),
		Get("nodes/can-stop", "admin:ListNodes", h.canStop, "node").ServedLocally(),
		Get("nodes/can-stop/all", "admin:ListNodes", h.canStopEach).ServedLocally(),
		Post("nodes/reserve", "admin:ReserveNode", h.reserve),
		Post("nodes/unreserve", "admin:ReserveNode", h.unreserve),
		h.clusterOnly(Post("nodes/zone", "admin:SetNodeZone", h.setZone)),
		Post("nodes/readmit", "admin:ReadmitNode", h.readmitNode).If(h.Planner != nil),
		h.clusterOnly(Post("nodes/remove", "admin:RemoveNode", h.removeNode)),

		h.clusterOnly(Get("layout", "admin:GetLayout", h.layout)),
		h.clusterOnly(Post("layout/plan", "admin:PlanLayout", h.planLayout)),
		h.clusterOnly(Post("layout/apply", "admin:ApplyLayout", h.applyLayout)),
		h.clusterOnly(Post("layout/revert", "admin:RevertLayout", h.revertLayout)),

		h.perNode(Get("heal", "admin:GetHealing", h.heal)).ServedLocally(),
		Post("heal/start", "admin:StartCheck", h.startCheck),
		Post("heal/pause", "admin:SetHealing", h.pauseHeal),
		Post("heal/resume", "admin:SetHealing", h.resumeHeal),
		Post("heal/settings", "admin:SetHealing", h.setHeal),
		h.perNode(Get("scrub", "admin:GetScrubbing", h.scrub)),
		h.perNode(Post("scrub/start", "admin:StartScrub", h.startScrub)),
		Post("scrub/settings", "admin:SetScrubbing", h.setScrub),

		Get("object", "admin:InspectObject", h.object, "bucket", "key"),
		Post("object/verify", "admin:VerifyObject", h.verifyObject),

		Get("state", "admin:ExportState", h.exportState).If(h.Declarer != nil),
		PostUpTo("state/apply", "admin:ApplyState", maxState, h.applyState).If(h.Declarer != nil).WithSecrets(),

		Post("cluster/rotate", "admin:RotateTrust", h.rotateTrust).If(h.TrustRotator != nil).WithSecrets(),
		Post("cluster/finalize", "admin:Finalize", h.finalize).If(h.Finalizer != nil),
		Post("recover", "admin:RecoverControlPlane", h.recover),
	}
}

// SelfServiceRoutes describes the routes that accept any valid signature, and therefore require no
// action. The Handler serves them outside its route table.
func SelfServiceRoutes() []Route {
	return []Route{
		{Method: http.MethodGet, Path: "may", Local: true, Query: []string{"actions", "resource"}, Response: reflect.TypeFor[May]()},
		{Method: http.MethodGet, Path: "usage/mine", Local: true, Response: reflect.TypeFor[Mine]()},
		{Method: http.MethodGet, Path: "buckets/mine", Local: true, Response: reflect.TypeFor[UsableBuckets]()},
	}
}

// clusterOnly makes a route fail with an explanation if the server is standalone.
func (h *Handler) clusterOnly(route Route) Route {
	if h.Planner == nil {
		route.handle = func(*http.Request, *auth.Request) (any, error) { return nil, errStandalone() }
	}
	return route
}
