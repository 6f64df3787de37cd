package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/coalesce"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// knownFacts returns the facts that are available without waiting for any drive or node.
func (h *Handler) knownFacts(o health.Outstanding) *safety.Facts {
	f := &safety.Facts{Layout: h.Layout(), Outstanding: o, Full: h.lastDriveReport().full, Online: map[uint16]bool{}, Rebuilding: map[uint16]bool{}}
	for _, d := range f.Layout.Drives() {
		f.Online[d.Num] = h.inService(d.Num)
	}
	for _, r := range h.Operator.Replacements() {
		f.Rebuilding[r.New] = true
	}
	if h.Changes != nil {
		f.Changes = h.Changes()
	}
	return f
}

// decide gathers verified facts, and decides whether the drives can be taken out of service.
func (h *Handler) decide(ctx context.Context, drives []uint16, loss safety.Loss) safety.Verdict {
	f := h.SafetyFacts(ctx, drives, loss)
	f.Full = h.lastDriveReport().full
	return safety.Decide(f, drives, loss)
}

// objection returns the reason why taking a drive out of service requires force, or "" if there is none.
// The argument after is the redundancy without the drive.
func (h *Handler) objection(ctx context.Context, num uint16, loss safety.Loss, after adminapi.Redundancy) string {
	return objectionOf(h.decide(ctx, []uint16{num}, loss), num, after)
}

// objectionOf is like objection, for a given verdict.
func objectionOf(v safety.Verdict, num uint16, after adminapi.Redundancy) string {
	reasons := strings.Join(v.Reasons, "; ")
	switch {
	case v.Answer == safety.Unsafe && !after.Writable:
		return "afterwards " + after.String() + "; " + reasons
	case v.Answer == safety.Unsafe:
		return reasons
	case v.Answer == safety.Safe || v.Weakens != "":
		return v.Weakens
	}
	return fmt.Sprintf("it is unknown whether drive %d is still needed: %s", num, reasons)
}

// cachedRedundancy returns the current redundancy for display. It may use cached repair counts.
func (h *Handler) cachedRedundancy(ctx context.Context) adminapi.Redundancy {
	return h.withBlockedPartitions(h.reportedRedundancy(h.outstanding(ctx, false)))
}

// redundancy assesses the redundancy of the online drives. If the parameter gone is not 0, the
// drive with that number is treated as offline.
func (h *Handler) redundancy(o health.Outstanding, gone uint16) adminapi.Redundancy {
	r := h.knownRedundancy(o, gone)
	lost, more := h.Healer.Lost()
	if r.Lost = len(lost); more { // The list is refilled only after its entries have left it.
		r.Lost = max(r.Lost, 1)
	}
	r.Doubtful = max(r.Doubtful, r.Lost)
	return r
}

// knownRedundancy is like redundancy, but omits lost records, which only the other nodes can report.
// Health checks use it, because they must not wait for a node that hangs.
func (h *Handler) knownRedundancy(o health.Outstanding, gone uint16) adminapi.Redundancy {
	var without []uint16
	if gone != 0 {
		without = []uint16{gone}
	}
	f, lately := h.knownFacts(o), h.lastDriveReport()
	r := newRedundancy(f.Layout, safety.Decide(f, without, safety.Temporary).Margin)
	r.Writable = r.Writable && !lately.writesHang
	online := func(num uint16) bool { return f.Online[num] && num != gone }
	r.Disks, r.MayLoseDisks = adminapi.DisksWithMetadata(f.Layout, online, lately.disk, lately.metadataDisk, r.MayLose)
	if h.Nodes != nil && r.Still == 0 {
		r.MayLoseNodes, r.MayLoseZones = tolerableDomainLosses(f.Layout, online, r.MayLose)
	}
	return r
}

// stalledPartitions counts the partitions that are blocked by a membership change.
func (h *Handler) stalledPartitions() (n int, until string) {
	var r adminapi.Redundancy
	if h.Changes != nil && len(h.Changes().Moves) > 0 {
		r = h.knownRedundancy(health.Outstanding{}, 0)
	}
	r = h.withBlockedPartitions(r)
	return r.Still, r.Until
}

// blockedPartitions returns the number of partitions that the drives show to be blocked.
func (h *Handler) blockedPartitions() int {
	if h.Blocked == nil {
		return 0
	}
	return h.Blocked()
}

// withBlockedPartitions adds the partitions that are blocked for any reason to r, which counts only the
// moves that wait for offline drives. The safety check does not use them, because removing a drive can
// be the remedy.
func (h *Handler) withBlockedPartitions(r adminapi.Redundancy) adminapi.Redundancy {
	blocked := h.blockedPartitions()
	if blocked <= r.Still {
		return r
	}
	r.Still = blocked
	r.Of = h.Layout().Partitions()
	r.Until = ""
	r.Readable = false
	r.Writable = false
	r.MayLose = 0
	r.MayLoseDisks = 0
	r.MayLoseNodes = nil
	r.MayLoseZones = nil
	return r
}

// inService reports whether a drive is online and is not being replaced.
func (h *Handler) inService(num uint16) bool {
	for _, r := range h.Operator.Replacements() {
		if r.Old == num {
			return false
		}
	}
	if h.DriveOnline != nil {
		return h.DriveOnline(num)
	}
	return slices.ContainsFunc(h.Drives.Status(), func(p node.PathStatus) bool { return p.Known && p.Open && p.Num == num })
}

// The pending repairs are cached for recentFor, or for recentFactor times as long as it took to
// count them if that is longer. Counting therefore takes at most a fifth of the time.
const (
	recentFor    = time.Second
	recentFactor = 4
)

// outstanding returns the data that may be missing from some drives. Unless fresh is set, the
// result may come from the cache.
func (h *Handler) outstanding(ctx context.Context, fresh bool) health.Outstanding {
	wait := sampleWait
	if fresh {
		wait = decisionTimeout
	}
	reuse := coalesce.Reuse{For: recentFor, Fresh: fresh, Now: h.Now}
	if h.Nodes == nil { // In a cluster, each node limits the time that it spends counting.
		reuse.Factor = recentFactor
	}

	// The wait is never canceled, because an empty result would mean that nothing is missing.
	result, _ := h.outstandingCache.Get(context.WithoutCancel(ctx), reuse, func() (health.Outstanding, error) {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		var polling sync.WaitGroup
		defer polling.Wait()
		polling.Go(func() { h.pollDrives(ctx) })
		return h.Healer.Outstanding(ctx), nil
	})
	return result
}

// decisionTimeout limits the time spent counting pending repairs for the response to a command.
const decisionTimeout = 5 * time.Second
