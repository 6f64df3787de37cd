package policy

import (
	"maps"
	"slices"
)

// Match is a statement that applies to a request.
type Match struct {
	Source    Source
	Policy    *Policy
	Statement int
	Deny      bool
}

// Matches returns the statements that apply to a request. Use it to explain a decision of Evaluate.
func Matches(r *Request) (all []Match) {
	action, known := actionByName[r.Action]
	if !known || r.Principal == nil {
		return nil
	}
	q := evaluation{Request: r, action: action}
	r.policies(func(source Source, x *Policy) {
		for i := range x.statements {
			if s := &x.statements[i]; s.matchPrincipal(&q, source) != noMatch && s.covers(&q) == yes {
				all = append(all, Match{source, x, i, s.deny})
			}
		}
	})
	return all
}

// policies calls f for each policy that applies.
func (r *Request) policies(f func(Source, *Policy)) {
	if r.Policy != nil {
		f(ResourceBased, r.Policy)
	}
	for _, x := range r.Principal.Identity {
		f(IdentityBased, x)
	}
	if r.Principal.Boundary != nil {
		f(BoundaryPolicy, r.Principal.Boundary)
	}
	for _, x := range r.Principal.Session {
		f(SessionPolicy, x)
	}
}

// MissingKeys returns the sorted condition keys that the decision depends on and that the request
// has no value for.
func MissingKeys(r *Request) []string {
	action, known := actionByName[r.Action]
	if !known || r.Principal == nil {
		return nil
	}
	q := evaluation{Request: r, action: action}
	missing := map[string]bool{}
	r.policies(func(_ Source, x *Policy) {
		x.eachKey(func(s *statement, k *key) {
			if s.actions.has(action) {
				v := q.value(k)
				missing[k.name] = v.count() == 0
			}
		})
	})
	maps.DeleteFunc(missing, func(_ string, is bool) bool { return !is })
	return slices.Sorted(maps.Keys(missing))
}

// ContextKeys returns the sorted condition keys that the policy uses in conditions and variables.
func (p *Policy) ContextKeys() []string {
	found := map[string]bool{}
	p.eachKey(func(_ *statement, k *key) { found[k.name] = true })
	return slices.Sorted(maps.Keys(found))
}

func (p *Policy) eachKey(f func(*statement, *key)) {
	for i := range p.statements {
		s := &p.statements[i]
		variables := func(t *pattern) {
			for _, v := range t.variables {
				f(s, v.key)
			}
		}
		for j := range s.resources {
			variables(&s.resources[j].rest)
		}
		for j := range s.conditions {
			c := &s.conditions[j]
			f(s, c.key)
			for k := range c.operands {
				variables(&c.operands[k].text)
			}
		}
	}
}

// FindAction returns AWS's spelling of an action, such as s3:GetObject, or a description of the
// problem with name. Actions of other AWS services are returned unchanged.
func FindAction(name string) (spelled, problem string) {
	set, own, problem := matchActions(name)
	if problem != "" || !own {
		return name, problem
	}
	for i := range actions {
		if set.has(i) {
			if spelled != "" {
				return name, quote(name) + " matches more than one action"
			}
			spelled = actions[i].name
		}
	}
	return spelled, ""
}
