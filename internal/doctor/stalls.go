package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
)

// WorkStalled is the code of the finding that long-running work makes no progress.
const WorkStalled = "WORK_STALLED"

// ReplicationBehind is the code of the finding that replication makes progress, but lags.
const ReplicationBehind = "REPLICATION_BEHIND"

// The kinds of Work.
const (
	RebuildWork     = "A rebuild"
	PlanWork        = "The layout plan"
	CheckWork       = "The integrity check"
	ScrubWork       = "A scrub"
	ReplicationWork = "Replication to a destination"
)

const (
	// FailingStall is how long work may make no progress after an error, and SilentStall without one.
	FailingStall = 5 * time.Minute
	SilentStall  = 30 * time.Minute
	// stallFactor scales the longest time that an errorless step of the work has taken so far.
	stallFactor = 4
	// Work is behind once its lag has exceeded maxLag for lagPeriod, as in the alert OstrakaReplicationBehind.
	maxLag, lagPeriod = 15 * time.Minute, 15 * time.Minute
)

// Work is a sample of unfinished work that is expected to make progress. Do not sample work that is
// paused, or that waits for the maintenance window or for other work.
type Work struct {
	Kind string
	Name string // distinguishes the work from others of its kind
	// Remote is the remote to which ReplicationWork sends.
	Remote string
	// Tenant is true if the work belongs to a tenant. See Finding.Tenant.
	Tenant bool
	// The work has made progress if one of its Counters exceeds its highest value in the same Phase.
	// Attempts that start over therefore do not count.
	Phase    string
	Counters [4]int64
	// Backlog counts the items that are left, if known. Any decrease is progress too.
	Backlog   int64
	LastError string
	// Allowance is how much longer than SilentStall a healthy step can take, for example at a rate limit.
	Allowance time.Duration
	// Lag is the age of the oldest pending item, for work that must keep up with clients.
	Lag time.Duration
}

// Stall describes work that has made no progress for an unusually long time, or that lags.
type Stall struct {
	Kind            string
	Name, LastError string `json:",omitempty"`
	Remote          string `json:",omitempty"`
	Tenant          bool   `json:",omitempty"`
	Minutes         int
	// If Behind is true, the work is not stalled, and Minutes is its lag. Growing then refers to its backlog.
	Behind, Growing bool `json:",omitempty"`
}

// remotes returns the value of Finding.Remotes, which omits the destinations of tenants.
func (s Stall) remotes() []string {
	if s.Remote == "" || s.Tenant {
		return nil
	}
	return []string{s.Remote}
}

// subject returns the start of a summary.
func (s Stall) subject() string {
	if remotes := s.remotes(); remotes != nil {
		return "Replication to " + named("remote", remotes)
	}
	return s.Kind
}

// Stalls detects stalled work in a series of samples. The zero value is ready for concurrent use.
type Stalls struct {
	mu      sync.Mutex // guards the fields below
	watched map[[2]string]*progress
	stalled []Stall
}

// progress is the history of one piece of work.
type progress struct {
	highest   map[string][4]int64 // by phase
	backlog   int64
	advanced  time.Time
	slowest   time.Duration // the longest time between two advances without an error
	lastError string        // since advanced
	lag       lagHistory
}

// lagHistory compares the backlog of lagging work at intervals of lagPeriod.
type lagHistory struct {
	compared        time.Time // zero if the work does not lag
	backlog         int64     // at that time
	behind, growing bool
}

func (h *lagHistory) record(now time.Time, w Work) {
	switch {
	case w.Lag <= maxLag:
		*h = lagHistory{}
	case h.compared.IsZero():
		*h = lagHistory{compared: now, backlog: w.Backlog}
	case now.Sub(h.compared) >= lagPeriod:
		*h = lagHistory{compared: now, backlog: w.Backlog, behind: true, growing: w.Backlog > h.backlog}
	}
}

// Observe records a sample of all work. It discards the history of work that is absent from the sample.
func (s *Stalls) Observe(now time.Time, sample []Work) {
	s.mu.Lock()
	defer s.mu.Unlock()
	watched := map[[2]string]*progress{}
	s.stalled = nil
	for _, w := range sample {
		id := [2]string{w.Kind, w.Name}
		p := s.watched[id]
		if p == nil {
			p = &progress{highest: map[string][4]int64{}, advanced: now}
		}
		watched[id] = p
		p.record(now, w)
		p.lag.record(now, w)

		limit := max(SilentStall+w.Allowance, stallFactor*p.slowest)
		if p.lastError != "" {
			limit = FailingStall
		}
		if idle := now.Sub(p.advanced); idle >= limit {
			s.stalled = append(s.stalled, Stall{Kind: w.Kind, Name: w.Name, Remote: w.Remote, Tenant: w.Tenant,
				LastError: p.lastError, Minutes: int(idle.Minutes())})
		} else if p.lag.behind {
			s.stalled = append(s.stalled, Stall{Kind: w.Kind, Name: w.Name, Remote: w.Remote, Tenant: w.Tenant,
				Minutes: int(w.Lag.Minutes()), Behind: true, Growing: p.lag.growing})
		}
	}
	s.watched = watched
}

func (p *progress) record(now time.Time, w Work) {
	highest, seen := p.highest[w.Phase]
	advanced := !seen || w.Backlog < p.backlog
	p.backlog = w.Backlog
	for i, n := range w.Counters {
		advanced = advanced || n > highest[i]
		highest[i] = max(highest[i], n)
	}
	p.highest[w.Phase] = highest
	if !advanced {
		p.lastError = cmp.Or(w.LastError, p.lastError)
		return
	}
	if p.lastError == "" {
		p.slowest = max(p.slowest, now.Sub(p.advanced))
	}
	p.advanced = now
	p.lastError = ""
}

// List returns the stalls as of the last sample.
func (s *Stalls) List() []Stall {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.stalled)
}

// WithoutStallDetails returns the report without the names and errors of the stalls whose kind is hidden.
func (r Report) WithoutStallDetails(hidden func(kind string) bool) Report {
	r.Stalls = slices.Clone(r.Stalls)
	for i, s := range r.Stalls {
		if hidden(s.Kind) {
			r.Stalls[i].Name = ""
			r.Stalls[i].LastError = ""
		}
	}
	return r
}

// checkStalls covers the work that makes no progress, whatever the cause.
func (d *diagnosis) checkStalls() {
	for _, r := range d.Reports {
		for _, s := range r.Stalls {
			if s.Behind {
				d.findings = append(d.findings, laggingReplication(s))
				continue
			}
			x := Finding{Code: WorkStalled, Severity: Warning, Tenant: s.Tenant, Remotes: s.remotes(),
				Summary: fmt.Sprintf("%s has made no progress for %s.", s.subject(), english.Plural(s.Minutes, "minute", ""))}
			if s.Name != "" {
				x.Details = append(x.Details, s.Name)
			}
			if s.LastError != "" {
				x.Details = append(x.Details, "last error: "+s.LastError)
			}
			if r.Node != "" {
				x.Details = append(x.Details, "reported by node "+r.Node)
			}
			if r.Node != "" && s.Kind == RebuildWork { // The other kinds move with the leader.
				x.Nodes = []string{r.Node}
			}
			status := "heal"
			switch s.Kind {
			case ReplicationWork:
				status = "replication"
			case ScrubWork:
				status = "scrub"
			}
			d.add(x, branch(manual(Review, "Fix the cause of the last error. If there is none, "+
				"check the log, and look for a slow drive or link. "+
				"The work continues automatically; follow it with `ostraka admin "+status+" status`.")))
		}
	}
}

// laggingReplication returns the finding for a lag. A backlog that does not grow needs only time.
func laggingReplication(s Stall) Finding {
	x := Finding{Code: ReplicationBehind, Severity: Info, Tenant: s.Tenant, Remotes: s.remotes(),
		Summary:  fmt.Sprintf("%s is %s behind.", s.subject(), english.Plural(s.Minutes, "minute", "")),
		Branches: []Branch{wait("The backlog is not growing. Follow it with `ostraka admin replication status`.")}}
	if s.Name != "" {
		x.Details = []string{s.Name}
	}
	if s.Growing {
		x.Severity = Warning
		x.Summary = fmt.Sprintf("%s is %s behind, and its backlog is growing.", s.subject(), english.Plural(s.Minutes, "minute", ""))
		x.Branches = []Branch{branch(admin("replication", "status"),
			manual(Review, "Raise the rule's bandwidth limit, if it has one. Otherwise, check the link and the destination's load."))}
	}
	return x
}
