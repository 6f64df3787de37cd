package engine

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/rebalance"
	"github.com/ostraka/ostraka/upkeep/recode"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Config configures an Engine. Drives, Control, Cluster and Logger are required.
type Config struct {
	Drives  *Drives // must already be in service; see Drives.Serve
	Control Plane
	Cluster Cluster
	Logger  *slog.Logger
	Now     func() time.Time // defaults to time.Now
	// Objects and Upkeep hold the settings of the object store and of background work. New fills in
	// the fields that connect the components.
	Objects object.Config
	Upkeep  upkeep.Config
}

// Engine holds the components between the drives and the request handlers.
type Engine struct {
	Meta    *metadata.Client
	Objects *object.Store
	Healer  *upkeep.Runner // The caller must start it with Run.
	// Freshness tells whether the local copy of the control plane is current. It is nil in a
	// standalone server, whose copy always is.
	Freshness freshness.Source

	// mover is a separate metadata client for changes of partition membership.
	mover *metadata.Client

	control   Plane
	oldDrives *node.OldDrives
	prober    *prober // nil in a standalone server
}

// clockComparer is a Plane that compares the local clock with those of the other nodes.
type clockComparer interface {
	CheckClock() wallclock.Status
	ClockAhead() time.Duration
}

// New assembles an Engine.
func New(c Config) *Engine {
	e := &Engine{control: c.Control}
	all := c.Cluster.All()
	c.Drives.SetOnline(c.Cluster.Here)
	meta := metadata.ClientConfig{Replicas: all, Far: all.Far, Logger: c.Logger, Now: c.Now}
	if fleet, ok := all.(*node.Fleet); ok {
		meta.InOtherZone = fleet.InOtherZone
	}
	e.Meta = metadata.NewClient(meta)

	if member, ok := c.Cluster.(interface{ nodes() *Nodes }); ok {
		e.prober = newProber(member.nodes(), e.Meta)
		e.Freshness = e.prober
	}

	o, u := c.Objects, c.Upkeep
	o.Freshness = e.Freshness
	o.Retired, u.Retired = c.Control.Retired, c.Control.Retired
	if control, ok := c.Control.(interface{ State() *cluster.State }); ok { // A simulated control plane has no losses.
		o.MayHaveLostData = func() bool { return mayHaveLostData(control.State()) }
		o.AfterLosses = func(t time.Time) bool { return afterLosses(control.State(), t) }
		u.Losses = func() work.Losses { return control.State() }
	}
	if record, ok := c.Control.(recode.Record); ok {
		u.Recoded = record
	}
	if control, ok := c.Control.(clockComparer); ok {
		o.CheckClock = control.CheckClock
		u.CheckClock = control.CheckClock
		u.ClockAhead = control.ClockAhead
	}
	o.Control, o.Drives, o.Far, o.Meta, o.Logger, o.Now = c.Control, all, all.Far, e.Meta, c.Logger, c.Now
	o.OutOfRoom = func(num uint16) bool {
		fleet, isCluster := all.(*node.Fleet)
		isFull := c.Drives.IsFull(num) || isCluster && fleet.IsFull(num)
		return isFull && !c.Control.Retired(num)
	}
	o.Events = eventSender{e}
	o.OnRepair = func() { e.Healer.Nudge() }
	o.Held = func(ctx context.Context) (*object.UsageReport, error) { return c.Cluster.Held(ctx, e.collectUsage) }
	e.Objects = object.New(o)

	u.Meta, u.Buckets, u.Logger, u.Now = e.Meta, e.Objects, c.Logger, c.Now
	u.Control, u.Fences, u.Deletions = c.Control, func() []metadata.Fence { return fences(c.Control) }, func() []metadata.Fence { return deletions(c.Control) }
	u.NameOfBucket = func(id uint64) string {
		b, _ := c.Control.BucketByID(id)
		return b.Name
	}
	if u.Layout == nil {
		u.Layout = c.Control.Layout
	}
	if u.Recoder == nil {
		u.Recoder = e.Objects
	}
	u.Lifecycle, u.Merger, u.Notify, u.WriteOffs = e.Objects, e.Objects, e.Objects, object.NewLosses(e.Objects)
	if u.Local == nil {
		u.Local = func() (open []node.Drive) {
			for _, d := range c.Drives.Open() {
				open = append(open, d)
			}
			return open
		}
	}
	u.Unattended = func() []rebalance.Replacement { return unattendedReplacements(c.Control, c.Cluster.Here) }
	c.Cluster.Share(&u)
	if moves, ok := c.Control.(rebalance.MoveControl); ok { // A simulated control plane has no plans.
		u.Moves = moves
	}
	if r, ok := u.Drives.(metadata.Replicas); ok && u.Moves != nil {
		// Membership changes must not wait for offline drives.
		e.mover = metadata.NewClient(metadata.ClientConfig{Replicas: r, Logger: c.Logger, Now: c.Now})
		u.Mover = e.mover
	}
	e.oldDrives = node.NewOldDrives(c.Drives.Set)
	u.OldDrives = e.oldDrives
	e.Healer = upkeep.New(u)
	returned := e.Healer.Returned
	c.Drives.repairs.Store(&returned)
	return e
}

// eventSender forwards to the notifier, which is created after the object store that needs it.
type eventSender struct{ e *Engine }

func (s eventSender) TargetFailing(arn, owner string) bool {
	return s.e.Healer.Parts.Notifier.TargetFailing(arn, owner)
}

func (s eventSender) Adopt(a metadata.Address, at metadata.Ballot, lost func()) bool {
	return s.e.Healer.Parts.Notifier.Adopt(a, at, lost)
}

// Close stops the operations in flight. Call it after Healer.Run has returned; Run does not wait
// for work that is stuck on a hung drive.
func (e *Engine) Close(ctx context.Context) error {
	var failed []error
	e.oldDrives.Close()
	if e.prober != nil {
		e.prober.close()
	}
	if e.mover != nil {
		failed = append(failed, e.mover.Close(ctx))
	}
	return errors.Join(append(failed, e.Objects.Close(ctx), e.Meta.Close(ctx))...)
}
