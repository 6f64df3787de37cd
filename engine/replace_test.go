package engine

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// slots is a fake implementation of Slots that records its calls.
type slots struct {
	did           []string
	retire, adopt error
}

func (*slots) Cluster() disk.ID { return disk.ID{9} }
func (s *slots) Retire(_ context.Context, num uint16) error {
	s.did = append(s.did, fmt.Sprintf("retire %d", num))
	return s.retire
}

func (s *slots) Adopt(_ context.Context, path string, id disk.Identity) error {
	s.did = append(s.did, fmt.Sprintf("adopt %s as %d", path, id.Num))
	return s.adopt
}

func (s *slots) OpenAdopted(ctx context.Context, path string, id disk.Identity) error {
	return s.Adopt(ctx, path, id)
}

func (s *slots) taken() []string {
	did := s.did
	s.did = nil
	return did
}

// members is a fake implementation of Members with a given layout and list of replacements in
// progress.
type members struct {
	l    *placement.Layout
	list []cluster.Replacement
}

func (m *members) Layout() *placement.Layout           { return m.l }
func (m *members) Replacements() []cluster.Replacement { return m.list }
func (m *members) Retired(num uint16) bool {
	return slices.ContainsFunc(m.list, func(r cluster.Replacement) bool { return r.Old == num })
}

func TestAReplacementIsPreparedAgainUntilItSucceeds(t *testing.T) {
	here, there := disk.ID{1}, disk.ID{2}
	l, err := placement.NewLayout([]placement.Drive{{Num: 1, ID: disk.ID{1}, Node: here}, {Num: 2, ID: disk.ID{2}, Node: here}, {Num: 3, ID: disk.ID{3}, Node: here},
		{Num: 4, ID: disk.ID{4}, Node: there}}, erasure.Profile{Data: 1, Parity: 1}, 2)
	if err != nil {
		t.Fatal(err)
	}
	m := &members{l: l, list: []cluster.Replacement{{ID: 7, Term: 1, Old: 2, New: 3, Path: "/new"},
		{ID: 8, Old: 5, New: 4, Path: "/of another node"}}}
	s := &slots{retire: errs.E("x", errs.Timeout, "hangs"), adopt: errs.E("x", errs.Drive, "no room on it")}
	var lost []uint16
	prepared := 0
	begin := func() *Replacer {
		return NewReplacer(ReplacerConfig{Drives: s, Now: func() Members { return m }, Self: here, Lost: func(num uint16) { lost = append(lost, num) },
			Prepared: func() { prepared++ }, Explain: errs.Public, Logger: slog.New(slog.DiscardHandler)})
	}
	r := begin()
	want := []string{"retire 2", "adopt /new as 3"}
	for range 2 {
		r.Prepare(t.Context())
		if got := s.taken(); !slices.Equal(got, want) {
			t.Errorf("the steps are %q, want %q: the hung drive is fenced, and the replacement drive is tried", got, want)
		}
		if r.Problem(7) != "no room on it" || len(r.Ready()) != 0 || prepared != 0 {
			t.Errorf("while preparation fails: problem %q, ready %v, prepared %d; want the error, none and 0",
				r.Problem(7), r.Ready(), prepared)
		}
	}
	s.adopt = nil
	r.Prepare(t.Context())
	r.Prepare(t.Context())
	if got := s.taken(); !slices.Equal(got, want) {
		t.Errorf("the steps are %q, want %q, once", got, want)
	}
	if got := r.Ready(); r.Problem(7) != "" || prepared != 1 || len(got) != 1 || got[0].Old != 2 || got[0].New != 3 || got[0].Joined {
		t.Errorf("after preparation: problem %q, ready %v, prepared %d; want none, one replacement and 1", r.Problem(7), got, prepared)
	}
	if !slices.Equal(lost, []uint16{2, 2, 2}) {
		t.Errorf("the control plane lost drives %v, want drive 2 at each try", lost)
	}
	// A restarted process prepares the replacement again.
	if begin().Prepare(t.Context()); !slices.Equal(s.taken(), want) || prepared != 2 {
		t.Errorf("after a restart, the drive was prepared %d times, want 2", prepared)
	}
}
