package alerts

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
)

// This file keeps the history, which has one record for each period in which a problem existed. A
// problem outlives its period, so that a flapping drive causes one message. The period moves to the
// history when the problem returns or clears.

const (
	maxHistory = 200
	// keptPeriods is how many records of one problem can displace other problems from a full history.
	keptPeriods = 20
	// minGap is the absence that ends a period. It exceeds one check, which can miss a finding.
	minGap = checkEvery + checkMargin
)

// record describes one period of the problems that come from one finding.
type record struct {
	adminapi.FindingRecord
	Keys  []string  // of the problems
	First time.Time `json:",omitzero"` // the start of their first period, if that is an earlier one
}

// merged returns the finding for a message, which combines its periods.
func (r record) merged() adminapi.FindingRecord {
	r.Appeared = cmp.Or(r.First, r.Appeared)
	return r.FindingRecord
}

// end returns when the problem's latest period ended, or the zero time if it may still last.
func (p *problem) end(now time.Time) time.Time {
	if p.Ended.IsZero() && p.Absent > minGap {
		return now.Add(-p.Absent - p.WarmingUp).Round(time.Second)
	}
	return p.Ended
}

// record describes the problem's latest period. AbsentSince is set if it has ended.
func (p *problem) record(now time.Time) record {
	r := record{Keys: []string{p.key()}, First: p.First}
	r.FindingRecord = adminapi.FindingRecord{
		Code:        p.Code,
		Severity:    p.Severity,
		Summary:     p.Summary,
		Event:       p.Event,
		Appeared:    p.Appeared,
		FollowsFrom: p.FollowsFrom,
	}
	if end := p.end(now); !end.IsZero() {
		r.AbsentSince = &end
	}
	if p.Drive != 0 {
		r.Drives = []uint16{p.Drive}
	}
	if p.Location != "" {
		r.Locations = []string{p.Location}
	}
	if p.Node != "" {
		r.Nodes = []string{p.Node}
	}
	return r
}

func records(problems []problem, now time.Time) (list []record) {
	for _, p := range problems {
		list = append(list, p.record(now))
	}
	return list
}

// isSameFinding reports whether two records can share a line of a message.
func isSameFinding(a, b record) bool {
	return a.Code == b.Code && a.Severity == b.Severity && a.Summary == b.Summary && a.Event == b.Event
}

// isSamePeriod reports whether two records can share an entry of the history.
func isSamePeriod(a, b record) bool {
	if !isSameFinding(a, b) || overlap(a.Keys, b.Keys) || a.Appeared.Sub(b.Appeared).Abs() > slack {
		return false
	}
	if a.AbsentSince == nil || b.AbsentSince == nil {
		return a.AbsentSince == b.AbsentSince
	}
	return a.AbsentSince.Sub(*b.AbsentSince).Abs() <= slack
}

// combine joins the records that belong together. Each result spans the periods of its records.
func combine(single []record, belongTogether func(a, b record) bool) (list []record) {
	for _, next := range single {
		i := slices.IndexFunc(list, func(r record) bool { return belongTogether(r, next) })
		if i < 0 {
			list = append(list, next)
			continue
		}

		r := &list[i]
		r.Keys = slices.Concat(r.Keys, next.Keys)
		r.Drives = slices.Concat(r.Drives, next.Drives)
		r.Locations = addNew(r.Locations, next.Locations)
		r.Nodes = addNew(r.Nodes, next.Nodes)
		if first := next.merged().Appeared; first.Before(r.merged().Appeared) {
			r.First = first
		}
		if next.Appeared.Before(r.Appeared) {
			r.Appeared = next.Appeared
		}
		if r.AbsentSince != nil && (next.AbsentSince == nil || next.AbsentSince.After(*r.AbsentSince)) {
			r.AbsentSince = next.AbsentSince
		}
	}
	return list
}

// addNew returns list with those of the names that it does not contain. It does not change list.
func addNew(list, names []string) []string {
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(slices.Clip(list), name)
		}
	}
	return list
}

// endPeriod records the end of a problem's period, once it has been absent for minGap. A restart
// then cannot extend the period.
func (s *state) endPeriod(p *problem, now time.Time) {
	if p.Event != "" || !p.Ended.IsZero() {
		return
	}
	p.Ended = p.end(now)
	if p.Raised && !p.Ended.IsZero() {
		s.Revision++
	}
}

// resume starts a new period if the problem's latest one has ended.
func (p *problem) resume(now time.Time) {
	if p.Event != "" || p.end(now).IsZero() {
		return
	}
	p.Earlier = append(slices.Clip(p.Earlier), p.record(now))
	p.Earlier = p.Earlier[max(len(p.Earlier)-keptPeriods, 0):]
	p.First = cmp.Or(p.First, p.Appeared)
	p.Appeared = now
	p.Ended = time.Time{}
}

// archiveEarlierPeriods moves the earlier periods of the raised problems to the history.
func (s *state) archiveEarlierPeriods() {
	var ended []record
	for i := range s.Problems {
		if p := &s.Problems[i]; p.Raised {
			ended = append(ended, p.Earlier...)
			p.Earlier = nil
		}
	}
	s.archive(ended)
}

// archive adds periods that have ended to the history.
func (s *state) archive(ended []record) {
	if len(ended) == 0 {
		return
	}
	for _, r := range combine(ended, isSamePeriod) {
		r.Cleared = cmp.Or(r.AbsentSince, new(r.Appeared))
		r.AbsentSince = nil
		s.History = append(s.History, r)
	}
	s.trimHistory()
	s.Revision++
}

// trimHistory sorts the history, and limits it to maxHistory records. It first removes the oldest
// periods of problems that have more than keptPeriods, so that a flapping drive does not erase the rest.
func (s *state) trimHistory() {
	slices.SortStableFunc(s.History, func(a, b record) int { return a.Cleared.Compare(*b.Cleared) })
	excess := len(s.History) - maxHistory
	if excess <= 0 {
		return
	}

	periods := map[string]int{}
	for _, r := range s.History {
		periods[strings.Join(r.Keys, "")]++
	}
	var kept []record
	for _, r := range s.History {
		if id := strings.Join(r.Keys, ""); excess > 0 && periods[id] > keptPeriods {
			periods[id]--
			excess--
		} else {
			kept = append(kept, r)
		}
	}
	s.History = kept[excess:]
}
