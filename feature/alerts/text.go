package alerts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

const (
	maxTitleBytes = 140 // without the deployment's name
	maxNames      = 6   // drives or nodes in one line
	timeLayout    = "2006-01-02 15:04 UTC"
)

// plainLine returns text as one line of valid UTF-8, without control or formatting characters. It
// truncates the text to limit bytes.
func plainLine(text string, limit int) string {
	const ellipsis = "..."
	text = strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) {
			return ' '
		}
		return r
	}, text)
	if len(text) > limit {
		text = strings.ToValidUTF8(text[:limit-len(ellipsis)], "") + ellipsis
	}
	return text
}

// title returns the subject line of a message, which states its worst problem.
func title(m *adminapi.AlertMessage) string {
	current, ended := stated(m)
	var text string
	others := 0
	switch {
	case m.Kind == adminapi.AlertTest:
		text = "test message"
	case len(current) > 0:
		text = headline(current[0])
		others = len(current) - 1
	case len(ended) > 0:
		text = strings.ToLower(endLabel(ended[0])) + ": " + topic(ended[0])
		others = len(ended) - 1
	default:
		text = "all problems have cleared"
	}
	if m.Kind == adminapi.AlertReminder {
		text = "reminder: " + text
	}
	text = plainLine(text, maxTitleBytes)
	if others > 0 {
		text += fmt.Sprintf(" (+%d more)", others)
	}
	return m.Deployment + ": " + text
}

// headline returns the first sentence of a summary as a clause, with the nodes that it does not
// name.
func headline(f adminapi.FindingRecord) string {
	text, _, _ := strings.Cut(strings.TrimSuffix(f.Summary, "."), ". ")
	if first, _, _ := strings.Cut(text, " "); first != "" && first[1:] == strings.ToLower(first[1:]) {
		text = strings.ToLower(first) + text[len(first):] // Names such as MinIO keep their capitals.
	}
	if slices.ContainsFunc(f.Nodes, func(node string) bool { return !mentions(text, node) }) {
		text += " (on " + listed(f.Nodes) + ")"
	}
	return text
}

// topic names a finding without stating that it exists.
func topic(f adminapi.FindingRecord) string {
	if len(f.Locations) == 0 {
		return doctor.Topic(f.Code)
	}
	return doctor.Topic(f.Code) + " (" + listed(f.Locations) + ")"
}

// stated returns the findings that the text of a message mentions. It omits those that merely
// follow from another, but never a current finding whose cause has stopped. Both lists are in the
// order of urgency.
func stated(m *adminapi.AlertMessage) (current, ended []adminapi.FindingRecord) {
	all := slices.Concat(m.Findings, m.Resolved)
	existing := slices.DeleteFunc(slices.Clone(m.Findings), func(f adminapi.FindingRecord) bool { return !isCurrent(f) })
	for _, f := range existing {
		if !hasCauseIn(existing, f) {
			current = append(current, f)
		}
	}
	for _, f := range slices.Concat(m.Resolved, slices.DeleteFunc(slices.Clone(m.Findings), isCurrent)) {
		if !hasCauseIn(all, f) {
			ended = append(ended, f)
		}
	}
	byUrgency := func(a, b adminapi.FindingRecord) int { return urgency(m, b) - urgency(m, a) }
	slices.SortStableFunc(current, byUrgency)
	slices.SortStableFunc(ended, byUrgency)
	return current, ended
}

// urgency ranks errors above warnings, and within each, new findings above older ones. The cause of
// an error counts as an error.
func urgency(m *adminapi.AlertMessage, f adminapi.FindingRecord) (rank int) {
	isResultingError := func(x adminapi.FindingRecord) bool {
		return x.Severity == doctor.Error && x.FollowsFrom != "" && x.FollowsFrom == f.Code && isCurrent(x)
	}
	if f.Severity == doctor.Error || slices.ContainsFunc(m.Findings, isResultingError) {
		rank += 2
	}
	if f.New {
		rank++
	}
	return rank
}

// isCurrent reports whether a finding still exists, or records a change.
func isCurrent(f adminapi.FindingRecord) bool { return f.AbsentSince == nil || f.Event != "" }

// hasCauseIn reports whether f merely follows from a finding in the list.
func hasCauseIn(list []adminapi.FindingRecord, f adminapi.FindingRecord) bool {
	return f.FollowsFrom != "" && slices.ContainsFunc(list, func(cause adminapi.FindingRecord) bool { return cause.Code == f.FollowsFrom })
}

// body returns the text of a message in at most limit bytes. If escape is not nil, it is applied to
// the text.
func body(m *adminapi.AlertMessage, limit int, escape *strings.Replacer) string {
	list, footer := bodyParts(m, limit, escape)
	return list + footer
}

// bodyParts is like body, but returns the list of findings separately. If the findings do not fit,
// it omits the least urgent ones.
func bodyParts(m *adminapi.AlertMessage, limit int, escape *strings.Replacer) (list, footer string) {
	if escape == nil {
		escape = strings.NewReplacer()
	}
	current, ended := stated(m)
	var lines []string
	for _, f := range current {
		lines = append(lines, describe(f))
	}
	for _, f := range ended {
		lines = append(lines, describeEnded(f))
	}
	footer = escape.Replace(footerOf(m, current, ended))

	const omitted = "... and %d more\n"
	limit -= len(footer) + len(omitted) + 8
	var b strings.Builder
	for i, line := range lines {
		line = escape.Replace(plainLine(line, 2*maxSummaryBytes))
		if b.Len()+len(line)+1 > limit {
			fmt.Fprintf(&b, omitted, len(lines)-i)
			break
		}
		b.WriteString(line + "\n")
	}
	if len(lines) > 0 {
		b.WriteString("\n")
	}
	return b.String(), footer
}

// footerOf returns the next step, the link to the Health page, and the codes of the stated findings.
func footerOf(m *adminapi.AlertMessage, current, ended []adminapi.FindingRecord) string {
	var lines []string
	if m.Kind == adminapi.AlertTest {
		lines = append(lines, "Alerts from this Ostraka deployment reach you.")
	}
	if len(current) > 0 {
		lines = append(lines, `Run "ostraka doctor" for the details and the next step.`)
	} else if m.Kind != adminapi.AlertTest {
		lines = append(lines, "Nothing needs attention.")
	}
	if m.HealthURL != "" {
		lines = append(lines, "Health page: "+m.HealthURL)
	}

	var codes []string
	for i, f := range slices.Concat(current, ended) {
		status := f.Severity
		if i >= len(current) {
			status = "ended"
		}
		if code := f.Code + " (" + status + ")"; !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	if len(codes) > 0 {
		lines = append(lines, plainLine("Codes: "+strings.Join(codes, ", "), maxSummaryBytes))
	}
	return strings.Join(lines, "\n")
}

// describe returns a current finding as one line, with its locations and its start.
func describe(f adminapi.FindingRecord) string {
	text := f.Summary
	if f.New {
		text = "New: " + text
	}
	if slices.ContainsFunc(f.Locations, func(name string) bool { return !mentions(f.Summary, name) }) {
		text += " This concerns " + listed(f.Locations) + "."
	}
	if f.Event != "" {
		return text + " It was noticed at " + f.Appeared.UTC().Format(timeLayout) + "."
	}
	return text + " It began at " + f.Appeared.UTC().Format(timeLayout) + "."
}

// describeEnded returns a finding that has cleared or stopped as one line. It omits the summary,
// which is in the present tense.
func describeEnded(f adminapi.FindingRecord) string {
	end := cmp.Or(f.Cleared, f.AbsentSince, &f.Appeared)
	return fmt.Sprintf("%s: %s lasted from %s to %s.", endLabel(f), topic(f), f.Appeared.UTC().Format(timeLayout), end.UTC().Format(timeLayout))
}

// endLabel distinguishes a finding that has cleared from one that takes longer to clear.
func endLabel(f adminapi.FindingRecord) string {
	if f.Cleared == nil {
		return "Stopped, but may recur"
	}
	return "Resolved"
}

// mentions reports whether text contains a name as whole words, in any case.
func mentions(text, name string) bool {
	words := func(text string) string {
		return " " + strings.NewReplacer(", ", " ", ". ", " ").Replace(strings.ToLower(text)+" ")
	}
	return strings.Contains(words(text), words(name))
}

// listed joins the first names, and counts the others.
func listed(names []string) string {
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}

// hasError reports whether a message lists an error that still exists.
func hasError(m *adminapi.AlertMessage) bool {
	return slices.ContainsFunc(m.Findings, func(f adminapi.FindingRecord) bool { return f.Severity == doctor.Error && isCurrent(f) })
}
