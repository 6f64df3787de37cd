package declare

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// This file reads, writes and applies the parts of an identity that come from MinIO and have no
// equivalent in IAM: service accounts, and the disabled status of users and groups.

func (r *reader) serviceAccount(n *yaml.Node, what string) *iam.ServiceAccount {
	a := new(iam.ServiceAccount)
	r.fields(n, what, map[string]func(*yaml.Node){
		"name":        func(n *yaml.Node) { a.Name = r.text(n, what+": name") },
		"description": func(n *yaml.Node) { a.Description = r.text(n, what+": description") },
		"policy": func(n *yaml.Node) {
			if a.Policy = r.json(n, what+": policy"); a.Policy == "" {
				return
			}
			if _, err := policy.ParseLenient(policy.Long, a.Policy); err != nil {
				r.reject(n, "%s: policy: %s", what, errs.Public(err))
			}
		},
		"expires": func(n *yaml.Node) {
			at, err := time.Parse(time.RFC3339, r.text(n, what+": expires"))
			if a.Expires = at.UTC(); err != nil || at.IsZero() {
				r.reject(n, "%s: expires must be a time such as 2030-01-31T00:00:00Z", what)
			}
		},
	})
	return a
}

func (w writer) serviceAccount(a *iam.ServiceAccount) {
	if a == nil {
		return
	}
	m := mapping()
	m.text("name", some(a.Name, ""))
	m.text("description", some(a.Description, ""))
	if !a.Expires.IsZero() {
		m.add("expires", str(a.Expires.UTC().Format(time.RFC3339Nano)))
	}
	if a.Policy != "" {
		m.add("policy", (&Document{Text: a.Policy}).node())
	}
	w.add("service-account", m.Node)
}

func (w writer) disabled(disabled *bool) {
	if disabled != nil {
		w.add("disabled", word(strconv.FormatBool(*disabled)))
	}
}

// setDisabled changes the status of a user or group to disabled, if the file declares that status.
// Callers disable before they change permissions and enable afterwards.
func (r *run) setDisabled(h holder, want *bool, is, disabled bool) {
	if want == nil || *want != disabled || is == disabled {
		return
	}
	if !disabled && r.incomplete.has(h.thing) {
		r.withhold(h.line, h.thing, "the "+strings.ToLower(h.kind)+" stays disabled")
		return
	}
	change := map[bool]string{true: "disable", false: "enable"}[disabled]
	r.do(h.line, h.thing, change, func() error {
		var err error
		if h.kind == "Group" {
			_, err = r.People.Groups.Change(r.ctx, h.is.ID, h.name, func(g *iam.Group) error { g.Disabled = disabled; return nil })
		} else {
			_, err = r.People.Users.Change(r.ctx, h.is.ID, h.name, func(u *iam.User) error { u.Disabled = disabled; return nil })
		}
		return err
	})
}

// checkServiceAccount reports whether a declared service account is valid. stored may be nil.
func (r *run) checkServiceAccount(o *keyOwner, k Key, stored *iam.ServiceAccount) bool {
	var err error
	switch {
	case o.id == "":
		err = errs.E("declare", errs.Invalid, "a service account must belong to a user")
	case stored != nil && meaning(stored.Policy) == meaning(k.Service.Policy):
		// An earlier release may have accepted the policy, and the key must remain revocable.
		err = k.Service.Check()
	default:
		err = k.Service.CheckForCluster(r.Features)
	}
	if err != nil {
		r.reject(k.Line, o.thing, "access key "+k.ID+": "+errs.Public(err))
	}
	return err == nil
}

// updateServiceAccount applies the attributes of a declared service account to an existing key. It
// reports whether the key now has the declared restrictions. stored may be nil.
func (r *run) updateServiceAccount(o *keyOwner, k Key, stored *iam.ServiceAccount) bool {
	if !r.checkServiceAccount(o, k, stored) {
		return false
	}
	want := r.People.RevokedKey(o.id, k.ID).Limit(k.Service)
	if want != k.Service {
		r.keepExpiry(o, k)
	}
	change := "update service account " + k.ID
	if stored != nil && !o.isComplete {
		if common := commonRestrictions(stored, want); !sameServiceAccount(common, want) {
			r.withholdChange(k.Line, o.thing, change)
			change = "apply the restrictions of service account " + k.ID
			want = common
		}
	}
	if sameServiceAccount(stored, want) {
		return true
	}
	return r.do(k.Line, o.thing, change, func() error {
		_, err := r.People.Users.ChangeByID(r.ctx, o.is.ID, o.id, func(u *iam.User) error {
			if is := u.Key(k.ID); is != nil {
				is.Service = want
			}
			return nil
		})
		return err
	})
}

// commonRestrictions returns want, restricted so that it gives no more access than stored.
func commonRestrictions(stored, want *iam.ServiceAccount) *iam.ServiceAccount {
	common := *iam.Revoked{Expires: stored.Expires}.Limit(want)
	switch {
	case stored.Policy == "", want.Policy != "" && isWithin(want.Policy, stored.Policy):
	case want.Policy == "", isWithin(stored.Policy, want.Policy):
		common.Policy = stored.Policy
	default:
		text, _ := intersection(stored.Policy, want.Policy)
		common.Policy = cmp.Or(text, denyAllPolicy)
	}
	return &common
}

const denyAllPolicy = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"*","Resource":"*"}]}`

func sameServiceAccount(a, b *iam.ServiceAccount) bool {
	return a != nil && a.Name == b.Name && a.Description == b.Description && a.Expires.Equal(b.Expires) &&
		meaning(a.Policy) == meaning(b.Policy)
}
