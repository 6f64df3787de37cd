package admin

import (
	"net/http"
	"reflect"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// coreRoutes returns the routes that belong to no feature module: status, drives, nodes, layout,
// healing and recovery.
func (h *Handler) coreRoutes() []Route {
	return []Route{
		h.hidingKeys(h.infoRoute()).ServedLocally(),
		// Returns the version, erasure profile and drives. It counts at most 10,000 repairs per drive.
		Get("status", "admin:GetStatus", h.status).ServedLocally(),
		h.doctorRoute(),
		// Returns request statistics, also across clean restarts, for the last `hours` (1 to 24, by default
		// 24). With `all=true`, it sums all processes that respond within two seconds.
		Get("history", "admin:GetInfo", h.history, "hours", "all").If(h.History != nil).ServedLocally(),
		// Returns a profile of the `kind` cpu, heap, allocs, goroutine, mutex or block. One cpu, mutex
		// or block profile can run at a time, for `seconds` (1 to 60, by default 10).
		Get("profile", "admin:GetProfile", h.profile, "kind", "seconds").ServedLocally(),
		// Returns the usage of each bucket from the drives' counters, which can lag for about a minute
		// after a drive misses a write. If `listed` is true, the figures can be minutes old, and
		// `fresh=true` lists all objects again.
		Get("usage", "admin:GetUsage", h.usage, "fresh"),

		// Lists the drives, starting with those of the responding node.
		h.perNode(Get("drives", "admin:ListDrives", h.drives)).ServedLocally(),
		// Adds an empty directory that the server was started with. It stores no objects until
		// a plan is applied. Fails with 409 if the path is already a drive.
		h.perNode(Post("drives/add", "admin:AddDrive", h.addDrive)),
		// Replaces a drive with another on the same node, or continues that replacement. It has finished
		// when GET drives stops listing it. Fails with 409 if a drive is in service at the path, or if
		// the old drive is being replaced at another path.
		h.perNode(Post("drives/replace", "admin:ReplaceDrive", h.replace)),
		// Takes a drive out of service. After a 503, it is out of service, but has not stored that state.
		h.perNode(Post("drives/quarantine", "admin:QuarantineDrive", h.quarantine)),
		// Returns a quarantined drive to service, or acknowledges the lost writes of an online drive. Fails
		// with 400 for a replaced drive.
		h.perNode(Post("drives/release", "admin:ReleaseDrive", h.release)),
		// Reopens a faulty drive after the cause has been fixed.
		h.perNode(Post("drives/reopen", "admin:ReopenDrive", h.reopen)),
		// Permanently deletes a drive's unreadable shards of small objects, also of locked versions.
		// Fails with 412 if the drive is offline, or the plan no longer describes these shards.
		h.perNode(Post("drives/discard-unreadable", "admin:ReleaseLoss", h.discardUnreadable).If(h.LocalDrive != nil)),
		// Copies missing shards from a retired drive of this deployment.
		h.perNode(Post("drives/attach", "admin:ReplaceDrive", h.attach).If(h.AttachDrive != nil)),
		// Deletes the old metadata databases that a drive keeps after a repair or a rebuild in place.
		// Fails with 412 if the drive is offline, or is still being rebuilt.
		h.perNode(Post("drives/release-databases", "admin:ReleaseLoss", h.releaseDatabases).If(h.ReleaseDatabases != nil)),
		// Force-removes failed drives, and starts a plan that moves their partitions. If no
		// plan can start, apply one later. Fails with 412 if a drive is in service, its node is
		// reachable, or too few drives would remain.
		Post("drives/give-up", "admin:GiveUpDrives", h.forceRemove),

		// Lists the nodes. The list is empty on a standalone server.
		Get("nodes", "admin:ListNodes", h.nodes).ServedLocally(),
		// Checks whether `node` can be stopped, and responds with 200 either way. A standalone server
		// responds with 412.
		Get("nodes/can-stop", "admin:ListNodes", h.canStop, "node").ServedLocally(),
		// Checks for each node and gateway whether it can be stopped.
		Get("nodes/can-stop/all", "admin:ListNodes", h.canStopEach).ServedLocally(),
		// Reserves the right to stop a node, if `safe` is true in the response. All other nodes are
		// unsafe to stop until it has restarted and caught up, or the reservation expires, after a day at
		// most. Repeating the request renews it.
		Post("nodes/reserve", "admin:ReserveNode", h.reserve),
		// Cancels a node's reservation.
		Post("nodes/unreserve", "admin:ReserveNode", h.unreserve),
		// Overrides a node's configured zone. No data moves until a plan is applied.
		h.clusterOnly(Post("nodes/zone", "admin:SetNodeZone", h.setZone)),
		// Lets a node start although its drives are outdated. drives/release then returns them to
		// service. Writes that they are missing might be lost.
		Post("nodes/readmit", "admin:ReadmitNode", h.readmitNode).If(h.Nodes != nil),
		// Disconnects a node and revokes its certificate, or warns if the list of revocations is full.
		// Fails with 412 if the node has drives in the layout, or received the request itself. Gateways
		// are removed automatically: at shutdown, after an hour without contact, or after a minute if
		// another gateway has their address.
		h.clusterOnly(Post("nodes/remove", "admin:RemoveNode", h.removeNode)),

		// Returns the layout, its running plan and its last 32 finished plans.
		Get("layout", "admin:GetLayout", h.layout),
		// Computes a plan without changing anything. Fails with 400 if no valid layout exists, and with
		// 412 while drives are being replaced or a new cluster awaits its nodes.
		Post("layout/plan", "admin:PlanLayout", h.planLayout),
		// Starts a plan, which survives restarts. Repeat the fields of layout/plan, and add its
		// `plan_number`. Fails with 409 while another plan runs, and with 412 if the plan is outdated.
		Post("layout/apply", "admin:ApplyLayout", h.applyLayout),
		// Cancels the moves of a plan that have not started.
		Post("layout/revert", "admin:RevertLayout", h.revertLayout),

		// Returns the health state, the repair backlog and the background jobs.
		h.perNode(h.hidingKeys(Get("heal", "admin:GetHealing", h.heal))).ServedLocally(),
		// Starts an integrity check of every shard, after any running check.
		h.hidingKeys(Post("heal/start", "admin:StartCheck", h.startCheck)),
		// Pauses background work.
		h.hidingKeys(Post("heal/pause", "admin:SetHealing", h.pauseHeal)),
		// Resumes background work.
		h.hidingKeys(Post("heal/resume", "admin:SetHealing", h.resumeHeal)),
		// Limits the combined throughput of background work, to between 64 KiB/s and 1 TiB/s.
		h.hidingKeys(Post("heal/settings", "admin:SetHealing", h.setHeal)),
		// Returns the scrub progress of each drive.
		h.perNode(Get("scrub", "admin:GetScrubbing", h.scrub)),
		// Starts a scrub, by default on every online node. Fails with 503 if the drive is out of service.
		h.perNode(Post("scrub/start", "admin:StartScrub", h.startScrub)),
		// Pauses or resumes scrubbing, or sets its period (one hour to 366 days) or the maintenance window.
		Post("scrub/settings", "admin:SetScrubbing", h.setScrub),

		// Lists the metadata copies and shards of an object's current version, for up to 1,000 chunks.
		Get("object", "admin:InspectObject", h.object, "bucket", "key"),
		// Reads and verifies every shard of an object, and queues any damage for healing.
		Post("object/verify", "admin:VerifyObject", h.verifyObject),

		// Exports accounts, users, policies and buckets as a declared state, without secrets. With
		// `complete=true`, the file also declares absent settings, account limits and remotes.
		Get("state", "admin:ExportState", h.exportState, "complete").If(h.Declarer != nil),
		// Applies a declared state, which may exceed 64 KiB. An invalid file changes nothing, and the
		// error lists every invalid line. The response reports the changes that failed.
		PostUpTo("state/apply", "admin:ApplyState", maxState, h.applyState).If(h.Declarer != nil).WithSecrets(),

		// Rotates the cluster secret, certificate authority or gossip key. Fails with 412 on a standalone
		// server, or if that rotation is already running.
		Post("cluster/rotate", "admin:RotateTrust", h.rotateTrust).If(h.TrustRotator != nil).WithSecrets(),
		// Finalizes an upgrade, after which older releases cannot read the drives. It is idempotent, and
		// fails with 412 unless every node is known to run the new release.
		Post("cluster/finalize", "admin:Finalize", h.finalize).If(h.Finalizer != nil),
		// Recovers the control plane. Fails with 412 if a majority of the voters is online, or if
		// `lost` omits unreachable nodes that could be one. An unknown outcome means that the new voters
		// have not elected a leader yet.
		Post("recover", "admin:RecoverControlPlane", h.recover),
	}
}

// SelfServiceRoutes describes the routes that accept any valid signature, and therefore require no
// action. The Handler serves them outside its route table.
func SelfServiceRoutes() []Route {
	return []Route{
		// Reports which of up to 64 comma-separated `actions` the caller may perform on the ARN in
		// `resource`. It does not consider the tags or owners of objects.
		selfService[adminapi.May]("may", "actions", "resource"),
		// Returns the usage of the buckets that the caller may list.
		selfService[adminapi.Mine]("usage/mine"),
		// Lists the buckets in which the caller may list a prefix, get the location, or read or write all
		// objects. The public buckets of other accounts are omitted.
		selfService[adminapi.UsableBuckets]("buckets/mine"),
	}
}

func selfService[A any](path string, query ...string) Route {
	return Route{Method: http.MethodGet, Path: path, Query: query, Response: reflect.TypeFor[A](), Local: true}
}

// clusterOnly makes a route fail with an explanation if the server is standalone.
func (h *Handler) clusterOnly(route Route) Route {
	if h.Nodes == nil {
		route.handle = func(*http.Request, *auth.Request) (any, error) {
			return nil, errs.E("admin", errs.NotFound, "this is a standalone server, not a cluster")
		}
	}
	return route
}
