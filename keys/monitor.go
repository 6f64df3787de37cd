package keys

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
)

// Probe checks one source of key problems. It returns messages that say what failed and what to do,
// and how soon to check again.
type Probe func(ctx context.Context) (problems []string, next time.Duration)

// Poll returns a Probe that calls a cheap check every five seconds.
func Poll(check func() []string) Probe {
	return func(context.Context) ([]string, time.Duration) { return check(), pollEvery }
}

const (
	pollEvery    = 5 * time.Second
	probeTimeout = 2 * time.Minute
	remindEvery  = time.Hour // How often a lasting problem is logged again.
)

// ProblemCollection holds the current key problems of each node, by node ID, so that `admin info`
// shows them regardless of which process responds.
var ProblemCollection = &docstore.Collection[[]string]{Name: "key-problems", Noun: "key problem report", Restore: docstore.Local}

// MonitorConfig holds the dependencies of a Monitor.
type MonitorConfig struct {
	// Probes are the checks to run, by the kind of problem that they find (see admin.KeyProblemKinds).
	Probes map[string][]Probe
	Store  docstore.Store
	// Nodes returns the members of the cluster.
	Nodes func() []cluster.Node
	// Node is the ID under which this process shares its problems. If zero, it does not share them.
	Node   disk.ID
	Logger *slog.Logger
}

// Monitor finds problems with keys, tokens and certificates before they cause an outage. It logs
// them, and provides them to `admin info` and the metrics.
type Monitor struct {
	c MonitorConfig

	mu    sync.Mutex
	found map[probeID][]string
}

type probeID struct {
	kind  string
	index int
}

// NewMonitor returns a Monitor. It finds problems while Run is running.
func NewMonitor(c MonitorConfig) *Monitor { return &Monitor{c: c, found: map[probeID][]string{}} }

// Run runs the probes until ctx ends. Each probe has its own goroutine, so an unreachable KMS does
// not delay the other probes.
func (m *Monitor) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for kind, probes := range m.c.Probes {
		for i, probe := range probes {
			running.Go(func() { m.watch(ctx, probeID{kind, i}, probe) })
		}
	}
	for !m.c.Node.IsZero() && retry.Sleep(ctx, pollEvery) {
		if err := m.share(ctx); err != nil && ctx.Err() == nil {
			m.c.Logger.Debug("failed to report this node's encryption key and certificate problems to the cluster; will retry", "err", err)
		}
	}
}

func (m *Monitor) watch(ctx context.Context, id probeID, probe Probe) {
	var previous []string
	var reminded time.Time
	for {
		attempt, cancel := context.WithTimeout(ctx, probeTimeout)
		problems, next := probe(attempt)
		cancel()
		if ctx.Err() != nil {
			return
		}
		remind := time.Since(reminded) >= remindEvery
		for _, problem := range problems {
			if remind || !slices.Contains(previous, problem) {
				m.c.Logger.Error("a problem with an encryption key or certificate needs attention", "kind", id.kind, "problem", problem)
				reminded = time.Now()
			}
		}
		if len(previous) > 0 && len(problems) == 0 {
			m.c.Logger.Info("a problem with an encryption key or certificate is resolved", "kind", id.kind)
		}
		m.mu.Lock()
		m.found[id], previous = problems, problems
		m.mu.Unlock()
		if !retry.Sleep(ctx, tick.Within(next)) {
			return
		}
	}
}

// share stores the problems of this node in the control plane if they have changed.
func (m *Monitor) share(ctx context.Context) error {
	key, problems := m.c.Node.String(), m.Own()
	stored, revision, _ := ProblemCollection.Get(m.c.Store.Snapshot(), key) // A damaged report is replaced.
	switch {
	case len(problems) == 0 && revision != 0:
		return m.c.Store.DeleteDocument(ctx, ProblemCollection.Name, key, revision)
	case len(problems) == 0, stored != nil && slices.Equal(*stored, problems):
		return nil
	}
	_, err := ProblemCollection.Put(ctx, m.c.Store, key, revision, &problems)
	return err
}

// Own returns the problems of this process in ascending order.
func (m *Monitor) Own() (problems []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, found := range m.found {
		problems = append(problems, found...)
	}
	slices.Sort(problems)
	return problems
}

// Count returns how many problems of a kind this process has.
func (m *Monitor) Count(kind string) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, found := range m.found {
		if id.kind == kind {
			n += len(found)
		}
	}
	return n
}

// Warnings returns the problems of this process, followed by those that other nodes have shared.
func (m *Monitor) Warnings() []string {
	warnings := m.Own()
	for _, n := range m.c.Nodes() {
		if n.ID == m.c.Node {
			continue
		}
		for _, problem := range m.sharedBy(n.ID.String()) {
			warnings = append(warnings, "node "+cmp.Or(n.Name, n.ID.String())+": "+problem)
		}
	}
	return warnings
}

// sharedBy returns the problems that the node with the given ID has stored in the control plane.
func (m *Monitor) sharedBy(node string) []string {
	shared, _, _ := ProblemCollection.Get(m.c.Store.Snapshot(), node)
	if shared == nil {
		return nil
	}
	return *shared
}

// findingOfKind has the doctor's code for each of admin.KeyProblemKinds.
var findingOfKind = map[string]string{
	admin.MasterKeyFileProblem: doctor.MasterKeyFileUnusable,
	admin.KMSProblem:           doctor.KMSFailing,
	admin.ACMEProblem:          doctor.ACMEFailing,
}

// Findings returns one finding for each kind of problem that this process has.
func (m *Monitor) Findings() (list []doctor.Finding) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, kind := range admin.KeyProblemKinds {
		var problems []string
		for i := range m.c.Probes[kind] {
			problems = append(problems, m.found[probeID{kind, i}]...)
		}
		list = append(list, doctor.Warn(findingOfKind[kind], problems...)...)
	}
	return list
}
