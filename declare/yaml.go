package declare

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/textenc"
)

const (
	// MaxFile is the maximum size of a state file in bytes.
	MaxFile = 8 << 20

	maxNodes    = 1 << 20 // Nodes read, counting each use of an alias.
	maxProblems = 20      // Errors reported individually.
)

// reader reads the YAML nodes of a state file and collects errors.
type reader struct {
	problems
	blanks *problems // receives the fields without a value
	left   int       // nodes that may still be read
	// fromClient limits the size of policies, and counts a long scalar as several nodes.
	fromClient bool
}

// problems collects the errors in a file.
type problems struct {
	lines []string
	more  int // number of errors beyond maxProblems
}

// reject records an error at n. Callers must not include values that may be secret.
func (p *problems) reject(n *yaml.Node, format string, args ...any) {
	if len(p.lines) == maxProblems {
		p.more++
		return
	}
	p.lines = append(p.lines, fmt.Sprintf("line %d: ", n.Line)+fmt.Sprintf(format, args...))
}

func (p *problems) count() int { return len(p.lines) + p.more }

func (p *problems) err() error {
	if len(p.lines) == 0 {
		return nil
	}
	text := strings.Join(p.lines, "\n")
	if p.more > 0 {
		text += fmt.Sprintf("\nand %d more", p.more)
	}
	return errs.E("declare.Parse", errs.Invalid, text)
}

// document returns the file's only YAML document, or nil if the file is empty.
func (r *reader) document(file []byte) (*yaml.Node, error) {
	if len(file) > MaxFile {
		return nil, errs.E("declare.Parse", errs.Invalid, fmt.Sprintf("the file is larger than %d MiB", MaxFile>>20))
	}
	text, err := textenc.Decode(file)
	if err != nil {
		return nil, err
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	var doc, second yaml.Node
	err = d.Decode(&doc)
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	if err == nil {
		if err = d.Decode(&second); err == nil {
			return nil, errs.E("declare.Parse", errs.Invalid, fmt.Sprintf("line %d: the file must contain only one YAML document", second.Line))
		} else if errors.Is(err, io.EOF) {
			return r.see(doc.Content[0]), nil
		}
	}
	return nil, &errs.Error{Op: "declare.Parse", Kind: errs.Invalid, Msg: "invalid YAML: " + strings.TrimPrefix(err.Error(), "yaml: "), Err: err}
}

// see resolves n if it is an alias, and counts it against maxNodes.
func (r *reader) see(n *yaml.Node) *yaml.Node {
	before := r.left
	if r.left--; r.fromClient {
		r.left -= len(n.Value) / bytesPerNode
	}
	if before > 0 && r.left <= 0 {
		r.reject(n, "the file expands to too many YAML nodes; use fewer aliases")
	}
	if r.left <= 0 {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: n.Line}
	}
	if n.Kind == yaml.AliasNode {
		return r.see(n.Alias)
	}
	return n
}

func empty(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// members calls f for each member of a mapping. It treats null and [] as an empty mapping.
func (r *reader) members(n *yaml.Node, what string, f func(name, value *yaml.Node)) {
	if empty(n) || n.Kind == yaml.SequenceNode && len(n.Content) == 0 {
		return
	}
	if n.Kind != yaml.MappingNode {
		r.reject(n, "%s must be a mapping (name: value)", what)
		return
	}
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name := r.see(n.Content[i])
		switch {
		case name.Kind != yaml.ScalarNode || name.Value == "" || empty(name):
			r.reject(name, "%s has an entry without a name", what)
		case name.ShortTag() == "!!merge":
			r.reject(name, "merge keys (<<) are not supported: use an alias for the whole value, or write it out")
		case seen[name.Value]:
			r.reject(name, "%s contains %s twice", what, name.Value)
		default:
			seen[name.Value] = true
			f(name, r.see(n.Content[i+1]))
		}
	}
}

// fields reads a mapping with a fixed set of field names.
func (r *reader) fields(n *yaml.Node, what string, known map[string]func(*yaml.Node)) {
	r.members(n, what, func(name, value *yaml.Node) {
		f := known[name.Value]
		switch why := unsupported[name.Value]; {
		case f == nil && why != "":
			r.reject(name, "%s: %s: %s", what, name.Value, why)
		case f == nil:
			names := slices.Sorted(maps.Keys(known))
			r.reject(name, "%s has an unknown field %q; valid fields are %s", what, name.Value, strings.Join(names, ", "))
		case empty(value):
			r.blanks.reject(name, "%s: %s has no value; %s", what, name.Value, blankHint(name.Value))
		case slices.Contains(replacedWhole, name.Value) && r.findBlanks(value, what+": "+name.Value, 0):
		default:
			f(value)
		}
	})
}

// replacedWhole are the fields whose value replaces the stored one as a whole. If a part of such a
// value is blank, skipping only that part would remove it, so the whole field is skipped.
var replacedWhole = []string{
	"public-access-block", "password-policy", "acl", "cors", "lifecycle", "rate-limit", "account-limits", "remotes",
	"encryption", "object-lock", "website", "notifications", "logging", "inventory", "notification-targets", "replication",
}

// findBlanks reports whether any field within n has no value, and records each such field.
func (r *reader) findBlanks(n *yaml.Node, what string, depth int) (found bool) {
	for i := 0; i < len(n.Content) && depth <= maxDepth && r.left > 0; i++ {
		inner := r.see(n.Content[i])
		if n.Kind == yaml.MappingNode && i%2 == 1 && empty(inner) {
			name := n.Content[i-1]
			r.blanks.reject(name, "%s: %s has no value; give it one ([] for an empty list), or delete the line", what, name.Value)
			found = true
		} else if r.findBlanks(inner, what, depth+1) {
			found = true
		}
	}
	return found
}

// blankHint returns the advice for a field without a value.
func blankHint(field string) string {
	const keep = "delete the line to keep the current value"
	switch field {
	case "policies", "groups", "inline", "tags", "clients", "thumbprints", "grants", "cors", "lifecycle", "inventory":
		return "write [] to declare that there are none, or " + keep
	case "users", "roles", "buckets", "keys", "oidc-providers", "accounts", "notification-targets", "remotes":
		return "write [] to declare that there are none, or delete the line"
	case "boundary", "policy", "public-access-block", "password-policy", "alias", "quota", "rate-limit", "account-limits", "ownership",
		"encryption", "website", "notifications", "logging", "replication", "undo-window":
		return "write the word none to remove the setting, or " + keep
	}
	return "give it one, or delete the line"
}

// text returns a scalar exactly as written.
func (r *reader) text(n *yaml.Node, what string) string {
	if n.Kind != yaml.ScalarNode || empty(n) {
		r.reject(n, "%s must be a single value", what)
		return ""
	}
	return n.Value
}

// texts reads a list of distinct scalars.
func (r *reader) texts(n *yaml.Node, what string) []string { return r.scalars(n, what, true) }

// textsWithRepeats reads a list in which the S3 or IAM API accepts and stores repeated values.
func (r *reader) textsWithRepeats(n *yaml.Node, what string) []string {
	return r.scalars(n, what, false)
}

// scalars reads a list of scalars. A single scalar counts as a list of one.
func (r *reader) scalars(n *yaml.Node, what string, distinct bool) []string {
	if n.Kind == yaml.ScalarNode {
		return []string{r.text(n, what)}
	}
	list := []string{}
	r.items(n, what, func(item *yaml.Node) {
		s := r.text(item, what)
		if distinct && slices.Contains(list, s) {
			r.reject(item, "%s contains %s twice", what, s)
		}
		list = append(list, s)
	})
	return list
}

func (r *reader) items(n *yaml.Node, what string, f func(*yaml.Node)) {
	if n.Kind != yaml.SequenceNode {
		r.reject(n, "%s must be a list", what)
		return
	}
	for _, item := range n.Content {
		f(r.see(item))
	}
}

// one reads a scalar that must be a key of words, ignoring case.
func one[T any](r *reader, n *yaml.Node, what string, words map[string]T) (v T) {
	s := r.text(n, what)
	for w, x := range words {
		if strings.EqualFold(w, s) {
			return x
		}
	}
	if n.Kind == yaml.ScalarNode {
		names := slices.Sorted(maps.Keys(words))
		r.reject(n, "%s must be one of %s, not %q", what, strings.Join(names, ", "), s)
	}
	return v
}

var switches = map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}

// json reads a policy that is written as YAML or as a JSON string, and returns it as JSON.
func (r *reader) json(n *yaml.Node, what string) string {
	if r.fromClient && countExpanded(n, 0, maxPolicyNodes) > maxPolicyNodes {
		r.reject(n, "%s is too large", what)
		r.left = 0 // Counting it again for each alias would be slow.
		return ""
	}
	if n.Kind == yaml.ScalarNode {
		inner, err := fromJSON(n.Value)
		if err != nil || inner.Kind != yaml.MappingNode {
			r.reject(n, "%s must be a policy in YAML or JSON", what)
			return ""
		}
		return toJSON(inner, false)
	}
	policy := r.plain(n, what, 0)
	if r.left <= 0 {
		return "" // The file is already rejected, and encoding a million nodes would be slow.
	}
	return toJSON(policy, false)
}

// plain returns a copy of n with aliases resolved and all scalars converted to strings.
func (r *reader) plain(n *yaml.Node, what string, depth int) *yaml.Node {
	if depth > maxDepth {
		r.reject(n, "%s is nested too deeply", what)
		return str("")
	}
	out := &yaml.Node{Kind: n.Kind}
	switch n.Kind {
	case yaml.MappingNode:
		r.members(n, what, func(name, value *yaml.Node) {
			out.Content = append(out.Content, str(name.Value), r.plain(value, what, depth+1))
		})
	case yaml.SequenceNode:
		for _, item := range n.Content {
			out.Content = append(out.Content, r.plain(r.see(item), what, depth+1))
		}
	default:
		if empty(n) {
			r.reject(n, "%s has an entry without a value", what)
		}
		return str(n.Value)
	}
	return out
}
