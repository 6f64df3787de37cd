package differential

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A call is a request that is sent to both servers, with the means to observe its effect.
type call struct {
	operation  string
	plain      request
	variations []variation
	choices    []variation // all variations that the call could have had
	traits     []string    // further facts that accepted differences can depend on, such as "onto-itself"
	start      *request    // for a request of an upload, the request that has started the upload

	subject      place                         // the key that the placeholders describe
	versionIndex int                           // selects the subject's «version»
	values       map[*server]map[string]string // further placeholders

	writes []place            // the keys that the request can change
	probes map[string]request // the reads that show its other effects
}

func newCall(operation string, r request) call {
	return call{operation: operation, plain: r, subject: place{r.bucket, r.key}}
}

func newWrite(operation string, r request, keys ...place) call {
	c := newCall(operation, r)
	c.subject = keys[0]
	c.writes = keys
	return c
}

func (c call) request() request {
	r := c.plain.with()
	for _, v := range c.variations {
		v.apply(&r)
	}
	return r
}

// labels returns the names of the call's variations, and its traits.
func (c call) labels() []string {
	labels := slices.Clone(c.traits)
	for _, v := range c.variations {
		labels = append(labels, v.name)
	}
	if kind := kindOfKey(c.subject.key); kind != "" {
		labels = append(labels, "key:"+kind)
	}
	if len(c.variations) > 0 {
		labels = append(labels, "irregular")
	}
	if c.mayList() {
		labels = append(labels, "may-list")
	}
	return append(labels, "bucket:"+c.plain.bucket, "user:"+c.plain.user)
}

// mayList reports whether the caller's policies let it find out whether the subject exists.
func (c call) mayList() bool {
	key := c.subject.stored().key
	isPublic := c.subject.bucket == "open" || c.subject.bucket == "public" && strings.HasPrefix(key, "docs")
	switch c.plain.user {
	case anonymous, "writeonly":
		return isPublic
	case "folder":
		return isPublic || strings.HasPrefix(key, "docs/")
	}
	return true
}

var placeholder = regexp.MustCompile("«[^»]+»")

// resolve returns the request with the values that its placeholders have on a server.
func (c call) resolve(r request, s *server) request {
	expand := func(text string) string {
		return placeholder.ReplaceAllStringFunc(text, func(match string) string { return c.value(strings.Trim(match, "«»"), s) })
	}

	r = r.with()
	for _, fields := range []map[string][]string{r.query, r.header} {
		for name, values := range fields {
			fields[name] = make([]string, len(values))
			for i, value := range values {
				fields[name][i] = expand(value)
			}
		}
	}
	if r.isDocument {
		r.body = expand(r.body)
	}
	return r
}

func (c call) value(name string, s *server) string {
	state := s.states[c.subject.stored()]
	modified := cmp.Or(state.modified, time.Unix(1e9, 0)).UTC()
	earlier := modified.Add(-2 * time.Second)

	const withoutZone = "Mon, 02 Jan 2006 15:04:05"
	switch name {
	case "etag":
		return cmp.Or(state.etag, "0")
	case "modified":
		return modified.Format(withoutZone)
	case "earlier":
		return earlier.Format(withoutZone)
	case "earlier-iso":
		return isoDate(earlier)
	case "version":
		if len(state.versionIDs) == 0 {
			return "null"
		}
		return state.versionIDs[c.versionIndex%len(state.versionIDs)]
	}
	return c.values[s][name]
}

// An observation is the response of one server to a call, and the call's effect there.
type observation struct {
	response
	facts      facts // the names of the effects begin with "then"
	states     map[place]keyState
	hasChanged bool
}

// observe sends a call to a server.
func (s *server) observe(c call) observation {
	before := s.probe(c)
	r := c.resolve(c.request(), s)
	o := observation{response: s.send(r), states: map[place]keyState{}}

	if isListing(c.operation) && o.succeeded() {
		o.facts = s.listingFacts(r, o.response)
	} else {
		o.facts = o.response.facts(c.operation == "GetObject" || c.operation == "HeadObject")
	}

	after := s.probe(c)
	o.hasChanged = !maps.Equal(before, after)
	maps.Copy(o.facts, after)

	for i, p := range c.writes {
		state := s.inspect(p)
		o.states[p.stored()] = state
		o.hasChanged = o.hasChanged || !state.equal(s.states[p.stored()])

		prefix := strings.Repeat("then ", i+1)
		for name, value := range state.facts {
			o.facts[prefix+name] = value
		}
		if state.etag != "" {
			isPublic := s.send(newRequest("HEAD", p).with(setUser(anonymous))).status == http.StatusOK
			o.facts[prefix+"public"] = fmt.Sprint(isPublic)
		}
	}
	return o
}

// probe returns the facts that the call's probes show.
func (s *server) probe(c call) facts {
	f := facts{}
	for label, r := range c.probes {
		resp := s.send(c.resolve(r, s))
		prefix := "then " + label + " "
		f[prefix+"status"] = resp.outcome()
		for name, value := range resp.facts(false) {
			f[prefix+name] = value
		}
	}
	return f
}
