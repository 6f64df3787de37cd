package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// peers abstracts the differences between a standalone server and a cluster member.
type peers interface {
	engine.Cluster
	// id returns this node's ID, which is zero in a standalone server.
	id() disk.ID
	// load returns the number of requests in flight on this node or on the nodes whose drives it
	// uses. Repairs yield to these requests.
	load() int
	// olderMembers describes the members that run, or may run, a version that is too old for
	// finalization.
	olderMembers() []string
	// describeUnreadable returns a message that explains that no partition has a read quorum. The
	// parameter most is the highest number of online drives in any partition.
	describeUnreadable(l *placement.Layout, most int) string
	// metadataDisks describes the disks that hold the metadata directories of all drives.
	metadataDisks(context.Context) peer.MetadataDisks

	// attachEngine connects this process's background work to that of the others. The engine must
	// be open.
	attachEngine()
	// configureAdmin adds the parts of the admin API's configuration that differ in a cluster.
	configureAdmin(c *admin.Config, log *slog.Logger)
	// wrapAdmin returns the admin handler of the process, given its local handler own. On a
	// gateway, the result forwards some requests to a node. On a node, own also serves the requests
	// that gateways forward.
	wrapAdmin(own *admin.Handler, signatures admin.Verifier) http.Handler
	// wrapQuery is like wrapAdmin, for IAM and STS requests.
	wrapQuery(own http.Handler) http.Handler
}

// standalone implements peers for a standalone server.
type standalone struct {
	engine.Alone
	s   *stack
	cfg *config.Server
}

func (standalone) id() disk.ID                                                 { return disk.ID{} }
func (a standalone) load() int                                                 { return int(a.s.inFlight.Load()) }
func (standalone) olderMembers() []string                                      { return nil }
func (standalone) attachEngine()                                               {}
func (standalone) wrapAdmin(own *admin.Handler, _ admin.Verifier) http.Handler { return own }
func (standalone) wrapQuery(own http.Handler) http.Handler                     { return own }

func (a standalone) configureAdmin(c *admin.Config, _ *slog.Logger) {
	removals := ops.NewRemovals(a.s.engine, nil)
	a.s.background(removals.Run)
	c.SafetyFacts = removals.Facts
}

func (a standalone) metadataDisks(context.Context) peer.MetadataDisks {
	return peer.LocalMetadataDisks(a.cfg, a.Drives.Set, a.s.control.State())
}

func (a standalone) describeUnreadable(l *placement.Layout, most int) string {
	text := fmt.Sprintf("%d of %d drives are online, but reads need %d; missing: %s", most, l.N(), l.Group(0).Quorum.R, a.offlineDrives(l))
	if unlistedDrives(a.s.control.State(), a.Drives.Status()) != "" {
		text += "; the command line has too few paths for these drives, so add the missing paths and restart the server"
	}
	return text
}

// unlistedDrives names the drives of a standalone server that are at none of its paths, if there are
// too few unidentified paths for all of them. Otherwise it returns "", because their disks may only
// be unmounted.
func unlistedDrives(st *cluster.State, paths []node.PathStatus) string {
	var notFound []uint16
	for _, d := range st.Layout().Drives() {
		isAt := func(p node.PathStatus) bool { return p.Known && p.Num == d.Num }
		if !st.Retired(d.Num) && !slices.ContainsFunc(paths, isAt) {
			notFound = append(notFound, d.Num)
		}
	}
	unidentified := 0
	for _, p := range paths {
		if !p.Known && !p.IdleSpare() {
			unidentified++
		}
	}
	if len(notFound) <= unidentified {
		return ""
	}
	return adminapi.Numbered(notFound)
}

// offlineDrives lists the offline drives of a standalone server, with their paths.
func (a standalone) offlineDrives(l *placement.Layout) string {
	at := map[uint16]string{}
	for _, p := range a.Drives.Status() {
		if p.Known {
			at[p.Num] = " (" + p.Path + ")"
		}
	}
	var list []string
	for _, d := range l.Drives() {
		if !a.Here(d.Num) && !a.s.control.State().Retired(d.Num) {
			list = append(list, fmt.Sprintf("%d%s", d.Num, at[d.Num]))
		}
	}
	return strings.Join(list, ", ")
}

// clustered implements peers for a member of a cluster.
type clustered struct {
	*engine.Nodes
	s    *stack
	mesh *peer.Mesh
}

func (x clustered) id() disk.ID            { return x.Self }
func (x clustered) load() int              { return x.mesh.Load() }
func (x clustered) olderMembers() []string { return x.s.member.OlderMembers() }
func (x clustered) attachEngine()          { x.s.member.Attach(x.s.engine) }

func (x clustered) metadataDisks(ctx context.Context) peer.MetadataDisks {
	return x.s.member.MetadataDisks(ctx)
}

func (x clustered) describeUnreadable(l *placement.Layout, most int) string {
	return x.s.member.DescribeUnreadable(l, most)
}

func (x clustered) configureAdmin(c *admin.Config, log *slog.Logger) {
	samples := c.Samples
	health := ops.NewHealth(ops.HealthConfig{
		Member: x.s.member, Control: x.s.control, Runner: x.s.engine.Healer, Gateway: x.s.gateway, Rows: c.Backlog, Stopping: x.s.stopping,
		StartObstacles: func() []string { return startObstacles(x.s, x.s.env.Settings) },
		Drives:         func(ctx context.Context) []adminapi.DriveStatus { return admin.LocalStatuses(ctx, x.Drives, samples) },
	})
	restarts := ops.NewRestarts(health, x.s.engine, log)
	x.s.background(restarts.Run)
	x.s.background(ops.Settings{Control: x.s.control.Cluster(), Apply: x.s.engine.Healer.Configure}.Follow)
	c.Healer, c.Backlog, c.Restarts = health, health, restarts
	removals := ops.NewRemovals(x.s.engine, health.Uncompared)
	x.s.background(removals.Run)
	c.SafetyFacts = removals.Facts
	x.s.member.ServeHistory(c.History)
	c.Histories = x.s.member.Histories
	c.FailingTargets = x.s.member.ShareFailingTargets(moduleList(x.s.modules).failingTargets, x.s.gateway)
	c.Relay = x.s.member.Proxy.Relay
	c.LockRetirements = ops.RetirementLock{Control: x.s.control, Self: x.id(), Logger: log}.Lock
	c.DriveOnline = x.Here
	c.Nodes = x.s.member.NodeStatuses
}

func (x clustered) wrapAdmin(own *admin.Handler, signatures admin.Verifier) http.Handler {
	if x.s.gateway {
		return x.s.member.Proxy.Admin(own, signatures)
	}
	x.s.member.Proxy.ServeAdmin(own)
	return own
}

func (x clustered) wrapQuery(own http.Handler) http.Handler {
	if x.s.gateway {
		return x.s.member.Proxy.Query()
	}
	x.s.member.Proxy.ServeQuery(own)
	return own
}
