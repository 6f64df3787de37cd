package mcadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
)

// A MinIO user is an IAM user with an access key whose ID is the user's name.

// addUser creates a user, or replaces the secret of an existing one.
func addUser(c *call) (any, error) {
	var q struct{ SecretKey, Status, Policy string }
	if err := c.decode(&q, true); err != nil {
		return nil, err
	}
	name := c.query.Get("accessKey")
	disabled, err := parseStatus(cmp.Or(q.Status, "enabled"))
	if err := cmp.Or(err, iam.CheckKeyID(name), iam.CheckSecret(q.SecretKey)); err != nil {
		return nil, err
	}
	if q.Policy != "" {
		return nil, invalid.Errorf("This request cannot include a policy. Create the user first, and then attach the policy.")
	}
	u, err := c.User("CreateAccessKey", name, "")
	if err != nil && !isMissing(err) {
		return nil, err
	}
	if c.IsRootKey(name) || c.IAM.KeyAccount(name) != "" && (u == nil || u.Key(name) == nil || u.Key(name).Service != nil) {
		return nil, invalid.Errorf("The access key %s is already in use, so it cannot be the name of a user.", name)
	}
	// On MinIO this would be a new user, so it must not inherit permissions. In particular, the user
	// that stands for the root user remains when the root credentials change.
	if u != nil && u.Name == name && u.Key(name) == nil && len(u.Attached)+len(u.Inline)+len(u.Groups) > 0 {
		return nil, invalid.Errorf("An IAM user named %s already exists and has permissions, which the new user would inherit. Choose another name.", u.Name)
	}
	if u == nil {
		if err = c.Do("CreateUser", "UserName", name); err == nil {
			u, err = c.User("CreateAccessKey", name, "")
		}
	} else if err = sameCase("user", name, u.Name); err == nil && (u.Key(name) != nil || u.Disabled != disabled) {
		_, err = c.User("UpdateAccessKey", name, "")
	}
	if err != nil {
		return nil, err
	}
	if disabled && !u.Disabled {
		err = c.setUserDisabled(u, true)
	}
	if err == nil {
		err = c.putKey(u, iam.AccessKey{ID: name}, q.SecretKey)
	}
	if err == nil && !disabled && u.Disabled { // The old secret must not work again in between.
		err = c.setUserDisabled(u, false)
	}
	return nil, err
}

// putKey adds an access key to a user or replaces its secret. The caller must have authorized this.
func (c *call) putKey(u *iam.User, k iam.AccessKey, secret string) error {
	details := map[string]string{"UserName": u.Name, "AccessKeyId": k.ID, "Status": formatStatus(k.Inactive)}
	describeServiceAccount(details, k.Service)
	// As in IAM, replacing a secret is possible even if the account has reached its limits.
	isNew := u.Key(k.ID) == nil
	return c.Change("iam:CreateAccessKey", details, isNew && k.Service != nil, func(ctx context.Context) error {
		if err := iam.CheckKeyLimit(u.Keys, k); err != nil && isNew {
			return err
		}
		err := c.IAM.PutKey(ctx, c.account, u.ID, k, secret)
		if errs.Is(err, errs.Full) && isNew {
			_ = c.IAM.ForgetSecretOf(ctx, c.account, u.ID, k.ID) // A secret without its key grants nothing.
		}
		return err
	})
}

func setUserStatus(c *call) (any, error) {
	disabled, err := parseStatus(c.query.Get("status"))
	if err != nil {
		return nil, err
	}
	u, err := c.User("UpdateAccessKey", c.query.Get("accessKey"), "")
	if err != nil {
		return nil, err
	}
	if u.ID == c.Identity.UniqueID && disabled {
		return nil, invalid.Errorf("You cannot disable your own user.")
	}
	return nil, c.setUserDisabled(u, disabled)
}

func (c *call) setUserDisabled(u *iam.User, disabled bool) error {
	details := map[string]string{"UserName": u.Name, "UserStatus": formatStatus(disabled)}
	return c.Change("iam:UpdateAccessKey", details, false, func(ctx context.Context) error {
		_, err := c.IAM.Users.ChangeByID(ctx, c.account, u.ID, func(u *iam.User) error { u.Disabled = disabled; return nil })
		return err
	})
}

// removeUser deletes a user with everything that belongs to it, starting with its credentials.
func removeUser(c *call) (any, error) {
	u, err := c.User("DeleteUser", c.query.Get("accessKey"), "")
	if err != nil {
		return nil, err
	}
	if u.ID == c.Identity.UniqueID {
		return nil, invalid.Errorf("You cannot remove your own user.")
	}
	var steps [][]string
	for _, k := range u.Keys {
		if _, err := c.User("DeleteAccessKey", u.Name, ""); err != nil {
			return nil, err
		}
		if err := c.deleteKey(u, k.ID); err != nil {
			return nil, err
		}
	}
	if u.Login != nil {
		steps = append(steps, []string{"DeleteLoginProfile"})
	}
	for _, g := range c.groupsOf(u) {
		steps = append(steps, []string{"RemoveUserFromGroup", "GroupName", g})
	}
	return nil, c.remove("User", u.Name, &u.Grants, steps)
}

// deleteKey deletes an access key. The caller must have authorized this. IAM's own operation accepts
// only key IDs in AWS's format.
func (c *call) deleteKey(u *iam.User, id string) error {
	return c.Change("iam:DeleteAccessKey", map[string]string{"UserName": u.Name, "AccessKeyId": id}, false, func(ctx context.Context) error {
		return c.IAM.TakeKey(ctx, c.account, u.ID, id)
	})
}

// remove deletes a user or group. It first runs the given operations, each followed by its
// parameters, and removes the policies. kind is User or Group.
func (c *call) remove(kind, name string, g *iam.Grants, steps [][]string) error {
	for _, p := range g.Inline {
		steps = append(steps, []string{"Delete" + kind + "Policy", "PolicyName", p.Name})
	}
	for _, p := range c.attached(g) {
		steps = append(steps, []string{"Detach" + kind + "Policy", "PolicyArn", p.arn})
	}
	for _, step := range append(steps, []string{"Delete" + kind}) {
		if err := c.Do(step[0], append(step[1:], kind+"Name", name)...); err != nil {
			return err
		}
	}
	return nil
}

type userDescription struct {
	PolicyName string    `json:"policyName,omitempty"`
	Status     string    `json:"status"`
	MemberOf   []string  `json:"memberOf,omitempty"`
	UpdatedAt  time.Time `json:"updatedAt"`
}

// describeUser includes the policies and groups if the caller may list them.
func (c *call) describeUser(u *iam.User) userDescription {
	d := userDescription{Status: formatStatus(u.Disabled), UpdatedAt: u.Created}
	if _, err := c.User("ListAttachedUserPolicies", u.Name, ""); err == nil {
		d.PolicyName = strings.Join(c.policyNames(&u.Grants), ",")
	}
	if _, err := c.User("ListGroupsForUser", u.Name, ""); err == nil {
		d.MemberOf = c.groupsOf(u)
	}
	return d
}

// groupsOf returns the sorted names of a user's groups.
func (c *call) groupsOf(u *iam.User) (names []string) {
	for _, id := range u.Groups {
		if g, err := c.IAM.Groups.ByID(c.account, id); err == nil { // Otherwise it was deleted.
			names = append(names, g.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (c *call) policyNames(g *iam.Grants) (names []string) {
	for _, p := range c.attached(g) {
		names = append(names, p.name)
	}
	slices.Sort(names)
	return names
}

func userInfo(c *call) (any, error) {
	u, err := c.User("GetUser", c.query.Get("accessKey"), "")
	if err != nil {
		return nil, err
	}
	return c.describeUser(u), nil
}

// allUsers authorizes listing the users, and returns them.
func (c *call) allUsers() ([]*iam.User, error) {
	if err := c.Allow("ListUsers", c.arn("user", "")); err != nil {
		return nil, err
	}
	return c.IAM.Users.All(c.account)
}

func listUsers(c *call) (any, error) {
	all, err := c.allUsers()
	list := map[string]userDescription{}
	for _, u := range all {
		list[u.Name] = c.describeUser(u)
	}
	return list, err
}
