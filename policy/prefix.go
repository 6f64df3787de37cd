package policy

import (
	"strings"
	"unicode/utf8"
)

// This file matches resource patterns for Request.Prefix. A result of maybe means that the pattern
// may match only some of the ARNs.

// matchPrefix reports whether the pattern matches all ARNs that start with q.Resource, none of
// them, or maybe some.
func (r *resource) matchPrefix(q *evaluation) truth {
	if r.all {
		return yes
	}
	if parts := r.rest.parts; parts[len(parts)-1].kind == anyMany {
		if t := r.match(q); t != no {
			return t // The final * also matches whatever follows.
		}
	}
	if r.head != "" && !strings.HasPrefix(q.Resource, r.head) {
		return no
	}
	fields := strings.SplitN(q.Resource, ":", arnColons+1)
	if r.last.mayStartWith(q, fields[len(fields)-1]) {
		return maybe
	}
	return no
}

// mayStartWith reports whether p may match a text that starts with s.
func (p *pattern) mayStartWith(q *evaluation, s string) bool {
	for _, part := range p.parts {
		if s == "" || part.kind == anyMany {
			return true
		}
		text := part.text
		switch part.kind {
		case anyOne:
			_, n := utf8.DecodeRuneInString(s)
			text = s[:n]
		case inserted:
			v := &p.variables[part.n]
			switch val := q.value(v.key); {
			case val.unread:
				return true
			case val.hidden:
				return q.ifHidden == yes
			case val.count() == 1:
				text = val.at(0)
			case v.hasFallback:
				text = v.fallback
			default:
				return false
			}
		}
		rest, ok := strings.CutPrefix(s, text)
		if !ok {
			return strings.HasPrefix(text, s)
		}
		s = rest
	}
	return s == ""
}
