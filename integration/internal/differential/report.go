package differential

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Report is the result of a run.
type Report struct {
	Steps    int
	Calls    int // the compared requests, without those that prepare or inspect a server
	Served   int // the calls that succeeded on both servers
	Accepted int // the calls that had accepted differences

	seed   uint64
	seen   map[*acceptedDifference]bool
	groups map[string]*group
}

// A group is an unlisted difference that one or more calls had.
type group struct {
	kind       string // the operation and the difference
	variations []string
	count      int

	// These describe the first of the calls.
	step       int
	verdict    verdict
	difference difference
}

func newReport(seed uint64) *Report {
	return &Report{seed: seed, seen: map[*acceptedDifference]bool{}, groups: map[string]*group{}}
}

func (r *Report) add(v verdict) {
	r.Calls++
	if v.exchange.minio.succeeded() && v.exchange.ostraka.succeeded() {
		r.Served++
	}
	if len(v.accepted) > 0 {
		r.Accepted++
	}
	for _, accepted := range v.accepted {
		r.seen[accepted] = true
	}

	var variations []string
	for _, variation := range v.exchange.call.variations {
		variations = append(variations, variation.name)
	}
	slices.Sort(variations)

	for _, d := range v.unlisted {
		kind := v.exchange.call.operation + ": " + d.fact
		if d.fact == outcomeFact {
			kind += " " + d.minio + " " + d.ostraka
		}
		id := kind + " " + strings.Join(variations, " ")
		if r.groups[id] == nil {
			r.groups[id] = &group{kind: kind, variations: variations, step: r.Steps, verdict: v, difference: d}
		}
		r.groups[id].count++
	}
}

// Unlisted describes each kind of difference that is not accepted. The first line of a description
// is a summary, and the others show the requests and responses. If a difference also occurs without
// one of a call's variations, that call is left out.
func (r *Report) Unlisted() []string {
	var descriptions []string
	for _, id := range slices.Sorted(maps.Keys(r.groups)) {
		g := r.groups[id]
		hasSimpler := len(g.variations) > 0 && r.groups[g.kind+" "] != nil ||
			len(g.variations) > 1 && slices.ContainsFunc(g.variations, func(name string) bool { return r.groups[g.kind+" "+name] != nil })
		if !hasSimpler {
			descriptions = append(descriptions, r.describe(g))
		}
	}
	return descriptions
}

func (r *Report) describe(g *group) string {
	e := g.verdict.exchange
	minio, ostraka := excerpts(g.difference.minio, g.difference.ostraka)

	var b strings.Builder
	fmt.Fprintf(&b, "seed %d, step %d (%d times): %s %v: %s is %q on MinIO and %q on Ostraka\n",
		r.seed, g.step, g.count, e.call.operation, e.call.labels(), g.difference.fact, minio, ostraka)
	if g.verdict.repeated != nil {
		fmt.Fprintf(&b, "MinIO's response is that to the equivalent request %v.\n", g.verdict.repeated.labels())
	}
	if request := e.call.request(); request.isDocument {
		fmt.Fprintf(&b, "Document: %.1000q\n", request.body)
	}
	fmt.Fprintf(&b, "--- MinIO\n%s\n--- Ostraka\n%s\n", e.minio.response, e.ostraka.response)
	return b.String()
}

// excerpts shortens two long texts to the place where they begin to differ.
func excerpts(a, b string) (string, string) {
	const before, length = 40, 140
	same := 0
	for same < min(len(a), len(b)) && a[same] == b[same] {
		same++
	}

	start := 0
	if max(len(a), len(b)) > length {
		start = max(0, same-before)
	}
	return a[start:min(len(a), start+length)], b[start:min(len(b), start+length)]
}

// Unseen returns the requests of the accepted differences that have rules, but did not occur.
func (r *Report) Unseen() []string {
	var unseen []string
	for i := range acceptedDifferences {
		if len(acceptedDifferences[i].rules) > 0 && !r.seen[&acceptedDifferences[i]] {
			unseen = append(unseen, acceptedDifferences[i].request)
		}
	}
	return unseen
}
