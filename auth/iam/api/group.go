package api

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
)

// groupsOf returns a user's groups, skipping deleted groups that the user's document still lists.
func (c *call) groupsOf(u *iam.User) (list []*iam.Group, err error) {
	for _, id := range u.Groups {
		g, err := c.store().Groups.ByID(c.account(), id)
		if err == nil {
			list = append(list, g)
		} else if !errs.Is(err, errs.NotFound) {
			return nil, err
		}
	}
	slices.SortFunc(list, func(a, b *iam.Group) int { return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)) })
	return list, nil
}

// members returns the group's members within the listing window w.
func (c *call) members(g *iam.Group, w window) ([]*iam.User, error) {
	return readWindow(c, &c.store().Users.Book, w, func(u *iam.User) bool { return slices.Contains(u.Groups, g.ID) })
}

func (c *call) formatGroup(g *iam.Group) iamapi.Group {
	return iamapi.Group{Path: g.Path, GroupName: g.Name, GroupId: g.ID, Arn: iam.ARN(c.account(), "group", &g.Entity), CreateDate: g.Created,
		Disabled: unlessZero(g.Disabled)}
}

func createGroup(c *call, q *iamapi.CreateGroupRequest) (*iamapi.CreateGroupResponse, error) {
	g := &iam.Group{Entity: iam.Entity{Name: q.GroupName, Path: "/"}}
	if q.Path != nil {
		g.Path = *q.Path
	}
	if err := c.allow(iam.ARN(c.account(), "group", &g.Entity), nil); err != nil {
		return nil, err
	}
	if err := checkQuota(c.store().Groups.Count(c.account()), maxGroups, "GroupsPerAccount"); err != nil {
		return nil, err
	}
	made, err := c.store().Groups.Create(c.ctx, c.account(), g)
	if err != nil {
		return nil, err
	}
	return &iamapi.CreateGroupResponse{Group: c.formatGroup(made)}, nil
}

func getGroup(c *call, q *iamapi.GetGroupRequest) (*iamapi.GetGroupResponse, error) {
	g, err := groups.get(c, q.GroupName)
	if err != nil {
		return nil, err
	}
	all, err := c.members(g, newWindow("", q.Marker, q.MaxItems))
	if err != nil {
		return nil, err
	}
	part, truncated, next, err := page(all, func(u *iam.User) string { return u.Name }, q.Marker, q.MaxItems)
	if err != nil {
		return nil, err
	}
	r := &iamapi.GetGroupResponse{Group: c.formatGroup(g), IsTruncated: truncated, Marker: next}
	for _, u := range part {
		r.Users = append(r.Users, c.formatUser(u))
	}
	return r, nil
}

func listGroups(c *call, q *iamapi.ListGroupsRequest) (*iamapi.ListGroupsResponse, error) {
	if err := c.allow("arn:aws:iam::"+c.account()+":group/", nil); err != nil {
		return nil, err
	}
	w := newWindow("", q.Marker, q.MaxItems)
	all, err := readWindow(c, &c.store().Groups.Book, w, func(g *iam.Group) bool { return hasPath(g.Path, q.PathPrefix) })
	if err != nil {
		return nil, err
	}
	r := &iamapi.ListGroupsResponse{}
	r.Groups, r.IsTruncated, r.Marker, err = c.groupPage(all, q.Marker, q.MaxItems)
	return r, err
}

func (c *call) groupPage(all []*iam.Group, marker *string, most *int) (shown []iamapi.Group, truncated bool, next *string, err error) {
	part, truncated, next, err := page(all, func(g *iam.Group) string { return g.Name }, marker, most)
	for _, g := range part {
		shown = append(shown, c.formatGroup(g))
	}
	return shown, truncated, next, err
}

func updateGroup(c *call, q *iamapi.UpdateGroupRequest) error {
	name := q.GroupName
	if q.NewGroupName != nil {
		name = *q.NewGroupName
	}
	return groups.rename(c, q.GroupName, name, q.NewPath)
}

func deleteGroup(c *call, q *iamapi.DeleteGroupRequest) error {
	return groups.remove(c, q.GroupName, func(g *iam.Group) error {
		members, err := c.members(g, window{limit: 1})
		if err != nil {
			return err
		}
		if len(members) > 0 {
			return iamapi.DeleteConflict.Errorf("Cannot delete entity, must remove users from group first.")
		}
		return unused(&g.Grants)
	})
}

// addUserToGroup records the membership in the user's document, and then rewrites the group's
// document without changing it. The rewrite forces a concurrent DeleteGroup to check for members
// again. If it fails because the group has been deleted or the caller has lost permission, the
// membership is undone.
func addUserToGroup(c *call, q *iamapi.AddUserToGroupRequest) error {
	g, err := groups.get(c, q.GroupName)
	if err != nil {
		return err
	}
	added := false
	u, err := c.store().Users.Change(c.ctx, c.account(), q.UserName, func(u *iam.User) error {
		living, err := c.groupsOf(u)
		if err != nil {
			return err
		}
		if added = !slices.Contains(u.Groups, g.ID); !added {
			return nil
		}
		if err := checkQuota(len(living), maxMembership, "GroupsPerUser"); err != nil {
			return err
		}
		u.Groups = nil
		for _, g := range living {
			u.Groups = append(u.Groups, g.ID)
		}
		u.Groups = append(u.Groups, g.ID)
		return nil
	})
	if err != nil {
		return noSuch(err, "user", q.UserName)
	}
	_, err = groups.change(c, q.GroupName, nil, func(now *iam.Group) error {
		if now.ID != g.ID {
			return errs.E("api.addUserToGroup", errs.NotFound, "the group was deleted and recreated during the request")
		}
		return nil
	})
	if err != nil && added {
		if err := c.leave(u.ID, g.ID); err != nil {
			return err
		}
	}
	return err
}

// leave removes a user from a group. Both are given by unique ID.
func (c *call) leave(user, group string) error {
	_, err := c.store().Users.ChangeByID(c.ctx, c.account(), user, func(u *iam.User) error {
		i := slices.Index(u.Groups, group)
		if i < 0 {
			return errs.E("api.leave", errs.NotFound, "the user is not in the group")
		}
		u.Groups = slices.Delete(u.Groups, i, i+1)
		return nil
	})
	return err
}

func removeUserFromGroup(c *call, q *iamapi.RemoveUserFromGroupRequest) error {
	g, err := groups.get(c, q.GroupName)
	if err != nil {
		return err
	}
	u, err := c.store().Users.Get(c.account(), q.UserName)
	if err == nil {
		err = c.leave(u.ID, g.ID)
	}
	return noSuch(err, "user", q.UserName)
}

func listGroupsForUser(c *call, q *iamapi.ListGroupsForUserRequest) (*iamapi.ListGroupsForUserResponse, error) {
	u, err := users.get(c, q.UserName)
	if err != nil {
		return nil, err
	}
	all, err := c.groupsOf(u)
	if err != nil {
		return nil, err
	}
	r := &iamapi.ListGroupsForUserResponse{}
	r.Groups, r.IsTruncated, r.Marker, err = c.groupPage(all, q.Marker, q.MaxItems)
	return r, err
}
