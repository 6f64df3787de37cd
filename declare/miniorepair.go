package declare

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/policy"
)

// Repair describes the managed policies that an earlier import from MinIO made too permissive.
type Repair struct {
	// Findings has one line for each affected policy or user.
	Findings []string
	// Fix declares the corrected policies, and the user tags that they need. It contains no keys,
	// groups or attachments, so applying it restores no access that was revoked since the import.
	Fix State
}

// RepairMinIO compares the operator's account in the exported state of a store with a fresh import
// of the zip from which it was imported.
//
// If fresh is nil, it reports every policy that would deny more under MinIO's rules, including
// policies that were never imported. It then cannot restore a Deny that the import dropped.
func RepairMinIO(store *State, fresh *Imported) *Repair {
	r := &Repair{}
	for _, p := range store.Operator.Policies {
		if fresh == nil {
			r.widen(p)
		} else {
			r.compare(p, fresh)
		}
	}
	if fresh == nil {
		return r
	}
	for _, want := range fresh.State.Operator.Users {
		i := slices.IndexFunc(store.Operator.Users, func(u User) bool { return u.Name == want.Name })
		if i < 0 || len(want.Tags) == 0 || slices.Contains(store.Operator.Users[i].Tags, want.Tags[0]) {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(store.Operator.Users[i].Tags), func(t policy.Tag) bool { return strings.EqualFold(t.Key, userTag) })
		r.Fix.Operator.Users = append(r.Fix.Operator.Users, User{Name: want.Name, Tags: append(others, want.Tags[0])})
		r.report("user %s needs the tag %s=%s, because the user's policies depend on the original MinIO user name", want.Name, userTag, want.Tags[0].Value)
	}
	return r
}

func (r *Repair) report(format string, args ...any) {
	r.Findings = append(r.Findings, fmt.Sprintf(format, args...))
}

func (r *Repair) fix(name, text string) {
	r.Fix.Operator.Policies = append(r.Fix.Operator.Policies, Policy{Name: name, Document: Document{Text: text}})
}

// compare checks a stored policy against its new translation.
func (r *Repair) compare(p Policy, fresh *Imported) {
	policies := fresh.State.Operator.Policies
	if i := slices.IndexFunc(policies, func(x Policy) bool { return x.Name == p.Name }); i >= 0 {
		if text := policies[i].Document.Text; normalForm(text) != normalForm(p.Document.Text) {
			r.report("policy %s differs from the correct translation of MinIO's policy", p.Name)
			r.fix(p.Name, text)
		}
	} else if slices.Contains(fresh.untranslatable, p.Name) {
		r.report("policy %s has no safe translation: correct it by hand, or deactivate the keys of its users", p.Name)
	}
}

// widen checks the Deny statements of a stored policy against MinIO's rules.
func (r *Repair) widen(p Policy) {
	statements, _ := statementsOf(p.Document.Text) // A store contains only valid policies.
	var all []*yaml.Node
	var seen []string
	for _, s := range statements {
		replacement := []*yaml.Node{s}
		actions := actionsOf(s)
		// An import writes only S3 actions, or exactly this pair.
		if !isDeny(s) && slices.Equal(actions.patterns, []string{"admin:*", "iam:*"}) {
			r.report("policy %s allows admin:* and iam:*, which might be more than it allowed on MinIO. Check MinIO's export for a statement that denies an admin action: the import might have dropped it", p.Name)
		}
		if isDeny(s) && !slices.ContainsFunc(actions.patterns, func(a string) bool { return !strings.HasPrefix(a, "s3:") && a != "*" }) {
			replacement = widenDeny(s, actions)
		}
		for _, x := range replacement {
			if form := normalForm(policyOf(x)); !slices.Contains(seen, form) {
				all, seen = append(all, x), append(seen, form)
			}
		}
	}
	if text := policyOf(all...); normalForm(text) != normalForm(p.Document.Text) {
		r.report("policy %s denies less on Ostraka than on MinIO: its Deny statements cover fewer requests here", p.Name)
		r.fix(p.Name, text)
	}
}

// normalForm returns the same text for policies that differ only in statement IDs, in order, in
// duplicates, and in writing a single value as a list.
func normalForm(text string) string {
	statements, _ := statementsOf(text)
	var forms []string
	for _, s := range statements {
		s = with(s, "Sid", nil)
		for _, name := range []string{"Action", "NotAction", "Resource", "NotResource"} {
			if n := member(s, name); n != nil {
				s = with(s, name, listOf(slices.Compact(slices.Sorted(slices.Values(stringsOf(n))))))
			}
		}
		forms = append(forms, toJSON(s, true))
	}
	slices.Sort(forms)
	return strings.Join(slices.Compact(forms), "\n")
}
