// Package repair gives a stopped server or cluster a working store again if too many of its metadata
// databases are damaged for a rebuild in place. It needs the drives of all nodes. It writes new
// databases from everything that is readable, and records the rest as an accepted loss. The steps on
// each drive are in disk/recovery_repair.go, the choice of records in metadata/merge.go, that of
// the control plane in controlplane.go, and the plan that the operator confirms in plan.go.
package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/barrier"
	"github.com/ostraka/ostraka/engine/controlplane"
	restore "github.com/ostraka/ostraka/feature/backup"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/recovery/backup"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	op = "repair"
	// cacheBytes is the size of the block cache that all databases share.
	cacheBytes = 128 << 20
	// ceilingLead covers a lost promise ceiling, which a drive sets ahead of the clock.
	ceilingLead = 15 * time.Second
)

// Config configures Run.
type Config struct {
	FS                   vfs.FS
	Drives, MetadataDirs []string
	MasterKeyFile        string              // needed only if the control plane is incomplete
	WrappingKeys         config.WrappingKeys // likewise
	AcceptRisks          bool                // skips backup.CheckRisks
	// Dial connects to the nodes of a cluster, to check that they are stopped.
	Dial restore.DialFunc
	// Operator returns the operator's account in a cluster.
	Operator func(cluster disk.ID) backup.Operator
	// Confirm receives the lines of the plan. If it returns an error, nothing is changed.
	Confirm func(plan []string) error
}

// Result describes a finished repair.
type Result struct {
	Drives []uint16 // the drives that have a new database; empty if none was damaged
	Loss   uint64   // the ID of the accepted loss, or 0 if nothing was lost
	// Inconsistent counts the keys whose versions were only partly readable.
	Inconsistent int
	// Skipped lists the paths that could not be used, each with the reason.
	Skipped []string
}

// drive is a readable drive at one of the given paths.
type drive struct {
	*disk.Stopped
	gaps []disk.Gap
}

// predecessor is the old database of a drive that is still being rebuilt in place.
type predecessor struct {
	*disk.ReadOnly
	planned disk.Baseline
}

// run is a call of Run in progress.
type run struct {
	Config
	given   []drive
	members []drive  // the drives of the layout that are neither retired nor rolled back
	skipped []string // why paths were not opened
	// rolledBack holds the drives that were removed from given and members; see rollback.go.
	rolledBack []drive
	// predecessors holds the old databases of drives that are still being rebuilt in place.
	predecessors []predecessor
	options      disk.Options

	state *cluster.State
	// fromDamagedCopy is true if no intact copy of the control plane is as new as state.
	fromDamagedCopy bool
	// composed is set if the control plane had to be completed from recovery files.
	composed *backup.Composed
	// risks is the result of backup.CheckRisks for the sources of state.
	risks error
	// finalizes is true if the sources of state have a lower cluster version than this build.
	finalizes bool
	// uncertain holds the partitions whose intact members may lack committed records.
	uncertain map[uint32]bool
}

// Run repairs the damaged drives. It is safe to interrupt and to repeat.
func Run(ctx context.Context, c Config) (_ *Result, err error) {
	r := &run{Config: c}
	r.options = disk.Options{MetadataDirs: c.MetadataDirs, Cache: disk.NewCache(cacheBytes), MemTableSize: 4 << 20, MaxOpenFiles: 100}
	defer func() {
		for _, old := range r.predecessors {
			err = errors.Join(err, old.Close())
		}
		for _, d := range slices.Concat(r.given, r.rolledBack) {
			err = errors.Join(err, d.Close())
		}
	}()
	if err := r.examine(ctx); err != nil {
		return nil, err
	}
	result := &Result{Skipped: r.skipped}
	for _, m := range r.damaged() {
		result.Drives = append(result.Drives, m.Identity.Num)
	}
	if len(result.Drives) == 0 {
		return result, nil
	}
	if err := c.Confirm(r.plan()); err != nil {
		return nil, err
	}

	if result.Inconsistent, err = r.writeDatabases(ctx); err == nil {
		result.Loss, err = r.finish(ctx)
	}
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.KindOf(err), Err: err,
			Msg: "the repair is unfinished, and the old databases are kept; fix the cause, and run the command again"}
	}
	return result, nil
}

func refuse(format string, args ...any) error {
	return errs.E(op, errs.Precondition, "nothing was repaired: "+fmt.Sprintf(format, args...))
}

// examine locks and reads the drives, and fails if they cannot be repaired.
func (r *run) examine(ctx context.Context) error {
	if err := r.openDrives(ctx); err != nil {
		return err
	}
	if !slices.ContainsFunc(r.given, func(d drive) bool { return d.Damaged != nil }) {
		return nil
	}
	if err := r.excludeForks(ctx); err != nil {
		return err
	}
	if err := r.findControlPlane(); err != nil {
		return err
	}
	// The lock of a drive does not reveal a running node through every network file system.
	if n := restore.RunningNode(ctx, r.Dial, r.state.Nodes(), disk.ID{}); n != nil {
		return refuse("node %s accepts connections at %s; stop all nodes first", controlplane.NodeName(*n), n.Address)
	}
	if err := r.findMembers(); err != nil {
		return err
	}
	if err := r.excludeRolledBack(ctx); err != nil {
		return err
	}
	if r.risks != nil && !r.AcceptRisks {
		return refuse("%s", errs.Public(r.risks))
	}
	if err := r.checkSpace(); err != nil {
		return err
	}
	if err := r.checkLayout(ctx); err != nil {
		return err
	}
	r.findUncertain()
	if err := r.openPredecessors(ctx); err != nil {
		return err
	}
	return r.checkReads()
}

// checkReads fails if the reads so far have missed anything that the plan counts as readable.
func (r *run) checkReads() error {
	for _, m := range r.members {
		if err := m.CheckReads(m.Planned); err != nil {
			return err
		}
	}
	for _, old := range r.predecessors {
		if err := old.CheckReads(old.planned); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) openDrives(ctx context.Context) error {
	for _, path := range r.Drives {
		d, err := disk.OpenStopped(ctx, r.FS, path, r.options)
		switch status := disk.StatusOf(err); {
		case status == disk.InUse:
			return refuse("drive %s is in use; stop the server first", path)
		case status == disk.TooNew || ctx.Err() != nil:
			return err
		case err != nil && r.isUnfinished(path):
			return err
		case err != nil: // findMembers fails if the path is needed.
			r.skipped = append(r.skipped, fmt.Sprintf("%s: %v", path, err))
			continue
		}
		var gaps []disk.Gap
		if d.Damaged != nil {
			gaps, err = d.Gaps(ctx)
		}
		r.given = append(r.given, drive{d, gaps}) // Run closes it.
		if err != nil {
			return err
		}
		if first := r.given[0]; first.Identity.Cluster != d.Identity.Cluster {
			return refuse("%s and %s belong to different deployments", first.Path, path)
		}
	}
	if len(r.given) == 0 {
		return refuse("no drive could be read: %v", r.skipped)
	}
	return nil
}

// isUnfinished reports whether the drive at path has an interrupted repair.
func (r *run) isUnfinished(path string) bool {
	id := disk.Inspect(r.FS, path).Identity
	return id != nil && id.Repair != nil
}

// findMembers requires every drive of the layout that is neither retired nor rolled back.
func (r *run) findMembers() error {
	r.members = nil
	for _, listed := range r.state.Layout().Drives() {
		if r.state.Retired(listed.Num) || r.isRolledBack(listed.Num) {
			continue
		}
		isListed := func(d drive) bool { return d.Identity.Drive == listed.ID }
		i := slices.IndexFunc(r.given, isListed)
		if i < 0 {
			return r.refuseWithout(listed)
		}
		if slices.ContainsFunc(r.given[i+1:], isListed) {
			return refuse("two of the paths are drive %d; pass only the one that the server uses", listed.Num)
		}
		r.members = append(r.members, r.given[i])
	}
	return nil
}

// checkSpace fails if a new database does not fit beside the old one.
func (r *run) checkSpace() error {
	for _, m := range r.damaged() {
		missing := m.MissingSpace()
		if missing == 0 {
			continue
		}
		advice := "free that space, or copy the drive to a larger disk"
		if release := m.ReleaseAdvice(); release != "" {
			advice += "; " + release
		}
		return refuse("the disk of %s needs %d MiB more free space to keep its old database beside the new one; %s", m.Path, missing>>20+1, advice)
	}
	return nil
}

// refuseWithout returns the error for a member that is not among the given drives.
func (r *run) refuseWithout(missing placement.Drive) error {
	name := fmt.Sprint("drive ", missing.Num)
	retire := "start the server and retire it with `ostraka admin drive replace --force`"
	if n, ok := r.state.Node(missing.Node); ok {
		name += " of node " + controlplane.NodeName(n)
		retire = "start the nodes and retire it as `ostraka doctor` advises"
	}
	var skipped string
	if len(r.skipped) > 0 {
		skipped = fmt.Sprintf(" (paths not used: %q)", r.skipped)
	}
	return refuse("%s is offline, and may have newer records; mount it on this machine and pass its path, or %s%s", name, retire, skipped)
}

// openPredecessors opens the old databases of the drives that were rebuilt in place, and are still
// members of partitions. Their successors do not have the records of those partitions yet.
func (r *run) openPredecessors(ctx context.Context) error {
	for _, m := range r.members {
		home, err := m.Home()
		if err != nil {
			return err
		}
		for _, name := range m.Identity.OldDatabases {
			old, err := disk.OpenSalvaged(r.FS, r.FS.PathJoin(home, name), r.options)
			if err != nil { // The partitions of a retired drive already count as incomplete.
				continue
			}
			isSource := old.Identity != nil && old.Database() != nil && r.state.Retired(old.Identity.Num) &&
				len(r.state.Layout().PartitionsOf(old.Identity.Num)) > 0
			if isSource {
				_, err = old.Gaps(ctx)
				r.predecessors = append(r.predecessors, predecessor{old, old.Baseline()})
			} else {
				err = old.Close()
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *run) damaged() []drive {
	return slices.DeleteFunc(slices.Clone(r.members), func(m drive) bool { return m.Damaged == nil })
}

// mayLack reports whether rows of a namespace may be lost or outdated.
func (d drive) mayLack(namespace byte) bool {
	return slices.ContainsFunc(d.gaps, func(g disk.Gap) bool { return g.Overlaps(namespace, namespace) })
}

// mayLackRecords reports whether a drive may have lost or outdated rows of objects.
func (d drive) mayLackRecords() bool { return slices.ContainsFunc(d.gaps, overlapsRecords) }

func overlapsRecords(g disk.Gap) bool {
	return g.Overlaps(metadata.HeadNamespace, metadata.VersionNamespace)
}

// findUncertain finds the partitions in which a write quorum can consist only of drives that may lack
// records. During a replacement or a plan, new drives do not have all records yet.
func (r *run) findUncertain() {
	_, moving := r.state.Plan()
	lacksRecords := map[uint16]bool{}
	for _, m := range r.members {
		lacksRecords[m.Identity.Num] = m.mayLackRecords()
	}
	isIncomplete := func(num uint16) bool {
		isNew := slices.ContainsFunc(r.state.Replacements(), func(x cluster.Replacement) bool { return x.New == num })
		return moving || isNew || lacksRecords[num] || r.state.Retired(num) || r.isRolledBack(num)
	}

	r.uncertain = map[uint32]bool{}
	for p := range r.state.Layout().Partitions() {
		g := r.state.Layout().Group(p)
		isAffected := slices.ContainsFunc(g.Drives, func(num uint16) bool { return lacksRecords[num] })
		if isAffected && cluster.Survivors(g, isIncomplete) <= g.Quorum.N-g.Quorum.W {
			r.uncertain[p] = true
		}
	}
}

// hasLoss reports whether the repair records a loss, which the operator must release.
func (r *run) hasLoss() bool { return len(r.uncertain) > 0 || r.mayHaveLostSettings() }

// writeDatabases gives each damaged drive its new database.
func (r *run) writeDatabases(ctx context.Context) (inconsistent int, _ error) {
	for _, m := range r.damaged() {
		if err := m.BeginRepair(); err != nil {
			return 0, err
		}
	}

	now := time.Now()
	merge := metadata.Merge{
		Layout:    r.state.Layout(),
		Uncertain: func(p uint32) bool { return r.uncertain[p] },
		Ceiling:   uint64(max(now.UnixMicro(), 0)),
		Now:       now,
	}
	var drives []*disk.Stopped
	for _, m := range r.members {
		drives = append(drives, m.Stopped)
		if owner, ok := r.state.NodeOfDrive(m.Identity.Num); ok { // A lower ceiling would look like a rollback.
			merge.Ceiling = max(merge.Ceiling, r.state.Ceiling(owner, m.Identity.Num))
		}
		if m.mayLack(metadata.CeilingNamespace) {
			merge.Ceiling = max(merge.Ceiling, uint64(max(now.Add(ceilingLead).UnixMicro(), 0)))
		}
		if kv := m.Database(); kv != nil {
			merge.Members = append(merge.Members, metadata.MergeSource{
				KV:            kv,
				Drive:         m.Identity.Num,
				Damaged:       m.mayLackRecords(),
				MayLackEpochs: m.mayLack(metadata.EpochNamespace),
			})
			ceiling, _ := metadata.StoredCeiling(kv) // The clock replaces an unreadable ceiling.
			merge.Ceiling = max(merge.Ceiling, ceiling)
		}
	}
	for _, old := range r.predecessors {
		merge.Members = append(merge.Members, metadata.MergeSource{KV: old.Database(), Drive: old.Identity.Num, Damaged: true})
		ceiling, _ := metadata.StoredCeiling(old.Database()) // The clock replaces an unreadable ceiling.
		merge.Ceiling = max(merge.Ceiling, ceiling)
	}
	for _, ceiling := range node.WitnessedCeilings(ctx, drives) {
		merge.Ceiling = max(merge.Ceiling, ceiling)
	}

	for _, m := range r.damaged() {
		merge.Drive = m.Identity.Num
		n, err := m.WriteDatabase(ctx, merge, drives)
		if err != nil {
			return 0, err
		}
		inconsistent = max(inconsistent, n)
	}
	return inconsistent, r.checkReads()
}

// finish stores the control plane with the loss, and only then lets the repaired drives serve.
func (r *run) finish(ctx context.Context) (loss uint64, err error) {
	var open []*disk.Drive
	defer func() {
		for _, d := range open {
			err = errors.Join(err, d.Close(context.WithoutCancel(ctx)))
		}
	}()
	config := cluster.Config{Logger: slog.New(slog.DiscardHandler)}
	for _, m := range r.members {
		if m.Damaged == nil && m.Identity.Retired != "" {
			continue // The server verifies the drive again, and returns it to service.
		}
		d, err := m.Open(ctx)
		if err != nil {
			return 0, err
		}
		open = append(open, d)
		// Earlier integrity checks say nothing about the new databases. Without a result, the server
		// starts a check.
		if err := d.SetJob(ctx, work.JobCheck, nil); err != nil {
			return 0, err
		}
		if m.Damaged != nil && !r.hasLoss() { // The release of another loss says nothing about this repair.
			if err := d.PinOldDatabases(ctx); err != nil {
				return 0, err
			}
		}
		if d.Identity().Hold == nil {
			config.Drives = append(config.Drives, cluster.DriveStore{Num: d.Num(), KV: d.Control()})
		}
	}

	state, err := r.nextState()
	if err != nil {
		return 0, err
	}
	if r.hasLoss() {
		state, loss = state.WithLostRecords(r.uncertain, r.mayHaveLostSettings(), time.Now())
	}
	if err := installControlPlane(ctx, config, barrier.CorrectState(state)); err != nil {
		return 0, err
	}
	for _, d := range open {
		if err := d.FinishRepair(ctx); err != nil {
			return 0, err
		}
	}
	return loss, nil
}

// installControlPlane starts a new Raft generation with the given state, because the repaired drives
// have no Raft state. In a cluster, the leader spreads the voters over the nodes once they run.
func installControlPlane(ctx context.Context, config cluster.Config, state *cluster.State) error {
	control, err := cluster.Open(ctx, config)
	if err != nil {
		return err
	}
	defer control.Close()
	if control.State().Initialized() {
		return control.Replace(ctx, state)
	}
	return control.Restore(ctx, state)
}
