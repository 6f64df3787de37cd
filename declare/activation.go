package declare

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// Apply first checks the whole file on a draft. A user, group, role or bucket whose access settings fail
// there, or later, is blocked: it gets the changes that take access away, but none that grant any.
//
// Apply activates an access key, user, group, role or account only if its permissions were applied
// completely. The checks read the stored entity, because the file need not list all of its policies
// and groups. After a failure, an entity that cannot be read counts as incomplete.

// nameSet is a set of item names from run.thing. It ignores the case of the last word, which is the
// name of an IAM entity. Account names are case-sensitive.
type nameSet map[string]bool

func (s nameSet) add(name string)      { s[lowerLastWord(name)] = true }
func (s nameSet) has(name string) bool { return s[lowerLastWord(name)] }

func lowerLastWord(s string) string {
	i := strings.LastIndexByte(s, ' ') + 1
	return s[:i] + strings.ToLower(s[i:])
}

// policyIncomplete reports whether a change failed for one of the managed policies.
func (r *run) policyIncomplete(p place, refs ...string) bool {
	return slices.ContainsFunc(refs, func(ref string) bool {
		m, err := r.People.Policies.ByID(p.is.ID, ref)
		return err == nil && r.incomplete.has(r.thing(p, "policy", m.Name))
	})
}

// groupIncomplete reports whether a change failed for a group or one of its policies.
func (r *run) groupIncomplete(p place, name string) bool {
	g := get(p, &r.People.Groups, name)
	return g == nil || r.incomplete.has(r.thing(p, "group", name)) || r.policyIncomplete(p, g.Attached...)
}

// userIncomplete reports whether a change failed for a user or one of its policies or groups.
func (r *run) userIncomplete(p place, name string) bool {
	u := get(p, &r.People.Users, name)
	return u == nil || r.incomplete.has(r.thing(p, "user", name)) ||
		r.policyIncomplete(p, u.Boundary) || r.policyIncomplete(p, u.Attached...) ||
		slices.ContainsFunc(u.Groups, func(id string) bool {
			g, err := r.People.Groups.ByID(p.is.ID, id)
			return err == nil && r.groupIncomplete(p, g.Name)
		})
}

// roleIncomplete reports whether a change failed for a role or one of its policies.
func (r *run) roleIncomplete(p place, name string) bool {
	x := get(p, &r.People.Roles, name)
	return x == nil || r.incomplete.has(r.thing(p, "role", name)) ||
		r.policyIncomplete(p, x.Boundary) || r.policyIncomplete(p, x.Attached...)
}

// accountIncomplete reports whether a change failed for a policy, group, user or role of an
// account. It ignores buckets, because some of their settings can be applied only to an open
// account.
func (r *run) accountIncomplete(p place) bool {
	for thing := range r.incomplete {
		for _, kind := range []string{"policy", "group", "user", "role"} {
			if strings.HasPrefix(thing, r.thing(p, kind, "")+" ") {
				return true
			}
		}
	}
	return false
}

// markIncomplete records a user, group or role as incomplete and blocked if the given check says so.
func (r *run) markIncomplete(h holder, incomplete func(place, string) bool) {
	if len(r.incomplete) > 0 && r.refresh() && incomplete(h.place, h.name) {
		r.incomplete.add(h.thing)
		r.blocked.add(h.thing)
	}
}

// changeName identifies a change in the check and in the run that follows it.
type changeName struct{ thing, change string }

// check applies the file to a draft, and records which items and changes fail.
func (r *run) check() {
	trial := newRun(r.ctx, r.Draft(), r.state, Options{DryRun: true, Secrets: r.Secrets, Source: r.Source})
	trial.checking = true
	trial.applyAll()
	if trial.gone != nil {
		return // The run itself finds out whether the store is available.
	}
	r.blocked = trial.blocked
	r.blockedAccounts = trial.blockedAccounts
	for _, c := range trial.report.Changes {
		if c.Error != "" {
			r.predicted[changeName{c.Thing, c.Change}] = c.Error
		}
	}
}

// isBlocked reports whether a user, group or role must not gain access. The check blocks nothing, so
// that it finds every failure.
func (r *run) isBlocked(thing string) bool {
	return !r.checking && (r.blocked.has(thing) || r.incomplete.has(thing))
}

// reportPredicted reports the failure that the check has found for a change, if there is one.
func (r *run) reportPredicted(line int, thing, change string) bool {
	failure, ok := r.predicted[changeName{thing, change}]
	if ok && r.gone == nil {
		r.note(line, thing, change, errs.E("declare", errs.Invalid, failure))
	}
	return ok
}

// withholdChange reports a change that is not made, because it could grant access.
func (r *run) withholdChange(line int, thing, change string) {
	if r.gone == nil && !r.failed[thing] && !r.reportPredicted(line, thing, change) {
		r.note(line, thing, change, errs.E("declare", errs.Invalid, "withheld"+withheldReason))
	}
}

const withheldReason = ", because a change that it depends on failed; correct that failure, then apply the file again"

// withhold reports that an item was not activated. result describes the state in which it stays.
func (r *run) withhold(line int, thing, result string) {
	if r.gone == nil {
		r.reject(line, thing, result+withheldReason)
	}
}
