package declare

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// This file applies the declared policies, groups, users, roles and identity providers.

// collection is a collection of IAM entities of one kind.
type collection[T any] interface {
	Get(account, name string) (*T, error)
	All(account string) ([]*T, error)
}

// get returns a stored entity, or nil if it does not exist or cannot be read. The next change
// reports a read error.
func get[T any](p place, b collection[T], name string) *T {
	v, err := b.Get(p.is.ID, name)
	if err != nil {
		return nil
	}
	return v
}

// names returns the resolver for account names in the policies of p.
func (r *run) names(p place) accountNames {
	own := p.Name
	if own == "" {
		own = r.People.Operator().Name
	}
	return accountNames{own: own, ids: func(name string) (id, canonical string, ok bool) {
		for a, err := range r.People.Accounts() {
			if err == nil && a.Name == name {
				return a.ID, a.Canonical, true
			}
		}
		return "", "", false
	}}
}

// text returns a policy with its account names replaced by IDs.
func (r *run) text(p place, thing string, d *Document) (string, bool) {
	text, err := r.names(p).withIDs(d.Text)
	if err != nil {
		r.reject(d.Line, thing, errs.Public(err))
	}
	return text, err == nil
}

// arn returns the ARN of a managed policy that the file refers to.
func (r *run) arn(p place, line int, thing, name string) (string, bool) {
	if strings.HasPrefix(name, "arn:") {
		arn, err := r.names(p).resolve(name)
		if err != nil {
			r.reject(line, thing, errs.Public(err))
		}
		return arn, err == nil
	}
	if m := get(p, &r.People.Policies, name); m != nil {
		return iam.ARN(p.is.ID, "policy", &m.Entity), true
	}
	// If the file's own policy could not be created, one of AWS's with its name must not replace it.
	declared := slices.ContainsFunc(p.Policies, func(x Policy) bool { return x.Name == name })
	for _, x := range iam.ProvidedPolicies() {
		if x.Name == name && !declared {
			return x.ARN, true
		}
	}
	r.reject(line, thing, "unknown policy "+name)
	return "", false
}

// shownARN converts a stored reference to a managed policy to its ARN.
func shownARN(s *iam.Store, account, ref string) string {
	if m, err := s.Policies.ByID(account, ref); err == nil {
		return iam.ARN(account, "policy", &m.Entity)
	}
	return ref
}

// list encodes values as a list parameter of the IAM query API.
func list(name string, values []string) (form []string) {
	for i, v := range values {
		form = append(form, name+".member."+strconv.Itoa(i+1), v)
	}
	return form
}

func tagList(tags []policy.Tag) (form []string) {
	for i, t := range tags {
		at := "Tags.member." + strconv.Itoa(i+1)
		form = append(form, at+".Key", t.Key, at+".Value", t.Value)
	}
	return form
}

// appendOptional appends a parameter unless its value is nil or empty.
func appendOptional(form []string, name string, value *string) []string {
	if value != nil && *value != "" {
		form = append(form, name, *value)
	}
	return form
}

// tags applies the declared tags. kind is the entity kind, such as User, and on contains the
// parameters that identify the entity.
func (r *run) tags(p place, line int, thing, kind string, want, has []policy.Tag, on ...string) {
	if want == nil {
		return
	}
	var put []policy.Tag
	var gone []string
	for _, t := range want {
		if !slices.Contains(has, t) {
			put = append(put, t)
		}
	}
	for _, t := range has {
		if !slices.ContainsFunc(want, func(x policy.Tag) bool { return strings.EqualFold(x.Key, t.Key) }) {
			gone = append(gone, t.Key)
		}
	}
	if put != nil {
		r.iam(p, line, thing, "set tags", "Tag"+kind, append(on, tagList(put)...)...)
	}
	if gone != nil {
		r.iam(p, line, thing, "remove tags "+strings.Join(gone, ", "), "Untag"+kind, append(on, list("TagKeys", gone)...)...)
	}
}

// unchangeable reports an error if a field that the IAM API cannot update differs from its declared
// value.
func (r *run) unchangeable(line int, thing, what string, want *string, is string) {
	if want != nil && *want != is {
		r.reject(line, thing, fmt.Sprintf("its %s is %q and cannot be changed: delete the item, then apply the file again", what, is))
	}
}

func (r *run) policy(p place, x *Policy) {
	thing := r.thing(p, "policy", x.Name)
	text, ok := r.text(p, thing, &x.Document)
	if !ok {
		return
	}
	is := get(p, &r.People.Policies, x.Name)
	if is == nil {
		form := appendOptional([]string{"PolicyName", x.Name, "PolicyDocument", text}, "Path", x.Path)
		form = appendOptional(form, "Description", x.Description)
		r.iam(p, x.Line, thing, "create", "CreatePolicy", append(form, tagList(x.Tags)...)...)
		return
	}
	arn := iam.ARN(p.is.ID, "policy", &is.Entity)
	r.unchangeable(x.Line, thing, "path", x.Path, is.Path)
	r.unchangeable(x.Line, thing, "description", x.Description, is.Description)
	r.tags(p, x.Line, thing, "Policy", x.Tags, is.Tags, "PolicyArn", arn)
	if v := is.Version(is.Default); v != nil && meaning(v.Text) == meaning(text) {
		return
	}
	if len(is.Versions) >= maxVersions {
		for _, v := range is.Versions {
			if v.Number != is.Default {
				r.iam(p, x.Line, thing, fmt.Sprintf("remove the old version v%d", v.Number), "DeletePolicyVersion", "PolicyArn", arn, "VersionId", fmt.Sprintf("v%d", v.Number))
				break
			}
		}
	}
	r.iam(p, x.Document.Line, thing, "update the document", "CreatePolicyVersion", "PolicyArn", arn, "PolicyDocument", text, "SetAsDefault", "true")
}

// maxVersions is the maximum number of versions of a managed policy.
const maxVersions = 5

func (r *run) provider(p place, x *Provider) {
	thing := r.thing(p, "OIDC provider", x.URL)
	is := get(p, &r.People.Providers, x.URL)
	if is == nil {
		form := append([]string{"Url", "https://" + x.URL}, list("ClientIDList", x.Clients)...)
		r.iam(p, x.Line, thing, "create", "CreateOpenIDConnectProvider", append(append(form, list("ThumbprintList", x.Thumbprints)...), tagList(x.Tags)...)...)
		return
	}
	const on = "OpenIDConnectProviderArn"
	arn := "arn:aws:iam::" + p.is.ID + ":oidc-provider/" + is.Name
	r.tags(p, x.Line, thing, "OpenIDConnectProvider", x.Tags, is.Tags, on, arn)
	if x.Clients != nil {
		for _, c := range missing(x.Clients, is.Clients) {
			r.iam(p, x.Line, thing, "add client "+c, "AddClientIDToOpenIDConnectProvider", on, arn, "ClientID", c)
		}
		for _, c := range missing(is.Clients, x.Clients) {
			r.iam(p, x.Line, thing, "remove client "+c, "RemoveClientIDFromOpenIDConnectProvider", on, arn, "ClientID", c)
		}
	}
	if x.Thumbprints != nil && !slices.Equal(x.Thumbprints, is.Thumbprints) {
		r.iam(p, x.Line, thing, "set thumbprints", "UpdateOpenIDConnectProviderThumbprint", append([]string{on, arn}, list("ThumbprintList", x.Thumbprints)...)...)
	}
}

// missing returns the elements of a that are not in b.
func missing(a, b []string) (list []string) {
	for _, x := range a {
		if !slices.Contains(b, x) {
			list = append(list, x)
		}
	}
	return list
}

// holder is a user, group or role that can have policies.
type holder struct {
	place
	line       int
	kind, name string // As in IAM operations, such as User and ann.
	thing      string
}

func (h *holder) on() []string { return []string{h.kind + "Name", h.name} }

// path sets the path of a user or group.
func (r *run) path(h holder, want *string, is string) {
	if want != nil && *want != is {
		r.iam(h.place, h.line, h.thing, "set path "+*want, "Update"+h.kind, append(h.on(), "NewPath", *want)...)
	}
}

func (r *run) group(p place, x *Group) {
	h := holder{p, x.Line, "Group", x.Name, r.thing(p, "group", x.Name)}
	is := get(p, &r.People.Groups, x.Name)
	if is == nil {
		if is = new(iam.Group); !r.iam(p, x.Line, h.thing, "create", "CreateGroup", appendOptional(h.on(), "Path", x.Path)...) {
			return
		}
	} else {
		r.path(h, x.Path, is.Path)
	}
	r.setDisabled(h, x.Disabled, is.Disabled, true)
	r.grants(h, &x.Grants, &is.Grants, "")
	r.markIncomplete(h, r.groupIncomplete)
	r.setDisabled(h, x.Disabled, is.Disabled, false)
}

// bounded adds the permissions boundary to a create request, so that the entity never exists
// without it.
func (r *run) bounded(h holder, form []string, boundary *string) ([]string, bool) {
	if boundary == nil || *boundary == "" {
		return form, true
	}
	arn, ok := r.arn(h.place, h.line, h.thing, *boundary)
	return append(form, "PermissionsBoundary", arn), ok
}

func (r *run) user(p place, x *User) {
	h := holder{p, x.Line, "User", x.Name, r.thing(p, "user", x.Name)}
	is, boundary := get(p, &r.People.Users, x.Name), ""
	want := x.Grants
	if is == nil {
		form, ok := r.bounded(h, append(appendOptional(h.on(), "Path", x.Path), tagList(x.Tags)...), x.Boundary)
		if is, want.Boundary = new(iam.User), nil; !ok || !r.iam(p, x.Line, h.thing, "create", "CreateUser", form...) {
			return
		}
	} else {
		boundary = is.Boundary
		r.path(h, x.Path, is.Path)
		r.tags(p, x.Line, h.thing, "User", x.Tags, is.Tags, h.on()...)
	}
	r.setDisabled(h, x.Disabled, is.Disabled, true)
	r.grants(h, &want, &is.Grants, boundary)
	if x.Groups != nil {
		r.memberships(h, x.Groups, is.Groups)
	}
	r.principalRateLimit(p, x.Line, h.thing, x.Name, x.RateLimit)
	r.markIncomplete(h, r.userIncomplete)
	r.keys(p, h.thing, &x.Name, x.Keys)
	mayBeOutdated := r.Source != FromOperator || r.isComplete()
	if x.Disabled != nil && !*x.Disabled && is.Disabled && mayBeOutdated && r.People.RevokedUser(is.ID).Ended() {
		r.keepRevoked(h.thing, "the user was disabled, and stays disabled; to enable it, use the console, "+
			"or `ostraka admin apply` with a file other than a complete export")
		return
	}
	r.setDisabled(h, x.Disabled, is.Disabled, false)
}

// denyAllTrust is the initial trust policy of a new role. It denies everyone until the principals in
// the declared trust policy exist.
const denyAllTrust = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"sts:AssumeRole"}]}`

func (r *run) role(p place, x *Role) {
	h := holder{p, x.Line, "Role", x.Name, r.thing(p, "role", x.Name)}
	is, boundary := get(p, &r.People.Roles, x.Name), ""
	want := x.Grants
	if is == nil {
		if x.Trust == nil {
			r.reject(x.Line, h.thing, "a new role needs a trust policy in the field 'trust'")
			r.failed[h.thing] = true
			return
		}
		form := appendOptional(append(h.on(), "AssumeRolePolicyDocument", denyAllTrust), "Path", x.Path)
		form = appendOptional(form, "Description", x.Description)
		if x.MaxSession != nil {
			form = append(form, "MaxSessionDuration", strconv.Itoa(int(*x.MaxSession/time.Second)))
		}
		form, ok := r.bounded(h, append(form, tagList(x.Tags)...), x.Boundary)
		if is, want.Boundary = new(iam.Role), nil; !ok || !r.iam(p, x.Line, h.thing, "create", "CreateRole", form...) {
			return
		}
	} else {
		boundary = is.Boundary
		r.unchangeable(x.Line, h.thing, "path", x.Path, is.Path)
		if x.Description != nil && *x.Description != is.Description {
			r.iam(p, x.Line, h.thing, "set the description", "UpdateRole", append(h.on(), "Description", *x.Description)...)
		}
		if x.MaxSession != nil && *x.MaxSession != is.MaxSession {
			r.iam(p, x.Line, h.thing, "set the maximum session duration", "UpdateRole", append(h.on(), "MaxSessionDuration", strconv.Itoa(int(*x.MaxSession/time.Second)))...)
		}
		r.tags(p, x.Line, h.thing, "Role", x.Tags, is.Tags, h.on()...)
	}
	r.grants(h, &want, &is.Grants, boundary)
}

// trust applies a role's trust policy after all principals exist. If a principal was recreated
// under the same name, the policy is written again, because the stored policy contains the old
// principal's ID.
func (r *run) trust(p place, x *Role) {
	if x.Trust == nil {
		return
	}
	thing := r.thing(p, "role", x.Name)
	text, ok := r.text(p, thing, x.Trust)
	if !ok {
		return
	}
	set := func(change, text string) {
		r.iam(p, x.Trust.Line, thing, change, "UpdateAssumeRolePolicy", "RoleName", x.Name, "PolicyDocument", text)
	}
	is := get(p, &r.People.Roles, x.Name)
	if is == nil {
		set(setTrust, text)
		return
	}

	stored := is.TrustText(r.People.NameNow)
	isBlocked := !r.checking && (r.isBlocked(thing) || r.roleIncomplete(p, x.Name))
	switch {
	case meaning(stored) == meaning(text):
	case !isBlocked || isWithin(text, stored):
		set(setTrust, text)
	case meaning(stored) == meaning(denyAllTrust):
		if !r.reportPredicted(x.Trust.Line, thing, setTrust) {
			r.withhold(x.Trust.Line, thing, "the role cannot be assumed yet")
		}
	default:
		if common, ok := intersection(stored, text); ok && !isWithin(stored, text) {
			set("apply the restrictions of the trust policy", cmp.Or(common, denyAllTrust))
		}
		r.withholdChange(x.Trust.Line, thing, setTrust)
	}
}

// setTrust is the name of the change that trust makes.
const setTrust = "set the trust policy"
