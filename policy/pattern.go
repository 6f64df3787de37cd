package policy

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// pattern is a policy string with wildcards and variables. Matching does not allocate, and at worst
// takes time proportional to the product of both lengths, because it only backtracks to the most
// recent star.
type pattern struct {
	parts     []part
	variables []variable
}

type part struct {
	kind partKind
	text string // the text to match, if the part is a literal
	n    int    // index into pattern.variables, if the part is a variable
}

type partKind uint8

const (
	literal partKind = iota
	anyOne           // ?
	anyMany          // *
	inserted
)

// variable is ${key} or ${key, 'default'}.
type variable struct {
	key         *key
	fallback    string
	hasFallback bool
}

// text returns a pattern that matches exactly s.
func text(s string) pattern { return pattern{parts: []part{{kind: literal, text: s}}} }

// syntax specifies which special sequences a pattern recognizes.
type syntax struct{ wildcards, variables bool }

// compile parses s. The second result describes any problem to the policy's author.
//
// Variables: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_variables.html
func compile(s string, with syntax) (pattern, string) {
	var p pattern
	var lit strings.Builder
	flush := func() {
		if lit.Len() > 0 {
			p.parts = append(p.parts, part{kind: literal, text: lit.String()})
			lit.Reset()
		}
	}
	for s != "" {
		i := strings.IndexAny(s, "*?$")
		if i < 0 {
			i = len(s)
		}
		lit.WriteString(s[:i])
		if s = s[i:]; s == "" {
			break
		}
		switch {
		case s[0] == '$' && strings.HasPrefix(s, "${"):
			if !with.variables {
				return p, "policy variables require Version 2012-10-17"
			}
			v, rest, problem := parseVariable(s[2:])
			if problem != "" {
				return p, problem
			}
			s = rest
			if v.key == nil { // ${*}, ${?} and ${$} are the characters themselves
				lit.WriteString(v.fallback)
				continue
			}
			flush()
			p.parts = append(p.parts, part{kind: inserted, n: len(p.variables)})
			p.variables = append(p.variables, v)
			continue
		case s[0] == '*' && with.wildcards:
			flush()
			if n := len(p.parts); n == 0 || p.parts[n-1].kind != anyMany {
				p.parts = append(p.parts, part{kind: anyMany})
			}
		case s[0] == '?' && with.wildcards:
			flush()
			p.parts = append(p.parts, part{kind: anyOne})
		default:
			lit.WriteByte(s[0])
		}
		s = s[1:]
	}
	flush()
	return p, ""
}

// parseVariable parses the text after "${" and returns the rest of s. An escaped special character
// has a nil key.
func parseVariable(s string) (v variable, rest, problem string) {
	if len(s) > 1 && s[1] == '}' && strings.IndexByte("*?$", s[0]) >= 0 {
		return variable{fallback: s[:1]}, s[2:], ""
	}
	end := strings.IndexAny(s, ",}")
	if end < 0 {
		return v, "", "a policy variable is missing its closing brace"
	}
	name := s[:end]
	if s[end] == ',' {
		s = strings.TrimLeft(s[end+1:], " ")
		if !strings.HasPrefix(s, "'") {
			return v, "", "the default value of a policy variable must be in single quotes"
		}
		var ok bool
		if v.fallback, s, ok = strings.Cut(s[1:], "'"); !ok || !strings.HasPrefix(s, "}") {
			return v, "", "the default value of a policy variable must end with a single quote and a closing brace"
		}
		v.hasFallback, end = true, 0
	}
	switch {
	case name == "":
		return v, "", "a policy variable is empty"
	case strings.Contains(name, " "):
		return v, "", "the name of a policy variable contains a space"
	}
	if v.key, problem = findKey(name); problem != "" {
		return v, "", problem
	}
	if v.key.many {
		return v, "", v.key.name + " can have several values, so it cannot be a policy variable"
	}
	return v, s[end+1:], ""
}

// inlineVariables is how many variables of a pattern are resolved without allocation.
const inlineVariables = 4

// match reports whether all of s matches p. Wildcards cannot match the first n colons in s, where n
// is the colons argument. A variable without a value never matches. If fold is true, case is
// ignored.
func (p *pattern) match(q *evaluation, s string, colons int, fold bool) truth {
	if len(p.variables) == 0 {
		return is(matchParts(p.parts, nil, s, colons, fold, &q.work))
	}
	var room [inlineVariables]string
	values := room[:0]
	known := yes
	hidden := false
	for i := range p.variables {
		v := &p.variables[i]
		val := q.value(v.key)
		switch {
		case val.unread:
			known = maybe
		case val.hidden:
			hidden = true
		case val.count() == 1:
			values = append(values, val.at(0))
		case v.hasFallback:
			values = append(values, v.fallback)
		default:
			return no
		}
	}
	if hidden {
		return min(known, q.ifHidden)
	}
	if known == maybe {
		return maybe
	}
	return is(matchParts(p.parts, values, s, colons, fold, &q.work))
}

// maxWork limits the matching steps of one decision, each of which takes a few nanoseconds. Without
// it, a 20 KB policy and an 8 KB header could take seconds. A user's policies have at most a few
// thousand patterns, each of which takes a few steps.
const maxWork = 1 << 18

// matchParts reports whether parts match s. It returns false once work exceeds maxWork.
func matchParts(parts []part, values []string, s string, colons int, fold bool, work *int) bool {
	i := 0        // next part
	star := -1    // index of the part after the most recent star
	var at string // the part of s that follows the text matched so far by that star
	for {
		if *work++; *work > maxWork {
			return false
		}
		matched := true
		if i == len(parts) {
			if s == "" {
				return true
			}
			matched = false
		} else {
			switch p := &parts[i]; p.kind {
			case anyMany:
				if i++; i == len(parts) && colons == 0 {
					return true
				}
				star, at = i, s
				continue
			case anyOne:
				if s == "" || s[0] == ':' && colons > 0 {
					matched = false
					break
				}
				_, n := utf8.DecodeRuneInString(s)
				s = s[n:]
			default:
				t := p.text
				if p.kind == inserted {
					t = values[p.n]
				}
				*work += len(t) / 64
				n := prefix(s, t, fold)
				if n < 0 {
					matched = false
					break
				}
				if s = s[n:]; colons > 0 {
					if passed := strings.Count(t, ":"); passed > 0 {
						colons -= min(colons, passed)
						star = -1 // Never backtrack across a colon.
					}
				}
			}
		}
		if matched {
			i++
			continue
		}
		if star < 0 || at == "" || at[0] == ':' && colons > 0 {
			return false
		}
		_, n := utf8.DecodeRuneInString(at)
		at = at[n:]
		if colons == 0 && !fold && parts[star].kind == literal {
			// Skip to the next occurrence of the literal.
			n := strings.Index(at, parts[star].text)
			if n < 0 {
				*work += len(at) / 64
				return false
			}
			*work += n / 64
			at = at[n:]
		}
		i, s = star, at
	}
}

// prefix returns the length in bytes of the prefix of s that matches t, or -1 if there is none.
func prefix(s, t string, fold bool) int {
	if strings.HasPrefix(s, t) {
		return len(t)
	}
	if !fold {
		return -1
	}
	n := 0
	for _, want := range t {
		have, size := utf8.DecodeRuneInString(s[n:])
		if size == 0 || have != want && simpleFold(have) != simpleFold(want) {
			return -1
		}
		n += size
	}
	return n
}

// simpleFold maps all runes that differ only in case to the same rune.
func simpleFold(r rune) rune {
	least := r
	for f := unicode.SimpleFold(r); f != r; f = unicode.SimpleFold(f) {
		least = min(least, f)
	}
	return least
}

// overlaps reports whether some text matches both patterns. Variables are treated as wildcards.
func overlaps(a, b pattern) bool {
	x, y := symbols(a), symbols(b)
	// reach[j] is true if some text matches both the consumed part of x and the first j symbols of
	// y.
	reach := make([]bool, len(y)+1)
	next := make([]bool, len(y)+1)
	for j := range reach {
		reach[j] = j == 0 || reach[j-1] && y[j-1] == starSymbol
	}
	for _, c := range x {
		for j := range next {
			switch {
			case c == starSymbol: // matches the empty string, or one more symbol of y
				next[j] = reach[j] || j > 0 && next[j-1]
			case j == 0:
				next[j] = false
			case y[j-1] == starSymbol:
				next[j] = next[j-1] || reach[j]
			default:
				next[j] = reach[j-1] && (c == y[j-1] || c == oneSymbol || y[j-1] == oneSymbol)
			}
		}
		reach, next = next, reach
	}
	return reach[len(y)]
}

// Sentinel runes for wildcards.
const (
	starSymbol rune = -1
	oneSymbol  rune = -2
)

func symbols(p pattern) []rune {
	var out []rune
	for _, part := range p.parts {
		switch part.kind {
		case literal:
			out = append(out, []rune(part.text)...)
		case anyOne:
			out = append(out, oneSymbol)
		default:
			if n := len(out); n == 0 || out[n-1] != starSymbol {
				out = append(out, starSymbol)
			}
		}
	}
	return out
}
