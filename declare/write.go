package declare

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/policy"
)

// Encode returns the state as a file that Parse reads back unchanged, with comment as its header.
func (s *State) Encode(comment string) ([]byte, error) {
	top := mapping()
	if !s.CompleteAsOf.IsZero() {
		top.add(completeField, str(s.CompleteAsOf.Format(time.RFC3339Nano)))
	}
	top.account(&s.Operator)
	write(top, "remotes", s.Remotes, writeRemote)
	if s.Accounts != nil {
		all := mapping()
		for i := range s.Accounts {
			a := mapping()
			a.account(&s.Accounts[i])
			all.add(s.Accounts[i].Name, a.Node)
		}
		top.add("accounts", all.Node)
	}
	var b bytes.Buffer
	for line := range strings.Lines(comment) {
		b.WriteString(strings.TrimRight("# "+escapeInvisible(strings.TrimSpace(line)), " ") + "\n")
	}
	if len(top.Content) == 0 {
		return b.Bytes(), nil
	}
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	err := e.Encode(top.Node)
	return b.Bytes(), err
}

// escapeInvisible replaces invisible characters, except spaces and tabs, with the escapes of a
// double-quoted YAML string. YAML rejects most control characters. It treats CR, NEL, LS and PS as
// line breaks, which end a comment and can change a quoted string.
func escapeInvisible(text string) string {
	var b strings.Builder
	for _, r := range text { // Invalid UTF-8 becomes U+FFFD.
		switch {
		case r == '\t' || unicode.IsGraphic(r):
			b.WriteRune(r)
		case r <= 0xffff:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			fmt.Fprintf(&b, `\U%08x`, r)
		}
	}
	return b.String()
}

// writer builds a mapping.
type writer struct{ *yaml.Node }

func mapping() writer { return writer{&yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}} }

func (w writer) add(name string, value *yaml.Node) { w.Content = append(w.Content, str(name), value) }

// text adds a string unless it is nil.
func (w writer) text(name string, s *string) {
	if s != nil {
		w.add(name, str(*s))
	}
}

// flag adds a boolean unless it is nil.
func (w writer) flag(name string, on *bool) {
	if on != nil {
		w.add(name, word(strconv.FormatBool(*on)))
	}
}

func word(s string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: s} }

// texts adds a list unless it is nil.
func (w writer) texts(name string, list []string) {
	if list == nil {
		return
	}
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, s := range list {
		n.Content = append(n.Content, str(s))
	}
	w.add(name, n)
}

// write adds a mapping of named items unless list is nil.
func write[T any](w writer, name string, list []T, f func(T) (string, *yaml.Node)) {
	if list == nil {
		return
	}
	inner := mapping()
	for _, x := range list {
		inner.add(f(x))
	}
	w.add(name, inner.Node)
}

func (w writer) account(a *Account) {
	w.flag("closed", a.Closed)
	w.alias(a.Alias)
	w.size(a.Quota)
	w.rateLimit(a.RateLimit)
	w.limits(a.Limits)
	w.block(a.Block)
	w.passwords(a.Passwords)
	write(w, "keys", a.Keys, writeKey)
	write(w, "policies", a.Policies, func(p Policy) (string, *yaml.Node) {
		m := mapping()
		m.text("description", p.Description)
		m.text("path", p.Path)
		m.tags(p.Tags)
		m.add("document", p.Document.node())
		return p.Name, m.Node
	})
	write(w, "groups", a.Groups, func(g Group) (string, *yaml.Node) {
		m := mapping()
		m.text("path", g.Path)
		m.disabled(g.Disabled)
		m.grants(&g.Grants)
		return g.Name, m.Node
	})
	write(w, "users", a.Users, func(u User) (string, *yaml.Node) {
		m := mapping()
		m.text("path", u.Path)
		m.disabled(u.Disabled)
		m.tags(u.Tags)
		m.texts("groups", u.Groups)
		m.grants(&u.Grants)
		m.rateLimit(u.RateLimit)
		write(m, "keys", u.Keys, writeKey)
		return u.Name, m.Node
	})
	write(w, "roles", a.Roles, func(o Role) (string, *yaml.Node) {
		m := mapping()
		m.text("description", o.Description)
		m.text("path", o.Path)
		m.tags(o.Tags)
		if o.MaxSession != nil {
			m.add("max-session", word(short(*o.MaxSession)))
		}
		if o.Trust != nil {
			m.add("trust", o.Trust.node())
		}
		m.grants(&o.Grants)
		return o.Name, m.Node
	})
	write(w, "oidc-providers", a.Providers, func(p Provider) (string, *yaml.Node) {
		m := mapping()
		m.tags(p.Tags)
		m.texts("clients", p.Clients)
		m.texts("thumbprints", p.Thumbprints)
		return "https://" + p.URL, m.Node
	})
	write(w, "notification-targets", a.Targets, writeTarget)
	write(w, "buckets", a.Buckets, func(b Bucket) (string, *yaml.Node) {
		m := mapping()
		m.bucket(&b)
		return b.Name, m.Node
	})
}

func (w writer) tags(list []policy.Tag) {
	write(w, "tags", list, func(t policy.Tag) (string, *yaml.Node) { return t.Key, str(t.Value) })
}

func (w writer) grants(g *Grants) {
	w.texts("policies", g.Attached)
	write(w, "inline", g.Inline, func(p Inline) (string, *yaml.Node) { return p.Name, p.node() })
	if g.Boundary != nil && *g.Boundary == "" {
		w.add("boundary", word(none))
	} else {
		w.text("boundary", g.Boundary)
	}
}

// short formats a duration without trailing zero units.
func short(d time.Duration) string {
	s := d.String()
	for _, none := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(s, none) {
			s = s[:len(s)-2]
		}
	}
	return s
}

// node converts a policy to YAML. It returns none if the text is not JSON, which never applies to a
// stored policy.
func (d *Document) node() *yaml.Node {
	n, err := fromJSON(d.Text)
	if err != nil {
		return word(none)
	}
	flow(n)
	return n
}

// flow formats each list of scalars on one line.
func flow(n *yaml.Node) {
	if n.Kind == yaml.SequenceNode && !slices.ContainsFunc(n.Content, func(x *yaml.Node) bool { return x.Kind != yaml.ScalarNode }) {
		n.Style = yaml.FlowStyle
	}
	for _, x := range n.Content {
		flow(x)
	}
}

func writeKey(k Key) (string, *yaml.Node) {
	if k.Inactive == nil && k.Service == nil {
		return k.ID, str(string(k.Secret))
	}
	m := mapping()
	m.add("secret", str(string(k.Secret)))
	if k.Inactive != nil {
		m.add("inactive", word(strconv.FormatBool(*k.Inactive)))
	}
	m.serviceAccount(k.Service)
	return k.ID, m.Node
}

func (w writer) size(quota *bytesize.Size) {
	if quota != nil && *quota == 0 {
		w.add("quota", word(none))
	} else if quota != nil {
		w.add("quota", word(quota.String()))
	}
}

func (w writer) bucket(b *Bucket) {
	w.text("region", b.Region)
	w.tags(b.Tags)
	w.size(b.Quota)
	w.rateLimit(b.RateLimit)
	if b.Versioning != nil {
		w.add("versioning", word(nameOf(versionings, *b.Versioning)))
	}
	if b.Ownership != nil {
		w.add("ownership", word(b.Ownership.String()))
	}
	w.block(b.Block)

	w.acl(b.ACL)
	if b.Policy != nil {
		w.add("policy", b.Policy.node())
	}
	w.lifecycle(b.Lifecycle)
	w.text("transition-minimum-size", b.TransitionMinimumSize)
	w.flag("abac", b.ABAC)
	w.flag("compression", b.Compression)
	w.flag("iceberg", b.Iceberg)
	if b.MFADeleteDisabled {
		w.add("mfa-delete", word("disabled"))
	}
	if b.AccelerateSuspended {
		w.add("accelerate", word("suspended"))
	}
	w.settings(b.Settings)
	w.undoWindow(b.UndoWindow)
	w.flag("undo-window-strict", b.UndoWindowStrict)
	if b.CORS == nil {
		return
	}
	rules := &yaml.Node{Kind: yaml.SequenceNode}
	for _, c := range b.CORS {
		m := mapping()
		if c.ID != "" {
			m.text("id", &c.ID)
		}
		m.texts("origins", c.Origins)
		m.texts("methods", c.Methods)
		m.texts("headers", c.Headers)
		m.texts("expose", c.Expose)
		if c.MaxAge != nil {
			m.add("max-age", word(fmt.Sprint(*c.MaxAge)))
		}
		rules.Content = append(rules.Content, m.Node)
	}
	w.add("cors", rules)
}

// acl adds an access control list, using the name of a canned ACL if one matches.
func (w writer) acl(list []Grant) {
	if list == nil {
		return
	}
	for _, name := range []string{"private", "public-read", "public-read-write", "authenticated-read", "log-delivery-write"} {
		canned, _ := bucket.CannedACL(name, OwnAccount, OwnAccount)
		if reflect.DeepEqual(list, grantsOf(canned, func(string) string { return OwnAccount })) {
			w.add("acl", word(name))
			return
		}
	}
	n := &yaml.Node{Kind: yaml.SequenceNode}
	for _, g := range list {
		m := mapping()
		if g.Account != "" {
			m.text("account", &g.Account)
		} else {
			m.add("group", word(nameOf(groups, g.Group)))
		}
		m.add("permission", word(g.Permission.String()))
		n.Content = append(n.Content, m.Node)
	}
	w.add("acl", n)
}

func nameOf[T comparable](words map[string]T, v T) string {
	for w, x := range words {
		if x == v {
			return w
		}
	}
	return ""
}
