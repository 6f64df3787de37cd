package mcadmin

import (
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
)

type groupMapping struct {
	Group    string   `json:"group"`
	Policies []string `json:"policies"`
}

type userMapping struct {
	User     string         `json:"user"`
	Policies []string       `json:"policies"`
	Groups   []groupMapping `json:"memberOfMappings,omitempty"`
}

type policyMapping struct {
	Policy string   `json:"policy"`
	Users  []string `json:"users"`
	Groups []string `json:"groups"`
}

// policyEntities lists the attachments of the users, groups and policies in the query, or of all
// policies if the query is empty. It needs the permission to read all of the account's entities.
func policyEntities(c *call) (any, error) {
	if err := c.Allow("GetAccountAuthorizationDetails", "*"); err != nil {
		return nil, err
	}
	users, err := c.IAM.Users.All(c.account)
	if err != nil {
		return nil, err
	}
	groups, err := c.IAM.Groups.All(c.account)
	if err != nil {
		return nil, err
	}
	result := struct {
		Time     time.Time       `json:"timestamp"`
		Users    []userMapping   `json:"userMappings,omitempty"`
		Groups   []groupMapping  `json:"groupMappings,omitempty"`
		Policies []policyMapping `json:"policyMappings,omitempty"`
	}{Time: time.Now().UTC()}
	byPolicy, byID := map[string]*policyMapping{}, map[string]groupMapping{}
	// record returns the names of a holder's policies, and calls add for the mapping of each.
	record := func(g *iam.Grants, add func(*policyMapping)) []string {
		names := c.policyNames(g)
		for _, name := range names {
			if byPolicy[name] == nil {
				byPolicy[name] = &policyMapping{Policy: name}
			}
			add(byPolicy[name])
		}
		return names
	}
	for _, g := range groups {
		byID[g.ID] = groupMapping{g.Name, record(&g.Grants, func(p *policyMapping) { p.Groups = append(p.Groups, g.Name) })}
		if slices.Contains(c.query["group"], g.Name) {
			result.Groups = append(result.Groups, byID[g.ID])
		}
	}
	for _, u := range users {
		m := userMapping{User: u.Name, Policies: record(&u.Grants, func(p *policyMapping) { p.Users = append(p.Users, u.Name) })}
		for _, id := range u.Groups {
			if g, ok := byID[id]; ok {
				m.Groups = append(m.Groups, g)
			}
		}
		if slices.Contains(c.query["user"], u.Name) {
			result.Users = append(result.Users, m)
		}
	}
	everything := !c.query.Has("user") && !c.query.Has("group") && !c.query.Has("policy")
	for _, name := range slices.Sorted(maps.Keys(byPolicy)) {
		if everything || slices.Contains(c.query["policy"], name) {
			result.Policies = append(result.Policies, *byPolicy[name])
		}
	}
	return result, nil
}
