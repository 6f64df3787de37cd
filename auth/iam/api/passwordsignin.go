package api

import (
	"net/http"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// AWS has no API for password sign-in. This operation serves the web console: it issues a session
// to a user with a login profile, as GetSessionToken does for an access key.
type (
	getSessionTokenByPasswordRequest struct {
		Account         *string // ID or alias; defaults to the operator account
		UserName        string  `aws:"signInNameType,required"`
		Password        string  `aws:"passwordType,required"`
		NewPassword     *string `aws:"passwordType"` // required if the password must be changed
		DurationSeconds *int    `aws:"roleDurationSecondsType"`
	}
	getSessionTokenByPasswordResponse struct {
		Credentials *stsapi.Credentials
	}
)

// passwordChangeRequired reports that the password is correct but must be changed first.
var passwordChangeRequired = awsquery.Kind{Code: "PasswordChangeRequired", Status: http.StatusForbidden}

func getSessionTokenByPassword(c *call, q *getSessionTokenByPasswordRequest) (*getSessionTokenByPasswordResponse, error) {
	c.id = &auth.Identity{Anonymous: true} // Any signature on the request is irrelevant.
	c.skipAuthorization()
	account := c.store().Operator().ID
	if q.Account != nil && *q.Account != "" {
		account = *q.Account
		if a, err := c.store().AccountByAlias(account); err == nil {
			account = a.ID
		}
	}
	if u, err := c.store().Users.Get(account, q.UserName); err == nil {
		c.identified(account, u.Name)
	}
	u, err := c.store().CheckPassword(account, q.UserName, q.Password)
	switch {
	case errs.Is(err, errs.Denied):
		return nil, awsquery.AccessDenied.Errorf("The account, user name or password is incorrect.")
	case errs.Is(err, errs.Busy):
		return nil, errThrottling.Errorf("%s", errs.Public(err))
	case err != nil:
		return nil, err
	}
	a, err := c.store().Account(account)
	if err != nil {
		return nil, err
	}
	c.trail.Principal = iam.ARN(account, "user", &u.Entity)
	if u.Disabled {
		return nil, awsquery.AccessDenied.Errorf("The user is disabled. Ask an administrator to enable the user.")
	}
	expired, change := a.PasswordPolicy.Expired(u.Login, c.h.Now())
	if expired && !change {
		return nil, awsquery.AccessDenied.Errorf("The password has expired. An administrator must reset it.")
	}
	if expired || u.Login.ResetRequired {
		if q.NewPassword == nil {
			return nil, passwordChangeRequired.Errorf("You must change your password. Choose a new one.")
		}
		if *q.NewPassword == q.Password {
			return nil, passwordChangeRequired.Errorf("The new password must differ from the current password.")
		}
		old := u.Login.Password
		u, err = c.setPasswordIn(account, u, *q.NewPassword, func(now *iam.User) error {
			if now.Login == nil || now.Login.Password != old {
				return awsquery.AccessDenied.Errorf("The password was changed by another request.")
			}
			now.Login.ResetRequired = false
			return nil
		}, func(f func(*iam.User) error) (*iam.User, error) {
			return c.store().Users.Change(c.ctx, account, u.Name, f)
		})
		if err != nil {
			return nil, err
		}
		changed := *c.trail
		changed.service, changed.name = iamService.Name, "ChangePassword"
		c.h.audit(c.ctx, &changed, http.StatusOK, nil, nil)
	}
	x := auth.Session{Type: policy.User, By: u.Login.SignedIn(), Generation: iam.Generation(u.Revocations)}
	made, _, err := c.credentials(account, u.ID, x, c.life(q.DurationSeconds, hour))
	if err != nil {
		return nil, err
	}
	if err := c.store().NoteSignIn(c.ctx, account, u.ID); err != nil {
		c.h.Logger.Warn("failed to record the user's last sign-in time", "user", u.Name, "err", err)
	}
	return &getSessionTokenByPasswordResponse{Credentials: made}, nil
}
