package api

import (
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
)

// noSuch converts a NotFound error to AWS's NoSuchEntity error.
func noSuch(err error, kind, name string) error {
	if errs.Is(err, errs.NotFound) {
		return iamapi.NoSuchEntity.Errorf("The %s with name %s cannot be found.", kind, name)
	}
	return err
}

// own returns name or, if it is nil, the calling user's current name.
func (c *call) own(name *string) (string, error) {
	if name != nil {
		return *name, nil
	}
	if u, err := c.store().Users.ByID(c.account(), c.id.UniqueID); err == nil {
		return u.Name, nil
	} else if !errs.Is(err, errs.NotFound) {
		return "", err
	}
	return "", awsquery.ValidationError.Errorf("Must specify userName when calling with non-User credentials")
}

// detailedUser formats a user for CreateUser and GetUser. formatUser formats a user for list
// responses.
func (c *call) detailedUser(u *iam.User) *iamapi.User {
	shown := c.formatUser(u)
	shown.Tags, shown.PermissionsBoundary = tagsOf(u.Tags), c.boundary(u.Boundary)
	return &shown
}

func (c *call) formatUser(u *iam.User) iamapi.User {
	return iamapi.User{Path: u.Path, UserName: u.Name, UserId: u.ID, Arn: iam.ARN(c.account(), "user", &u.Entity), CreateDate: u.Created,
		Disabled: unlessZero(u.Disabled)}
}

func createUser(c *call, q *iamapi.CreateUserRequest) (*iamapi.CreateUserResponse, error) {
	u := &iam.User{Entity: iam.Entity{Name: q.UserName, Path: "/"}}
	if q.Path != nil {
		u.Path = *q.Path
	}
	if err := c.allowCreate(iam.ARN(c.account(), "user", &u.Entity), "iam:TagUser", q.Tags, q.PermissionsBoundary); err != nil {
		return nil, err
	}
	var err error
	if u.Tags, err = newTags(nil, q.Tags); err != nil {
		return nil, err
	}
	if q.PermissionsBoundary != nil {
		if u.Boundary, err = c.policyRef(*q.PermissionsBoundary); err != nil {
			return nil, err
		}
	}
	if err := checkQuota(c.store().Users.Count(c.account()), maxUsers, "UsersPerAccount"); err != nil {
		return nil, err
	}
	made, err := c.store().Users.Create(c.ctx, c.account(), u)
	if err != nil {
		return nil, err
	}
	return &iamapi.CreateUserResponse{User: c.detailedUser(made)}, nil
}

func getUser(c *call, q *iamapi.GetUserRequest) (*iamapi.GetUserResponse, error) {
	if q.UserName == nil && c.id.Root {
		c.skipAuthorization() // The root user only gets its own details.
		a, err := c.store().Account(c.account())
		if err != nil {
			return nil, err
		}
		created := a.Created
		if created.IsZero() && c.h.Founded != nil {
			created = c.h.Founded()
		}
		return &iamapi.GetUserResponse{User: iamapi.User{Path: "/", UserName: a.Name, UserId: a.ID, Arn: iam.RootARN(a.ID), CreateDate: created}}, nil
	}
	name, err := c.own(q.UserName)
	if err != nil {
		return nil, err
	}
	u, err := users.get(c, name)
	if err != nil {
		return nil, err
	}
	shown := c.detailedUser(u)
	shown.PasswordLastUsed = c.store().SignedIn(c.account(), u.ID)
	return &iamapi.GetUserResponse{User: *shown}, nil
}

func listUsers(c *call, q *iamapi.ListUsersRequest) (*iamapi.ListUsersResponse, error) {
	if err := c.allow("arn:aws:iam::"+c.account()+":user/", nil); err != nil {
		return nil, err
	}
	w := newWindow("", q.Marker, q.MaxItems)
	all, err := readWindow(c, &c.store().Users.Book, w, func(u *iam.User) bool { return hasPath(u.Path, q.PathPrefix) })
	if err != nil {
		return nil, err
	}
	part, truncated, next, err := page(all, func(u *iam.User) string { return u.Name }, q.Marker, q.MaxItems)
	if err != nil {
		return nil, err
	}
	r := &iamapi.ListUsersResponse{Users: []iamapi.User{}, IsTruncated: truncated, Marker: next}
	for _, u := range part {
		shown := c.formatUser(u)
		shown.PasswordLastUsed = c.store().SignedIn(c.account(), u.ID)
		r.Users = append(r.Users, shown)
	}
	return r, nil
}

// updateUser renames a user or changes its path. The operation is authorized on both the old and
// the new ARN. With the extension Disabled, it disables or enables the user instead.
func updateUser(c *call, q *iamapi.UpdateUserRequest) error {
	if q.Disabled != nil {
		return setUserDisabled(c, q)
	}
	name := q.UserName
	if q.NewUserName != nil {
		name = *q.NewUserName
	}
	return users.rename(c, q.UserName, name, q.NewPath)
}

// setUserDisabled suspends or resumes all credentials of a user. In addition to iam:UpdateUser, it
// needs iam:UpdateAccessKey, as `mc admin user disable` does.
func setUserDisabled(c *call, q *iamapi.UpdateUserRequest) error {
	_, err := users.change(c, q.UserName, nil, func(u *iam.User) error {
		more := resourceTags(u.Tags)
		if u.Boundary != "" {
			more["iam:PermissionsBoundary"] = []string{c.policyARN(u.Boundary)}
		}
		switch err := c.allowAs("iam:UpdateAccessKey", iam.ARN(c.account(), "user", &u.Entity), more); {
		case err != nil:
			return err
		case q.NewUserName != nil || q.NewPath != nil:
			return iamapi.InvalidInput.Errorf("Disabled cannot be combined with NewUserName or NewPath.")
		case *q.Disabled && u.ID == c.id.UniqueID:
			return iamapi.InvalidInput.Errorf("You cannot disable your own user.")
		}
		u.Disabled = *q.Disabled
		return nil
	})
	return err
}

func deleteUser(c *call, q *iamapi.DeleteUserRequest) error {
	return users.remove(c, q.UserName, func(u *iam.User) error {
		in, err := c.groupsOf(u)
		switch {
		case err != nil:
			return err
		case len(u.Keys) > 0:
			return iamapi.DeleteConflict.Errorf("Cannot delete entity, must delete access keys first.")
		case len(in) > 0:
			return iamapi.DeleteConflict.Errorf("Cannot delete entity, must remove users from group first.")
		case u.Login != nil:
			return iamapi.DeleteConflict.Errorf("Cannot delete entity, must delete login profile first.")
		}
		return unused(&u.Grants)
	})
}

func tagUser(c *call, q *iamapi.TagUserRequest) error {
	_, err := users.change(c, q.UserName, requestTags(q.Tags), func(u *iam.User) (err error) {
		u.Tags, err = newTags(u.Tags, q.Tags)
		return err
	})
	return err
}

func untagUser(c *call, q *iamapi.UntagUserRequest) error {
	_, err := users.change(c, q.UserName, keys{"aws:TagKeys": q.TagKeys}, func(u *iam.User) error {
		u.Tags = withoutTags(u.Tags, q.TagKeys)
		return nil
	})
	return err
}

func listUserTags(c *call, q *iamapi.ListUserTagsRequest) (*iamapi.ListUserTagsResponse, error) {
	u, err := users.get(c, q.UserName)
	if err != nil {
		return nil, err
	}
	part, truncated, next, err := tagPage(u.Tags, q.Marker, q.MaxItems)
	return &iamapi.ListUserTagsResponse{Tags: part, IsTruncated: truncated, Marker: next}, err
}
