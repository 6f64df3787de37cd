package declare

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// pruneDeployment is like prune, for the items that belong to no declared account.
func (r *run) pruneDeployment() {
	if r.isPruning() && r.refresh() {
		r.pruneRemotes()
		r.pruneAccounts()
	}
}

func (r *run) isPruning() bool { return r.Prune || len(r.remove) > 0 }

// prune reports the items that are missing from the file's sections, and deletes those in
// Options.Remove. It never deletes accounts; `ostraka admin account remove` does that.
func (r *run) prune(p place) {
	if !r.isPruning() {
		return
	}
	id := p.is.ID
	pruned(r, p, "user", &r.People.Users, p.Users, func(u User) string { return u.Name }, func(u *iam.User) (string, func(string) bool) {
		return u.Name, func(thing string) bool { return r.removeUser(p, thing, u) }
	})
	pruned(r, p, "role", &r.People.Roles, p.Roles, func(x Role) string { return x.Name }, func(o *iam.Role) (string, func(string) bool) {
		return o.Name, func(thing string) bool {
			h := holder{p, 0, "Role", o.Name, thing}
			return r.strip(h, &o.Grants) && r.iam(p, 0, thing, "remove", "DeleteRole", h.on()...)
		}
	})
	pruned(r, p, "group", &r.People.Groups, p.Groups, func(g Group) string { return g.Name }, func(g *iam.Group) (string, func(string) bool) {
		return g.Name, func(thing string) bool {
			h := holder{p, 0, "Group", g.Name, thing}
			users, _ := r.People.Users.All(id) // If this fails, deleting the group fails too.
			for _, u := range users {
				if !slices.Contains(u.Groups, g.ID) {
					continue
				}
				if r.blocked.has(r.thing(p, "user", u.Name)) && !r.groupOnlyAllows(p, g.Name) {
					r.withholdChange(0, thing, "remove member "+u.Name)
					return false
				}
				if !r.iam(p, 0, thing, "remove member "+u.Name, "RemoveUserFromGroup", append(h.on(), "UserName", u.Name)...) {
					return false
				}
			}
			return r.strip(h, &g.Grants) && r.iam(p, 0, thing, "remove", "DeleteGroup", h.on()...)
		}
	})
	pruned(r, p, "policy", &r.People.Policies, p.Policies, func(x Policy) string { return x.Name }, func(m *iam.Managed) (string, func(string) bool) {
		return m.Name, func(thing string) bool { return r.removePolicy(p, thing, m) }
	})
	pruned(r, p, "OIDC provider", &r.People.Providers, p.Providers, func(x Provider) string { return x.URL }, func(x *iam.Provider) (string, func(string) bool) {
		return x.Name, func(thing string) bool {
			return r.iam(p, 0, thing, "remove", "DeleteOpenIDConnectProvider", "OpenIDConnectProviderArn", "arn:aws:iam::"+id+":oidc-provider/"+x.Name)
		}
	})
	for _, u := range p.Users {
		is := get(p, &r.People.Users, u.Name)
		if is == nil {
			continue
		}
		r.prunePassword(p, is)
		if u.Keys != nil {
			r.pruneKeys(p, r.thing(p, "user", u.Name), is.ID, u.Keys, is.Keys)
		}
	}
	if p.Keys != nil {
		r.pruneKeys(p, r.thing(p, "root user", ""), "", p.Keys, p.is.Keys)
	}
	if p.Buckets != nil {
		r.pruneBuckets(p)
	}
	r.pruneTargets(p)
}

// surplus reports or deletes an item that the file does not mention.
func (r *run) surplus(thing, stays string, remove func(thing string) bool) {
	if r.remove[thing] && stays == "" {
		remove(thing)
		if !r.DryRun {
			return
		}
	}
	if r.Prune {
		r.report.Removals = append(r.report.Removals, Removal{Thing: thing, Stays: stays})
	}
}

// pruned prunes the entities of one kind, if the file has a section for them.
func pruned[T, D any](r *run, p place, kind string, b collection[T], declared []D, name func(D) string, f func(*T) (name string, remove func(thing string) bool)) {
	if declared == nil || r.gone != nil {
		return
	}
	all, err := b.All(p.is.ID)
	if err != nil {
		r.note(0, r.thing(p, kind, ""), "list undeclared items", err)
		return
	}
	for _, v := range all {
		is, remove := f(v)
		if !slices.ContainsFunc(declared, func(d D) bool { return strings.EqualFold(name(d), is) }) {
			r.surplus(r.thing(p, kind, is), "", remove)
		}
	}
}

// strip removes all of a holder's policies, which IAM requires before deleting it.
func (r *run) strip(h holder, g *iam.Grants) bool {
	for _, x := range g.Inline {
		if !r.iam(h.place, 0, h.thing, "remove inline policy "+x.Name, "Delete"+h.kind+"Policy", append(h.on(), "PolicyName", x.Name)...) {
			return false
		}
	}
	for _, ref := range g.Attached {
		arn := shownARN(r.People, h.is.ID, ref)
		if !r.iam(h.place, 0, h.thing, "detach policy "+arn[strings.LastIndexByte(arn, '/')+1:], "Detach"+h.kind+"Policy", append(h.on(), "PolicyArn", arn)...) {
			return false
		}
	}
	return true
}

// removeUser deletes a user, starting with its credentials.
func (r *run) removeUser(p place, thing string, u *iam.User) bool {
	h := holder{p, 0, "User", u.Name, thing}
	for _, k := range u.Keys {
		if !r.do(0, thing, "remove access key "+k.ID, func() error { return r.People.TakeKey(r.ctx, p.is.ID, u.ID, k.ID) }) {
			return false
		}
	}
	if u.Login != nil && !r.iam(p, 0, thing, "remove the password", "DeleteLoginProfile", h.on()...) {
		return false
	}
	for _, id := range u.Groups {
		g, err := r.People.Groups.ByID(h.is.ID, id)
		if err == nil && !r.iam(p, 0, thing, "remove from group "+g.Name, "RemoveUserFromGroup", append(h.on(), "GroupName", g.Name)...) {
			return false
		}
	}
	return r.strip(h, &u.Grants) && r.iam(p, 0, thing, "remove", "DeleteUser", h.on()...)
}

func (r *run) removePolicy(p place, thing string, m *iam.Managed) bool {
	arn := iam.ARN(p.is.ID, "policy", &m.Entity)
	for _, v := range m.Versions {
		if v.Number != m.Default && !r.iam(p, 0, thing, fmt.Sprintf("remove version v%d", v.Number), "DeletePolicyVersion", "PolicyArn", arn, "VersionId", fmt.Sprintf("v%d", v.Number)) {
			return false
		}
	}
	return r.iam(p, 0, thing, "remove", "DeletePolicy", "PolicyArn", arn)
}

func (r *run) pruneKeys(p place, of, user string, declared []Key, have []iam.AccessKey) {
	for _, k := range have {
		thing := of + ", access key " + k.ID
		if i := slices.IndexFunc(declared, func(d Key) bool { return d.ID == k.ID }); i >= 0 {
			if !r.isSecretReplaced(declared[i]) {
				continue
			}
			thing += " with a secret set after the export"
		}
		r.surplus(thing, "", func(thing string) bool {
			return r.do(0, thing, "remove", func() error { return r.People.TakeKey(r.ctx, p.is.ID, user, k.ID) })
		})
	}
}

func (r *run) pruneBuckets(p place) {
	for _, b := range r.Buckets() {
		if b.Owner != p.is.Canonical || b.Deleting || slices.ContainsFunc(p.Buckets, func(x Bucket) bool { return x.Name == b.Name }) {
			continue
		}
		stays := ""
		if full, err := r.holds(r.ctx, p.is, b.Name); err != nil {
			stays = "cannot check whether it is empty: " + errs.Public(err)
		} else if full {
			stays = "it contains objects"
		}
		r.surplus(r.thing(p, "bucket", b.Name), stays, func(thing string) bool { return r.removeBucket(p, thing, &b) })
		if stays != "" {
			r.pruneBucketAccess(p, &b)
		}
	}
}

// removeBucket relies on S3 to reject the deletion of a bucket that contains objects.
func (r *run) removeBucket(p place, thing string, b *bucket.Bucket) bool {
	return r.do(0, thing, "remove", func() error {
		_, err := r.s3(r.ctx, p.is, "DELETE", b.Name, "", nil)
		return err
	})
}
