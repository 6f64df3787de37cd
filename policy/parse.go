package policy

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ostraka/ostraka/internal/upgrade"
)

// Policy is a parsed policy. It is immutable and safe for concurrent use.
type Policy struct {
	source       string
	kind         Kind
	statements   []statement
	unknown      []string // see UnknownActions
	requirements []Requirement
}

// statement is a compiled policy statement.
type statement struct {
	sid        string
	deny       bool
	actions    actionSet
	principals *principals // nil in identity-based policies
	resources  []resource  // empty in a trust policy, where it matches any resource
	but        bool        // true if resources came from NotResource
	conditions []condition
	start, end int // offsets in the source; see Position
}

// Parse parses and compiles a policy. It rejects any part that cannot be enforced, so no part of an
// accepted policy is ignored later. Every error is an *Error.
//
// Grammar: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_grammar.html
func Parse(kind Kind, source string) (*Policy, error) { return parse(&parser{kind: kind}, source) }

// ParseBucket is like Parse for a bucket policy. It also rejects resources that can only match
// other buckets.
func ParseBucket(bucket, source string) (*Policy, error) {
	return parse(&parser{kind: Bucket, bucket: bucket}, source)
}

// ParseLenient is like Parse, but accepts nonexistent actions in the Action element of an
// Allow statement in an identity-based or session policy. AWS accepts them too, and they grant
// nothing. They remain errors in a Deny, in NotAction and in resource-based policies, where a typo
// could widen access. siblings are the other inline policies of the same user, group or role, which
// share the size limit.
func ParseLenient(kind Kind, source string, siblings ...string) (*Policy, error) {
	return parse(&parser{kind: kind, lenient: kind != Bucket && kind != Trust}, source, siblings...)
}

func parse(p *parser, source string, siblings ...string) (*Policy, error) {
	for _, other := range siblings {
		p.siblingSize += p.kind.size(other)
	}
	statements, err := p.document(source)
	if err != nil {
		return nil, err
	}
	return &Policy{source: source, kind: p.kind, statements: statements, unknown: p.unknown, requirements: p.requirements}, nil
}

// UnknownActions returns the nonexistent actions that ParseLenient accepted. Do not modify the
// result.
func (p *Policy) UnknownActions() []string { return p.unknown }

// Requirement is an element of Action or NotAction that older nodes reject.
type Requirement struct {
	Element string
	Feature *upgrade.Feature // the feature from which all nodes accept the element
}

// Requirements returns the elements that match only actions that require a feature. In a bucket
// policy, only the actions that apply to the statement's resources count. Do not modify the result.
func (p *Policy) Requirements() []Requirement { return p.requirements }

// String returns the policy's original text.
func (p *Policy) String() string { return p.source }

// Kind returns the policy's kind.
func (p *Policy) Kind() Kind { return p.kind }

// Size returns the size that counts toward the limit for the policy's kind.
func (p *Policy) Size() int { return p.kind.size(p.source) }

// Statements returns how many statements the policy has.
func (p *Policy) Statements() int { return len(p.statements) }

// Sid returns the id of a statement, or "".
func (p *Policy) Sid(statement int) string { return p.statements[statement].sid }

// Position is a 1-based line and character position in a policy's text.
type Position struct{ Line, Column int }

// Position returns a statement's start and end as SimulatePrincipalPolicy reports them. The start
// is at the opening brace, or just after it if the statement is not in a list. The end is just
// after the closing brace.
func (p *Policy) Position(statement int) (start, end Position) {
	at := func(offset int) Position {
		before := p.source[:offset]
		line := before[strings.LastIndexByte(before, '\n')+1:]
		return Position{Line: strings.Count(before, "\n") + 1, Column: utf8.RuneCountInString(line) + 1}
	}
	s := &p.statements[statement]
	return at(s.start), at(s.end)
}

// parser contains the state for parsing one policy.
type parser struct {
	kind        Kind
	bucket      string
	siblingSize int // sizes of the policies that share the limit
	with        syntax

	lenient      bool          // see ParseLenient
	unknown      []string      // the nonexistent actions found so far
	requirements []Requirement // those found so far
}

// reject returns a parse error. about is AWS's phrase for the problem, or "" for the generic
// phrase. place is the path of the element.
func (p *parser) reject(about, place, why string, args ...any) *Error {
	if about == "" {
		about = "Syntax errors in policy"
		if p.kind == Bucket {
			about = "Invalid policy syntax"
		}
	}
	if place != "" {
		about += ": " + place
	}
	if why != "" {
		about += ": " + fmt.Sprintf(why, args...)
	}
	return reject(kinds[p.kind].code, about)
}

// describeSyntaxError describes the first JSON syntax error in source. It returns "" if source does
// not start with a brace.
func describeSyntaxError(source string) string {
	var at *json.SyntaxError
	if !strings.HasPrefix(source, "{") || !errors.As(json.Unmarshal([]byte(source), new(json.RawMessage)), &at) {
		return ""
	}
	return fmt.Sprintf("line %d: %s", 1+strings.Count(source[:min(int(at.Offset), len(source))], "\n"), at)
}

func (p *parser) document(source string) ([]statement, error) {
	limit := kinds[p.kind]
	if n := p.kind.size(source) + p.siblingSize; n > limit.max || len(source) > maxSource {
		return nil, reject(limit.tooLong, fmt.Sprintf("Cannot exceed quota for PolicySize: %d. The %s policy has %d.", limit.max, limit.name, n))
	}
	switch {
	case p.kind == Bucket && (!strings.HasPrefix(source, "{") || !json.Valid([]byte(source))):
		return nil, p.reject("Policies must be valid JSON and the first byte must be '{'", describeSyntaxError(source), "")
	case !json.Valid([]byte(source)):
		return nil, p.reject("This policy contains invalid Json", describeSyntaxError(source), "")
	case strings.TrimLeft(source, " \t\r\n") != source:
		return nil, p.reject("JSON strings must not have leading spaces", "", "")
	case !utf8.ValidString(source):
		return nil, p.reject("", "", "not valid UTF-8")
	}
	root := readJSON(source)
	if root == nil {
		return nil, p.reject("", "", "nested too deeply")
	}
	top, err := p.members(root, "", "Version", "Id", "Statement")
	if err != nil {
		return nil, err
	}
	if v := top["Version"]; v != nil {
		if v.kind != quoted || v.text != "2008-10-17" && v.text != "2012-10-17" {
			return nil, p.reject("", "Version", "must be 2012-10-17 or 2008-10-17")
		}
		p.with.variables = v.text == "2012-10-17"
	}
	if id := top["Id"]; id != nil && id.kind != quoted {
		return nil, p.reject("", "Id", "must be a string")
	}
	all := top["Statement"]
	switch {
	case all == nil || all.kind == list && len(all.items) == 0:
		return nil, p.reject("Missing required field Statement", "", "")
	case all.kind == object:
		s, err := p.statement(all, "Statement")
		if err != nil {
			return nil, err
		}
		return []statement{s}, nil
	case all.kind != list:
		return nil, p.reject("", "Statement", "must be an object or a list of objects")
	}
	var out []statement
	ids := map[string]bool{}
	for i, n := range all.items {
		place := fmt.Sprintf("Statement[%d]", i)
		s, err := p.statement(n, place)
		if err != nil {
			return nil, err
		}
		if s.sid != "" && ids[s.sid] && p.kind != Bucket {
			return nil, p.reject("Statement IDs (SID) in a single policy must be unique", place, "%q appears twice", s.sid)
		}
		ids[s.sid] = true
		s.start--
		out = append(out, s)
	}
	return out, nil
}

// members returns an object's members. It rejects duplicates and, unless allowed is nil, names that
// are not in allowed. Names are case-sensitive.
func (p *parser) members(n *node, place string, allowed ...string) (map[string]*node, error) {
	if n.kind != object {
		return nil, p.reject("", place, "must be an object")
	}
	m := make(map[string]*node, len(n.names))
	for i, name := range n.names {
		switch {
		case allowed != nil && !slices.Contains(allowed, name):
			return nil, p.reject("", place, "unknown element %q", name)
		case m[name] != nil:
			return nil, p.reject("", place, "%q appears twice", name)
		}
		m[name] = n.items[i]
	}
	return m, nil
}

// either returns the statement's element with the given name, such as Action, or its negated form,
// such as NotAction. It is an error if both are present.
func (p *parser) either(m map[string]*node, place, name string) (n *node, not bool, at string, err error) {
	n, other := m[name], m["Not"+name]
	switch {
	case n != nil && other != nil:
		return nil, false, "", p.reject("", place, "%s and Not%s are mutually exclusive", name, name)
	case other != nil:
		return other, true, place + ".Not" + name, nil
	}
	return n, false, place + "." + name, nil
}

// strings returns the values of a string or list of strings, and the path of each.
func (p *parser) strings(n *node, place string) (values, places []string, err error) {
	for i, item := range n.elements() {
		at := place
		if n.kind == list {
			at = fmt.Sprintf("%s[%d]", place, i)
		}
		if item.kind != quoted {
			return nil, nil, p.reject("", at, "must be a string")
		}
		values, places = append(values, item.text), append(places, at)
	}
	return values, places, nil
}

func (p *parser) statement(n *node, place string) (s statement, err error) {
	m, err := p.members(n, place, "Sid", "Effect", "Principal", "NotPrincipal", "Action", "NotAction", "Resource", "NotResource", "Condition")
	if err != nil {
		return s, err
	}
	s.start, s.end = n.start, n.end
	if sid := m["Sid"]; sid != nil {
		if sid.kind != quoted {
			return s, p.reject("", place+".Sid", "must be a string")
		}
		if s.sid = sid.text; p.kind != Bucket && !alphanumeric(s.sid) {
			return s, p.reject("Statement IDs (SID) must be alpha-numeric", place+".Sid", "%q", s.sid)
		}
	}
	switch effect := m["Effect"]; {
	case effect == nil:
		return s, p.reject("Missing required field Effect", place, "")
	case effect.kind != quoted || effect.text != "Allow" && effect.text != "Deny":
		return s, p.reject("", place+".Effect", "must be Allow or Deny")
	default:
		s.deny = effect.text == "Deny"
	}
	if s.principals, err = p.principals(m, place, s.deny); err != nil {
		return s, err
	}
	itself, objects, err := p.resources(&s, m, place)
	if err != nil {
		return s, err
	}
	withheld := replicaActionSet
	if err = p.actions(&s, m, place, itself, objects, &withheld); err != nil {
		return s, err
	}
	if c := m["Condition"]; c != nil {
		err = p.conditions(&s, c, place+".Condition", m["Action"] != nil)
	}
	if !s.deny { // This comes last, so that it does not affect which policies are valid.
		s.actions.subtract(&withheld)
	}
	return s, err
}

func alphanumeric(s string) bool {
	return strings.IndexFunc(s, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
	}) < 0
}

func (p *parser) principals(m map[string]*node, place string, deny bool) (*principals, error) {
	n, not, at, err := p.either(m, place, "Principal")
	switch resourceBased := p.kind == Trust || p.kind == Bucket; {
	case err != nil:
		return nil, err
	case !resourceBased && n != nil:
		return nil, p.reject("Policy document should not specify a principal", at, "")
	case !resourceBased:
		return nil, nil
	case n == nil:
		return nil, p.reject("Missing required field Principal", place, "")
	case not && p.kind == Trust:
		return nil, p.reject("", at, "not allowed in a trust policy")
	case not && !deny: // This would allow every principal that the author did not list.
		return nil, p.reject("Allow with NotPrincipal is not allowed", at, "")
	case n.kind == quoted && n.text == "*":
		return &principals{specs: []spec{{kind: everybody}}, not: not}, nil
	case n.kind != object:
		return nil, p.reject("Invalid principal in policy", at, "must be * or an object")
	case len(n.names) == 0:
		return nil, p.reject("Missing required field Principal cannot be empty!", at, "")
	}
	classes, err := p.members(n, at)
	if err != nil {
		return nil, err
	}
	e := &principals{not: not}
	for _, class := range n.names {
		values, places, err := p.strings(classes[class], at+"."+class)
		if err != nil {
			return nil, err
		}
		if len(values) == 0 {
			return nil, p.reject("Invalid principal in policy", at+"."+class, "must not be empty")
		}
		for i, v := range values {
			s, problem := parseSpec(p.kind, class, v)
			if problem != "" {
				return nil, p.reject("Invalid principal in policy", places[i], "%s", problem)
			}
			s.end = classes[class].elements()[i].end
			e.specs = append(e.specs, s)
		}
	}
	return e, nil
}

// resources parses Resource or NotResource. For a bucket policy, it also reports whether the
// resources include the bucket itself and whether they include objects in the bucket.
func (p *parser) resources(s *statement, m map[string]*node, place string) (itself, objects bool, err error) {
	n, not, at, err := p.either(m, place, "Resource")
	switch {
	case err != nil:
		return false, false, err
	case p.kind == Trust && n != nil:
		return false, false, p.reject("Has prohibited field Resource", at, "")
	case p.kind == Trust:
		return false, false, nil
	case n == nil || n.kind == list && len(n.items) == 0:
		return false, false, p.reject("Policy statement must contain resources", place, "")
	}
	about := "Resource must be in ARN format or \"*\""
	if p.kind == Bucket {
		about = "Policy has invalid resource"
	}
	values, places, err := p.strings(n, at)
	if err != nil {
		return false, false, err
	}
	s.but = not
	for i, v := range values {
		r, a, problem := parseResource(v, p.with)
		if problem != "" {
			return false, false, p.reject(about, places[i], "%s", problem)
		}
		if p.kind == Bucket && !r.all {
			one, more := a.within(p.bucket)
			if !one && !more {
				return false, false, p.reject(about, places[i], "%q is neither the bucket nor an object in it", v)
			}
			itself, objects = itself || one, objects || more
		}
		if r.all {
			itself, objects = true, true
		}
		s.resources = append(s.resources, r)
	}
	return itself || not, objects || not, nil
}

// actions parses Action or NotAction.
// It removes from withheld the actions that the statement names explicitly; see NeedsExplicitAllow.
func (p *parser) actions(s *statement, m map[string]*node, place string, itself, objects bool, withheld *actionSet) error {
	n, not, at, err := p.either(m, place, "Action")
	switch {
	case err != nil:
		return err
	case n == nil || n.kind == list && len(n.items) == 0:
		return p.reject("Policy statement must contain actions", place, "")
	case not && p.kind == Trust:
		return p.reject("AssumeRole policy may only specify STS AssumeRole actions", at, "")
	}
	values, places, err := p.strings(n, at)
	if err != nil {
		return err
	}
	isApplicable := func(a *action) bool { return p.kind != Bucket || not || a.appliesTo(itself, objects) }
	for i, v := range values {
		set, own, problem := matchActions(v)
		switch {
		case problem != "" && p.lenient && !s.deny && !not && unknownAction(v):
			p.unknown = append(p.unknown, v)
		case problem != "" && p.kind == Bucket:
			return p.reject("Policy has invalid action", places[i], "%s", problem)
		case problem != "":
			return p.reject("", places[i], "%s", problem)
		case p.kind == Trust && !strings.HasPrefix(strings.ToLower(v), "sts:"):
			return p.reject("AssumeRole policy may only specify STS AssumeRole actions", places[i], "%q", v)
		case p.kind == Bucket && (!own || !strings.HasPrefix(strings.ToLower(v), "s3:") && v[0] != '*'):
			return p.reject("Policy has invalid action", places[i], "%q is not an S3 action", v)
		case p.kind == Bucket && !not && !applies(&set, itself, objects):
			return p.reject("Action does not apply to any resource(s) in statement", places[i], "%q", v)
		}
		// An older node validates the element as above, but without the newer actions.
		if feature := requiredFeature(&set, isApplicable); feature != nil {
			p.requirements = append(p.requirements, Requirement{Element: v, Feature: feature})
		}
		if !not && strings.Contains(strings.ToLower(v), "replicate") {
			withheld.subtract(&set)
		}
		s.actions.union(&set)
	}
	if not {
		s.actions.invert()
		if !s.deny {
			// An Allow with NotAction never grants admin actions. They must be granted by name or
			// with *.
			s.actions.subtract(&adminActionSet)
		}
	}
	return nil
}

// applies reports whether any action in set applies to the statement's resource types: the bucket
// itself or its objects.
func applies(set *actionSet, itself, objects bool) bool {
	for i := range actions {
		if set.has(i) && actions[i].appliesTo(itself, objects) {
			return true
		}
	}
	return false
}

// conditions parses a Condition element. listed is true if the statement has Action rather than
// NotAction.
func (p *parser) conditions(s *statement, n *node, place string, listed bool) error {
	if _, err := p.members(n, place); err != nil {
		return err
	}
	for i, name := range n.names {
		at := place + "." + name
		operator, problem := parseOperator(name)
		if problem != "" {
			return p.reject("", place, "%s", problem)
		}
		block := n.items[i]
		if _, err := p.members(block, at); err != nil {
			return err
		}
		seen := map[string]bool{}
		for j, name := range block.names {
			c, at := operator, at+"."+name
			if c.key, problem = findKey(name); problem != "" {
				return p.reject("", at, "%s", problem)
			}
			switch id := strings.ToLower(name); {
			case seen[id]:
				return p.reject("", at, "appears twice, differing only in case")
			case p.kind == Bucket && listed && c.key.actions != nil && !c.key.actions.meets(&s.actions):
				return p.reject("Conditions do not apply to combination of actions and resources in statement", at, "")
			default:
				seen[id] = true
			}
			if err := p.operands(&c, block.items[j], at); err != nil {
				return err
			}
			s.conditions = append(s.conditions, c)
		}
	}
	return nil
}

// operands parses the values of a condition: strings, numbers and booleans, or a list of them.
func (p *parser) operands(c *condition, n *node, place string) error {
	items := []*node{n}
	if n.kind == list {
		items = n.items
	}
	if len(items) == 0 {
		return p.reject("", place, "must have at least one value")
	}
	for _, item := range items {
		if item.kind != quoted && item.kind != scalar {
			return p.reject("", place, "values must be strings, numbers or booleans")
		}
		o, problem := c.parseOperand(item.text, p.with)
		if problem != "" {
			return p.reject("", place, "%s", problem)
		}
		c.operands = append(c.operands, o)
	}
	return nil
}
