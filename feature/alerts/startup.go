package alerts

import (
	"cmp"
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/doctor"
)

// NewForStartup returns a Service for a standalone server that cannot open its drives. It reports
// the result of obstacle, and keeps its state only in memory. It sets the fields of c that would
// need the drives.
func NewForStartup(c Config, obstacle func() doctor.Finding) *Service {
	c.Diagnose = func(context.Context) *doctor.Diagnosis {
		return &doctor.Diagnosis{NeedsAttention: true, Findings: []doctor.Finding{obstacle()}}
	}
	c.Members = func() []string { return nil }
	c.Retired = func(uint16) bool { return false }
	c.Drives = func() []Drive { return nil }
	return New(c)
}

// RunAfter is like Run, but first takes over the problem that startup has raised, so that it is
// resolved like any other. startup is a result of NewForStartup, or nil.
func (s *Service) RunAfter(ctx context.Context, startup *Service) {
	if startup != nil {
		s.load(ctx) // The result must be newer than the stored state, or Run would replace it.
		s.inherit(startup)
	}
	s.Run(ctx)
}

// inherit adds the raised problems of another service, and the marks that its targets have received
// or missed.
func (s *Service) inherit(other *Service) {
	other.mu.Lock()
	defer other.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, p := range other.state.raised() {
		isSame := func(own problem) bool { return own.key() == p.key() }
		if i := slices.IndexFunc(s.state.Problems, isSame); i >= 0 && s.state.Problems[i].Raised && !s.state.Problems[i].Ended.IsZero() {
			s.state.archive(records(s.state.Problems[i:i+1], now()))
		}
		s.state.Problems = slices.DeleteFunc(s.state.Problems, isSame)
		s.state.Problems = append(s.state.Problems, p)
		s.state.Revision++
	}
	s.state.merge(&state{History: other.state.History}, false)
	for id, theirs := range other.state.Deliveries {
		s.state.updateDelivery(id, func(d *delivery) {
			d.Marks = union(d.Marks, theirs.Marks)
			d.Missed = union(d.Missed, theirs.Missed)
			d.Deferral = cmp.Or(theirs.Deferral, d.Deferral)
			if !theirs.At.IsZero() {
				d.At = theirs.At
			}
		})
	}
	s.dropRemovedTargets()
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
