package declare

import (
	"regexp"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
)

// This file handles account-wide settings: the alias, the public access block and the password
// policy.

// Passwords is the password policy of an account.
type Passwords struct {
	None bool // None selects AWS's default policy.
	iam.PasswordPolicy
}

// aliasForm matches the account aliases that AWS accepts.
var aliasForm = regexp.MustCompile(`^[a-z0-9](-?[a-z0-9]){2,62}$`)

// literalNone declares the alias "none".
const literalNone = "{literal none}"

func (r *reader) alias(n *yaml.Node) *string {
	alias := r.text(n, "alias")
	switch alias {
	case none:
		return new("")
	case literalNone:
		return new(none)
	}
	if !aliasForm.MatchString(alias) || len(alias) > 63 {
		r.reject(n, "alias must be the word none, or 3 to 63 lowercase letters, digits and single hyphens")
	}
	return &alias
}

func (w writer) alias(alias *string) {
	switch {
	case alias == nil:
	case *alias == "":
		w.add("alias", word(none))
	case *alias == none:
		w.add("alias", str(literalNone))
	default:
		w.text("alias", alias)
	}
}

// number reads an integer from low to high.
func (r *reader) number(n *yaml.Node, what string, low, high int) int {
	v, err := strconv.Atoi(r.text(n, what))
	if err != nil || v < low || v > high {
		r.reject(n, "%s must be a number from %d to %d", what, low, high)
	}
	return v
}

func (r *reader) passwords(n *yaml.Node) *Passwords {
	const what = "password-policy"
	if n.Kind == yaml.ScalarNode {
		return new(one(r, n, what, map[string]Passwords{none: {None: true}}))
	}
	p := &Passwords{PasswordPolicy: iam.PasswordPolicy{MinLength: 6}}
	is := func(to *bool) func(*yaml.Node) { return func(n *yaml.Node) { *to = one(r, n, what, switches) } }
	count := func(name string, to *int, low, high int) func(*yaml.Node) {
		return func(n *yaml.Node) { *to = r.number(n, what+": "+name, low, high) }
	}
	r.fields(n, what, map[string]func(*yaml.Node){
		"min-length": count("min-length", &p.MinLength, 6, 128), "max-age": count("max-age", &p.MaxAge, 1, 1095), "remember": count("remember", &p.Remember, 1, 24),
		"symbols": is(&p.Symbols), "numbers": is(&p.Numbers), "uppercase": is(&p.Upper), "lowercase": is(&p.Lower),
		"own-change": is(&p.OwnChange), "hard-expiry": is(&p.HardExpiry),
	})
	return p
}

func (w writer) passwords(p *Passwords) {
	if p == nil || p.None {
		if p != nil {
			w.add("password-policy", word(none))
		}
		return
	}
	m := mapping()
	for _, x := range []struct {
		name string
		v    int
	}{{"min-length", p.MinLength}, {"max-age", p.MaxAge}, {"remember", p.Remember}} {
		if x.v > 0 {
			m.add(x.name, word(strconv.Itoa(x.v)))
		}
	}
	for _, x := range []struct {
		name string
		is   bool
	}{{"symbols", p.Symbols}, {"numbers", p.Numbers}, {"uppercase", p.Upper}, {"lowercase", p.Lower}, {"own-change", p.OwnChange}, {"hard-expiry", p.HardExpiry}} {
		if x.is {
			m.add(x.name, word("true"))
		}
	}
	w.add("password-policy", m.Node)
}

func (w writer) block(b *Block) {
	switch {
	case b == nil:
	case b.None:
		w.add("public-access-block", word(none))
	case b.PublicAccessBlock == bucket.AllBlocked:
		w.add("public-access-block", word("all"))
	default:
		m := mapping()
		m.add("block-public-acls", word(strconv.FormatBool(b.BlockPublicACLs)))
		m.add("ignore-public-acls", word(strconv.FormatBool(b.IgnorePublicACLs)))
		m.add("block-public-policy", word(strconv.FormatBool(b.BlockPublicPolicy)))
		m.add("restrict-public-buckets", word(strconv.FormatBool(b.RestrictPublicBuckets)))
		w.add("public-access-block", m.Node)
	}
}

// whole exports the account-wide settings of a.
func (x *Account) whole(a *iam.Account) {
	x.Alias = some(a.Alias, "")
	if a.PublicAccess != nil {
		x.Block = &Block{PublicAccessBlock: *a.PublicAccess}
	}
	if a.PasswordPolicy != nil {
		x.Passwords = &Passwords{PasswordPolicy: *a.PasswordPolicy}
	}
}

// whole applies the account-wide settings. It runs before the users and buckets that they restrict
// are created.
func (r *run) whole(p place) {
	thing, is := r.thing(p, "account", ""), p.is
	b := p.Block
	if b != nil && is.PublicAccess != nil && r.blockedAccounts[p.Name] {
		b = r.withholdUnblocking(p.Line, thing, b, *is.PublicAccess)
	}
	if b != nil && (b.None != (is.PublicAccess == nil) || !b.None && *is.PublicAccess != b.PublicAccessBlock) {
		change, next := "set the account's public access block", &b.PublicAccessBlock
		if b.None {
			change, next = "remove the account's public access block", nil
		}
		r.do(p.Line, thing, change, func() error {
			_, err := r.People.ChangeAccount(r.ctx, p.is.ID, func(a *iam.Account) error { a.PublicAccess = next; return nil })
			return err
		})
	}
	if w := p.Passwords; w != nil && (w.None != (is.PasswordPolicy == nil) || !w.None && *is.PasswordPolicy != w.PasswordPolicy) {
		change, next := "set the password policy", &w.PasswordPolicy
		if w.None {
			change, next = "remove the password policy", nil
		}
		r.do(p.Line, thing, change, func() error {
			_, err := r.People.ChangeAccount(r.ctx, p.is.ID, func(a *iam.Account) error { a.PasswordPolicy = next; return nil })
			return err
		})
	}
	switch {
	case p.Alias == nil || *p.Alias == is.Alias:
	case *p.Alias == "":
		r.iam(p, p.Line, thing, "remove the alias "+is.Alias, "DeleteAccountAlias", "AccountAlias", is.Alias)
	default:
		r.iam(p, p.Line, thing, "set the alias "+*p.Alias, "CreateAccountAlias", "AccountAlias", *p.Alias)
	}
}
