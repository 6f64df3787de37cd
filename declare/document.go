package declare

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/errs"
)

// Policies are YAML in a state file and JSON in the store. Every scalar is a string in both forms,
// so that 2012-10-17 does not become a date, nor 123456789012 a number.
//
// Account IDs differ between deployments. To keep a file portable, it refers to accounts by name,
// both in the account field of an ARN and in place of a bare ID:
//
//	arn:aws:iam::{account}:user/ann            the account that owns the policy
//	arn:aws:iam::{account research}:user/ann   another account
//	{account}, {canonical}, {canonical research}
//
// Literal IDs are left unchanged. {literal account} stands for the text {account}, and
// {literal literal account} for the text {literal account}.

// maxDepth limits nesting. No valid policy is this deep.
const maxDepth = 32

// fromJSON parses JSON into a YAML node in which every scalar is a string.
func fromJSON(text string) (*yaml.Node, error) {
	d := json.NewDecoder(strings.NewReader(withoutEmptyElements(text)))
	d.UseNumber()
	n, err := nodeOf(d, 0)
	if err == nil {
		if _, more := d.Token(); !errors.Is(more, io.EOF) {
			err = errs.E("declare", errs.Invalid, "the policy has extra text after its closing brace")
		}
	}
	return n, err
}

func nodeOf(d *json.Decoder, depth int) (*yaml.Node, error) {
	t, err := d.Token()
	if err != nil || depth > maxDepth {
		return nil, &errs.Error{Op: "declare", Kind: errs.Invalid, Msg: "the policy is not valid JSON", Err: err}
	}
	switch t := t.(type) {
	case json.Delim:
		n := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
		if t == '{' {
			n.Kind, n.Tag = yaml.MappingNode, "!!map"
		}
		for d.More() {
			item, err := nodeOf(d, depth+1) // In an object, names and values alternate.
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, item)
		}
		_, err := d.Token()
		return n, err
	case string:
		return str(t), nil
	case json.Number:
		return str(t.String()), nil
	case bool:
		if t {
			return str("true"), nil
		}
		return str("false"), nil
	}
	return nil, errs.E("declare", errs.Invalid, "the policy contains a null value")
}

// str returns a string scalar.
func str(s string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	// The YAML library cannot read its own block scalars if they start with a tab, and it reads an
	// unquoted << as a merge key.
	if strings.HasPrefix(s, "\t") || s == "<<" {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// toJSON encodes a policy as JSON. If sorted is true, it sorts object members and list elements, so
// that their order does not affect comparisons. No list in a policy depends on its order.
func toJSON(n *yaml.Node, sorted bool) string {
	var b bytes.Buffer
	writeJSON(&b, n, sorted)
	return b.String()
}

func writeJSON(b *bytes.Buffer, n *yaml.Node, sorted bool) {
	switch n.Kind {
	case yaml.MappingNode:
		members := make([]string, 0, len(n.Content)/2)
		for i := 0; i+1 < len(n.Content); i += 2 {
			var m bytes.Buffer
			writeJSON(&m, n.Content[i], sorted)
			m.WriteByte(':')
			writeJSON(&m, n.Content[i+1], sorted)
			members = append(members, m.String())
		}
		if sorted {
			slices.Sort(members)
		}
		b.WriteString("{" + strings.Join(members, ",") + "}")
	case yaml.SequenceNode:
		items := make([]string, len(n.Content))
		for i, x := range n.Content {
			items[i] = toJSON(x, sorted)
		}
		if sorted {
			slices.Sort(items)
		}
		b.WriteString("[" + strings.Join(items, ",") + "]")
	default:
		e := json.NewEncoder(b)
		e.SetEscapeHTML(false) // Escapes would count against the policy size limits.
		_ = e.Encode(n.Value)  // Encoding a string cannot fail.
		b.Truncate(b.Len() - 1)
	}
}

// meaning returns the same text for policies that differ only in order and white space. It returns
// "" for invalid JSON.
func meaning(text string) string {
	n, err := fromJSON(text)
	if err != nil {
		return ""
	}
	return toJSON(n, true)
}

// SamePolicy reports whether two policies differ at most in order and white space. It returns false
// if either is not valid JSON.
func SamePolicy(a, b string) bool {
	x := meaning(a)
	return x != "" && x == meaning(b)
}

// SortPolicyValues sorts a policy's lists of strings, such as its actions and resources. Statements
// and object members keep their order. It returns invalid JSON unchanged.
func SortPolicyValues(text string) string {
	n, err := fromJSON(text)
	if err != nil {
		return text
	}
	sortValues(n)
	return toJSON(n, false)
}

func sortValues(n *yaml.Node) {
	for _, x := range n.Content {
		sortValues(x)
	}
	if n.Kind == yaml.SequenceNode { // The Value of a statement is empty.
		slices.SortStableFunc(n.Content, func(a, b *yaml.Node) int { return strings.Compare(a.Value, b.Value) })
	}
}

// eachString replaces each string value in a policy with the result of f. It skips member names.
func eachString(n *yaml.Node, f func(string) string) {
	step, first := 1, 0
	if n.Kind == yaml.MappingNode {
		step, first = 2, 1
	}
	for i := first; i < len(n.Content); i += step {
		eachString(n.Content[i], f)
	}
	if n.Kind == yaml.ScalarNode {
		n.Value = f(n.Value)
	}
}

var (
	namedAccount = regexp.MustCompile(`^(arn:[^:{}]*:[^:{}]*:[^:{}]*:)?\{(?:literal )*(account|canonical)( [^{}]+)?\}(:.*)?$`)
	idOfAccount  = regexp.MustCompile(`^(arn:[^:{}]*:[^:{}]*:[^:{}]*:)?([0-9]{12}|[0-9a-f]{64})(:.*)?$`)
)

// matchPlaceholder returns the submatches of namedAccount if s is a placeholder, an escaped one, or an
// ARN with either as its account. Otherwise it returns nil.
func matchPlaceholder(s string) []string {
	m := namedAccount.FindStringSubmatch(s)
	if m == nil || (m[1] == "") != (m[4] == "") {
		return nil
	}
	return m
}

// escapeLiteral returns the form of s that a state file does not take for a placeholder.
func escapeLiteral(s string) string {
	if matchPlaceholder(s) == nil {
		return s
	}
	return strings.Replace(s, "{", "{literal ", 1)
}

// unescapeLiteral undoes escapeLiteral.
func unescapeLiteral(s string) string {
	m := matchPlaceholder(s)
	if m == nil {
		return s
	}
	rest, escaped := strings.CutPrefix(s, m[1]+"{literal ")
	if !escaped {
		return s
	}
	return m[1] + "{" + rest
}

// accountNames converts between account names and IDs.
type accountNames struct {
	own  string // Name of the account that owns the policy.
	ids  func(name string) (id, canonical string, ok bool)
	name func(id string) (name string, ok bool) // Accepts an account ID or a canonical ID.
}

// withIDs replaces the account names in a policy with IDs.
func (a accountNames) withIDs(text string) (string, error) {
	n, err := fromJSON(text)
	if err != nil {
		return "", err
	}
	eachString(n, func(s string) string {
		resolved, failed := a.resolve(s)
		if failed != nil {
			err = failed
		}
		return resolved
	})
	return toJSON(n, false), err
}

// resolve is withIDs for one string.
func (a accountNames) resolve(s string) (string, error) {
	m := matchPlaceholder(s)
	if literal := unescapeLiteral(s); m == nil || literal != s {
		return literal, nil
	}
	name := cmp.Or(strings.TrimPrefix(m[3], " "), a.own)
	id, canonical, ok := a.ids(name)
	if !ok {
		return s, errs.E("declare", errs.NotFound, "unknown account "+name)
	}
	if m[2] == "canonical" {
		id = canonical
	}
	return m[1] + id + m[4], nil
}

// withNames undoes withIDs.
func (a accountNames) withNames(text string) (string, error) {
	n, err := fromJSON(text)
	if err != nil {
		return "", err
	}
	eachString(n, a.show)
	return toJSON(n, false), nil
}

// show undoes resolve.
func (a accountNames) show(s string) string {
	m := idOfAccount.FindStringSubmatch(s)
	if m == nil || (m[1] == "") != (m[3] == "") {
		return escapeLiteral(s)
	}
	name, ok := a.name(m[2])
	if !ok || name != a.own && strings.ContainsAny(name, "{}") {
		return s
	}
	kind := "account"
	if len(m[2]) == 64 {
		kind = "canonical"
	}
	if name != a.own {
		kind += " " + name
	}
	return m[1] + "{" + kind + "}" + m[3]
}
