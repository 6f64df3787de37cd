package alerts

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/internal/doctor"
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

// title returns the subject line of a message.
func title(m *admin.AlertMessage) string {
	var problems, events int
	for _, f := range m.Findings {
		if f.Event == "" {
			problems++
		} else {
			events++
		}
	}
	var parts []string
	switch m.Kind {
	case admin.AlertTest:
		parts = append(parts, "test message")
	case admin.AlertCleared:
		parts = append(parts, "all problems have cleared")
	case admin.AlertReminder:
		parts = append(parts, "daily reminder")
	}
	if events > 0 {
		parts = append(parts, count(events, "change")+" to review")
	}
	if problems > 0 {
		parts = append(parts, count(problems, "problem"))
	}
	return "Ostraka " + m.Deployment + ": " + strings.Join(parts, ", ")
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// body returns the text of a message in at most limit bytes. If the findings do not fit, it omits
// the last ones, so the new ones come first. If escape is not nil, it is applied to each finding.
func body(m *admin.AlertMessage, limit int, escape *strings.Replacer) string {
	var fresh, lasting, resolved []string
	for _, f := range m.Findings {
		if f.New {
			fresh = append(fresh, "NEW: "+describe(f))
		} else {
			lasting = append(lasting, describe(f))
		}
	}
	for _, f := range m.Resolved {
		resolved = append(resolved, "RESOLVED: "+describe(f))
	}

	footer := `Run "ostraka doctor" for the details and the next step.`
	if len(m.Findings) == 0 {
		footer = "Nothing needs attention."
	}
	if m.Kind == admin.AlertTest && len(m.Findings) == 0 {
		footer = "Alerts from this deployment reach you."
	}

	const omitted = "... and %d more\n"
	limit -= len(footer) + len(omitted) + 8
	lines := slices.Concat(fresh, lasting, resolved)
	var b strings.Builder
	for i, line := range lines {
		if escape != nil {
			line = escape.Replace(line)
		}
		if b.Len()+len(line)+1 > limit {
			fmt.Fprintf(&b, omitted, len(lines)-i)
			break
		}
		b.WriteString(line + "\n")
	}
	if len(lines) > 0 {
		b.WriteString("\n")
	}
	return b.String() + footer
}

// describe returns a finding as one line, which names its nodes.
func describe(f admin.FindingRecord) string {
	text := fmt.Sprintf("%s (%s): %s", f.Code, f.Severity, f.Summary)
	words := strings.Fields(strings.NewReplacer(",", "", ". ", " ").Replace(f.Summary + " "))
	if slices.ContainsFunc(f.Nodes, func(node string) bool { return !slices.Contains(words, node) }) {
		text += " (on " + strings.Join(f.Nodes, ", ") + ")"
	}
	return plainLine(text, 2*maxSummaryBytes)
}

// hasError reports whether a message lists an error.
func hasError(m *admin.AlertMessage) bool {
	return slices.ContainsFunc(m.Findings, func(f admin.FindingRecord) bool { return f.Severity == doctor.Error })
}
