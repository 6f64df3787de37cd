package declare

import (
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

// grants applies a holder's declared policies. It adds new policies before removing old ones, so
// that access is not interrupted.
func (r *run) grants(h holder, want *Grants, has *iam.Grants, boundary string) {
	if want.Boundary != nil && h.kind != "Group" {
		arn, ok := "", true
		if *want.Boundary != "" {
			arn, ok = r.arn(h.place, h.line, h.thing, *want.Boundary)
		}
		switch {
		case !ok:
			return // Without the boundary, the policies below would be unrestricted.
		case arn == "" && boundary != "":
			r.iam(h.place, h.line, h.thing, "remove the permissions boundary", "Delete"+h.kind+"PermissionsBoundary", h.on()...)
		case arn != "" && arn != shownARN(r.People, h.is.ID, boundary):
			if !r.iam(h.place, h.line, h.thing, "set the permissions boundary to "+*want.Boundary, "Put"+h.kind+"PermissionsBoundary", append(h.on(), "PermissionsBoundary", arn)...) {
				return
			}
		}
	}
	for i := range want.Inline {
		x := &want.Inline[i]
		text, ok := r.text(h.place, h.thing, &x.Document)
		if is, there := has.InlineText(x.Name); ok && (!there || meaning(is) != meaning(text)) {
			r.iam(h.place, x.Line, h.thing, "put inline policy "+x.Name, "Put"+h.kind+"Policy", append(h.on(), "PolicyName", x.Name, "PolicyDocument", text)...)
		}
	}
	if want.Attached != nil {
		var attached, wanted []string
		for _, ref := range has.Attached {
			attached = append(attached, shownARN(r.People, h.is.ID, ref))
		}
		all := true
		for _, name := range want.Attached {
			arn, ok := r.arn(h.place, h.line, h.thing, name)
			if all = all && ok; !ok {
				continue
			}
			wanted = append(wanted, arn)
			if !slices.Contains(attached, arn) {
				r.iam(h.place, h.line, h.thing, "attach policy "+name, "Attach"+h.kind+"Policy", append(h.on(), "PolicyArn", arn)...)
			}
		}
		for _, arn := range missing(attached, wanted) {
			if all { // An unresolved name may have referred to this policy.
				r.iam(h.place, h.line, h.thing, "detach policy "+arn[strings.LastIndexByte(arn, '/')+1:], "Detach"+h.kind+"Policy", append(h.on(), "PolicyArn", arn)...)
			}
		}
	}
	if want.Inline == nil {
		return
	}
	for _, is := range has.Inline {
		if !slices.ContainsFunc(want.Inline, func(x Inline) bool { return x.Name == is.Name }) {
			r.iam(h.place, h.line, h.thing, "remove inline policy "+is.Name, "Delete"+h.kind+"Policy", append(h.on(), "PolicyName", is.Name)...)
		}
	}
}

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
		var in []string
		for _, id := range is.Groups {
			if g, err := r.People.Groups.ByID(h.is.ID, id); err == nil {
				in = append(in, g.Name)
			}
		}
		for _, g := range x.Groups {
			if !slices.ContainsFunc(in, func(s string) bool { return strings.EqualFold(s, g) }) {
				r.iam(p, x.Line, h.thing, "add to group "+g, "AddUserToGroup", append(h.on(), "GroupName", g)...)
			}
		}
		for _, g := range in {
			if !slices.ContainsFunc(x.Groups, func(s string) bool { return strings.EqualFold(s, g) }) {
				r.iam(p, x.Line, h.thing, "remove from group "+g, "RemoveUserFromGroup", append(h.on(), "GroupName", g)...)
			}
		}
	}
	r.principalRateLimit(p, x.Line, h.thing, x.Name, x.RateLimit)
	r.markIncomplete(h, r.userIncomplete)
	r.keys(p, h.thing, &x.Name, x.Keys)
	r.setDisabled(h, x.Disabled, is.Disabled, false)
}

// keys applies the declared access keys of a user, or of the account's root user if user is nil. It
// runs after the user's policies are applied, so that a key never has unintended permissions.
func (r *run) keys(p place, thing string, user *string, want []Key) {
	if len(want) == 0 || r.failed[thing] {
		return
	}
	id, have := "", []iam.AccessKey(nil)
	if user != nil && !r.refresh() { // The user may be new.
		return
	}
	if user == nil {
		have = p.is.Keys
	} else if u := get(p, &r.People.Users, *user); u != nil {
		id, have = u.ID, u.Keys
	} else {
		return // Creating the user failed.
	}
	restricted := !r.incomplete.has(thing)
	for _, k := range want {
		if err := iam.CheckKeyID(k.ID); err != nil || r.IsRootKey != nil && r.IsRootKey(k.ID) {
			why := "it is one of the deployment's root keys"
			if err != nil {
				why = errs.Public(err)
			}
			r.reject(k.Line, thing, "access key "+k.ID+": "+why)
			continue
		}
		i := slices.IndexFunc(have, func(h iam.AccessKey) bool { return h.ID == k.ID })
		if k.Service != nil && !r.serviceAccount(p, thing, id, k, have) {
			continue
		}
		secret, err := r.Secrets(k.Secret)
		change := "add access key " + k.ID
		switch {
		case !restricted && !k.Inactive && (i < 0 || have[i].Inactive):
			r.reject(k.Line, thing, "access key "+k.ID+" is not activated: some of the user's policies, groups or tags could not be applied, "+
				"so the key could have more permissions than intended")
			continue
		case err != nil && i < 0:
			r.note(k.Line, thing, change, err)
			continue
		case err != nil && r.isSecretReplaced(k):
			if !r.isPruning() {
				r.reject(k.Line, thing, "the secret of access key "+k.ID+" was set after the export; supply the original secret, or add --prune to remove the key")
			}
			continue
		case err != nil:
			if !r.isComplete() { // In a complete file, the secret is known to be unchanged.
				r.report.Notes = append(r.report.Notes, fmt.Sprintf("%s: access key %s keeps its current secret, because the declared secret is unavailable: %s", thing, k.ID, errs.Public(err)))
			}
			if have[i].Inactive == k.Inactive {
				continue
			}
			change = "set the status of access key " + k.ID
			r.do(k.Line, thing, change, func() error { return r.People.SwitchKey(r.ctx, p.is.ID, id, k.ID, k.Inactive) })
			continue
		case i >= 0 && have[i].Inactive != k.Inactive:
			change = "set the status of access key " + k.ID
		case i >= 0 && r.People.HasSecret(k.ID, secret):
			continue
		case i >= 0:
			change = "update the secret of access key " + k.ID
		}
		key := iam.AccessKey{ID: k.ID, Inactive: k.Inactive, Service: k.Service}
		r.do(k.Line, thing, change, func() error { return r.People.PutKey(r.ctx, p.is.ID, id, key, secret) })
	}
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
	if is := get(p, &r.People.Roles, x.Name); is != nil {
		stored := meaning(is.TrustText(r.People.NameNow))
		if stored == meaning(text) {
			return
		}
		// Later updates are never withheld, because they may revoke access.
		if stored == meaning(denyAllTrust) && r.roleIncomplete(p, x.Name) {
			r.withhold(x.Trust.Line, thing, "the role cannot be assumed yet")
			return
		}
	}
	r.iam(p, x.Trust.Line, thing, "set the trust policy", "UpdateAssumeRolePolicy", "RoleName", x.Name, "PolicyDocument", text)
}
