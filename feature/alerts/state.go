package alerts

import (
	"hash/crc64"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

const (
	// stoppedSuffix ends the summary of a problem that is absent, but takes longer to clear.
	stoppedSuffix = " This has stopped, but may recur."

	remindEvery = 24 * time.Hour
)

// state is everything that the nodes share and store. It contains no URL. Its methods do no I/O,
// and read no clock.
type state struct {
	// Revision counts the changes of the raised problems and of the history.
	Revision   uint64
	Problems   []problem           `json:",omitempty"`
	History    []record            `json:",omitempty"` // the past periods of problems, oldest first
	Deliveries map[string]delivery `json:",omitempty"` // by target ID
}

// delivery is the status of one target.
type delivery struct {
	// Revision counts the changes of the marks and times, and the starts and ends of failures.
	Revision uint64
	Marks    []string  `json:",omitempty"` // the last delivered list; see problem.marks
	At       time.Time `json:",omitzero"`  // when it was delivered
	Tested   time.Time `json:",omitzero"`  // when a test message was last delivered
	Error    string    `json:",omitempty"` // set if the last attempt has failed

	// Missed has the new marks of the messages that have failed or were withheld, except for problems
	// about deliveries. A mark remains until a delivered message covers it, so the target is notified
	// of those problems even if they clear first.
	Missed []string `json:",omitempty"`
	// NotBefore is the end of the pause that the service's last response requires.
	NotBefore time.Time `json:",omitzero"`
	// Partial is true if Error concerns only some recipients, and the others got the message.
	Partial bool `json:",omitempty"`
	// Incidental is true if Error may be a passing fault, and has withheld neither a test nor a mark
	// in Missed. Such an error ends as soon as the target has no message due.
	Incidental bool `json:",omitempty"`
	// Deferral is set while some recipients of a mail await a retry.
	Deferral *deferral `json:",omitempty"`
}

// These prefixes distinguish other marks from the key of a lasting problem.
const (
	eventMark = "event:"
	errorMark = "error:"
)

// marks returns the facts about a problem of which each target must be notified once.
func (p *problem) marks() []string {
	if p.Event != "" {
		return []string{eventMark + p.key()}
	}
	marks := []string{p.key()}
	if p.Escalated {
		marks = append(marks, errorMark+p.key())
	}
	if p.Outlasted {
		marks = append(marks, eventMark+p.key())
	}
	return marks
}

// isEnding reports whether a problem has just disappeared. It will either clear, return, or be
// listed as stopped.
func (p *problem) isEnding() bool { return p.Event == "" && p.Absent > 0 && p.Absent < clearAfter }

// marksFor returns the marks of a problem in the next list for a target. A problem that is ending
// or muted gets no new marks.
func (p *problem) marksFor(last delivery) []string {
	if !p.isEnding() && !p.muted {
		return p.marks()
	}
	return slices.DeleteFunc(p.marks(), last.isNew)
}

// isNew reports whether the target has not been notified of a mark.
func (d delivery) isNew(mark string) bool { return !slices.Contains(d.Marks, mark) }

// compare returns the message that takes a target from its last delivered list to the current one,
// and the marks of that list. The message's Kind is empty if no message is due.
func (s *state) compare(last delivery, now time.Time) (m adminapi.AlertMessage, marks []string) {
	var listed []problem
	var newKeys []string
	raisedKeys := map[string]bool{}
	for _, p := range s.raised() {
		raisedKeys[p.key()] = true
		own := p.marksFor(last)
		marks = append(marks, own...)
		if len(own) == 0 || p.muted {
			continue
		}
		isNew := slices.ContainsFunc(own, last.isNew)
		if isNew {
			newKeys = append(newKeys, p.key())
		}
		if p.Event == "" && p.Absent >= clearAfter {
			p.Summary += stoppedSuffix
		}
		if isNew || p.Event == "" {
			listed = append(listed, p)
		}
	}
	m.Time = now
	m.Findings = []adminapi.FindingRecord{}
	for _, r := range combine(records(listed, now), isSameFinding) {
		r.New = overlap(r.Keys, newKeys)
		m.Findings = append(m.Findings, r.merged())
	}
	m.Findings = append(m.Findings, s.findExpiredEvents(last.Missed, raisedKeys)...)
	m.NeedsAttention = slices.ContainsFunc(m.Findings, func(f adminapi.FindingRecord) bool { return f.Severity != doctor.Info })

	cleared := slices.DeleteFunc(slices.Concat(last.Marks, last.Missed), func(mark string) bool {
		return raisedKeys[mark] || strings.HasPrefix(mark, eventMark) || strings.HasPrefix(mark, errorMark)
	})
	m.Resolved = s.findCleared(cleared)

	// The start or end of a mere consequence causes no message, unless it turns a warning into an error.
	isStated := func(f adminapi.FindingRecord) bool { return !hasCauseIn(m.Findings, f) }
	warnings := slices.DeleteFunc(slices.Clone(m.Findings), func(f adminapi.FindingRecord) bool { return f.Severity == doctor.Error })
	hasNew := slices.ContainsFunc(m.Findings, func(f adminapi.FindingRecord) bool {
		return f.New && (isStated(f) || f.Severity == doctor.Error && hasCauseIn(warnings, f))
	})
	hasResolved := len(cleared) > 0 && (len(m.Resolved) == 0 || slices.ContainsFunc(m.Resolved, isStated))
	switch {
	case len(cleared) > 0 && len(m.Findings) == 0:
		m.Kind = adminapi.AlertCleared
	case hasNew || hasResolved:
		m.Kind = adminapi.AlertChanged
	case m.NeedsAttention && now.Sub(last.At).Abs() >= remindEvery: // The clock may have been set back.
		m.Kind = adminapi.AlertReminder
	}
	return m, marks
}

// findExpiredEvents returns the events among the missed marks that have moved to the history. It
// returns them as new findings, because the expiry of an event does not undo its change.
func (s *state) findExpiredEvents(missed []string, raisedKeys map[string]bool) (list []adminapi.FindingRecord) {
	var keys []string
	for _, mark := range missed {
		if key, ok := strings.CutPrefix(mark, eventMark); ok && !raisedKeys[key] {
			keys = append(keys, key)
		}
	}

	for _, f := range s.findCleared(keys) {
		if f.Event == "" { // A problem that has outlasted its cause has the same kind of mark.
			continue
		}
		f.New = true
		f.Cleared = nil
		list = append(list, f)
	}
	return list
}

// findCleared returns the latest record in the history for each of the keys.
func (s *state) findCleared(keys []string) (list []adminapi.FindingRecord) {
	keys = slices.Clone(keys)
	for _, r := range slices.Backward(s.History) {
		if overlap(r.Keys, keys) {
			list = append(list, r.merged())
			keys = slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(r.Keys, key) })
		}
	}
	return list
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(key string) bool { return slices.Contains(b, key) })
}

// updateDelivery applies a change to the status of a target.
func (s *state) updateDelivery(id string, change func(*delivery)) {
	before := s.Deliveries[id]
	after := before
	change(&after)
	hasNewTimes := !after.At.Equal(before.At) || !after.Tested.Equal(before.Tested)
	hasNewMarks := len(after.Marks) != len(before.Marks) || len(after.Missed) != len(before.Missed)
	hasNewDeferral := !slices.Equal(after.deferred(), before.deferred())
	if hasNewTimes || hasNewMarks || hasNewDeferral || (after.Error == "") != (before.Error == "") {
		after.Revision++
	}
	if s.Deliveries == nil {
		s.Deliveries = map[string]delivery{}
	}
	s.Deliveries[id] = after
}

// removeMark removes a mark from the delivered lists, so that it counts as new if it returns.
func (s *state) removeMark(mark string) {
	for id := range s.Deliveries {
		s.updateDelivery(id, func(d *delivery) {
			d.Marks = slices.DeleteFunc(slices.Clone(d.Marks), func(m string) bool { return m == mark })
		})
	}
}

// merge adopts the parts of other that are newer. If winsTies is true, it also adopts those of the
// same revision, whose timers and summaries can differ.
func (s *state) merge(other *state, winsTies bool) {
	isNewer := func(theirs, ours uint64) bool { return theirs > ours || theirs == ours && winsTies }
	if isNewer(other.Revision, s.Revision) {
		s.Revision = other.Revision
		s.Problems = other.Problems
	}
	for id, d := range other.Deliveries {
		if isNewer(d.Revision, s.Deliveries[id].Revision) {
			if s.Deliveries == nil {
				s.Deliveries = map[string]delivery{}
			}
			s.Deliveries[id] = d
		}
	}
	for _, r := range other.History {
		isSame := func(own record) bool { return slices.Equal(own.Keys, r.Keys) && own.Appeared.Equal(r.Appeared) }
		if r.Cleared != nil && !slices.ContainsFunc(s.History, isSame) {
			s.History = append(s.History, r)
		}
	}
	s.trimHistory()
}

// historySum returns a checksum of the records in the history, whatever their order. It covers the
// fields by which merge identifies a record.
func (s *state) historySum() (sum uint64) {
	table := crc64.MakeTable(crc64.ISO)
	for _, r := range s.History {
		identity := strings.Join(r.Keys, "") + strconv.FormatInt(r.Appeared.Unix(), 10)
		sum += crc64.Checksum([]byte(identity), table)
	}
	return sum
}

// discard makes every other state newer than this one. The history remains.
func (s *state) discard() { *s = state{History: s.History} }

// version changes whenever the state must be stored again. Summaries, heartbeats and the timers of
// raised problems do not affect it, so a server without changes writes nothing. If withTimers is
// true, the timers of the other problems do.
func (s *state) version(withTimers bool) uint64 {
	version := s.Revision
	for id, d := range s.Deliveries {
		if id != heartbeatID {
			version += d.Revision
		}
	}
	for _, p := range s.Problems {
		if !p.Raised && p.isStored(withTimers) {
			version += uint64(p.Present)
			if !p.Ended.IsZero() {
				version++
			}
		}
	}
	return version
}

// isStored reports whether the problem's changes affect version. A stored copy of any other problem
// would become outdated, and falsify its period after a restart.
func (p *problem) isStored(withTimers bool) bool {
	return p.Raised || withTimers && !isAboutDelivery(p.Code)
}
