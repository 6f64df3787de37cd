package replicate

import (
	"maps"
	"slices"

	"github.com/ostraka/ostraka/object"
)

// plan holds what follows from one revision of a bucket's configuration, so that an idle bucket needs
// no parsing. It is immutable.
type plan struct {
	bucket    object.Bucket
	statuses  []Status // one for each destination, with only the fields that follow from the configuration
	backfills map[string]backfillRecord
	limited   bool // a rule has a bandwidth limit
}

func newPlan(b object.Bucket) *plan {
	p := &plan{bucket: b, backfills: backfillsOf(b), limited: limitsBandwidth(b)}
	records := recordsOf(b.Config)
	for _, destination := range destinationsOf(b) {
		_, backfilling := p.backfills[destination]
		p.statuses = append(p.statuses, Status{Bucket: b.Name, Destination: destination, Backfilling: backfilling, Paused: b.Config.Paused(),
			Disabled: b.Config.Replication().EnabledRule(destination) == nil, State: b.Config.DestinationState(destination),
			rules: rulesID{b.Epoch, records[destination].Resync}})
	}
	return p
}

// planOf returns the plan of a bucket that has rules.
func (s *Sender) planOf(b object.Bucket) *plan {
	s.mu.Lock()
	p := s.plans[b.ID]
	s.mu.Unlock()
	if p != nil && p.bucket.Config == b.Config && p.bucket.Epoch == b.Epoch {
		return p
	}
	return newPlan(b)
}

// currentPlans returns the plans that Run has loaded last, in no particular order.
func (s *Sender) currentPlans() []*plan {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.plans))
}

// sends reports whether the bucket may have lanes.
func (p *plan) sends() bool { return p != nil && p.bucket.Config.Paused() == "" }

func (p *plan) has(destination string) bool {
	return p != nil && slices.ContainsFunc(p.statuses, func(s Status) bool { return s.Destination == destination })
}

func destinationsOf(b object.Bucket) []string { return b.Config.Replication().Destinations() }
