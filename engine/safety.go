package engine

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
	"github.com/ostraka/ostraka/upkeep/work"
)

// factTimeout limits the query for one fact that has a conservative substitute.
const factTimeout = 5 * time.Second

// SafetyFacts gathers the facts from which safety.Decide determines whether the given drives can be
// taken out of service. It verifies the shards of the records that await repair, so its duration
// depends on the backlog. If ctx ends first, the facts are marked as incomplete. It must not be called
// on a gateway.
//
// Two facts are known only to a drive's own node, and the caller adds them: which drives are full, and
// which remote drives are damaged, or have not been compared with the others since they returned.
func (e *Engine) SafetyFacts(ctx context.Context, drives []uint16) *safety.Facts {
	f := e.DriveFacts(ctx)
	if f.Layout != nil {
		f.Audit = e.Audit(ctx, f, drives)
	}
	return f
}

// Audit verifies that the records that await repair can be read from the online drives of f, without
// the given drives.
func (e *Engine) Audit(ctx context.Context, f *safety.Facts, without []uint16) *health.Audit {
	online := map[uint16]node.Drive{}
	for num := range f.Online {
		if d, ok := e.Healer.Drive(num); ok {
			online[num] = d
		}
	}
	a := heal.Audit(ctx, e.Healer.Env, online, f.Rebuilding, without)
	a.Complete = a.Complete && len(online) == len(f.Online) && maps.Equal(f.Online, e.onlineDrives())
	return &a
}

// Returns counts how often a drive has come back online since this process started.
func (e *Engine) Returns(num uint16) uint64 { return e.Healer.Parts.Returned.Returns(num) }

// DriveFacts is like SafetyFacts, but has an incomplete audit in place of the result of Audit.
func (e *Engine) DriveFacts(ctx context.Context) *safety.Facts {
	asking, cancel := context.WithTimeout(ctx, factTimeout)
	defer cancel()
	confirmed := e.control.Refresh(asking) == nil
	f := &safety.Facts{Audit: &health.Audit{}, Rebuilding: map[uint16]bool{}, Changes: safety.Changes{Retired: e.control.Retired}}
	if f.Layout = e.control.Layout(); f.Layout == nil {
		return f
	}
	for _, r := range e.control.Replacements() {
		f.Rebuilding[r.New] = true
	}
	if control, ok := e.control.(interface{ State() *cluster.State }); ok {
		f.Changes = ChangesOf(control.State())
	}
	f.Online = e.onlineDrives()
	asking, cancel = context.WithTimeout(ctx, factTimeout)
	defer cancel()
	var mu sync.Mutex // guards f.Outstanding.Behind
	f.Outstanding.Behind = e.Healer.Behind()
	f.Outstanding.Damaged = e.Healer.Damaged()
	work.Each(len(f.Online), slices.Sorted(maps.Keys(f.Online)), func(num uint16) {
		missing := e.Healer.Parts.Returned.MissingEpochs(asking, []uint16{num})
		mu.Lock()
		defer mu.Unlock()
		f.Outstanding.Behind = append(f.Outstanding.Behind, missing...)
	})
	f.Outstanding.OldProfiles = !e.Healer.Recoded()
	f.Outstanding.RecodedWidth = e.Healer.RecodedWidth()
	f.LeastParity, f.ClassesAssumed = e.leastParity(ctx, f.Layout, confirmed, true)
	return f
}

// onlineDrives returns the drives of the layout that are in service and do not hang.
func (e *Engine) onlineDrives() map[uint16]bool {
	online := map[uint16]bool{}
	for _, d := range e.control.Layout().Drives() {
		if _, ok := e.Healer.Drive(d.Num); ok && !e.control.Retired(d.Num) {
			online[d.Num] = true
		}
	}
	return online
}

// ChangesOf returns the membership changes of the current plan that are in progress.
func ChangesOf(st *cluster.State) safety.Changes {
	c := safety.Changes{Retired: st.Retired}
	if p, open := st.Plan(); open {
		for _, m := range p.Moves {
			if m.State == placement.MoveBegun {
				c.Moves = append(c.Moves, m.Move)
			}
		}
	}
	return c
}

// LeastParity determines the storage classes in use, for the fields LeastParity and ClassesAssumed of
// safety.Facts. The caller must have refreshed the control plane's state.
//
// A bucket is flagged before its first write with less parity than STANDARD, so only flagged buckets
// matter. If their usage is unavailable, LeastParity assumes REDUCED_REDUNDANCY, the weakest class.
func (e *Engine) LeastParity(ctx context.Context, l *placement.Layout) (least safety.ClassParity, assumed bool) {
	return e.leastParity(ctx, l, true, false)
}

// leastParity implements LeastParity. Unless the control plane's state is confirmed, every bucket counts
// as flagged. If uploads is set, it also covers incomplete uploads, whose class the usage does not record.
func (e *Engine) leastParity(ctx context.Context, l *placement.Layout, confirmed, uploads bool) (least safety.ClassParity, assumed bool) {
	var flagged []uint64
	for _, b := range e.control.Buckets() {
		if b.Config.MayHoldReduced() || !confirmed {
			flagged = append(flagged, b.ID)
		}
	}
	if len(flagged) == 0 {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, factTimeout)
	defer cancel()
	usage, err := e.Objects.QueryUsageReport(ctx)
	if err != nil || usage.Inexact {
		return e.ParityOf(l, []string{placement.ClassReduced}), true
	}
	var classes []string
	for _, id := range flagged {
		for _, u := range usage.Buckets[id] {
			assumed = assumed || uploads && u.Kind == metadata.UsageUploads && u.Count > 0
			if u.Count > 0 && !slices.Contains(classes, u.Class) {
				classes = append(classes, u.Class)
			}
		}
	}
	if assumed = assumed && !slices.Contains(classes, placement.ClassReduced); assumed {
		classes = append(classes, placement.ClassReduced)
	}
	return e.ParityOf(l, classes), assumed
}

// ParityOf returns the safety.ClassParity of a deployment that uses the given storage classes.
func (e *Engine) ParityOf(l *placement.Layout, classes []string) safety.ClassParity {
	return func(partition uint32) (least string, parity int) {
		parity = math.MaxInt
		for _, class := range classes {
			if m := int(e.Objects.ProfileOf(l, class, partition).Parity); m < parity {
				least, parity = class, m
			}
		}
		return least, parity
	}
}
