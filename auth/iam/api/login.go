package api

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
)

func noLogin(name string) error {
	return iamapi.NoSuchEntity.Errorf("Login Profile for User %s cannot be found.", name)
}

func formatLogin(u *iam.User) iamapi.LoginProfile {
	return iamapi.LoginProfile{UserName: u.Name, CreateDate: u.Login.Created, PasswordResetRequired: u.Login.ResetRequired}
}

// setPassword validates a password against the account's policy, sets it, and applies f to the user
// in the same update. The password takes effect when the user's document references it.
func (c *call) setPassword(u *iam.User, password string, f func(u *iam.User) error) (*iam.User, error) {
	return c.setPasswordIn(c.account(), u, password, f, func(f func(u *iam.User) error) (*iam.User, error) { return users.change(c, u.Name, nil, f) })
}

// setPasswordIn is like setPassword for a user of the given account. It calls change to update the
// user.
func (c *call) setPasswordIn(account string, u *iam.User, password string, f func(u *iam.User) error, change func(func(u *iam.User) error) (*iam.User, error)) (*iam.User, error) {
	a, err := c.store().Account(account)
	if err != nil {
		return nil, err
	}
	if lacks := a.PasswordPolicy.Lacks(password); lacks != "" {
		return nil, iamapi.PasswordPolicyViolation.Errorf("%s", lacks)
	}
	if reused, err := c.store().Reused(account, u, password, a.PasswordPolicy); err != nil {
		return nil, err
	} else if reused {
		return nil, iamapi.PasswordPolicyViolation.Errorf("Password was used before: you cannot reuse your last %d passwords", a.PasswordPolicy.Remember)
	}
	id, err := c.store().KeepPassword(c.ctx, account, u.ID, password)
	if err != nil {
		return nil, err
	}
	var gone []string
	changed, err := change(func(now *iam.User) error {
		if now.ID != u.ID {
			return noUser(u.Name)
		}
		if err := f(now); err != nil {
			return err
		}
		gone = now.Login.Use(id, a.PasswordPolicy, c.h.Now())
		return nil
	})
	if err != nil {
		gone = []string{id}
	}
	c.store().ForgetPasswords(context.WithoutCancel(c.ctx), account, gone)
	return changed, err
}

func createLoginProfile(c *call, q *iamapi.CreateLoginProfileRequest) (*iamapi.CreateLoginProfileResponse, error) {
	u, err := users.get(c, q.UserName)
	if err != nil {
		return nil, err
	}
	none := func(u *iam.User) error {
		if u.Login != nil {
			return iamapi.EntityAlreadyExists.Errorf("Login Profile for user %s already exists.", u.Name)
		}
		return nil
	}
	if err := none(u); err != nil {
		return nil, err
	}
	u, err = c.setPassword(u, q.Password, func(u *iam.User) error {
		if err := none(u); err != nil {
			return err
		}
		u.Login = &iam.Login{Created: c.h.Now().UTC().Truncate(time.Second), ResetRequired: q.PasswordResetRequired}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &iamapi.CreateLoginProfileResponse{LoginProfile: formatLogin(u)}, nil
}

func getLoginProfile(c *call, q *iamapi.GetLoginProfileRequest) (*iamapi.GetLoginProfileResponse, error) {
	u, err := users.get(c, q.UserName)
	if err != nil {
		return nil, err
	}
	if u.Login == nil {
		return nil, noLogin(u.Name)
	}

	profile := formatLogin(u)
	profile.PasswordChangeDate = unlessZero(u.Login.Changed)
	profile.PasswordId = new(u.Login.Password)
	return &iamapi.GetLoginProfileResponse{LoginProfile: profile}, nil
}

func updateLoginProfile(c *call, q *iamapi.UpdateLoginProfileRequest) error {
	update := func(u *iam.User) error {
		if u.Login == nil {
			return noLogin(u.Name)
		}
		if q.PasswordResetRequired != nil {
			u.Login.ResetRequired = *q.PasswordResetRequired
		}
		return nil
	}
	if q.Password == nil {
		_, err := users.change(c, q.UserName, nil, update)
		return err
	}
	u, err := users.get(c, q.UserName)
	if err != nil {
		return err
	}
	if u.Login == nil {
		return noLogin(u.Name)
	}
	_, err = c.setPassword(u, *q.Password, update)
	return err
}

func deleteLoginProfile(c *call, q *iamapi.DeleteLoginProfileRequest) error {
	var gone []string
	_, err := users.change(c, q.UserName, nil, func(u *iam.User) error {
		if u.Login == nil {
			return noLogin(u.Name)
		}
		gone, u.Login = u.Login.Passwords(), nil
		return nil
	})
	if err != nil {
		return err
	}
	c.store().ForgetPasswords(context.WithoutCancel(c.ctx), c.account(), gone)
	return nil
}

// changePassword changes the calling user's password. It requires the old password.
func changePassword(c *call, q *iamapi.ChangePasswordRequest) error {
	name, err := c.own(nil)
	if err != nil {
		c.skipAuthorization()
		return iamapi.InvalidUserType.Errorf("Only IAM Users can change their own password")
	}
	u, err := users.get(c, name)
	if err != nil {
		return err
	}
	if u.Login == nil {
		return noLogin(u.Name)
	}
	if _, err := c.store().CheckPassword(c.account(), u.Name, q.OldPassword); errs.Is(err, errs.Denied) {
		return awsquery.AccessDenied.Errorf("The old password was incorrect.")
	} else if err != nil {
		return err
	}
	a, err := c.store().Account(c.account())
	if err != nil {
		return err
	}
	if _, change := a.PasswordPolicy.Expired(u.Login, c.h.Now()); !change {
		return awsquery.AccessDenied.Errorf("The password has expired. An administrator must reset it.")
	}
	_, err = c.setPassword(u, q.NewPassword, func(now *iam.User) error {
		if now.Login == nil || now.Login.Password != u.Login.Password {
			return iamapi.EntityTemporarilyUnmodifiable.Errorf("The password of user %s was changed by another request.", now.Name)
		}
		now.Login.ResetRequired = false
		return nil
	})
	return err
}
