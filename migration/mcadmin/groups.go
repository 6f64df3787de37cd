package mcadmin

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/iam"
)

var groupNotEmpty = awsquery.Kind{Code: "XMinioAdminGroupNotEmpty", Status: http.StatusBadRequest}

// updateGroup adds or removes members. Adding creates the group, and removing no members deletes it.
func updateGroup(c *call) (any, error) {
	var q struct {
		Group    string
		Members  []string
		IsRemove bool
	}
	if err := c.decode(&q, false); err != nil {
		return nil, err
	}
	if q.IsRemove && len(q.Members) == 0 {
		return nil, c.removeGroup(q.Group)
	}
	operation := "AddUserToGroup"
	if q.IsRemove {
		operation = "RemoveUserFromGroup"
	}
	g, err := c.Group(operation, q.Group, "")
	if err != nil && (q.IsRemove || !isMissing(err)) {
		return nil, err
	}
	var changes []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(q.Members))) {
		u, err := c.IAM.Users.Get(c.account, name)
		if err != nil {
			return nil, missingAs(noSuchUser, err)
		}
		if member := g != nil && slices.Contains(u.Groups, g.ID); member == q.IsRemove {
			changes = append(changes, name)
		}
	}
	if g == nil {
		err = c.Do("CreateGroup", "GroupName", q.Group)
	} else {
		err = sameCase("group", q.Group, g.Name)
	}
	for i := 0; i < len(changes) && err == nil; i++ {
		err = c.Do(operation, "GroupName", q.Group, "UserName", changes[i])
	}
	return nil, err
}

func (c *call) removeGroup(name string) error {
	g, err := c.Group("DeleteGroup", name, "")
	if err != nil {
		return err
	}
	members, err := c.members(g)
	if err != nil {
		return err
	}
	if len(members) > 0 {
		return groupNotEmpty.Errorf("The group %s is not empty. Remove its members first.", g.Name)
	}
	return c.remove("Group", g.Name, &g.Grants, nil)
}

func (c *call) members(g *iam.Group) ([]string, error) {
	all, err := c.IAM.Users.All(c.account)
	names := []string{}
	for _, u := range all {
		if slices.Contains(u.Groups, g.ID) {
			names = append(names, u.Name)
		}
	}
	return names, err
}

// setGroupStatus needs the permission to write the group's policies, because either status can give
// its members more access.
func setGroupStatus(c *call) (any, error) {
	disabled, err := parseStatus(c.query.Get("status"))
	if err != nil {
		return nil, err
	}
	g, err := c.Group("PutGroupPolicy", c.query.Get("group"), "")
	if err != nil {
		return nil, err
	}
	details := map[string]string{"GroupName": g.Name, "GroupStatus": formatStatus(disabled)}
	return nil, c.Change("iam:PutGroupPolicy", details, false, func(ctx context.Context) error {
		_, err := c.IAM.Groups.ChangeByID(ctx, c.account, g.ID, func(g *iam.Group) error { g.Disabled = disabled; return nil })
		return err
	})
}

func groupInfo(c *call) (any, error) {
	g, err := c.Group("GetGroup", c.query.Get("group"), "")
	if err != nil {
		return nil, err
	}
	d := struct {
		Name      string    `json:"name"`
		Status    string    `json:"status"`
		Members   []string  `json:"members"`
		Policy    string    `json:"policy"`
		UpdatedAt time.Time `json:"updatedAt"`
	}{Name: g.Name, Status: formatStatus(g.Disabled), UpdatedAt: g.Created}
	if _, err := c.Group("ListAttachedGroupPolicies", g.Name, ""); err == nil {
		d.Policy = strings.Join(c.policyNames(&g.Grants), ",")
	}
	d.Members, err = c.members(g)
	return d, err
}

func listGroups(c *call) (any, error) {
	if err := c.Allow("ListGroups", c.arn("group", "")); err != nil {
		return nil, err
	}
	all, err := c.IAM.Groups.All(c.account)
	names := []string{}
	for _, g := range all {
		names = append(names, g.Name)
	}
	return names, err
}
