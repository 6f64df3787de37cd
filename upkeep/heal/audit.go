package heal

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/node/probe"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	auditConcurrency = 8 // registers that an audit verifies concurrently
	// auditAttempts is the number of attempts per register. An attempt can find too few shards
	// because the write is still in flight, or because the shards are being moved.
	auditAttempts = 3
	// maxAuditFindings is the number of findings after which an audit stops, because the answer is clear.
	maxAuditFindings = 32
)

// driveDependence is the extent to which data needs the drives that are to be removed, in ascending
// order.
type driveDependence uint8

const (
	independentOfDrives driveDependence = iota
	redundancyReduced
	dependenceUnverified
	dependentOnDrives
)

// audit is a call of Audit in progress.
type audit struct {
	*work.Env
	onlineDrives     map[uint16]node.Drive // the online drives
	rebuildingDrives map[uint16]bool
	drivesToRemove   []uint16

	mu               sync.Mutex      // guards the fields below
	reportedFindings map[string]bool // registers that are counted in result
	result           health.Audit
}

// auditProgressKey is the context key of WithAuditProgress.
type auditProgressKey struct{}

// WithAuditProgress returns a context under which Audit increments checked for each listed
// register.
func WithAuditProgress(ctx context.Context, checked *atomic.Int64) context.Context {
	return context.WithValue(ctx, auditProgressKey{}, checked)
}

// Audit verifies that the registers on the work lists of the online drives, local or remote, can be
// read without the given drives. It covers every write that was acknowledged before the call, and
// reads shards regardless of the pause and the rate limit of healing.
//
// Audit judges each register by its current shards instead of waiting for its repair. It therefore
// succeeds under a write load that never lets the lists become empty.
func Audit(
	ctx context.Context, env *work.Env, online map[uint16]node.Drive, rebuildingDrives map[uint16]bool,
	drivesToRemove []uint16,
) health.Audit {
	var unresponsiveDrives []uint16
	a := &audit{Env: env, onlineDrives: online, rebuildingDrives: rebuildingDrives, drivesToRemove: drivesToRemove,
		reportedFindings: map[string]bool{}}
	checked, _ := ctx.Value(auditProgressKey{}).(*atomic.Int64)
	var wg sync.WaitGroup
	concurrencySlots, complete := make(chan struct{}, auditConcurrency), true
	// A decision moves a register from the first list to the second, so the opposite order could miss it.
	for _, readList := range []listReader{readUnsettled, readRepairs} {
		unresponsiveDrives = append(unresponsiveDrives, a.forEachListedRegister(ctx, readList, func(row metadata.RepairRow) bool {
			if complete = complete && ctx.Err() == nil && !a.reachedFindingLimit(); complete && a.needsVerification(row) {
				concurrencySlots <- struct{}{}
				wg.Go(func() {
					defer func() { <-concurrencySlots }()
					a.auditRegister(ctx, row.Address)
				})
			}
			if checked != nil {
				checked.Add(1)
			}
			return complete
		})...)
	}
	wg.Wait()
	a.result.Without, a.result.Complete = drivesToRemove, complete && ctx.Err() == nil
	slices.Sort(unresponsiveDrives)
	a.result.Silent = slices.Compact(unresponsiveDrives)
	return a.result
}

func (a *audit) isToBeRemoved(driveNum uint16) bool {
	return slices.Contains(a.drivesToRemove, driveNum)
}
func (a *audit) staysOnline(driveNum uint16) bool {
	return a.onlineDrives[driveNum] != nil && !a.isToBeRemoved(driveNum)
}

func (a *audit) reachedFindingLimit() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.reportedFindings) >= maxAuditFindings
}

// needsVerification reports whether a row casts doubt on a drive that the decision relies on. The
// rows that accumulate while a drive is offline list only that drive, and need no verification.
func (a *audit) needsVerification(row metadata.RepairRow) bool {
	layout := a.Layout()
	group := layout.Group(layout.PartitionOf(row.Address.Bucket, row.Address.Key))
	allMembersListed := true // A row that lists every member also stands for chunks in other partitions.
	for pos, driveNum := range group.Drives {
		listed := slices.Contains(row.Positions, uint8(pos))
		if listed && a.staysOnline(driveNum) && !a.rebuildingDrives[driveNum] {
			return true
		}
		allMembersListed = allMembersListed && listed
	}
	return allMembersListed || len(row.Positions) == 0
}

// auditRegister verifies one register and adds it to the result.
func (a *audit) auditRegister(ctx context.Context, addr metadata.Address) {
	dependence := a.verifyRegister(ctx, addr)
	if dependence == independentOfDrives {
		return
	}
	if _, exists, err := a.Buckets.BucketEpoch(ctx, addr.Bucket); err == nil && !exists {
		return
	}
	for attempt := 1; attempt < auditAttempts && retry.Sleep(ctx, inFlightWriteWait); attempt++ {
		if dependence = a.verifyRegister(ctx, addr); dependence == independentOfDrives {
			return
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	key := string(append(addr.AppendTo(nil), byte(dependence)))
	if !a.reportedFindings[key] {
		finding := [...]*health.Finding{redundancyReduced: &a.result.Weakened, dependenceUnverified: &a.result.Unverified,
			dependentOnDrives: &a.result.Dependent}[dependence]
		a.reportedFindings[key], finding.Count, finding.Example = true, finding.Count+1,
			fmt.Sprintf("bucket %s, key %q", a.BucketName(addr.Bucket), addr.Key)
	}
}

func (a *audit) verifyRegister(ctx context.Context, addr metadata.Address) (dependence driveDependence) {
	layout := a.Layout()
	group := layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
	views := a.candidateStates(ctx, group, addr)
	if views == nil {
		return dependenceUnverified
	}
	for _, view := range views {
		view = a.withoutReplacedParts(ctx, group, addr, view)
		isNotWrittenOff := func(v *metadata.Version) bool { return !v.IsWrittenOff() }
		err := a.Versions(group, addr, view, work.ExistingThroughout).EachData(ctx, isNotWrittenOff, func(data *metadata.Data) error {
			for chunkIndex := uint32(0); chunkIndex < data.Chunks() && dependence != dependentOnDrives && ctx.Err() == nil; chunkIndex++ {
				dependence = max(dependence,
					a.verifyChunk(ctx, work.ChunkGroup(layout, group, data, chunkIndex), data,
						work.ChunkOf(addr, data, chunkIndex)))
			}
			return ctx.Err()
		})
		if err != nil {
			dependence = max(dependence, dependenceUnverified)
		}
	}
	return dependence
}

// withoutReplacedParts removes the replaced data from the view of a part whose upload is open. No
// acknowledged write needs that data, and after a re-encoding it may have no parity.
func (a *audit) withoutReplacedParts(ctx context.Context, group placement.Group, addr metadata.Address, view *metadata.View) *metadata.View {
	if addr.Kind != metadata.KindPart || view.State == nil || len(view.State.Dead) == 0 {
		return view
	}
	uploads := a.candidateStates(ctx, group, metadata.Address{Kind: metadata.KindUpload, Bucket: addr.Bucket, Key: addr.Key, Upload: addr.Upload})
	hasEnded := func(v *metadata.View) bool {
		return v.State == nil || v.State.Current == nil || v.State.Current.Status != metadata.UploadOpen
	}
	if len(uploads) == 0 || slices.ContainsFunc(uploads, hasEnded) {
		return view
	}
	state := *view.State
	state.Dead = nil
	return &metadata.View{State: &state}
}

// candidateStates returns the states of a register that a read could return, or nil if they are
// unknown. Without a write quorum, a read cannot settle an interrupted write, so the members' rows
// are used.
func (a *audit) candidateStates(ctx context.Context, group placement.Group, addr metadata.Address) []*metadata.View {
	onlineMembers := slices.DeleteFunc(slices.Clone(group.Drives),
		func(driveNum uint16) bool { return a.onlineDrives[driveNum] == nil })
	if len(onlineMembers) >= group.Quorum.W {
		view, err := a.Meta.Read(ctx, group, addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
		if err != nil {
			return nil
		}
		return []*metadata.View{view}
	}
	views, replyCount := []*metadata.View{}, 0
	for _, driveNum := range onlineMembers {
		header := metadata.Header{Drive: driveNum, Partition: group.Partition, Epoch: group.Epoch, BucketEpoch: ^uint64(0)}
		reply, err := a.onlineDrives[driveNum].Read(ctx, &metadata.ReadRequest{Header: header, Address: addr})
		if err != nil {
			continue
		}
		replyCount++
		if reply.Row != nil && !slices.ContainsFunc(views,
			func(view *metadata.View) bool { return view.State.ID == reply.Row.State.ID }) {
			views = append(views, &metadata.View{State: &reply.Row.State, Ballot: reply.Row.Ballot})
		}
	}
	if replyCount < group.Quorum.R {
		return nil
	}
	return views
}

// verifyChunk reads the shards of a chunk on the remaining drives, until it has found enough.
func (a *audit) verifyChunk(
	ctx context.Context, group placement.Group, data *metadata.Data, chunk erasure.Chunk,
) driveDependence {
	holders, err := probe.Locate(group, data)
	if err != nil {
		return dependenceUnverified
	}
	dataShards, requiredShards := int(data.Profile.Data), 0
	for _, shardHolders := range holders {
		for _, driveNum := range shardHolders.All() {
			if a.isToBeRemoved(driveNum) && a.onlineDrives[driveNum] != nil {
				requiredShards = placement.ShardQuorum(data.Profile, group.Spread)
			} else if a.isToBeRemoved(driveNum) {
				requiredShards = max(requiredShards, dataShards)
			}
		}
	}

	prober := probe.Prober{Drive: a.remainingDrive, Check: probe.Verify(probe.Unthrottled)}
	var intact, unreachable, missing int // Other shards are partly damaged, or on drives that do not count.
	for shardIndex := 0; shardIndex < len(holders) && intact < requiredShards; shardIndex++ {
		sourceFirst := holders[shardIndex].All()
		slices.Reverse(sourceFirst)
		switch results := prober.Find(ctx, sourceFirst, chunk, shardIndex); {
		case results.Has(probe.Intact):
			intact++
		case results.Unknown() > results.Count(probe.Offline): // A remaining drive failed to respond.
			unreachable++
		case results.Count(probe.Missing) == len(results):
			missing++
		}
	}
	switch {
	case intact >= requiredShards:
		return independentOfDrives
	case intact >= dataShards:
		return redundancyReduced
	case intact+unreachable >= dataShards:
		return dependenceUnverified
	case len(holders)-missing < dataShards:
		return independentOfDrives // The data is already lost, and must not block the rebuild of other data.
	}
	return dependentOnDrives
}

// remainingDrive returns a drive that is online and is not to be removed.
func (a *audit) remainingDrive(driveNum uint16) (node.Drive, bool) {
	return a.onlineDrives[driveNum], a.staysOnline(driveNum)
}
