package declare

import (
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// unsupported maps field names that users may expect from other products to an explanation.
var unsupported = map[string]string{
	"password": "passwords cannot be declared; use aws iam create-login-profile",
}

// Parse parses a state file. Its error has kind Invalid and lists the invalid lines.
func Parse(file []byte) (*State, error) {
	r := &reader{left: maxNodes}
	r.blanks = &r.problems
	return r.state(file)
}

// ParseSkippingBlanks is Parse, except that it leaves fields without a value out of the state and
// describes them in blanks. A server uses it, so that such a field does not prevent its start.
func ParseSkippingBlanks(file []byte) (s *State, blanks, err error) {
	r := &reader{left: maxNodes, blanks: new(problems)}
	s, err = r.state(file)
	return s, r.blanks.err(), err
}

func (r *reader) state(file []byte) (*State, error) {
	top, err := r.document(file)
	if err != nil {
		return nil, err
	}
	s := &State{}
	if top == nil {
		return s, nil
	}
	known := r.account(&s.Operator)
	delete(known, "closed") // The operator account cannot be closed.
	delete(known, "keys")
	known[completeField] = func(n *yaml.Node) { s.CompleteAsOf = r.completeAsOf(n) }
	known["remotes"] = section(r, "remotes", &s.Remotes, r.remote)
	known["accounts"] = func(n *yaml.Node) {
		s.Accounts = []Account{}
		r.members(n, "accounts", func(name, value *yaml.Node) {
			a := Account{Line: name.Line, Name: name.Value}
			r.fields(value, "account "+a.Name, r.account(&a))
			s.Accounts = append(s.Accounts, a)
		})
	}
	r.fields(top, "the file", known)
	if err := r.err(); err != nil {
		return nil, err
	}
	return s, nil
}

// section returns a function that reads a mapping of named items into to.
func section[T any](r *reader, what string, to *[]T, f func(name, value *yaml.Node) T) func(*yaml.Node) {
	return func(n *yaml.Node) {
		*to = []T{}
		r.members(n, what, func(name, value *yaml.Node) { *to = append(*to, f(name, value)) })
	}
}

func (r *reader) account(a *Account) map[string]func(*yaml.Node) {
	return map[string]func(*yaml.Node){
		"closed":              func(n *yaml.Node) { a.Closed = new(one(r, n, "closed", switches)) },
		"alias":               func(n *yaml.Node) { a.Alias = r.alias(n) },
		"quota":               func(n *yaml.Node) { a.Quota = r.size(n, "quota") },
		"rate-limit":          r.rateLimit("rate-limit", &a.RateLimit),
		"account-limits":      func(n *yaml.Node) { a.Limits = r.limits(n) },
		"public-access-block": func(n *yaml.Node) { a.Block = r.block(n, "public-access-block") },
		"password-policy":     func(n *yaml.Node) { a.Passwords = r.passwords(n) },
		"keys":                r.keys("keys", &a.Keys),
		"policies":            section(r, "policies", &a.Policies, r.policy),
		"groups":              section(r, "groups", &a.Groups, r.group),
		"users":               section(r, "users", &a.Users, r.user),
		"roles":               section(r, "roles", &a.Roles, r.role),
		"oidc-providers":      section(r, "oidc-providers", &a.Providers, r.provider),
		"buckets":             section(r, "buckets", &a.Buckets, r.bucket),

		"notification-targets": section(r, "notification-targets", &a.Targets, r.target),
	}
}

// string returns a function that reads a scalar into to.
func (r *reader) string(what string, to **string) func(*yaml.Node) {
	return func(n *yaml.Node) { *to = new(r.text(n, what)) }
}

func (r *reader) tags(to *[]policy.Tag) func(*yaml.Node) {
	return section(r, "tags", to, func(name, value *yaml.Node) policy.Tag {
		if empty(value) {
			return policy.Tag{Key: name.Value}
		}
		return policy.Tag{Key: name.Value, Value: r.text(value, "tag "+name.Value)}
	})
}

// grants adds the readers for the fields that users, groups and roles share to more.
func (r *reader) grants(g *Grants, kind policy.Kind, more map[string]func(*yaml.Node)) map[string]func(*yaml.Node) {
	more["policies"] = func(n *yaml.Node) { g.Attached = r.texts(n, "policies") }
	more["inline"] = section(r, "inline", &g.Inline, func(name, value *yaml.Node) Inline {
		return Inline{Name: name.Value, Document: r.checked(value, "inline policy "+name.Value, kind)}
	})
	if kind != policy.GroupInline {
		more["boundary"] = func(n *yaml.Node) {
			b := r.text(n, "boundary")
			if b == none {
				b = ""
			}
			g.Boundary = &b
		}
	}
	return more
}

// none is the value that declares a setting to be absent.
const none = "none"

// checked reads a policy and validates it as the store would.
func (r *reader) checked(n *yaml.Node, what string, kind policy.Kind) Document {
	if empty(n) {
		r.reject(n, "%s is missing", what)
		return Document{}
	}
	d := Document{Line: n.Line, Text: r.json(n, what)}
	if d.Text == "" {
		return d
	}
	somebody := accountNames{ids: func(string) (id, canonical string, ok bool) { return "123456789012", strings.Repeat("0", 64), true }}
	text, err := somebody.withIDs(d.Text)
	if err == nil {
		_, err = policy.ParseLenient(kind, text)
	}
	if err != nil {
		r.reject(n, "%s: %s", what, errs.Public(err))
	}
	return d
}

func (r *reader) policy(name, value *yaml.Node) Policy {
	p := Policy{Line: name.Line, Name: name.Value}
	what := "policy " + p.Name
	r.fields(value, what, map[string]func(*yaml.Node){
		"path":        r.string(what+": path", &p.Path),
		"description": r.string(what+": description", &p.Description),
		"tags":        r.tags(&p.Tags),
		"document":    func(n *yaml.Node) { p.Document = r.checked(n, what, policy.Long) },
	})
	if p.Document.Line == 0 {
		r.reject(name, "%s has no document field", what)
	}
	return p
}

func (r *reader) group(name, value *yaml.Node) Group {
	g := Group{Line: name.Line, Name: name.Value}
	what := "group " + g.Name
	r.fields(value, what, r.grants(&g.Grants, policy.GroupInline, map[string]func(*yaml.Node){
		"path":     r.string(what+": path", &g.Path),
		"disabled": func(n *yaml.Node) { g.Disabled = new(one(r, n, what+": disabled", switches)) },
	}))
	return g
}

func (r *reader) user(name, value *yaml.Node) User {
	u := User{Line: name.Line, Name: name.Value}
	what := "user " + u.Name
	r.fields(value, what, r.grants(&u.Grants, policy.UserInline, map[string]func(*yaml.Node){
		"path":     r.string(what+": path", &u.Path),
		"tags":     r.tags(&u.Tags),
		"groups":   func(n *yaml.Node) { u.Groups = r.texts(n, what+": groups") },
		"keys":     r.keys(what+": keys", &u.Keys),
		"disabled": func(n *yaml.Node) { u.Disabled = new(one(r, n, what+": disabled", switches)) },

		"rate-limit": r.rateLimit(what+": rate-limit", &u.RateLimit),
	}))
	return u
}

func (r *reader) role(name, value *yaml.Node) Role {
	o := Role{Line: name.Line, Name: name.Value}
	what := "role " + o.Name
	r.fields(value, what, r.grants(&o.Grants, policy.RoleInline, map[string]func(*yaml.Node){
		"path":        r.string(what+": path", &o.Path),
		"tags":        r.tags(&o.Tags),
		"description": r.string(what+": description", &o.Description),
		"trust":       func(n *yaml.Node) { o.Trust = new(r.checked(n, what+": trust", policy.Trust)) },
		"max-session": func(n *yaml.Node) {
			d, err := duration.Parse(r.text(n, what+": max-session"))
			if err != nil || d%time.Second != 0 {
				r.reject(n, "%s: max-session must be a duration such as 1h", what)
			}
			o.MaxSession = &d
		},
	}))
	return o
}

func (r *reader) provider(name, value *yaml.Node) Provider {
	p := Provider{Line: name.Line, URL: strings.TrimPrefix(name.Value, "https://")}
	what := "OIDC provider " + p.URL
	if strings.Contains(p.URL, "://") {
		r.reject(name, "%s: the URL must start with https://", what)
	}
	r.fields(value, what, map[string]func(*yaml.Node){
		"tags":        r.tags(&p.Tags),
		"clients":     func(n *yaml.Node) { p.Clients = r.texts(n, what+": clients") },
		"thumbprints": func(n *yaml.Node) { p.Thumbprints = r.textsWithRepeats(n, what+": thumbprints") },
	})
	return p
}

// keys reads access keys. It skips a key whose inactive field has no value, because the default
// would activate a new key.
func (r *reader) keys(what string, to *[]Key) func(*yaml.Node) {
	return func(n *yaml.Node) {
		*to = []Key{}
		r.members(n, what, func(name, value *yaml.Node) {
			before := r.blanks.count()
			if k := r.key(name, value); r.blanks.count() == before {
				*to = append(*to, k)
			}
		})
	}
}

func (r *reader) key(name, value *yaml.Node) Key {
	k := Key{Line: name.Line, ID: name.Value}
	what := "access key " + k.ID
	secret := func(n *yaml.Node) {
		if k.Secret = Reference(r.text(n, what+": secret")); !k.Secret.valid() {
			// Do not quote the value: it may be the secret itself.
			r.reject(n, "%s: secrets must not be written in this file; use env:NAME or file:PATH, and if you wrote a real secret, rotate it", what)
		}
	}
	if value.Kind == yaml.ScalarNode && !empty(value) {
		secret(value)
		return k
	}
	r.fields(value, what, map[string]func(*yaml.Node){
		"secret":   secret,
		"inactive": func(n *yaml.Node) { k.Inactive = new(one(r, n, what+": inactive", switches)) },

		"service-account": func(n *yaml.Node) { k.Service = r.serviceAccount(n, what+": service-account") },
	})
	if k.Secret == "" {
		r.reject(name, "%s has no secret: specify env:NAME or file:PATH", what)
	}
	return k
}

var versionings = map[string]bucket.Versioning{"enabled": bucket.Enabled, "suspended": bucket.Suspended}

func (r *reader) bucket(name, value *yaml.Node) Bucket {
	b := Bucket{Line: name.Line, Name: name.Value}
	what := "bucket " + b.Name
	known := map[string]func(*yaml.Node){
		"region":     r.string(what+": region", &b.Region),
		"tags":       r.tags(&b.Tags),
		"quota":      func(n *yaml.Node) { b.Quota = r.size(n, what+": quota") },
		"rate-limit": r.rateLimit(what+": rate-limit", &b.RateLimit),
		"versioning": func(n *yaml.Node) { b.Versioning = new(one(r, n, what+": versioning", versionings)) },
		"ownership": func(n *yaml.Node) {
			b.Ownership = new(one(r, n, what+": ownership", map[string]bucket.Ownership{"BucketOwnerEnforced": bucket.BucketOwnerEnforced,
				"BucketOwnerPreferred": bucket.BucketOwnerPreferred, "ObjectWriter": bucket.ObjectWriter, none: bucket.NoOwnership}))
		},
		"public-access-block": func(n *yaml.Node) { b.Block = r.block(n, what+": public-access-block") },
		"acl":                 func(n *yaml.Node) { b.ACL = r.acl(n, what+": acl") },
		"policy": func(n *yaml.Node) {
			if b.Policy = (&Document{Line: n.Line}); n.Value != none {
				*b.Policy = r.checked(n, what+": policy", policy.Bucket)
			}
		},
		"cors":      func(n *yaml.Node) { b.CORS = r.cors(n, what+": cors") },
		"lifecycle": func(n *yaml.Node) { b.Lifecycle = r.lifecycle(n, what+": lifecycle") },

		"abac":        func(n *yaml.Node) { b.ABAC = new(one(r, n, what+": abac", switches)) },
		"iceberg":     func(n *yaml.Node) { b.Iceberg = new(one(r, n, what+": iceberg", switches)) },
		"compression": func(n *yaml.Node) { b.Compression = new(one(r, n, what+": compression", switches)) },
		"undo-window": func(n *yaml.Node) { b.UndoWindow = r.undoWindow(n, what+": undo-window") },
		"undo-window-strict": func(n *yaml.Node) {
			b.UndoWindowStrict = new(one(r, n, what+": undo-window-strict", switches))
		},
		"mfa-delete": func(n *yaml.Node) {
			b.MFADeleteDisabled = one(r, n, what+": mfa-delete", map[string]bool{"disabled": true})
		},
		"accelerate": func(n *yaml.Node) {
			b.AccelerateSuspended = one(r, n, what+": accelerate", map[string]bool{"suspended": true})
		},
		"transition-minimum-size": func(n *yaml.Node) {
			b.TransitionMinimumSize = new(one(r, n, what+": transition-minimum-size", minimumSizes))
		},
	}
	for _, s := range settings {
		known[s.field] = func(n *yaml.Node) {
			if b.Settings == nil {
				b.Settings = map[string]string{}
			}
			b.Settings[s.field] = r.setting(n, what+": "+s.field, s)
		}
	}
	r.fields(value, what, known)
	r.checkUndoWindow(name, what, &b)
	return b
}

// size reads a quota. It returns zero for none.
func (r *reader) size(n *yaml.Node, what string) *bytesize.Size {
	text := r.text(n, what)
	if text == none {
		return new(bytesize.Size)
	}
	z, err := bytesize.Parse(text)
	if err != nil || z <= 0 {
		r.reject(n, "%s must be a size such as 10GiB, or the word none", what)
	}
	return &z
}

func (r *reader) block(n *yaml.Node, what string) *Block {
	if n.Kind == yaml.ScalarNode {
		return new(one(r, n, what, map[string]Block{"all": {PublicAccessBlock: bucket.AllBlocked}, none: {None: true}}))
	}
	b := &Block{}
	is := func(to *bool) func(*yaml.Node) { return func(n *yaml.Node) { *to = one(r, n, what, switches) } }
	r.fields(n, what, map[string]func(*yaml.Node){
		"block-public-acls": is(&b.BlockPublicACLs), "ignore-public-acls": is(&b.IgnorePublicACLs),
		"block-public-policy": is(&b.BlockPublicPolicy), "restrict-public-buckets": is(&b.RestrictPublicBuckets),
	})
	return b
}

var groups = map[string]bucket.Group{"AllUsers": bucket.AllUsers, "AuthenticatedUsers": bucket.AuthenticatedUsers, "LogDelivery": bucket.LogDelivery}

func (r *reader) acl(n *yaml.Node, what string) []Grant {
	if n.Kind == yaml.ScalarNode {
		canned, ok := bucket.CannedACL(n.Value, OwnAccount, OwnAccount)
		if !ok {
			r.reject(n, "%s must be a list of grants, or a canned ACL such as private or public-read", what)
			return nil
		}
		return grantsOf(canned, func(string) string { return OwnAccount })
	}
	list := []Grant{}
	r.items(n, what, func(item *yaml.Node) {
		var g Grant
		r.fields(item, what, map[string]func(*yaml.Node){
			"account": func(n *yaml.Node) { g.Account = r.text(n, what+": account") },
			"group":   func(n *yaml.Node) { g.Group = one(r, n, what+": group", groups) },
			"permission": func(n *yaml.Node) {
				if g.Permission = bucket.PermissionOf(strings.ToUpper(r.text(n, what+": permission"))); g.Permission == 0 {
					r.reject(n, "%s: permission must be FULL_CONTROL, READ, WRITE, READ_ACP or WRITE_ACP", what)
				}
			},
		})
		if (g.Account == "") == (g.Group == bucket.NoGroup) || g.Permission == 0 {
			r.reject(item, "%s: a grant needs a permission and either an account or a group", what)
		}
		list = append(list, g)
	})
	return list
}

// grantsOf converts the grants of an access control list. name maps a canonical ID to an account
// name.
func grantsOf(a *bucket.ACL, name func(canonical string) string) []Grant {
	list := []Grant{}
	for _, g := range a.Grants {
		x := Grant{Group: g.Group, Permission: g.Permission}
		if g.Group == bucket.NoGroup {
			x.Account = name(g.Account)
		}
		list = append(list, x)
	}
	return list
}

func (r *reader) cors(n *yaml.Node, what string) bucket.CORS {
	rules := bucket.CORS{}
	r.items(n, what, func(item *yaml.Node) {
		var c bucket.CORSRule
		list := func(name string, to *[]string) func(*yaml.Node) {
			return func(n *yaml.Node) { *to = r.textsWithRepeats(n, what+": "+name) }
		}
		r.fields(item, what, map[string]func(*yaml.Node){
			"id":      func(n *yaml.Node) { c.ID = r.text(n, what+": id") },
			"origins": list("origins", &c.Origins), "methods": list("methods", &c.Methods), "headers": list("headers", &c.Headers), "expose": list("expose", &c.Expose),
			"max-age": func(n *yaml.Node) {
				age, err := strconv.ParseUint(r.text(n, what+": max-age"), 10, 32)
				if err != nil {
					r.reject(n, "%s: max-age must be a number of seconds", what)
				}
				c.MaxAge = new(uint32(age))
			},
		})
		rules = append(rules, c)
	})
	return rules
}
