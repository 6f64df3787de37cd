package declare

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// This file compares the access that two policies give, so that a failed run can separate the
// revocations in a change from its grants. The comparison is conservative: it may miss that two
// different statements overlap, but never assumes that they do. An empty text has no statements.

// comparedPolicy is a policy in a form that can be compared.
type comparedPolicy struct {
	version        string
	allows, denies []comparedStatement
}

// comparedStatement is a statement without its Sid.
type comparedStatement struct {
	lists map[string][]string // Action, Resource and Principal. A principal has the form TYPE:VALUE, or is "*".
	rest  map[string]any      // the other elements
}

func parseCompared(text string) (p comparedPolicy, ok bool) {
	if text == "" {
		return p, true
	}
	var document struct {
		Version   string
		Statement any
	}
	if json.Unmarshal([]byte(text), &document) != nil {
		return p, false
	}
	p.version = document.Version
	for _, element := range elementsOf(document.Statement) {
		fields, ok := element.(map[string]any)
		if !ok {
			return p, false
		}
		s := comparedStatement{lists: map[string][]string{}, rest: fields}
		for _, name := range []string{"Action", "Resource", "Principal"} {
			if value, has := fields[name]; has {
				s.lists[name] = flattenValues("", value)
				delete(fields, name)
			}
		}
		delete(fields, "Sid")
		if fields["Effect"] == "Allow" {
			p.allows = append(p.allows, s)
		} else {
			p.denies = append(p.denies, s)
		}
	}
	return p, true
}

// elementsOf returns the elements of a JSON list, or else the value itself.
func elementsOf(value any) []any {
	if list, ok := value.([]any); ok {
		return list
	}
	return []any{value}
}

// flattenValues returns the sorted strings in a JSON value, each after the names of the objects around it.
func flattenValues(prefix string, value any) (values []string) {
	for _, element := range elementsOf(value) {
		switch element := element.(type) {
		case string:
			values = append(values, prefix+element)
		case map[string]any:
			for name, inner := range element {
				values = append(values, flattenValues(name+":", inner)...)
			}
		}
	}
	slices.Sort(values)
	return values
}

// coveredValues returns the values that match nothing but what one of the patterns matches.
func coveredValues(values, patterns []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(value string) bool {
		return !slices.ContainsFunc(patterns, func(pattern string) bool {
			prefix, isPrefix := strings.CutSuffix(pattern, "*")
			return pattern == value || isPrefix && strings.HasPrefix(value, prefix)
		})
	})
}

// commonRest returns the other elements of a statement that applies only if both s and other do.
func (s comparedStatement) commonRest(other comparedStatement) (map[string]any, bool) {
	a := maps.Clone(s.rest)
	b := maps.Clone(other.rest)
	if a["Condition"] == nil && b["Condition"] != nil {
		a["Condition"] = b["Condition"]
	}
	if b["Condition"] == nil && a["Condition"] != nil {
		b["Condition"] = a["Condition"]
	}
	sameLists := slices.Equal(slices.Sorted(maps.Keys(s.lists)), slices.Sorted(maps.Keys(other.lists)))
	return a, sameLists && reflect.DeepEqual(a, b)
}

// covers reports whether s applies to every request to which other applies.
func (s comparedStatement) covers(other comparedStatement) bool {
	for name, values := range other.lists {
		if len(coveredValues(values, s.lists[name])) < len(values) {
			return false
		}
	}
	rest, ok := s.commonRest(other)
	return ok && reflect.DeepEqual(rest, other.rest)
}

// overlap returns a statement that applies only to requests to which both s and other apply.
func (s comparedStatement) overlap(other comparedStatement) (common comparedStatement, ok bool) {
	common.lists = map[string][]string{}
	for name, values := range s.lists {
		both := slices.Concat(coveredValues(values, other.lists[name]), coveredValues(other.lists[name], values))
		if len(both) == 0 {
			return common, false
		}
		slices.Sort(both)
		common.lists[name] = slices.Compact(both)
	}
	common.rest, ok = s.commonRest(other)
	return common, ok
}

// MarshalJSON returns the statement in the policy language.
func (s comparedStatement) MarshalJSON() ([]byte, error) {
	fields := maps.Clone(s.rest)
	for name, values := range s.lists {
		fields[name] = values
	}
	if principals, ok := s.lists["Principal"]; ok {
		byType := map[string][]string{}
		for _, principal := range principals {
			kind, value, _ := strings.Cut(principal, ":")
			byType[kind] = append(byType[kind], value)
		}
		fields["Principal"] = byType
		if slices.Contains(principals, "*") {
			fields["Principal"] = "*"
		}
	}
	return json.Marshal(fields)
}

func isCovered(s comparedStatement, by []comparedStatement) bool {
	return slices.ContainsFunc(by, func(other comparedStatement) bool { return other.covers(s) })
}

func areCovered(list, by []comparedStatement) bool {
	return !slices.ContainsFunc(list, func(s comparedStatement) bool { return !isCovered(s, by) })
}

// isWithin reports whether the policy inner allows no more than outer, and denies no less.
func isWithin(inner, outer string) bool {
	a, okInner := parseCompared(inner)
	b, okOuter := parseCompared(outer)
	return okInner && okOuter && areCovered(a.allows, b.allows) && areCovered(b.denies, a.denies)
}

// intersection returns a policy that is within both x and y, or "" if it would have no statements.
func intersection(x, y string) (text string, ok bool) {
	a, okX := parseCompared(x)
	b, okY := parseCompared(y)
	if !okX || !okY {
		return "", false
	}

	var statements []comparedStatement
	add := func(s comparedStatement) {
		if !isCovered(s, statements) {
			statements = append(statements, s)
		}
	}
	for _, s := range a.allows {
		for _, other := range b.allows {
			if common, ok := s.overlap(other); ok {
				add(common)
			}
		}
	}
	for _, s := range slices.Concat(a.denies, b.denies) {
		add(s)
	}
	if len(statements) == 0 {
		return "", true
	}

	document := struct {
		Version   string `json:",omitempty"`
		Statement []comparedStatement
	}{max(a.version, b.version), statements}
	raw, err := json.Marshal(document)
	return string(raw), err == nil
}
