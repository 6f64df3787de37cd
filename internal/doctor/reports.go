package doctor

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Report holds what one process knows about itself. Processes exchange it as JSON.
type Report struct {
	// Node is the name of the process, or empty in a standalone server. The receiver sets it.
	Node string `json:"-"`
	// ID is the ID of the process, or empty in a standalone server. The receiver sets it.
	ID string `json:"-"`
	// Clock is the time at which the process made the report. From it, the receiver computes Ahead, which
	// is how far that clock is ahead of its own.
	Clock time.Time     `json:",omitzero"`
	Ahead time.Duration `json:"-"`
	// Silent is true if the process is online, but did not send its report. The receiver sets it.
	Silent bool `json:"-"`
	// Settled is true once the process has run long enough to have contacted all others.
	Settled bool `json:",omitempty"`
	// Isolated is true if the process has found no other node since it started.
	Isolated bool `json:",omitempty"`
	// Unreachable explains, by node ID, why the process cannot reach nodes that have drives.
	Unreachable map[string]string `json:",omitempty"`
	// Stalls lists the work that makes no progress.
	Stalls []Stall `json:",omitempty"`
	// Findings are the problems that the process has detected. Every caller with admin:GetStatus
	// sees them, so they name no keys of objects.
	Findings []Finding `json:",omitempty"`
	// Uptime is the age of the process.
	Uptime time.Duration `json:",omitempty"`
}

// WithoutDetails returns the part of the report that a gateway may read. Details and advice can
// contain paths and addresses.
func (r Report) WithoutDetails() Report {
	const elsewhere = "Run the doctor to see the details."
	r.Findings = slices.Clone(r.Findings)
	for i := range r.Findings {
		r.Findings[i].Details = nil
		r.Findings[i].Branches = []Branch{branch(manual(Review, elsewhere))}
	}
	return r.WithoutStallDetails(func(string) bool { return true })
}

// sharedCodes lists the findings that every process derives from shared state, or that the leader
// reports for the whole cluster. They do not concern the nodes that report them.
var sharedCodes = []string{UndoWindowChanging, ClockJumped, LockTimeAhead, LockTimeBehind,
	ControlPlaneAlmostFull, SettingsUnconfirmed, NodeCopyRejected, QuotaFull, ManyBucketsDeleted,
	PolicyAllowsListing, PolicyDeniesUsers, AlertsFailing, HeartbeatFailing, ImportDeletionsHeld, ImportFailing, KMSKeyChanged,
	ImportLateWrites, ReplicationNotStarted, ProtectionNotConverted, PublicACLsIgnored, KeyHasFullAccess, ReplicationIncomplete}

// addReported adds the findings of the processes. A finding that several of them report appears once.
func (d *diagnosis) addReported() {
	var merged []Finding
	var nodes [][]string // by index in merged
	for _, r := range d.Reports {
		for _, x := range r.Findings {
			i := slices.IndexFunc(merged, x.sameAs)
			if i < 0 {
				i = len(merged)
				merged = append(merged, x)
				nodes = append(nodes, nil)
			}
			if r.Node != "" {
				nodes[i] = append(nodes[i], r.Node)
			}
		}
	}
	for i, x := range merged {
		if len(nodes[i]) > 0 {
			x.Details = append(slices.Clone(x.Details), "reported by "+named("node", nodes[i]))
		}
		if len(x.Nodes) == 0 && x.Event == "" && !slices.Contains(sharedCodes, x.Code) {
			x.Nodes = nodes[i]
		}
		d.findings = append(d.findings, x)
	}
}

func (x Finding) sameAs(y Finding) bool {
	return x.Code == y.Code && x.Severity == y.Severity && x.Summary == y.Summary && x.Event == y.Event && slices.Equal(x.Details, y.Details)
}

// uptimes returns the value of Diagnosis.Uptimes.
func (d *diagnosis) uptimes() map[string]time.Duration {
	ages := map[string]time.Duration{}
	for _, r := range d.Reports {
		if !r.Silent {
			ages[r.Node] = r.Uptime
		}
	}
	return ages
}

// sortFindings puts the findings into the order of Codes. The unknown codes of a newer node come first.
func (d *diagnosis) sortFindings() {
	codes := Codes()
	slices.SortStableFunc(d.findings, func(a, b Finding) int {
		return cmp.Compare(slices.Index(codes, a.Code), slices.Index(codes, b.Code))
	})
}

// named formats names as in "node n1" or "nodes n1, n2".
func named(noun string, names []string) string {
	if len(names) != 1 {
		noun += "s"
	}
	return noun + " " + strings.Join(names, ", ")
}
