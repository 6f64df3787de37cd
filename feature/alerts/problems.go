package alerts

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/ostraka/ostraka/internal/doctor"
)

// These timers decide when a finding becomes a problem, and when a problem has cleared. They are
// documented in docs/reference/alerts.md.
const (
	checkEvery = 15 * time.Second
	// raiseAfter is how long a finding must have been present in total.
	raiseAfter = 3 * time.Minute
	// forgetAfter is the absence after which that total starts over.
	forgetAfter = 30 * time.Minute
	// clearAfter is how long a problem must have been absent.
	clearAfter = 4 * time.Minute
	// flapWindow replaces clearAfter for a problem that has returned within that time. It also does
	// so for the first outage of a drive, which may be the start of flapping.
	flapWindow = time.Hour
	// slack is how much earlier a problem is raised or cleared, so that it shares the message of
	// another.
	slack = time.Minute
	// defaultWarmUp is how long after its start a process may need to detect a problem again.
	defaultWarmUp = 15 * time.Minute

	maxProblems      = 1000
	maxSummaryBytes  = 400
	maxLocationBytes = 150
)

// warmUps lists the exceptions to defaultWarmUp.
var warmUps = map[string]time.Duration{
	doctor.DriveOffline:   0,
	doctor.NodeOffline:    0,
	doctor.TooManyOffline: 0,
	doctor.NoLeader:       0,
	doctor.NotReady:       0,
	doctor.HealingPaused:  0,
	doctor.GatewayOffline: 0,

	doctor.AlertsFailing:    0,
	doctor.HeartbeatFailing: 0,
	doctor.CrashLoop:        0,

	doctor.ReplicationBehind:      time.Hour,
	doctor.WorkStalled:            3 * time.Hour,
	doctor.WarningRepeats:         3 * time.Hour,
	doctor.MaintenanceWindowShort: 26 * time.Hour,
}

// observation is the result of one diagnosis.
type observation struct {
	findings []doctor.Finding
	// locations names the drives of the findings.
	locations map[uint16]string
	// uptimes has the age of each process by name. It is zero for a storage node that has not
	// reported.
	uptimes map[string]time.Duration
	retired func(drive uint16) bool
	at      time.Time     // only for display
	elapsed time.Duration // since the previous observation
}

// subject is what a problem is about. Summaries are no part of it, because they contain counts.
type subject struct {
	Kind  string // the code, or the first code of its family
	Drive uint16 `json:",omitempty"`
	Node  string `json:",omitempty"`
	Event string `json:",omitempty"`
}

// problem tracks one finding for one of its drives or nodes.
type problem struct {
	subject
	Index int `json:",omitempty"` // distinguishes findings with the same subject

	Code, Severity, Summary string
	Location                string `json:",omitempty"` // its drive, node or remotes in words
	// FollowsFrom is the code of its cause. It remains until the problem has outlasted that cause
	// for raiseAfter.
	FollowsFrom string `json:",omitempty"`

	Appeared time.Time // the start of its latest period
	Ended    time.Time `json:",omitzero"` // the end of that period
	First    time.Time `json:",omitzero"` // the start of its first period, if there are several
	// Earlier has the periods that move to the history once the problem is raised.
	Earlier []record `json:",omitempty"`

	Raised    bool `json:",omitempty"` // It has lasted long enough to be sent.
	Escalated bool `json:",omitempty"` // It has been an error for that long.
	Flapping  bool `json:",omitempty"`
	Outlasted bool `json:",omitempty"` // It has outlasted its cause, and so needs its own message.

	Present time.Duration // the time for which it was observed
	AsError time.Duration // the part of Present with the severity error
	Absent  time.Duration // the time since then for which it was verifiably absent
	Unseen  time.Duration // the whole time since then
	Alone   time.Duration `json:",omitempty"` // the time for which it was observed without its cause
	// WarmingUp is the time before Absent in which a process that had just started did not detect it.
	WarmingUp time.Duration `json:",omitempty"`

	muted bool // It is omitted from the message to one target; see state.viewFor.
}

// key identifies the problem in delivered lists and in the history.
func (p *problem) key() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %q %q %d", p.Kind, p.Drive, p.Node, p.Event, p.Index))
	return hex.EncodeToString(sum[:6])
}

// isAlertable reports whether the operator must be notified of a finding.
func isAlertable(f doctor.Finding) bool {
	return !f.Tenant && (f.Severity != doctor.Info || f.Event != "")
}

// split returns one problem for each drive of a finding, or else for each of its nodes.
func (o *observation) split(f doctor.Finding) (list []problem) {
	p := problem{
		subject:     subject{Kind: f.Code, Event: f.Event},
		Code:        f.Code,
		Severity:    f.Severity,
		Summary:     plainLine(f.Summary, maxSummaryBytes),
		FollowsFrom: f.FollowsFrom,
	}
	if len(f.Remotes) > 0 {
		p.Location = plainLine("remote "+strings.Join(f.Remotes, ", "), maxLocationBytes)
	}
	if f.Code == doctor.DriveFailing { // A flapping drive alternates between these two codes.
		p.Kind = doctor.DriveOffline
	}
	switch {
	case f.Event != "" || len(f.Drives)+len(f.Nodes) == 0:
		return []problem{p}
	case len(f.Drives) == 0:
		for _, node := range f.Nodes {
			p.Node = node
			p.Location = plainLine("node "+node, maxLocationBytes)
			list = append(list, p)
		}
		return list
	}
	if len(f.Nodes) == 1 && p.Kind != doctor.DriveOffline {
		p.Node = f.Nodes[0]
	}
	for _, drive := range f.Drives {
		p.Drive = drive
		p.Location = plainLine(o.locations[drive], maxLocationBytes)
		list = append(list, p)
	}
	return list
}

// observe updates the problems and the history. It increases Revision if the list has changed.
func (s *state) observe(o observation) {
	var current []problem
	for _, f := range o.findings {
		if isAlertable(f) {
			current = append(current, o.split(f)...)
		}
	}
	seen := s.match(current, o.at)

	step := min(o.elapsed, 2*checkEvery) // Nothing is known about a longer gap.
	for i := range s.Problems {
		p := &s.Problems[i]
		if latest, ok := seen[i]; ok {
			p.resume(o.at)
			p.recordPresence(latest, step)
			continue
		}
		p.Unseen += o.elapsed
		switch visibility := o.visibilityOf(p); {
		case visibility == visible || o.hasRetired(p):
			p.Absent += step
		case visibility == warmingUp:
			p.WarmingUp += step
		default:
			p.WarmingUp = 0
		}
		s.endPeriod(p, o.at)
	}
	s.raise()
	s.archiveEarlierPeriods()
	s.clear(o)
}

// match pairs the current findings with the tracked problems, and starts to track the remaining
// ones. It returns the findings by the index of their problems.
func (s *state) match(current []problem, now time.Time) map[int]problem {
	bySubject := map[subject][]int{}
	for i, p := range s.Problems {
		bySubject[p.subject] = append(bySubject[p.subject], i)
	}
	seen := map[int]problem{}
	for _, sameWording := range []bool{true, false} {
		current = slices.DeleteFunc(current, func(c problem) bool {
			for _, i := range bySubject[c.subject] {
				_, taken := seen[i]
				if !taken && (!sameWording || withoutDigits(c.Summary) == withoutDigits(s.Problems[i].Summary)) {
					seen[i] = c
					return true
				}
			}
			return false
		})
	}

	for _, c := range current {
		siblings := bySubject[c.subject]
		isRepeat := len(siblings) > 0 && (c.Event != "" || c.Kind == doctor.DriveOffline)
		limit := maxProblems
		if c.Event != "" { // Requests cause events, which must leave room for problems.
			limit /= 2
		}
		if isRepeat || len(s.Problems) >= limit {
			continue
		}
		for _, i := range siblings {
			c.Index = max(c.Index, s.Problems[i].Index+1)
		}
		c.Appeared = now
		c.Flapping = s.clearedRecently(c.key(), now)
		seen[len(s.Problems)] = c
		bySubject[c.subject] = append(siblings, len(s.Problems))
		s.Problems = append(s.Problems, c)
	}
	return seen
}

func withoutDigits(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsDigit), "")
}

func (p *problem) recordPresence(latest problem, step time.Duration) {
	p.Code = latest.Code
	p.Severity = latest.Severity
	p.Summary = latest.Summary
	p.Location = latest.Location
	if latest.FollowsFrom != "" {
		p.FollowsFrom = latest.FollowsFrom
		p.Alone = 0
	} else if p.FollowsFrom != "" {
		p.Alone += step
	}
	p.Present += step
	if p.Severity == doctor.Error {
		p.AsError += step
	}
	if p.Absent > checkEvery { // A single check can miss a finding.
		p.Flapping = true
	}
	p.Absent = 0
	p.Unseen = 0
	p.WarmingUp = 0
}

func (o *observation) hasRetired(p *problem) bool { return p.Drive != 0 && o.retired(p.Drive) }

// visibility states whether a problem would be among the findings if it still existed.
type visibility uint8

const (
	visible   visibility = iota
	warmingUp            // Its process has just started, and may not have detected it again yet.
	hidden               // Its node or drive is offline.
)

func (o *observation) visibilityOf(p *problem) visibility {
	covers := func(f doctor.Finding) bool {
		return (f.Code == doctor.NodeOffline || f.Code == doctor.TooManyOffline) && slices.Contains(f.Drives, p.Drive)
	}
	if p.Code != doctor.TooManyOffline && slices.ContainsFunc(o.findings, covers) {
		return hidden
	}

	uptime, isMember := o.uptimes[p.Node]
	switch {
	case p.Node == "": // Any process can have detected it.
		ages := slices.DeleteFunc(slices.Collect(maps.Values(o.uptimes)), func(age time.Duration) bool { return age == 0 })
		if len(ages) == 0 {
			return hidden
		}
		uptime = slices.Min(ages)
	case !isMember:
		return visible
	case uptime == 0:
		return hidden
	}
	warmUp, ok := warmUps[p.Code]
	if !ok {
		warmUp = defaultWarmUp
	}
	seenSinceStart := p.Unseen+checkEvery < uptime
	if uptime < warmUp && !seenSinceStart {
		return warmingUp
	}
	return visible
}

// raise marks the problems that have lasted long enough.
func (s *state) raise() {
	isDue := func(p problem, after time.Duration) bool {
		if p.Unseen > 0 {
			return false
		}
		return !p.Raised && p.Present >= after || !p.Escalated && p.AsError >= after
	}
	after := raiseAfter
	if slices.ContainsFunc(s.Problems, func(p problem) bool { return isDue(p, raiseAfter) }) {
		after -= slack
	}
	for i := range s.Problems {
		p := &s.Problems[i]
		if p.Event != "" && !p.Raised || p.Event == "" && isDue(*p, after) {
			p.Raised = true
			p.Escalated = p.AsError >= after
			s.Revision++
		}
		if p.FollowsFrom != "" && p.Alone >= raiseAfter {
			p.FollowsFrom = ""
			p.Outlasted = true
			s.Revision++
		}
	}
}

// clear moves the problems that have been absent long enough to the history.
func (s *state) clear(o observation) {
	// SPARE_PENDING comes and goes with the outage of a drive, so it clears with that problem.
	var returnedDrives time.Duration
	for _, p := range s.Problems {
		if p.Raised && p.Kind == doctor.DriveOffline && p.Absent > 0 {
			returnedDrives = max(returnedDrives, o.timeToClear(&p))
		}
	}
	remaining := func(p problem) time.Duration {
		if p.Raised && p.Kind == doctor.SparePending {
			return max(clearAfter-p.Absent, returnedDrives)
		}
		return o.timeToClear(&p)
	}
	var early time.Duration
	if slices.ContainsFunc(s.Problems, func(p problem) bool { return p.Raised && remaining(p) <= 0 }) {
		early = slack
	}
	var cleared []problem
	s.Problems = slices.DeleteFunc(s.Problems, func(p problem) bool {
		isOver := remaining(p) <= early
		if isOver && p.Raised {
			cleared = append(cleared, p)
		}
		return isOver
	})
	for _, p := range cleared {
		if isAboutDelivery(p.Code) { // Its end causes no message.
			s.removeMark(p.key())
		}
	}
	s.archive(records(cleared, o.at))
}

// timeToClear returns how much longer a problem must be absent.
func (o *observation) timeToClear(p *problem) time.Duration {
	mayFlap := p.Flapping || p.Kind == doctor.DriveOffline
	switch {
	case !p.Raised:
		return forgetAfter - p.Unseen
	case p.Event != "" || mayFlap && !o.hasRetired(p):
		return flapWindow - p.Absent
	}
	return clearAfter - p.Absent
}

// clearedRecently reports whether a problem has cleared within flapWindow.
func (s *state) clearedRecently(key string, now time.Time) bool {
	return slices.ContainsFunc(s.History, func(r record) bool {
		return slices.Contains(r.Keys, key) && now.Sub(*r.Cleared).Abs() < flapWindow
	})
}

// raised returns the problems that belong in a message, in the doctor's order.
func (s *state) raised() []problem {
	list := slices.DeleteFunc(slices.Clone(s.Problems), func(p problem) bool { return !p.Raised })
	codes := doctor.Codes()
	slices.SortStableFunc(list, func(a, b problem) int {
		return cmp.Compare(slices.Index(codes, a.Code), slices.Index(codes, b.Code))
	})
	return list
}
