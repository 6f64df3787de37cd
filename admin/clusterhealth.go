package admin

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// These paths report whether the whole cluster has a quorum. The server also serves them under
// MinIO's names, /minio/health/cluster and /minio/health/cluster/read.
const (
	ClusterWritePath = "/-/cluster"
	ClusterReadPath  = "/-/cluster/read"
)

// clusterHealth responds with 503 unless every partition has a write quorum, or a read quorum on
// ClusterReadPath. With maintenance=true, it responds with 412 unless this process can be stopped.
func (h *Handler) clusterHealth(w http.ResponseWriter, r *http.Request) {
	a, status := adminapi.ClusterHealth{Status: "ok"}, http.StatusOK
	if maintenance, _ := strconv.ParseBool(r.URL.Query().Get("maintenance")); maintenance {
		if why := h.whyNotStoppable(r.Context()); why != "" {
			a, status = adminapi.ClusterHealth{Status: "not safe to stop", Reason: why}, http.StatusPreconditionFailed
		}
	} else if why := h.noQuorumReason(r.Context(), r.URL.Path == ClusterWritePath); why != "" {
		a, status = adminapi.ClusterHealth{Status: "no quorum", Reason: why}, http.StatusServiceUnavailable
	}
	if !h.metricsAllowed(r) {
		a.Reason = ""
	}
	writeJSON(w, status, a)
}

// whyNotStoppable returns the reason why this process cannot be stopped, or "" if it can.
func (h *Handler) whyNotStoppable(ctx context.Context) string {
	if h.Restarts == nil {
		return "this is a standalone server"
	}
	c, err := h.Restarts.CanStop(ctx, "")
	if err != nil {
		return errs.Public(err)
	}
	return strings.Join(c.Reasons, "; ")
}

// noQuorumReason returns the reason why a partition has no read or write quorum, or "" if all have one.
func (h *Handler) noQuorumReason(ctx context.Context, writes bool) string {
	ctx, cancel := context.WithTimeout(ctx, sampleWait)
	defer cancel()
	if err := h.Ready(ctx); err != nil {
		return errs.Public(err)
	}
	if writes {
		return h.unwritableReason(ctx)
	}
	if r := h.knownRedundancy(health.Outstanding{}, 0); !r.Readable {
		return r.String()
	}
	return ""
}

// CatchUpOf returns the progress of a node with the given online drives. It returns false if the
// drives are not known to be missing anything.
func CatchUpOf(node string, drives []uint16, o health.Outstanding) (adminapi.CatchUp, bool) {
	c := adminapi.CatchUp{Node: node}
	for _, w := range o.Wants {
		missed := false
		for _, num := range w.Drives {
			if slices.Contains(drives, num) {
				missed = true
				if !slices.Contains(c.Drives, num) {
					c.Drives = append(c.Drives, num)
				}
			}
		}
		if missed {
			c.Remaining += w.Registers
		}
	}
	for _, num := range o.Behind {
		if slices.Contains(drives, num) && !slices.Contains(c.Drives, num) {
			c.Drives = append(c.Drives, num)
		}
	}
	slices.Sort(c.Drives)
	return c, len(c.Drives) > 0
}

// catchingUp returns the progress of each node that is missing writes.
func (h *Handler) catchingUp(o health.Outstanding) (list []adminapi.CatchUp) {
	if len(o.Wants)+len(o.Behind) == 0 {
		return nil
	}
	all := adminapi.NodeStatus{}
	for _, d := range h.Layout().Drives() {
		all.Members = append(all.Members, d.Num)
	}
	nodes := []adminapi.NodeStatus{all}
	if h.Nodes != nil {
		ctx, cancel := context.WithCancel(context.Background())
		cancel() // With a canceled context, Nodes uses only local knowledge.
		nodes = h.Nodes(ctx)
	}
	for _, n := range nodes {
		online := slices.DeleteFunc(slices.Clone(n.Members), func(num uint16) bool { return !h.inService(num) })
		if c, ok := CatchUpOf(n.Name, online, o); ok {
			list = append(list, c)
		}
	}
	return list
}

// reportedRedundancy returns the redundancy for display. Unlike the assessments for decisions about
// single drives, it is not Readable if any record is unreadable, and it says what is unknown.
func (h *Handler) reportedRedundancy(o health.Outstanding) adminapi.Redundancy {
	r := h.redundancy(o, 0)
	r.MissingKeys = h.Healer.Status().MissingKeys
	if r.Unreadable = max(r.Unreadable, r.Lost); r.Unreadable > 0 {
		r.Readable = false
	}
	for _, w := range o.Wants {
		if slices.ContainsFunc(w.Drives, h.inService) {
			r.CatchingUp += w.Registers
		}
	}
	silent := slices.DeleteFunc(slices.Clone(o.Silent), func(num uint16) bool { return !h.inService(num) })
	switch {
	case len(silent) > 0:
		r.Unknown = "the pending repairs of " + adminapi.Numbered(silent) + " could not be read"
	case o.More && r.Sound < r.Members && h.marginOfAllClasses(o).MoreDoubtful:
		r.Unknown = "the repair backlog is too large to check completely"
	case r.Readable && r.Doubtful > 0:
		r.Unknown = "some records that are awaiting repair have not been checked yet"
	case r.Readable && r.Sound < r.Members && h.LeastParity != nil:
		if class := h.marginOfAllClasses(o).ExposedClass; class != "" {
			r.Unknown = "objects of the storage class " + class + " may have too few shards on the online drives"
		}
	}
	return r
}

// marginOfAllClasses assesses the redundancy of the weakest storage class in use.
func (h *Handler) marginOfAllClasses(o health.Outstanding) safety.Margin {
	f := h.knownFacts(o)
	if h.LeastParity != nil {
		f.LeastParity = h.LeastParity(f.Layout)
	}
	return safety.Decide(f, nil, safety.Temporary).Margin
}
