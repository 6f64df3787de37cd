package doctor

import (
	"maps"
	"slices"
	"sync"
)

// ProblemSource is a part of a process that has at most one lasting problem at a time.
type ProblemSource uint8

// These are the sources of lasting problems.
const (
	SettingsFile ProblemSource = iota
	PendingRestart
	StateFileSyntax
	StateFileEffect
	ConsoleListener
	OpenFileLimit
)

// LastingProblems holds the findings for failures that are logged once, but whose effect lasts. The zero
// value is ready for concurrent use.
type LastingProblems struct {
	mu       sync.Mutex // guards findings
	findings map[ProblemSource]Finding
}

// Update stores the finding for a source if present is true, and otherwise clears it.
func (p *LastingProblems) Update(source ProblemSource, present bool, x Finding) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !present {
		delete(p.findings, source)
		return
	}
	if p.findings == nil {
		p.findings = map[ProblemSource]Finding{}
	}
	p.findings[source] = x
}

// Clear removes all findings.
func (p *LastingProblems) Clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.findings = nil
}

// List returns the findings in a stable order. p may be nil.
func (p *LastingProblems) List() (list []Finding) {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, source := range slices.Sorted(maps.Keys(p.findings)) {
		list = append(list, p.findings[source])
	}
	return list
}

// StartObstacles describes the problems that would make the next start fail. p may be nil.
func (p *LastingProblems) StartObstacles() (list []string) {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.findings[SettingsFile]; ok {
		list = append(list, "the process could not start again, because its settings are invalid: correct the file, and send SIGHUP")
	}
	if _, ok := p.findings[StateFileSyntax]; ok {
		list = append(list, "the process could not start again, because it cannot use --apply: restore or correct the file")
	}
	return list
}
