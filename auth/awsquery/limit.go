package awsquery

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limit contains the model's constraints on a value. A zero field imposes no constraint.
type Limit struct {
	Min, Max   int      // string length in characters, list length, or numeric value
	Pattern    string   // Java regular expression for the whole string, as shown in messages
	Expression string   // Go equivalent of Pattern, if Go cannot compile Pattern
	Enum       []string // allowed values
	Element    string   // name of the limit for list members
	Sensitive  bool     // messages never include the value
	Encoded    bool     // results URL-encode the string
}

// maxViolations limits the number of violations that one error message lists.
const maxViolations = 100

// check records the limits that a value violates.
func (d *decoder) check(v reflect.Value, at, name string) {
	l, ok := d.service.Limits[name]
	if !ok {
		return
	}
	broken := d.service.broken(v, l)
	if l.Element != "" {
		element := d.service.Limits[l.Element]
		for i := range v.Len() {
			if d.service.broken(v.Index(i), element) != nil {
				// Report one violation that lists every constraint on the members, including those
				// that are satisfied.
				broken = append(broken, "satisfy constraint: ["+strings.Join(element.demands(), ", ")+"]")
				break
			}
		}
	}
	if broken == nil {
		return
	}
	value := ""
	if names, ok := v.Interface().([]string); ok {
		value = "'[" + strings.Join(names, ", ") + "]' "
	} else if v.Kind() != reflect.Slice && !l.Sensitive {
		value = fmt.Sprintf("'%v' ", v)
	}
	for _, demand := range broken {
		d.reject(at, value, demand)
	}
}

// broken returns the constraints of l that v violates. It does not check list members.
func (s *Service) broken(v reflect.Value, l Limit) (demands []string) {
	size, what := 0, "length"
	switch v.Kind() {
	case reflect.String:
		size = utf8.RuneCountInString(v.String())
		if l.Pattern != "" && !s.expression(l).MatchString(v.String()) {
			demands = append(demands, l.pattern())
		}
		if l.Enum != nil && !slices.Contains(l.Enum, v.String()) {
			demands = append(demands, enum)
		}
	case reflect.Slice:
		size = v.Len()
	case reflect.Int:
		size, what = int(v.Int()), "value"
	}
	if l.Min > 0 && size < l.Min {
		demands = append(demands, least(what, l.Min))
	}
	if l.Max > 0 && size > l.Max {
		demands = append(demands, most(what, l.Max))
	}
	return demands
}

// Fits reports whether text satisfies the named limit. Use it for values that do not come from a
// form.
func (s *Service) Fits(limit, text string) bool {
	return s.broken(reflect.ValueOf(text), s.Limits[limit]) == nil
}

// demands returns all constraints that l imposes on a string.
func (l Limit) demands() (all []string) {
	if l.Max > 0 {
		all = append(all, "Member must "+most("length", l.Max))
	}
	if l.Min > 0 {
		all = append(all, "Member must "+least("length", l.Min))
	}
	if l.Pattern != "" {
		all = append(all, "Member must "+l.pattern())
	}
	if l.Enum != nil {
		all = append(all, "Member must "+enum)
	}
	return all
}

const enum = "satisfy enum value set"

func least(what string, n int) string {
	return fmt.Sprintf("have %s greater than or equal to %d", what, n)
}
func most(what string, n int) string { return fmt.Sprintf("have %s less than or equal to %d", what, n) }
func (l Limit) pattern() string      { return "satisfy regular expression pattern: " + l.Pattern }

var escape = regexp.MustCompile(`\\u([0-9A-F]{4})`)

// expression returns the compiled pattern of a limit.
func (s *Service) expression(l Limit) *regexp.Regexp {
	text := l.Pattern
	if l.Expression != "" {
		text = l.Expression
	}
	if e, ok := s.expressions.Load(text); ok {
		return e.(*regexp.Regexp)
	}
	e := regexp.MustCompile(`\A(?:` + escape.ReplaceAllString(text, `\x{$1}`) + `)\z`)
	s.expressions.Store(text, e)
	return e
}

// reject records a violation. value is the text to quote in the message, with a trailing space.
func (d *decoder) reject(at, value, demand string) {
	if !d.service.QuoteValues {
		value = ""
	}
	if len(d.broken) < maxViolations {
		d.broken = append(d.broken, fmt.Sprintf("Value %sat '%s' failed to satisfy constraint: Member must %s", value, at, demand))
	}
}

func (d *decoder) rejectType(at, want string) {
	if d.malformed == nil {
		d.malformed = MalformedInput.Errorf("The value at '%s' is not %s.", at, want)
	}
}

// err returns an error that describes all recorded violations, or nil.
func (d *decoder) err() error {
	if d.malformed != nil {
		return d.malformed
	}
	if d.broken == nil {
		return nil
	}
	errors := "errors"
	if len(d.broken) == 1 {
		errors = "error"
	}
	return ValidationError.Errorf("%d validation %s detected: %s", len(d.broken), errors, strings.Join(d.broken, "; "))
}
