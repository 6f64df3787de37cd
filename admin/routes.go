package admin

import (
	"net/http"

	"github.com/ostraka/ostraka/auth"
)

// coreRoutes returns the routes that belong to no feature module: status, drives, nodes, layout,
// healing and recovery.
func (h *Handler) coreRoutes() []Route {
	return []Route{
		h.infoRoute(),
		Get("status", "admin:GetStatus", h.status),
		Get("history", "admin:GetInfo", h.history, "hours", "all").If(h.History != nil),
		Get("profile", "admin:GetProfile", h.profile, "kind", "seconds"),
		Get("usage", "admin:GetUsage", h.usage, "fresh"),

		Get("drives", "admin:ListDrives", h.drives),
		Post("drives/add", "admin:AddDrive", h.addDrive),
		Post("drives/replace", "admin:ReplaceDrive", h.replace),
		Post("drives/quarantine", "admin:QuarantineDrive", h.quarantine),
		Post("drives/release", "admin:ReleaseDrive", h.release),
		Post("drives/reopen", "admin:ReopenDrive", h.reopen),
		Post("drives/attach", "admin:ReplaceDrive", h.attach).If(h.AttachDrive != nil),
		h.clusterOnly(Post("drives/give-up", "admin:GiveUpDrives", h.giveUp)),

		Get("nodes", "admin:ListNodes", h.nodes),
		Get("nodes/can-stop", "admin:ListNodes", h.canStop, "node"),
		Get("nodes/can-stop/all", "admin:ListNodes", h.canStopEach),
		Post("nodes/reserve", "admin:ReserveNode", h.reserve),
		Post("nodes/unreserve", "admin:ReserveNode", h.unreserve),
		h.clusterOnly(Post("nodes/zone", "admin:SetNodeZone", h.setZone)),
		Post("nodes/readmit", "admin:ReadmitNode", h.readmitNode).If(h.Planner != nil),
		h.clusterOnly(Post("nodes/remove", "admin:RemoveNode", h.removeNode)),

		h.clusterOnly(Get("layout", "admin:GetLayout", h.layout)),
		h.clusterOnly(Post("layout/plan", "admin:PlanLayout", h.planLayout)),
		h.clusterOnly(Post("layout/apply", "admin:ApplyLayout", h.applyLayout)),
		h.clusterOnly(Post("layout/revert", "admin:RevertLayout", h.revertLayout)),

		Get("heal", "admin:GetHealing", h.heal),
		Post("heal/start", "admin:StartCheck", h.startCheck),
		Post("heal/pause", "admin:SetHealing", h.pauseHeal),
		Post("heal/resume", "admin:SetHealing", h.resumeHeal),
		Post("heal/settings", "admin:SetHealing", h.setHeal),
		Get("scrub", "admin:GetScrubbing", h.scrub),
		Post("scrub/start", "admin:StartScrub", h.startScrub),
		Post("scrub/settings", "admin:SetScrubbing", h.setScrub),

		Get("object", "admin:InspectObject", h.object, "bucket", "key"),
		Post("object/verify", "admin:VerifyObject", h.verifyObject),

		Get("state", "admin:ExportState", h.exportState).If(h.Declarer != nil),
		PostUpTo("state/apply", "admin:ApplyState", maxState, h.applyState).If(h.Declarer != nil),

		Post("cluster/rotate", "admin:RotateTrust", h.rotateTrust).If(h.TrustRotator != nil),
		Post("cluster/finalize", "admin:Finalize", h.finalize).If(h.Finalizer != nil),
		Post("recover", "admin:RecoverControlPlane", h.recover),
	}
}

// clusterOnly makes a route fail with an explanation if the server is standalone.
func (h *Handler) clusterOnly(route Route) Route {
	if h.Planner == nil {
		route.handle = func(*http.Request, *auth.Request) (any, error) { return nil, errStandalone() }
	}
	return route
}
